import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import type { KeysContext } from '#ops/secrets/master-key.ts';
import { putAs, settle } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';
import { shareText } from '#plan/secrets/master-key-shares.ts';

export const tour: Tour = async (ops, cluster) => {
  const old = 'a'.repeat(16);
  const id = 'b'.repeat(16);
  const share = shareText({ keyId: id, data: '1'.repeat(66) });
  const context: KeysContext = {
    ...cluster,
    askAboutKey: () => Promise.resolve({ key_id: id, shares: [share], shares_needed: 2 }),
  };
  const controller = {
    controller_id: 'c-1',
    api: ['https://10.0.0.1:8443'],
    master_key_ids: [],
    endpoints: [],
    node_addresses: [],
    ca_ids: [],
    version: '1',
  };
  const put = async (record: object, ids: string[]): Promise<void> => {
    await putAs(context, keyOf('demo', 'master-keys'), record);
    await putAs(context, keyOf('demo', 'controller', 'c-1'), { ...controller, master_key_ids: ids });
  };
  const { shares } = await ops.splitNewKey(context, {});
  const rotation = ops.rotateKey(context, { shares });
  const next = async (): Promise<string> => JSON.stringify((await settle(cluster, rotation.next())).value);
  await put({ current: old, next: id }, [old]);
  assert.match(await next(), /have the new key: c-1/);
  await put({ current: id, previous: old }, [old, id]);
  assert.match(await next(), /encrypting/);
  await put({ current: id, retired: [old] }, [old, id]);
  assert.match(await next(), /have deleted the previous key: c-1/);
  await put({ current: id, retired: [old] }, [id]);
  assert.equal(await next(), JSON.stringify({ key_id: id, unseals_by_login: false }));
  assert.deepEqual(await ops.unsealKey(context, { shares }), { shares_needed: 2, warnings: [] });
  await assert.rejects(ops.unsealKey(context, { shares: [share.replace('111', '121')] }), /mistyped/);
};
