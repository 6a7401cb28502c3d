import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type IncomingMessage, ServerResponse } from 'node:http';
import { Agent, request } from 'node:https';
import { finished } from 'node:stream/promises';
import { after, afterEach, before, describe, test, type TestContext } from 'node:test';
import { accountPaths, changesPath, loginPaths, operationPath } from '#api/user-protocol.ts';
import { sweep } from '#controller/access/expired-tokens.ts';
import { Refusals } from '#controller/certificates/handshake-refusals.ts';
import { waitFor } from '#testing/scratch.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { revokeApiToken } from '#ops/access/credentials.ts';
import type { CredentialsContext, CredentialSummary, RemainingAccess } from '#ops/access/logins.ts';
import { inviteUser, type UserSummary } from '#ops/access/users.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { holderOfDirectAccess } from '#plan/access/credentials.ts';
import type { RoleBinding } from '#plan/access/principal.ts';
import { Credentials } from '#store/access/credentials.ts';
import { auditKey, openAuditChain } from '#store/audit/chain.ts';
import { Callers } from './callers.ts';
import { startTestApi, type TestApi, type TestRequest } from './testing/api.ts';
import { audited, browserOf, caddyHeaders, codeOf, halvesOf, invite, linkOf, post } from './testing/logins.ts';

