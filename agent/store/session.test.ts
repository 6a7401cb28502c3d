import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { Session } from './session.ts';
import { type Bed, cluster, configOf, withBed } from '#agent/testing/testbed.ts';

const identity = { agent_uid: 'u', machine_id: 'm', boot_id: 'b', version: 'test' };

async function sessionIn(bed: Bed): Promise<Session> {
  const { clock, random, host, hand: store } = bed;
  const { files } = host.ports({ clusterId: cluster, nodeId: 'node-1', dataDir: configOf('node-1').data_dir });
  await bed.put('meta', {});
  const { kv: meta } = await store.get('meta');
  return new Session({
    store,
    clock,
    random,
    log: silentLog,
    key: 'liveness',
    nodeKey: 'node',
    identity,
    ttlS: 300,
    kept: { files, path: '/lease' },
    ofOurStore: () => meta,
    onChange: () => undefined,
    onCopy: () => undefined,
    onRefused: () => undefined,
  });
}

test('an agent without a Node record writes no liveness key', () =>
  withBed(async (bed) => {
    const { clock } = bed;
    const session = await sessionIn(bed);
    await clock.advance(30_000);
    assert.deepEqual([session.guard(), await bed.read('liveness')], [undefined, undefined]);
    await bed.put('node', {});
    await clock.until(() => session.guard() !== undefined, 5000, 'the session');
    await session.close({ revoke: true });
    assert.equal(await bed.read('liveness'), undefined);
  }));

test('if the store refuses its lease, an agent begins a new session before its next renewal is due', () =>
  withBed(async (bed) => {
    const { clock, hand: store } = bed;
    await bed.put('node', {});
    const session = await sessionIn(bed);
    await clock.until(() => session.guard() !== undefined, 5000, 'the session');
    await store.leaseRevoke((await store.get('liveness')).kv?.lease ?? '');
    session.recheck();
    await clock.until(() => session.guard() !== undefined, 5000, 'the next session');
    await session.close({ revoke: true });
  }));

test('a claim whose answer was lost is not written again', () =>
  withBed(async (bed) => {
    const { clock, hand: store } = bed;
    await bed.put('node', {});
    await bed.put('liveness', { session: 'previous', ...identity });
    const written: string[] = [];
    const watch = store.watch('liveness', 1, {
      onEvents: (events) => written.push(...events.map(({ kv }) => kv.value)),
      onEnd: () => undefined,
    });
    store.faults.duplicates = 2;
    const session = await sessionIn(bed);
    await clock.until(() => session.guard() !== undefined, 30_000, 'the session');
    watch.cancel();
    assert.equal(written.length, 3, written.join('\n'));
    await session.close({ revoke: true });
  }));
