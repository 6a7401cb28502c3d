import assert from 'node:assert/strict';
import { test } from 'node:test';
import { opContext } from '#ops/testing/context.ts';
import { Credentials } from './credentials.ts';

test('a restore ends sessions, links and invitations, and keeps tokens and passkeys', async () => {
  const credentials = new Credentials(opContext());
  for (const type of ['invitation', 'link', 'passkey', 'session', 'token'] as const)
    await credentials.create({ type, user: 'anna', roles: [{ role: 'viewer' }], sources: [] });
  const kept = await credentials.endRestored('root');
  const stored = (await credentials.list()).map(({ record }) => record);
  assert.deepEqual([kept.map(({ type }) => type), stored], [['passkey', 'token'], kept]);
});
