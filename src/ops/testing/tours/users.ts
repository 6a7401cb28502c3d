import assert from 'node:assert/strict';
import type { CredentialsContext } from '#ops/access/logins.ts';
import type { Tour } from '#ops/testing/tour.ts';
import { type Holder, holderOfUser } from '#plan/access/credentials.ts';
import { Credentials } from '#store/access/credentials.ts';

export const tour: Tour = async (ops, context) => {
  const credentials = new Credentials(context);
  const as = (holder: Holder): CredentialsContext => ({
    ...context,
    logins: { credentials, holder, urls: () => Promise.resolve(['https://ops-1:8443']) },
  });
  const admin = as({ user: 'root@host', roles: [{ role: 'admin' }], sources: [] });
  const anna = { name: 'anna', roles: [{ role: 'viewer' as const }] };
  const states = async () => (await ops.listUsers(admin)).map(({ state }) => state);
  await assert.rejects(ops.inviteUser(as({ ...admin.logins.holder, roles: [{ role: 'operator' }] }), anna), {
    code: 'api_denied',
  });
  await assert.rejects(ops.inviteUser(admin, { name: 'anna' }), { code: 'invalid_argument' });
  await assert.rejects(ops.inviteUser(admin, { ...anna, reset: true }), { code: 'not_found' });
  assert.match((await ops.inviteUser(admin, anna)).url, /^https:\/\/ops-1:8443\/invitation#photoncloud_invitation_/);
  assert.deepEqual(await states(), ['invited']);
  await ops.setUserRoles(admin, { name: 'anna', roles: [{ role: 'deployer', stack: 'shop' }] });
  const [user] = await credentials.users.list();
  assert.ok(user);
  const createToken = async () => (await ops.createPersonalToken(as(holderOfUser(user)), { ttlMs: 60_000 })).name;
  assert.deepEqual([await createToken(), await createToken()], ['deployer-shop', 'deployer-shop-2']);
  assert.equal(await credentials.namedSince(holderOfUser(user)), user.created_at);
  await assert.rejects(ops.createPersonalToken(admin, { ttlMs: 60_000 }), { code: 'unsupported' });
  await context.clock.advance(8 * 86_400_000);
  assert.deepEqual(await states(), ['expired']);
  await assert.rejects(ops.deleteUser(admin, { name: 'anna' }), { code: 'conflict' });
  assert.deepEqual(
    [await ops.disableUser(admin, { name: 'anna' }), await states()],
    [{ tokens: [], ended_tokens: [], users: [], ended_invitations: [] }, ['disabled']],
  );
  await ops.deleteUser(admin, { name: 'anna' });
  assert.deepEqual([await states(), await credentials.list()], [[], []]);
};
