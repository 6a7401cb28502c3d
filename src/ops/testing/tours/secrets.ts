import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: '2026-12-01T00:00:00Z',
  });
  const secret = { name: 'token', stack: 'shop' };
  await ops.setSecret(context, { ...secret, value: 'AP8=' });
  const [listed] = await ops.listSecrets(context, {});
  assert.deepEqual(await ops.showSecret(context, secret), { version: listed?.version, value: 'AP8=' });
  assert.equal((await ops.secretHistory(context, secret)).length, 1);
  assert.match((await ops.readPublicKey(context)).public_key, /^age1/);
  await ops.deleteSecret(context, secret);
  assert.deepEqual(await ops.listSecrets(context, {}), []);
};
