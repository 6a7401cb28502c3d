import assert from 'node:assert/strict';
import type { CredentialsContext } from '#ops/access/logins.ts';
import type { Tour } from '#ops/testing/tour.ts';
import type { UserRole } from '#plan/access/principal.ts';
import { Credentials } from '#store/access/credentials.ts';

export const tour: Tour = async (ops, context) => {
  const credentials = new Credentials(context);
  const holderOf = (role: UserRole) => ({ user: role, roles: [{ role }], sources: [] });
  const as = (role: UserRole): CredentialsContext => ({
    ...context,
    logins: { credentials, holder: holderOf(role), urls: () => Promise.resolve(['https://ops-1:8443']) },
  });
  const asked = { role: 'deployer' as const, stacks: ['shop'], ttlMs: 60_000 };
  const { token: _token, ...created } = await ops.createApiToken(as('operator'), asked);
  await assert.rejects(ops.createApiToken(as('deployer'), asked), { code: 'api_denied' });
  await assert.rejects(ops.createApiToken(as('operator'), { ...asked, role: 'admin' }), { code: 'api_denied' });
  for (const wrong of [{ ttlMs: 0 }, { stacks: ['_'] }, { name: 'a\nb' }])
    await assert.rejects(ops.createApiToken(as('admin'), { ...asked, ...wrong }), { code: 'invalid_argument' });
  assert.deepEqual([await ops.listApiTokens(as('operator')), await ops.listApiTokens(as('deployer'))], [[created], []]);
  await assert.rejects(ops.revokeApiToken(as('deployer'), created), { code: 'not_found' });
  await ops.revokeApiToken(as('operator'), { id: created.id });
  assert.match((await ops.createLoginLink(as('viewer'))).url, /^https:\/\/ops-1:8443\/login#photoncloud_link_/);
  for (const [type, list, end] of [
    ['session', ops.listSessions, ops.endSession],
    ['passkey', ops.listPasskeys, ops.deletePasskey],
  ] as const) {
    const ofViewer = (await credentials.create({ type, ...holderOf('viewer') })).record;
    const ofAdmin = (await credentials.create({ type, ...holderOf('admin') })).record;
    assert.deepEqual([(await list(as('viewer'))).length, (await list(as('operator'))).length], [1, 2]);
    await assert.rejects(end(as('viewer'), { id: ofAdmin.id }), { code: 'not_found' });
    await assert.rejects(end(as('operator'), { id: ofAdmin.id }), { code: 'api_denied' });
    await end(as(type === 'session' ? 'viewer' : 'operator'), { id: ofViewer.id });
    await context.clock.advance(366 * 86_400_000);
    assert.equal((await list(as('admin'))).length, type === 'session' ? 0 : 1);
  }
};
