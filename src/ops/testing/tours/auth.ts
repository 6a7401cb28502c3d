import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, cluster) => {
  await putAs(cluster, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'test',
    created_at: '2026-12-01T00:00:00Z',
  });
  assert.deepEqual(await ops.whoAmI(cluster), { name: 'anna@ops-1', roles: [{ role: 'admin' }] });
  const context = { ...cluster, principal: { name: 'bob', roles: [{ role: 'deployer', stack: 'shop' }] } } as const;
  assert.deepEqual(await ops.canI(context, { operation: 'deploy-stack', stack: 'shop' }), { allowed: true });
  assert.deepEqual(await ops.canI(context, { operation: 'deployStack', stack: 'blog' }), {
    allowed: false,
    reason: 'this needs the role deployer for the stack blog, and you have none',
  });
};
