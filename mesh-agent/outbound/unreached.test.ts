import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Endpoint, Target } from '#mesh-agent/discovery/discovery.ts';
import { MeshClock } from '#mesh-agent/testing/fixture.ts';
import { Unreached } from './unreached.ts';

const way = { address: { host: '192.0.2.2', port: 20_001 }, transport: 'mtls' } as const;
const reported = [{ target: 'db', node: 'far' }];

/** A call to `db:5432` has just failed. */
function afterFailure(change: Partial<Endpoint> = {}) {
  const endpoint = { ip: way.address.host, port: 20_000, meshPort: 20_001, nodeId: 'far', isLeaving: false, ...change };
  const [clock, path] = [new MeshClock(), { isCut: true, attempts: 0 }];
  const unreached = new Unreached({
    clock,
    nodeId: 'near',
    discovery: { watched: () => ({ endpoints: [endpoint] }) as unknown as Target },
    connects: async () => ++path.attempts > 0 && !path.isCut,
  });
  unreached.failed('db:5432', way);
  return { clock, endpoint, path, unreached };
}

test('an instance counts after three more attempts, and no longer after the cut, without a further call', async () => {
  const { clock, path, unreached } = afterFailure();
  await clock.advance(9000);
  assert.deepEqual(unreached.list(), []);
  await clock.advance(4000);
  assert.deepEqual(unreached.list(), reported);

  path.isCut = false;
  await clock.advance(60_000);
  assert.deepEqual([unreached.list(), path.attempts], [[], 4]);
});

test('a call that connects ends the attempts', async () => {
  const { clock, path, unreached } = afterFailure();
  unreached.connected(way);
  await clock.advance(60_000);
  assert.deepEqual([unreached.list(), path.attempts], [[], 0]);
});

test('an instance that is on this node, is not ready, or leaves is no sign of a cut', async () => {
  for (const change of [{ nodeId: 'near' }, { isUnready: true }, { isLeaving: true }] as const) {
    const early = afterFailure(change);
    await early.clock.advance(60_000);
    assert.deepEqual([early.unreached.list(), early.path.attempts], [[], 0]);

    const late = afterFailure();
    await late.clock.advance(60_000);
    Object.assign(late.endpoint, change);
    assert.deepEqual(late.unreached.list(), []);
  }
});
