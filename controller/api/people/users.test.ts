import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { finished } from 'node:stream/promises';
import { after, before, describe, test, type TestContext } from 'node:test';
import { accountPaths, changesPath, loginPaths, operationPath } from '#api/people-protocol.ts';
import { sweep } from '#controller/access/expired-tokens.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { CredentialSummary } from '#ops/access/logins.ts';
import type { RemainingAccess } from '#ops/access/users.ts';
import type { RoleBinding } from '#plan/access/person.ts';
import { Callers } from './callers.ts';
import { startTestApi, type TestApi, type TestRequest } from './testing/api.ts';
import { audited, browserOf, codeOf, halvesOf, invite, linkOf, post } from './testing/logins.ts';

describe('users', () => {
  let api: TestApi;
  let root: TestRequest;
  const agent = new Agent({ keepAlive: true });
  before(async () => {
    api = await startTestApi(2);
    root = { agent, headers: await api.token([{ role: 'admin' }], 'root@host') };
  });
  after(() => {
    agent.destroy();
    return api.close();
  });

  const password = 'correct horse battery';
  /** The seed of the examples in RFC 6238. */
  const seed = 'GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ';
  /** As through the Caddy of this machine. */
  const from = (address: string, headers = {}, controller = 0): TestRequest => ({
    agent,
    controller,
    headers: { ...headers, 'x-forwarded-for': address },
  });
  const logIn = (name: string, fields = {}, caller = from('192.0.2.1')) =>
    post(api, loginPaths.password, { name, password, ...fields }, caller);
  const statusOf = async (name: string, input: object, caller: TestRequest) => (await api.call(name, input, caller)).status;
  const rolesOf = async (caller: TestRequest) => {
    const { body, status } = await api.call('whoAmI', {}, { ...caller, controller: 1 });
    return status === 200 ? (body as { roles: RoleBinding[] }).roles : status;
  };
  async function accept(invitation: TestRequest, fields = {}): Promise<TestRequest> {
    const accepted = await post(api, accountPaths.password, { password, ...fields }, from('192.0.2.1', invitation.headers));
    assert.equal(accepted.status, 200, JSON.stringify(accepted.body));
    return { agent, headers: halvesOf(accepted) };
  }
  const addUser = async (name: string, ...roles: RoleBinding[]) => accept(await invite(api, root, { name, roles }));
  async function tokenOf(operation: string, input: object, caller: TestRequest): Promise<TestRequest & { id: string }> {
    const { body, status } = await api.call(operation, { ttlMs: 3_600_000, ...input }, caller);
    assert.equal(status, 200, JSON.stringify(body));
    const { id, token } = body as { id: string; token: string };
    return { id, agent, headers: { authorization: `Bearer ${token}` } };
  }
  /** Stops the time of day, and returns a function that moves it. */
  function stopTime(t: TestContext): (ms: number) => number {
    let nowMs = api.clock.now();
    t.mock.method(api.clock, 'now', () => nowMs);
    return (ms) => (nowMs += ms);
  }

  // First, while the cluster has no other admin.
  test('the last admin is neither disabled nor demoted, even by two admins at once', async () => {
    const ada = await addUser('ada', { role: 'admin' });
    const invitation = await invite(api, ada, { name: 'bert', roles: [{ role: 'admin' }] });
    const demotion = { name: 'ada', roles: [{ role: 'admin', stack: 'shop' }] };
    assert.equal(await statusOf('disableUser', { name: 'ada' }, ada), 409);
    assert.equal(await statusOf('setUserRoles', demotion, ada), 409);
    assert.equal(await statusOf('inviteUser', { ...demotion, reset: true }, root), 409);
    assert.equal(await statusOf('inviteUser', { name: 'ada', reset: true }, ada), 400);
    await accept(invitation);
    const statuses = await Promise.all(
      ['ada', 'bert'].map((name, controller) => statusOf('disableUser', { name }, { ...root, controller })),
    );
    assert.deepEqual(new Set(statuses), new Set([200, 409]));
  });

  test('an invitation sets one login, is no bearer token, and expires after a week, unlike the password', async (t) => {
    const invitation = await invite(api, root, { name: 'cleo', roles: [{ role: 'viewer' }] });
    const late = await invite(api, root, { name: 'late', roles: [{ role: 'viewer' }] });
    assert.equal(await rolesOf(invitation), 401);
    assert.equal((await post(api, loginPaths.link, { token: new URL(invitation.url).hash.slice(1) })).status, 401);
    for (const body of [
      {},
      { password: 'short' },
      { password, totp: { seed, code: 'wrong' } },
      { password, totp: { seed: 'A', code: '' } },
    ])
      assert.equal((await post(api, accountPaths.password, body, invitation)).status, 400);
    const answers = await Promise.all(
      [0, 1].map((controller) => post(api, accountPaths.password, { password }, { ...invitation, controller })),
    );
    assert.equal(answers.filter(({ status }) => status === 200).length, 1);
    await audited(api, { actor: 'cleo', action: 'password_set', subject: 'user/cleo' });
    const pass = stopTime(t);
    pass(7 * 86_400_000);
    assert.equal((await post(api, accountPaths.password, { password }, late)).status, 401);
    await sweep(api);
    assert.equal((await logIn(' Cleo')).status, 200);
  });

  test('a code logs in once, a refusal does not say what was wrong, and the store has no password or seed', async (t) => {
    assert.equal(codeOf(seed, 59_000), '287082');
    const pass = stopTime(t);
    const invitation = await invite(api, root, { name: 'dora', roles: [{ role: 'viewer' }] });
    await accept(invitation, { totp: { seed, code: codeOf(seed, pass(0)) } });
    const [used, code] = [codeOf(seed, pass(0)), codeOf(seed, pass(30_000))];
    const refusals = [
      await logIn('dora'),
      await logIn('dora', { code: used }),
      await logIn('dora', { code: codeOf(seed, pass(0) + 60_000) }),
      await logIn('dora', { code, password: 'a wrong password' }),
      await logIn('unknown', { code }),
      await logIn('../credentials', { code }),
    ];
    assert.deepEqual(
      new Set(refusals.map(({ body, status }) => `${status} ${body['detail']}`)),
      new Set(['401 the name, the password or the code is wrong']),
    );
    const answers = await Promise.all([0, 1].map((controller) => logIn('dora', { code }, from('192.0.2.1', {}, controller))));
    assert.equal(answers.filter(({ status }) => status === 200).length, 1);
    assert.equal((await logIn('dora', { code })).status, 401);
    const stored = JSON.stringify(await api.store.list(''));
    for (const secret of [password, seed, '12345678901234567890']) assert.ok(!stored.includes(secret));
  });

  test('attempts for a name are limited across controllers and addresses, but not at an address of its earlier logins', async (t) => {
    const pass = stopTime(t);
    // Earlier tests may have used a budget that these names share.
    pass(1_800_000);
    await addUser('emil', { role: 'viewer' });
    for (const name of ['emil', 'not-a-user']) {
      pass(1_800_000);
      for (let count = 0; count <= 10; count++) {
        const { status } = await logIn(name, { password: 'guess' }, from(`198.51.100.${count}`, {}, count % 2));
        assert.equal(status, count < 10 ? 401 : 429, `${name} ${count}`);
      }
      if (name !== 'emil') continue;
      const budgets = () => api.store.list(prefixOf('demo', 'login-budget')).then(({ kvs }) => kvs);
      const counted = await budgets();
      assert.equal((await logIn(name, {}, from('198.51.100.99'))).status, 429);
      assert.deepEqual(await budgets(), counted);
      assert.equal((await logIn(name)).status, 200);
    }
    assert.equal((await logIn('emil', {}, from('198.51.100.99'))).status, 200);
  });

  test('a change of the password needs a fresh login, and ends the other sessions', async (t) => {
    const pass = stopTime(t);
    const old = await addUser('finn', { role: 'viewer' });
    const change = async (caller: TestRequest) => (await post(api, accountPaths.password, { password: `${password}!` }, caller)).status;
    const token = await tokenOf('createPersonalToken', {}, old);
    for (const caller of [token, await browserOf(api, token), await browserOf(api, old)]) assert.equal(await change(caller), 403);
    pass(601_000);
    assert.equal(await change(old), 403);
    const fresh = {
      headers: { authorization: `Bearer ${(await post(api, loginPaths.passwordToken, { name: 'finn', password })).body['token']}` },
    };
    assert.equal(await change(fresh), 204);
    assert.deepEqual([await rolesOf(old), await rolesOf(fresh)], [401, [{ role: 'viewer' }]]);
    assert.deepEqual([(await logIn('finn')).status, (await logIn('finn', { password: `${password}!` })).status], [401, 200]);
  });

  test("sessions follow a user's roles at once, and a personal token never exceeds them or its own", async () => {
    const shop = { role: 'deployer', stack: 'shop' } as const;
    const session = await addUser('gina', shop);
    const token = await tokenOf('createPersonalToken', {}, session);
    const callers = [session, token, await browserOf(api, token)];
    assert.equal(await statusOf('createPersonalToken', { role: 'deployer', ttlMs: 60_000 }, session), 403);
    for (const caller of callers.slice(1)) assert.equal(await statusOf('createPersonalToken', { ttlMs: 60_000 }, caller), 403);
    const ended = assert.rejects(finished((await api.send(changesPath, { ...session, agent: undefined })).resume()));
    const steps: [RoleBinding, RoleBinding[] | number][] = [
      [{ role: 'operator' }, [shop]],
      [{ role: 'viewer' }, [{ role: 'viewer', stack: 'shop' }]],
      [{ role: 'admin', stack: 'blog' }, 403],
    ];
    for (const [role, ofToken] of steps) {
      assert.equal(await statusOf('setUserRoles', { name: 'gina', roles: [role] }, root), 200);
      assert.deepEqual(await Promise.all(callers.map(rolesOf)), [[role], ofToken, ofToken]);
    }
    await ended;
    assert.equal(await statusOf('listUsers', {}, session), 403);
  });

  test('disabling ends the sessions and personal tokens for good, and lists the access that stays', async () => {
    const session = await addUser('hugo', { role: 'admin' });
    const personal = await tokenOf('createPersonalToken', {}, session);
    const parent = await tokenOf('createApiToken', { role: 'admin', name: 'parent' }, personal);
    const child = await tokenOf('createApiToken', { role: 'viewer', name: 'child' }, parent);
    await tokenOf(
      'createApiToken',
      { role: 'viewer', name: 'direct' },
      { certificate: await api.certificate('operator', 'operator-hugo@demo') },
    );
    await tokenOf('createApiToken', { role: 'viewer', name: 'other' }, root);
    await audited(api, { actor: 'pipeline/parent', action: 'api_token_created', subject: 'api-token/child' });
    await api.call('revokeApiToken', { id: parent.id }, root);
    // As if their deletion had failed: the user's record alone must end them.
    const { kvs } = await api.store.list(prefixOf('demo', 'credential'));
    const { certificate, tokens } = (await api.call('disableUser', { name: 'hugo' }, root)).body as RemainingAccess;
    assert.equal((await api.store.get(keyOf('demo', 'credential', 'token', personal.id))).kv, undefined);
    for (const { key, value } of kvs) await api.put(key, JSON.parse(value));
    assert.deepEqual([certificate, tokens.map(({ user }) => user).sort()], ['hugo', ['pipeline/child', 'pipeline/direct']]);
    const statuses = async () => [await rolesOf(session), await rolesOf(personal), (await logIn('hugo')).status, await rolesOf(child)];
    assert.deepEqual(await statuses(), [401, 401, 401, [{ role: 'viewer' }]]);
    await invite(api, root, { name: 'hugo', reset: true });
    assert.deepEqual(await statuses(), [401, 401, 401, [{ role: 'viewer' }]]);
  });

  test('a request that holds back its body changes nothing once its user has lost the role', async (t) => {
    const { headers = {} } = await addUser('eve', { role: 'admin' });
    const admitted = t.mock.method(Callers.prototype, 'of');
    const options = { ca: api.authorities.root.certPem, method: 'POST', headers: { ...headers, 'content-type': 'application/json' } };
    const held = request(api.url() + operationPath('applyDocuments'), options);
    // The periodic check may close the connection first.
    const status = once(held, 'response').then(
      ([response]) => (response as IncomingMessage).resume().statusCode,
      () => 403,
    );
    held.write(JSON.stringify({ sources: [{ file: 'a.yaml', text: 'kind: Quota\nstack: held\ncpu_millicores: 1' }] }).slice(0, -1));
    await waitFor('the admission', () => admitted.mock.callCount() > 0);
    assert.equal(await statusOf('setUserRoles', { name: 'eve', roles: [{ role: 'viewer' }] }, root), 200);
    held.end('}');
    assert.deepEqual([await status, (await api.store.get(keyOf('demo', 'quota', 'held'))).kv], [403, undefined]);
  });

  test('an admin that is demoted just before its transaction gets neither its role back nor a token', async (t) => {
    const admin = [{ role: 'admin' }];
    const session = await addUser('fay', { role: 'admin' });
    const [key, transact] = [keyOf('demo', 'user', 'fay'), api.store.transact.bind(api.store)];
    const record = JSON.parse((await api.store.get(key)).kv?.value ?? '') as object;
    for (const [operation, input, written] of [
      ['setUserRoles', { name: 'fay', roles: admin }, key],
      ['createApiToken', { role: 'admin', ttlMs: 60_000 }, prefixOf('demo', 'credential', 'token')],
    ] as const) {
      await api.put(key, record);
      const racing = t.mock.method(api.store, 'transact', async (...[guards, operations]: Parameters<typeof transact>) => {
        if (operations.some((one) => one.key.startsWith(written))) {
          racing.mock.restore();
          await api.put(key, { ...record, roles: [{ role: 'viewer' }] });
        }
        return transact(guards, operations);
      });
      assert.deepEqual([await statusOf(operation, input, session), await rolesOf(session)], [403, [{ role: 'viewer' }]]);
    }
  });

  test("a demotion, a reset and disabling end an admin's open invitations, and name the users and tokens that stay", async () => {
    const viewer = [{ role: 'viewer' as const }];
    for (const [name, operation, input, staying] of [
      ['demoted', 'setUserRoles', { roles: [{ role: 'operator' }] }, ['admin']],
      ['reset', 'inviteUser', { reset: true }, ['admin', 'viewer']],
      ['disabled', 'disableUser', {}, ['admin', 'viewer']],
    ] as const) {
      const session = await addUser(name, { role: 'admin' });
      const pipeline = await tokenOf('createApiToken', { role: 'admin' }, session);
      await tokenOf('createApiToken', { role: 'viewer' }, session);
      await invite(api, root, { name: `${name}-a`, roles: viewer });
      await accept(await invite(api, session, { name: `${name}-a`, reset: true }));
      const open = await invite(api, pipeline, { name: `${name}-b`, roles: viewer });
      const body = (await api.call(operation, { name, ...input }, root)).body as RemainingAccess & { remaining?: RemainingAccess };
      const { ended_invitations: ended, tokens, users } = body.remaining ?? body;
      assert.deepEqual([users, ended, tokens.map(({ roles }) => String(roles[0]?.role)).sort()], [[`${name}-a`], [`${name}-b`], staying]);
      assert.equal((await post(api, accountPaths.password, { password }, from('192.0.2.7', open.headers))).status, 401);
    }
  });

  test("revoking a pipeline's token ends its open invitations, and no others", async () => {
    const pipeline = await tokenOf('createApiToken', { role: 'admin', name: 'leaked' }, root);
    const roles = [{ role: 'admin' as const }];
    const [planted, own] = [await invite(api, pipeline, { name: 'planted', roles }), await invite(api, root, { name: 'hired', roles })];
    const tokens = (await api.call('listApiTokens', {}, root)).body as { id: string; user: string }[];
    assert.equal(await statusOf('revokeApiToken', { id: tokens.find(({ user }) => user === 'pipeline/leaked')?.id }, root), 200);
    assert.equal((await post(api, accountPaths.password, { password }, from('192.0.2.8', planted.headers))).status, 401);
    await accept(own);
  });

  test('a weak personal token neither ends nor displaces nor prevents the logins of its user', async (t) => {
    const session = await addUser('ann', { role: 'admin' });
    const strong = await tokenOf('createPersonalToken', { name: 'strong' }, session);
    const weak = await tokenOf('createPersonalToken', { role: 'viewer', stacks: ['shop'] }, session);
    await audited(api, { action: 'api_token_created', subject: 'api-token/ann/strong' });
    assert.deepEqual((await api.call('listSessions', {}, weak)).body, []);
    assert.equal(await statusOf('revokeApiToken', { id: strong.id }, weak), 404);
    for (let count = 0; count < 33; count++) await post(api, loginPaths.link, { token: await linkOf(api, weak) }, { agent });
    const nowMs = api.clock.monotonic();
    t.mock.method(api.clock, 'monotonic', () => nowMs);
    while ((await statusOf('createLoginLink', {}, weak)) !== 429);
    assert.deepEqual([await rolesOf(session), (await logIn('ann', {}, from('192.0.2.8'))).status], [[{ role: 'admin' }], 200]);
    assert.equal(await statusOf('revokeApiToken', { id: weak.id }, weak), 200);
  });

  test('a user reads no audit records of the previous user with its name', async () => {
    await tokenOf('createApiToken', { role: 'viewer', name: 'of-mal' }, await addUser('mal', { role: 'admin' }));
    for (const operation of ['disableUser', 'deleteUser']) assert.equal(await statusOf(operation, { name: 'mal' }, root), 200);
    const session = await addUser('mal', { role: 'viewer', stack: 'blog' });
    const { body, status } = await api.call('listRecords', { kind: 'audit-record' }, session);
    assert.deepEqual([status, JSON.stringify(body).includes('of-mal')], [200, false]);
  });

  test('after the right password, ten wrong codes a day are tried, and the audit has a reason for them', async (t) => {
    const pass = stopTime(t);
    await accept(await invite(api, root, { name: 'otto', roles: [{ role: 'viewer' }] }), { totp: { seed, code: codeOf(seed, pass(0)) } });
    const statusAfter = async (ms: number, isRight: boolean) =>
      (await logIn('otto', { code: codeOf(seed, pass(ms) + (isRight ? 0 : 90_000)) }, from('192.0.2.9'))).status;
    for (let count = 0; count < 11; count++) assert.equal(await statusAfter(180_000, true), 200);
    for (let count = 0; count < 10; count++) assert.equal(await statusAfter(180_000, false), 401);
    assert.deepEqual([await statusAfter(180_000, true), await statusAfter(8_640_000, true)], [401, 200]);
    await audited(api, { actor: 'otto', action: 'login_refused', reason: 'code' });
  });

  test('a user keeps its only passkey until it has a password, and the first password ends the other sessions', async () => {
    const [session, other] = [await addUser('pia', { role: 'viewer' }), { headers: halvesOf(await logIn('pia', {}, from('192.0.2.10'))) }];
    const stored = (await api.store.list(prefixOf('demo', 'credential', 'password'))).kvs.find(({ value }) => value.includes('"pia"'));
    const { password: _password, ...record } = JSON.parse(stored?.value ?? '') as Record<string, unknown>;
    const id = '0'.repeat(16);
    await api.put(keyOf('demo', 'credential', 'passkey', id), { ...record, type: 'passkey', id });
    await api.store.transact([], [{ type: 'delete', key: stored?.key ?? '' }]);
    assert.equal(await statusOf('deletePasskey', { id }, session), 409);
    assert.equal((await post(api, accountPaths.password, { password }, session)).status, 204);
    assert.deepEqual([await rolesOf(other), await statusOf('deletePasskey', { id }, session)], [401, 200]);
  });

  test('of two requests for a token with one name, only one succeeds', async (t) => {
    const transact = api.store.transact.bind(api.store);
    const both = Promise.withResolvers<void>();
    let waiting = 0;
    t.mock.method(api.store, 'transact', async (...[guards, operations]: Parameters<typeof transact>) => {
      if (operations.some(({ key }) => key.startsWith(prefixOf('demo', 'credential', 'token')))) {
        if (++waiting === 2) both.resolve();
        await both.promise;
      }
      return transact(guards, operations);
    });
    const input = { role: 'viewer', name: 'race', ttlMs: 60_000 };
    const statuses = await Promise.all([0, 1].map((controller) => statusOf('createApiToken', input, { ...root, controller })));
    const tokens = (await api.call('listApiTokens', {}, root)).body as CredentialSummary[];
    assert.deepEqual([new Set(statuses), tokens.filter(({ name }) => name === 'race').length], [new Set([200, 409]), 1]);
  });

  test('no user or token gets the name of another actor, and only the operations for admins write a user', async () => {
    for (const name of ['controller', 'anonymous', 'oidc/anna', 'pipeline/other', 'git/shop', 'operator@demo', 'Ada', 'аda'])
      assert.equal(await statusOf('inviteUser', { name, roles: [{ role: 'viewer' }] }, root), 400, name);
    assert.equal(await statusOf('inviteUser', { name: 'ada', roles: [{ role: 'admin' }] }, root), 409);
    await tokenOf('createApiToken', { role: 'viewer', name: 'twin' }, root);
    assert.equal(await statusOf('createApiToken', { role: 'viewer', name: 'twin', ttlMs: 60_000 }, root), 409);
    const operator = await addUser('ines', { role: 'operator' }, { role: 'admin', stack: 'shop' });
    assert.equal(await statusOf('setUserRoles', { name: 'ines', roles: [{ role: 'admin' }] }, operator), 403);
    assert.equal(await statusOf('inviteUser', { name: 'ada', reset: true }, operator), 403);
    assert.equal(await statusOf('listRecords', { kind: 'user' }, operator), 200);
    assert.doesNotMatch(JSON.stringify((await api.call('listRecords', { kind: 'credential' }, operator)).body), /argon2id/);
  });
});
