import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: '2026-12-01T00:00:00Z',
  });
  await putAs(context, keyOf('demo', 'node', 'one'), { node_id: 'one', ip: '10.212.7.1' });
  await putAs(context, keyOf('demo', 'container-range', '10.208.0.0'), {
    address: '10.208.0.0',
    range: '10.208.0.0/18',
    node_id: 'one',
  });
  const refusals = [
    [undefined, /overlaps the address of node\/one/],
    ['10.208.3.0/24', /overlaps the containers of node\/one/],
    ['10.211.0.0/16', /must not overlap/],
    ['10.99.0.1/16', /must be an IPv4 network/],
  ] as const;
  for (const [range, message] of refusals)
    await assert.rejects(ops.enableNetwork(context, { range }), { code: 'invalid_argument', message });

  const range = '10.99.0.0/16';
  assert.deepEqual(await ops.enableNetwork(context, { range }), { changed: true, since_install: false, range });
  assert.deepEqual(await ops.enableNetwork(context, {}), { changed: false, since_install: false, range });
  const { events, result } = await settle(context, collect(ops.waitConnected(context, { timeoutMs: 1000 })));
  assert.equal(result.outcome, 'timed_out');
  assert.match(JSON.stringify(events), /not connected: its agent does not run/);
  assert.equal(
    (await settle(context, collect(ops.waitFloatingAddress(context, { timeoutMs: 1000 })))).result.outcome,
    'done',
  );
  await assert.rejects(ops.addDevice(context, { name: 'laptop', publicKey: `${'b'.repeat(42)}A=` }), {
    code: 'unsupported',
  });
};
