import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const at = '2026-01-01T00:00:00Z';
  const meta = { cluster_id: 'demo', environment: 'test', created_at: at };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  await assert.rejects(ops.confirmRestore(context), { code: 'not_found' });
  const restore = { backup_at: at, restored_at: at, confirmed: false };
  await putAs(context, keyOf('demo', 'cluster'), { ...meta, restore });
  await putAs(context, keyOf('demo', 'node', 'first'), { node_id: 'first', ip: '10.0.0.1', app_addr: '10.0.0.1' });
  await ops.setNodeAddress(context, { node: 'first', ip: '10.0.0.2' });
  const read = await ops.readRestore(context);
  assert.deepEqual(read.restore, restore);
  assert.equal(read.nodes.find(({ node_id: id }) => id === 'first')?.app_addr, '10.0.0.2');
  for (const changed of [true, false]) assert.equal((await ops.confirmRestore(context)).changed, changed);
  assert.equal((await ops.readRestore(context)).restore, undefined);
};
