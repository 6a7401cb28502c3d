import assert from 'node:assert/strict';
import { keyOf } from '#model/core/keys.ts';
import type { LoginTest } from '#model/secrets/secrets.ts';
import { putAs } from '#ops/testing/context.ts';
import type { Tour } from '#ops/testing/tour.ts';

export const tour: Tour = async (ops, context) => {
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: '2026-12-01T00:00:00Z',
  });
  const login = { registry: 'registry.example:5000', username: 'anna', password: 'open sesame' };
  await ops.loginRegistry(context, { ...login, stack: 'shop' });
  assert.deepEqual(await ops.loginRegistry(context, login), { registry: login.registry, changed: true });
  for (const registry of ['registry', 'https://registry.example', 'registry.example/team', 'index.docker.io'])
    await assert.rejects(ops.loginRegistry(context, { ...login, registry }), { code: 'invalid_argument' });
  for (const wrong of [{ password: '' }, { username: 'a:b' }, { stack: '_' }])
    await assert.rejects(ops.loginRegistry(context, { ...login, ...wrong }), { code: 'invalid_argument' });
  const answering = (answer: LoginTest) => ({
    ...context,
    openSecrets: async () => ({ ...(await context.openSecrets()), test: () => Promise.resolve(answer) }),
  });
  await ops.testLogin(answering({}), { registry: login.registry });
  for (const answer of [{ warning: 'it timed out' }, { problem: 'it refuses the login' }])
    await assert.rejects(ops.testLogin(answering(answer), { registry: login.registry }), { code: 'api_unreachable' });
  await ops.logoutRegistry(context, { registry: login.registry });
  await assert.rejects(ops.logoutRegistry(context, { registry: login.registry }), { code: 'not_found' });
  assert.deepEqual(
    (await ops.listLogins(context)).map(({ registry, stack, updated_by: by }) => [registry, stack, by]),
    [[login.registry, 'shop', context.operator]],
  );
};
