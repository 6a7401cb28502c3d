import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import { MemoryAgents } from '#ops/testing/agents.ts';
import { collect, putAs, settle } from '#ops/testing/context.ts';
import { memorySecrets } from '#ops/testing/secrets.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  const stack = 'shop';
  const name = 'shop-db';
  const spec = { ports: {}, protocol: 'tcp', run: { image: 'db:1' } } as const;
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'prod',
    created_at: '2026-12-01T00:00:00Z',
  });
  await putAs(context, keyOf('demo', 'service', name), { name, stack, ...spec });
  assert.equal(await ops.completeName(context, { name: 'db' }), name);
  assert.deepEqual(await ops.resolveName(context, { name: stack }), { stack });
  assert.equal((await collect(ops.selectServices(context, { stack, services: ['db'] }))).result[0]?.name, name);
  assert.equal((await ops.scaleServices(context, { replicas: { [name]: 2 } }))[0]?.changed, true);
  for (const operation of [ops.stopStack, ops.startStack, ops.restartStack])
    assert.equal((await collect(operation(context, { stack }))).result[0]?.changed, true);
  for (const operation of [ops.stopService, ops.startService])
    assert.equal((await collect(operation(context, { service: name }))).result[0]?.changed, true);
  const openSecrets = memorySecrets(context, () => ({ digest: `db@sha256:${'1'.repeat(64)}` }));
  assert.equal((await collect(ops.pullStack({ ...context, openSecrets }, { stack }))).result[0]?.action, 'created');
  const interrupted = { ...context, openAgents: new MemoryAgents().openAgents, signal: AbortSignal.abort() };
  assert.equal(
    (await settle(context, collect(ops.runOnce(interrupted, { service: name, id: 'a1', command: ['id'] })))).result,
    undefined,
  );
};
