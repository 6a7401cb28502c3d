import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Credential } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { dayMs } from '#model/core/time.ts';
import { opContext } from '#ops/testing/context.ts';
import { commit } from '#store/commit.ts';
import { Credentials, type NewCredential } from './credentials.ts';

test('a restore ends sessions, links and invitations, and keeps tokens and passkeys', async () => {
  const credentials = new Credentials(opContext());
  for (const type of ['invitation', 'link', 'passkey', 'session', 'token'] as const)
    await credentials.create({ type, user: 'anna', roles: [{ role: 'viewer' }], sources: [] });
  const kept = await credentials.endRestored('root');
  const stored = (await credentials.list()).map(({ record }) => record);
  assert.deepEqual([kept.map(({ type }) => type), stored], [['passkey', 'token'], kept]);
});

const viewer: Omit<NewCredential, 'type'> = { user: 'anna', roles: [{ role: 'viewer' }], sources: [] };
const admin: Omit<NewCredential, 'type'> = { user: 'root', roles: [{ role: 'admin' }], sources: [] };

/** Returns credentials whose store has this many of one type already. */
async function filledWith(type: Credential['type'], count: number, fieldsOf: (index: number) => Partial<Credential>) {
  const context = opContext();
  const groups = Array.from({ length: count }, (_, index) => {
    const id = index.toString(16).padStart(16, '0');
    const record = { ...viewer, type, id, created_at: '2020-01-01T00:00:00Z', ...fieldsOf(index) };
    return { writes: [{ key: keyOf('demo', 'credential', type, id), value: JSON.stringify(record), expect: 0 }] };
  });
  await commit(context.store, groups);
  return new Credentials(context);
}

test('a user of an OIDC provider has 32 sessions, under however many names', async () => {
  const subject = 'a'.repeat(64);
  const credentials = await filledWith('session', 32, (index) => ({ user: `oidc/${index}`, oidc_subject: subject }));
  await credentials.create({ ...viewer, type: 'session', user: 'oidc/another', oidc_subject: subject });
  assert.equal((await credentials.list('session')).length, 32);
});

test('other users cannot take the room of admins', async () => {
  for (const [type, count] of [
    ['session', 1800],
    ['link', 900],
    ['token', 900],
  ] as const) {
    const credentials = await filledWith(type, count, (index) => ({ user: `user-${index}` }));
    await assert.rejects(credentials.create({ ...viewer, type }), /the cluster has \d+ \w+ already/);
    await credentials.create({ ...admin, type });
  }
});

test('in a full cluster, a login ends a session of the user who has the most, and none of an admin', async () => {
  const ownerOf = (index: number) => {
    if (index < 5) return admin;
    return { user: index < 8 ? 'greedy' : `user-${index}` };
  };
  const credentials = await filledWith('session', 1800, ownerOf);
  await credentials.create({ ...viewer, type: 'session' });
  const byUser = Object.groupBy(await credentials.list('session'), ({ record }) => record.user);
  assert.deepEqual([byUser['root']?.length, byUser['greedy']?.length, byUser['anna']?.length], [5, 2, 1]);
});

test('sessions whose source has ended take no room', async () => {
  const ended = (index: number) => ({ user: `user-${index}`, sources: [`token/${'f'.repeat(16)}`] });
  const credentials = await filledWith('session', 2000, ended);
  await credentials.create({ ...viewer, type: 'session' });
  assert.equal((await credentials.list('session')).length, 1);
});

test('a session that a clock far ahead has dated does not last until that time; a token does', async () => {
  const context = opContext();
  const credentials = new Credentials(context);
  context.clock.jumpWall(70 * dayMs);
  const session = await credentials.create({ ...viewer, type: 'session' });
  const token = await credentials.create({ ...viewer, type: 'token' });
  assert.ok(await credentials.verify(session.secret, ['session']));

  context.clock.jumpWall(-70 * dayMs);
  assert.equal(await credentials.verify(session.secret, ['session']), undefined);
  assert.ok(await credentials.verify(token.secret, ['token']));
});

test('a jump of the clock deletes no invitation', async () => {
  const context = opContext();
  const credentials = new Credentials(context);
  const { secret } = await credentials.create({ ...viewer, type: 'invitation' });
  for (const days of [70, -365]) {
    context.clock.jumpWall(days * dayMs);
    await credentials.deleteEnded();
    context.clock.jumpWall(-days * dayMs);
    assert.ok(await credentials.verify(secret, ['invitation']));
  }
});

test('login links that are dated in the future take no room', async () => {
  const credentials = await filledWith('link', 32, () => ({ created_at: '2090-01-01T00:00:00Z' }));
  await credentials.create({ ...viewer, type: 'link' });
});
