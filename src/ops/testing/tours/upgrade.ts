import assert from 'node:assert/strict';
import { formatVersion } from '#model/store/format.ts';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const meta = { cluster_id: 'demo', environment: 'dev', created_at: '2026-12-01T00:00:00Z', format: formatVersion };
  await putAs(context, keyOf('demo', 'cluster'), meta);
  await putAs(context, keyOf('demo', 'node', 'one'), { node_id: 'one', ip: '10.0.0.1', state: 'active' });
  await putAs(context, keyOf('demo', 'node', 'planned'), { node_id: 'planned', ip: '10.0.0.2' });
  assert.deepEqual((await ops.readUpgradeState(context)).nodes, [{ node_id: 'one', ip: '10.0.0.1' }]);
  const finish = () => ops.finishUpgrade(context, { version: '2.0.0' });
  await assert.rejects(finish(), { code: 'conflict', message: /node\/one is unknown/ });
  const liveness = { session: 's', agent_uid: 'a', machine_id: 'm', boot_id: 'b', version: '2.0.0' };
  const lease = await context.store.leaseGrant(60);
  await context.store.transact(
    [],
    [{ type: 'put', key: keyOf('demo', 'liveness', 'one'), value: JSON.stringify(liveness), lease }],
  );
  const controller = { controller_id: 'c', api: [], master_key_ids: [], endpoints: [], node_addresses: [], ca_ids: [] };
  await putAs(context, keyOf('demo', 'controller', 'c'), { ...controller, version: '1.0.0' });
  await assert.rejects(finish(), { code: 'conflict', message: /controller\/c has version "1.0.0"/ });
  await putAs(context, keyOf('demo', 'controller', 'c'), { ...controller, version: '2.0.0' });
  assert.deepEqual(await finish(), { format: formatVersion, changed: false });
  await putAs(context, keyOf('demo', 'node', 'one'), '{}');
  await assert.rejects(finish(), { code: 'invalid_record' });
};