describe('users', () => {
  let api: TestApi;
  let root: TestRequest;
  let caddy: object;
  const agent = new Agent({ keepAlive: true });
  before(async () => {
    api = await startTestApi(2);
    root = { agent, headers: await api.token([{ role: 'admin' }], 'root@host') };
    caddy = await caddyHeaders(api);
  });
  // A test that moves the time leaves budgets that are used up in the present.
  afterEach(async () => {
    for (const { key } of (await api.store.list(prefixOf('demo', 'login-budget'))).kvs)
      await api.store.transact([], [{ type: 'delete', key }]);
  });
  after(() => {
    agent.destroy();
    return api.close();
  });

  const password = 'correct horse battery';
  const device = 'the secret of a browser';
  /** The seed of the examples in RFC 6238. */
  const seed = 'GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ';
  /** As through the Caddy of this machine. */
  const from = (address: string, headers = {}, controller = 0): TestRequest => ({
    agent,
    controller,
    headers: { ...headers, ...caddy, 'x-forwarded-for': address },
  });
  const logIn = (name: string, fields = {}, caller = from('192.0.2.1')) =>
    post(api, loginPaths.password, { name, password, device, ...fields }, caller);
  const statusOf = async (name: string, input: object, caller: TestRequest) =>
    (await api.call(name, input, caller)).status;
  const rolesOf = async (caller: TestRequest) => {
    const { body, status } = await api.call('whoAmI', {}, { ...caller, controller: 1 });
    return status === 200 ? (body as { roles: RoleBinding[] }).roles : status;
  };
  async function accept(invitation: TestRequest, fields = {}): Promise<TestRequest> {
    const accepted = await post(
      api,
      accountPaths.password,
      { password, device, ...fields },
      from('192.0.2.1', invitation.headers),
    );
    assert.equal(accepted.status, 200, JSON.stringify(accepted.body));
    return { agent, headers: halvesOf(accepted) };
  }
  const addUser = async (name: string, ...roles: RoleBinding[]) => accept(await invite(api, root, { name, roles }));
  async function tokenOf(
    operation: string,
    input: object,
    caller: TestRequest,
  ): Promise<TestRequest & { id: string; endsWith: unknown }> {
    const { body, status } = await api.call(operation, { ttlMs: 3_600_000, ...input }, caller);
    assert.equal(status, 200, JSON.stringify(body));
    const { ends_with: endsWith, id, token } = body as { id: string; token: string; ends_with?: string };
    return { id, endsWith, agent, headers: { authorization: `Bearer ${token}` } };
  }
  const viewer = [{ role: 'viewer' as const }];
  const opens = async ({ headers }: TestRequest) =>
    (await api.send(accountPaths.account, from('192.0.2.7', headers))).resume().statusCode === 200;
  const revoke = async ({ id }: { id: string }) =>
    ((await api.call('revokeApiToken', { id }, root)).body as { remaining: RemainingAccess }).remaining;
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
    await sweep({ ...api, clock: { ...api.clock, trustedNow: () => Date.now() } });
    assert.equal((await logIn(' Cleo')).status, 200);
  });

  test('a code logs in once, a refusal does not say what was wrong, and the store has no password or seed', async (t) => {
    assert.equal(codeOf(seed, 59_000), '287082');
    const pass = stopTime(t);
    const invitation = await invite(api, root, { name: 'dora', roles: [{ role: 'viewer' }] });
    await accept(invitation, { totp: { seed, code: codeOf(seed, pass(0)) } });
    const used = codeOf(seed, pass(0));
    const code = codeOf(seed, pass(30_000));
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
    const answers = await Promise.all(
      [0, 1].map((controller) => logIn('dora', { code }, from('192.0.2.1', {}, controller))),
    );
    assert.equal(answers.filter(({ status }) => status === 200).length, 1);
    assert.equal((await logIn('dora', { code })).status, 401);
    const stored = JSON.stringify(await api.store.list(''));
    for (const secret of [password, seed, '12345678901234567890']) assert.ok(!stored.includes(secret));
  });

  test('attempts for a name are limited across controllers and addresses, but not for a device of its earlier logins', async (t) => {
    const pass = stopTime(t);
    await addUser('emil', { role: 'viewer' });
    const stranger = { device: 'the secret of a stranger' };
    for (const name of ['not-a-user', 'emil']) {
      // These names may share a budget.
      pass(1_800_000);
      const guess = (count: number) =>
        logIn(name, { ...stranger, password: 'guess' }, from(`198.51.100.${count}`, {}, count % 2));
      const statuses = (await Promise.all(Array.from({ length: 14 }, (_, count) => guess(count)))).map(
        ({ status }) => status,
      );
      // An attempt that loses too many races is refused, and not counted.
      while (statuses.push((await guess(14)).status) < 30 && statuses.at(-1) === 401);
      assert.equal(statuses.filter((status) => status !== 429).length, 10, name);
    }
    const budgets = () => api.store.list(prefixOf('demo', 'login-budget')).then(({ kvs }) => kvs);
    const counted = await budgets();
    // The address of the user's earlier login gives the stranger no attempt, and so reveals nothing.
    assert.equal((await logIn('emil', stranger)).status, 429);
    assert.deepEqual(await budgets(), counted);
    assert.equal((await logIn('emil', {}, from('198.51.100.99'))).status, 200);
    pass(180_000);
    assert.equal((await logIn('emil', stranger)).status, 200);
  });

  test('an address without attempts left is refused alike for all names', async (t) => {
    const pass = stopTime(t);
    await addUser('rita', { role: 'viewer' });
    assert.equal((await logIn('rita', {}, from('203.0.113.1'))).status, 200);
    pass(1_800_000);
    const guess = async (name: string) =>
      (await logIn(name, { device: undefined, password: 'guess' }, from('203.0.113.1'))).body['detail'];
    for (let count = 0; count < 30; count++) await guess(`guessed-${count}`);
    for (const name of ['rita', 'not-a-user'])
      assert.match((await guess(name)) ?? '', /too many attempts to log in with this name/);
  });

  test("a stranger's refusals do not delay the audit record of a user's refused login", async (t) => {
    await addUser('sven', { role: 'viewer' });
    // As after a flood: the counted refusals wait.
    t.mock.method(Refusals.prototype, 'note', () => undefined);
    await logIn('sven', { password: 'guess' }, from('203.0.113.2'));
    await audited(api, { actor: 'sven', action: 'login_refused', subject: '203.0.113.2' });
  });

  test('a change of the password needs a fresh login, and ends the other sessions', async (t) => {
    const pass = stopTime(t);
    const old = await addUser('finn', { role: 'viewer' });
    const change = async (caller: TestRequest) =>
      (await post(api, accountPaths.password, { password: `${password}!` }, caller)).status;
    const token = await tokenOf('createPersonalToken', {}, old);
    for (const caller of [token, await browserOf(api, token), await browserOf(api, old)])
      assert.equal(await change(caller), 403);
    pass(601_000);
    assert.equal(await change(old), 403);
    const fresh = {
      headers: {
        authorization: `Bearer ${(await post(api, loginPaths.passwordToken, { name: 'finn', password })).body['token']}`,
      },
    };
    assert.equal(await change(fresh), 204);
    const { kvs } = await api.store.list(prefixOf('demo', 'credential', 'password'));
    assert.match(kvs.find(({ value }) => value.includes('"finn"'))?.value ?? '', /"known_devices": ?\[\]/);
    assert.deepEqual([await rolesOf(old), await rolesOf(fresh)], [401, [{ role: 'viewer' }]]);
    assert.deepEqual(
      [(await logIn('finn')).status, (await logIn('finn', { password: `${password}!` })).status],
      [401, 200],
    );
  });

  test("sessions follow a user's roles at once, and a personal token never exceeds them or its own", async () => {
    const shop = { role: 'deployer', stack: 'shop' } as const;
    const session = await addUser('gina', shop);
    const token = await tokenOf('createPersonalToken', {}, session);
    const callers = [session, token, await browserOf(api, token)];
    assert.equal(await statusOf('createPersonalToken', { role: 'deployer', ttlMs: 60_000 }, session), 403);
    for (const caller of callers.slice(1))
      assert.equal(await statusOf('createPersonalToken', { ttlMs: 60_000 }, caller), 403);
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
    // As if their deletion had failed: the user's record alone must end them.
    const { kvs } = await api.store.list(prefixOf('demo', 'credential'));
    const { certificate, tokens } = (await api.call('disableUser', { name: 'hugo' }, root)).body as RemainingAccess;
    assert.equal((await api.store.get(keyOf('demo', 'credential', 'token', personal.id))).kv, undefined);
    for (const { key, value } of kvs) await api.put(key, JSON.parse(value));
    assert.deepEqual(
      [certificate, tokens.map(({ user }) => user).sort()],
      ['hugo', ['pipeline/child', 'pipeline/direct', 'pipeline/parent']],
    );
    const statuses = async () => [
      await rolesOf(session),
      await rolesOf(personal),
      (await logIn('hugo')).status,
      await rolesOf(child),
    ];
    assert.deepEqual(await statuses(), [401, 401, 401, [{ role: 'viewer' }]]);
    await invite(api, root, { name: 'hugo', reset: true });
    assert.deepEqual(await statuses(), [401, 401, 401, [{ role: 'viewer' }]]);
  });

  test('a request that holds back its body changes nothing once its user has lost the role', async (t) => {
    const { headers = {} } = await addUser('eve', { role: 'admin' });
    const admitted = t.mock.method(Callers.prototype, 'of');
    const options = {
      ca: api.authorities.root.certPem,
      method: 'POST',
      headers: { ...headers, 'content-type': 'application/json' },
    };
    const held = request(api.url() + operationPath('applyDocuments'), options);
    // The periodic check may close the connection first.
    const status = once(held, 'response').then(
      ([response]) => (response as IncomingMessage).resume().statusCode,
      () => 403,
    );
    held.write(
      JSON.stringify({ sources: [{ file: 'a.yaml', text: 'kind: Quota\nstack: held\ncpu_millicores: 1' }] }).slice(
        0,
        -1,
      ),
    );
    await waitFor('the admission', () => admitted.mock.callCount() > 0);
    assert.equal(await statusOf('setUserRoles', { name: 'eve', roles: [{ role: 'viewer' }] }, root), 200);
    held.end('}');
    assert.deepEqual([await status, (await api.store.get(keyOf('demo', 'quota', 'held'))).kv], [403, undefined]);
  });

  test('an admin that is demoted just before its transaction gets neither its role back nor a token', async (t) => {
    const admin = [{ role: 'admin' }];
    const session = await addUser('fay', { role: 'admin' });
    const key = keyOf('demo', 'user', 'fay');
    const transact = api.store.transact.bind(api.store);
    const record = JSON.parse((await api.store.get(key)).kv?.value ?? '') as object;
    // The periodic check would close the connection if it ran after the demotion. The transaction must refuse without
    // it.
    t.mock.method(ServerResponse.prototype, 'destroy', () => undefined);
    for (const [operation, input, written] of [
      ['setUserRoles', { name: 'fay', roles: admin }, key],
      ['createApiToken', { role: 'admin', ttlMs: 60_000 }, prefixOf('demo', 'credential', 'token')],
    ] as const) {
      await api.put(key, record);
      const racing = t.mock.method(
        api.store,
        'transact',
        async (...[guards, operations]: Parameters<typeof transact>) => {
          if (operations.some((operation) => operation.key.startsWith(written))) {
            racing.mock.restore();
            await api.put(key, { ...record, roles: [{ role: 'viewer' }] });
          }
          return transact(guards, operations);
        },
      );
      assert.deepEqual(
        [await statusOf(operation, input, session), await rolesOf(session)],
        [403, [{ role: 'viewer' }]],
      );
    }
  });

  test("a demotion, a reset and disabling end an admin's open invitations, and name the users and tokens that stay", async () => {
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
      const open = await invite(api, session, { name: `${name}-b`, roles: viewer });
      await invite(api, pipeline, { name: `${name}-c`, roles: viewer });
      const body = (await api.call(operation, { name, ...input }, root)).body as RemainingAccess & {
        remaining?: RemainingAccess;
      };
      const { ended_invitations: ended, tokens, users } = body.remaining ?? body;
      assert.deepEqual(
        [users, ended, tokens.map(({ roles }) => String(roles[0]?.role)).sort()],
        [[`${name}-a`, `${name}-c`], [`${name}-b`], staying],
      );
      assert.equal((await post(api, accountPaths.password, { password }, from('192.0.2.7', open.headers))).status, 401);
    }
  });

  test('a promotion revives no invitation, even after an interrupted demotion', async () => {
    const session = await addUser('ida', { role: 'admin' });
    const key = keyOf('demo', 'user', 'ida');
    const record = JSON.parse((await api.store.get(key)).kv?.value ?? '') as object;
    const setRole = async (role: string) =>
      assert.equal(await statusOf('setUserRoles', { name: 'ida', roles: [{ role }] }, root), 200);
    const putRole = (role: string) => api.put(key, { ...record, roles: [{ role }] });
    const other = await invite(api, root, { name: 'ida-other', roles: viewer });
    for (const [at, [demote, promote]] of (
      [
        [setRole, putRole],
        [putRole, setRole],
      ] as const
    ).entries()) {
      const kept = await invite(api, session, { name: `ida-${at}`, roles: viewer });
      await setRole('admin');
      assert.equal(await opens(kept), true);
      await demote('viewer');
      await promote('admin');
      assert.deepEqual([await opens(kept), await opens(other)], [false, true]);
    }
  });

  test('an invitation ends with the token or certificate that has created it, but outlives a session', async (t) => {
    const pass = stopTime(t);
    const session = await addUser('uma', { role: 'admin' });
    const personal = await tokenOf('createPersonalToken', {}, session);
    const pipeline = await tokenOf('createApiToken', { role: 'admin' }, session);
    const brief = await tokenOf('createApiToken', { role: 'admin', ttlMs: 60_000 }, session);
    const certificate = await api.certificate('admin');
    const ends: [TestRequest, () => unknown][] = [
      [personal, async () => assert.deepEqual((await revoke(personal)).ended_invitations, ['planted-0'])],
      [
        await browserOf(api, pipeline),
        async () => assert.deepEqual((await revoke(pipeline)).ended_invitations, ['planted-1']),
      ],
      [brief, () => pass(60_000)],
      [
        { certificate },
        () => api.put(keyOf('demo', 'revoked-certificate', fingerprintSha256(certificate.certPem)), 'unreadable'),
      ],
    ];
    const own = await invite(api, session, { name: 'hired', roles: viewer });
    for (const [at, [creator, end]] of ends.entries()) {
      const planted = await invite(api, creator, { name: `planted-${at}`, roles: [{ role: 'admin' }] });
      assert.equal(await opens(planted), true);
      await end();
      assert.equal(await opens(planted), false, `planted-${at}`);
    }
    const users = (await api.call('listUsers', {}, root)).body as UserSummary[];
    assert.deepEqual(
      new Set(users.filter(({ name }) => name.startsWith('planted-')).map(({ state }) => state)),
      new Set(['expired']),
    );
    await post(api, loginPaths.logout, {}, session);
    await accept(own);
  });

  test('an invitation sets no login if its token is revoked just before the transaction', async (t) => {
    const pipeline = await tokenOf('createApiToken', { role: 'admin' }, root);
    const planted = await invite(api, pipeline, { name: 'quick', roles: viewer });
    const transact = api.store.transact.bind(api.store);
    const racing = t.mock.method(
      api.store,
      'transact',
      async (...[guards, operations]: Parameters<typeof transact>) => {
        if (operations.some(({ key }) => key.startsWith(prefixOf('demo', 'credential', 'password')))) {
          racing.mock.restore();
          await transact([], [{ type: 'delete', key: keyOf('demo', 'credential', 'token', pipeline.id) }]);
        }
        return transact(guards, operations);
      },
    );
    assert.equal((await post(api, accountPaths.password, { password }, planted)).status, 403);
  });

  test("the tokens from a pipeline's token end with it, and a revocation names the tokens and users that stay", async () => {
    const personal = await tokenOf('createPersonalToken', {}, await addUser('vic', { role: 'admin' }));
    const first = await tokenOf('createApiToken', { role: 'admin', name: 'first' }, personal);
    const second = await tokenOf(
      'createApiToken',
      { role: 'admin', name: 'second', ttlMs: 86_400_000 },
      await browserOf(api, first),
    );
    const third = await tokenOf('createApiToken', { role: 'viewer', name: 'third' }, second);
    assert.deepEqual([first.endsWith, second.endsWith, third.endsWith], [undefined, first.id, second.id]);
    await accept(await invite(api, second, { name: 'mole', roles: viewer }));
    const { tokens, users } = await revoke(personal);
    assert.deepEqual([tokens.map(({ name }) => String(name)).sort(), users], [['first', 'second', 'third'], ['mole']]);
    assert.equal(new Set(tokens.map(({ expires_at: end }) => end)).size, 1);
    assert.deepEqual(await rolesOf(third), viewer);
    const remaining = await revoke(first);
    assert.deepEqual(
      [remaining.ended_tokens.sort(), remaining.tokens, remaining.users],
      [['pipeline/second', 'pipeline/third'], [], ['mole']],
    );
    assert.deepEqual([await rolesOf(second), await rolesOf(third)], [401, 401]);
    // They keep neither their names nor their room.
    await tokenOf('createApiToken', { role: 'viewer', name: 'third' }, root);
    assert.equal((await api.store.get(keyOf('demo', 'credential', 'token', second.id))).kv, undefined);
  });

  test("root on a controller's machine revokes an admin's token with an operator's certificate, and no other operator does", async () => {
    const { id } = await tokenOf('createApiToken', { role: 'admin' }, root);
    const certificate = { fingerprint_sha256: 'a'.repeat(64), expires_at: '2999-01-01T00:00:00Z' };
    const credentials = new Credentials({
      ...api,
      audit: openAuditChain({ ...api, name: 'test', key: await auditKey(undefined) }),
    });
    const contextOf = (hasCaKeys: boolean) => {
      const holder = holderOfDirectAccess({ user: 'operator@demo', certificate, hasPassword: false, hasCaKeys });
      return {
        ...api,
        logins: { credentials, holder, urls: async () => [api.url()] },
      } as unknown as CredentialsContext;
    };
    await assert.rejects(revokeApiToken(contextOf(false), { id }), { code: 'api_denied' });
    await revokeApiToken(contextOf(true), { id });
    const { url } = await inviteUser(contextOf(true), { name: 'recovered', roles: viewer });
    await accept({ headers: { authorization: `Bearer ${new URL(url).hash.slice(1)}` } });
  });

  test('a weak personal token neither ends nor displaces nor prevents the logins of its user', async (t) => {
    const session = await addUser('ann', { role: 'admin' });
    const strong = await tokenOf('createPersonalToken', { name: 'strong' }, session);
    const weak = await tokenOf('createPersonalToken', { role: 'viewer', stacks: ['shop'] }, session);
    await audited(api, { action: 'api_token_created', subject: 'api-token/ann/strong' });
    assert.deepEqual((await api.call('listSessions', {}, weak)).body, []);
    assert.equal(await statusOf('revokeApiToken', { id: strong.id }, weak), 404);
    for (let count = 0; count < 33; count++)
      await post(api, loginPaths.link, { token: await linkOf(api, weak) }, { agent });
    const nowMs = api.clock.monotonic();
    t.mock.method(api.clock, 'monotonic', () => nowMs);
    while ((await statusOf('createLoginLink', {}, weak)) !== 429);
    assert.deepEqual(
      [await rolesOf(session), (await logIn('ann', {}, from('192.0.2.8'))).status],
      [[{ role: 'admin' }], 200],
    );
    assert.equal(await statusOf('revokeApiToken', { id: weak.id }, weak), 200);
  });

  test('a user reads no audit records of the previous user with its name', async () => {
    await tokenOf('createApiToken', { role: 'viewer', name: 'of-mal' }, await addUser('mal', { role: 'admin' }));
    for (const operation of ['disableUser', 'deleteUser'])
      assert.equal(await statusOf(operation, { name: 'mal' }, root), 200);
    const session = await addUser('mal', { role: 'viewer', stack: 'blog' });
    const { body, status } = await api.call('listRecords', { kind: 'audit-record' }, session);
    assert.deepEqual([status, JSON.stringify(body).includes('of-mal')], [200, false]);
  });

  test('after the right password, ten wrong codes a day are tried, and the audit log does not confirm the password', async (t) => {
    const pass = stopTime(t);
    await accept(await invite(api, root, { name: 'otto', roles: [{ role: 'viewer' }] }), {
      totp: { seed, code: codeOf(seed, pass(0)) },
    });
    const statusAfter = async (ms: number, isRight: boolean) =>
      (await logIn('otto', { code: codeOf(seed, pass(ms) + (isRight ? 0 : 90_000)) }, from('192.0.2.9'))).status;
    for (let count = 0; count < 11; count++) assert.equal(await statusAfter(180_000, true), 200);
    for (let count = 0; count < 10; count++) assert.equal(await statusAfter(180_000, false), 401);
    assert.deepEqual([await statusAfter(180_000, true), await statusAfter(8_640_000, true)], [401, 200]);
    await audited(api, { actor: 'otto', action: 'login_refused', reason: 'password' });
    assert.doesNotMatch(
      JSON.stringify((await api.call('listRecords', { kind: 'audit-record' }, root)).body),
      /"reason":"code"/,
    );
  });

  test("a refusal raises the store's revision alike for a right and a wrong password", async (t) => {
    const pass = stopTime(t);
    await accept(await invite(api, root, { name: 'olga', roles: [{ role: 'viewer' }] }), {
      totp: { seed, code: codeOf(seed, pass(0)) },
    });
    const transact = t.mock.method(api.store, 'transact');
    const writesFor = async (name: string, fields: object): Promise<number> => {
      transact.mock.resetCalls();
      assert.equal((await logIn(name, fields, from('192.0.2.19'))).status, 401);
      return transact.mock.calls.filter((call) =>
        call.arguments[1].some(({ key }) => /\/(login-budgets|credentials)\//.test(key)),
      ).length;
    };
    const code = codeOf(seed, pass(0) + 90_000);
    const wrong = { code, password: 'another long password' };
    const all = [
      await writesFor('olga', { code }),
      await writesFor('olga', {}),
      await writesFor('olga', wrong),
      await writesFor('x', wrong),
    ];
    assert.deepEqual(all, [2, 2, 2, 2]);
  });

  test('a user keeps its only passkey until it has a password, and the first password ends the other sessions', async () => {
    const session = await addUser('pia', { role: 'viewer' });
    const other = { headers: halvesOf(await logIn('pia', {}, from('192.0.2.10'))) };
    const stored = (await api.store.list(prefixOf('demo', 'credential', 'password'))).kvs.find(({ value }) =>
      value.includes('"pia"'),
    );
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
    const statuses = await Promise.all(
      [0, 1].map((controller) => statusOf('createApiToken', input, { ...root, controller })),
    );
    const tokens = (await api.call('listApiTokens', {}, root)).body as CredentialSummary[];
    assert.deepEqual(
      [new Set(statuses), tokens.filter(({ name }) => name === 'race').length],
      [new Set([200, 409]), 1],
    );
  });

  test('no user or token gets the name of another actor, and only the operations for admins write a user', async () => {
    for (const name of [
      'controller',
      'anonymous',
      'oidc/anna',
      'pipeline/other',
      'git/shop',
      'operator@demo',
      'Ada',
      'аda',
    ])
      assert.equal(await statusOf('inviteUser', { name, roles: [{ role: 'viewer' }] }, root), 400, name);
    assert.equal(await statusOf('inviteUser', { name: 'ada', roles: [{ role: 'admin' }] }, root), 409);
    await tokenOf('createApiToken', { role: 'viewer', name: 'twin' }, root);
    assert.equal(await statusOf('createApiToken', { role: 'viewer', name: 'twin', ttlMs: 60_000 }, root), 409);
    const operator = await addUser('ines', { role: 'operator' }, { role: 'admin', stack: 'shop' });
    assert.equal(await statusOf('setUserRoles', { name: 'ines', roles: [{ role: 'admin' }] }, operator), 403);
    assert.equal(await statusOf('inviteUser', { name: 'ada', reset: true }, operator), 403);
    assert.equal(await statusOf('listRecords', { kind: 'user' }, operator), 200);
    assert.doesNotMatch(
      JSON.stringify((await api.call('listRecords', { kind: 'credential' }, operator)).body),
      /argon2id/,
    );
  });
});
