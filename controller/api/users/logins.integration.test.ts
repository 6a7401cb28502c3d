import assert from 'node:assert/strict';
import { Agent } from 'node:https';
import { finished } from 'node:stream/promises';
import { after, before, describe, test } from 'node:test';
import {
  accountPaths,
  changesPath,
  loginPaths,
  operationPath,
  sessionKeyHeader,
  sessionKeyProtocol,
} from '#api/user-protocol.ts';
import { sweep } from '#controller/access/expired-tokens.ts';
import { Refusals } from '#controller/certificates/handshake-refusals.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { CredentialSummary } from '#ops/access/logins.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { startTestApi, type TestApi, type TestRequest } from './testing/api.ts';
import { audited, browserOf, caddyHeaders, halvesOf, linkOf, post, sessionOf } from './testing/logins.ts';

describe('tokens, links and sessions', () => {
  let api: TestApi;
  let admin: TestRequest;
  let caddy: object;
  const agent = new Agent({ keepAlive: true });
  before(async () => {
    api = await startTestApi(2);
    admin = { certificate: await api.certificate('admin') };
    caddy = await caddyHeaders(api);
  });
  after(() => {
    agent.destroy();
    return api.close();
  });

  const statusOf = async (caller: TestRequest) => (await api.call('listSessions', {}, caller)).status;
  /** As through the Caddy of this machine, so that tests do not share the limits of one address. */
  const from = (address: string, headers = {}): TestRequest => ({
    agent,
    headers: { ...headers, ...caddy, 'x-forwarded-for': address },
  });
  const change = async (key: string, fields: object) =>
    api.put(key, { ...(JSON.parse((await api.store.get(key)).kv?.value ?? '') as object), ...fields });
  async function createToken(role = 'viewer') {
    const created = (await api.call('createApiToken', { role, ttlMs: 3_600_000 }, admin)).body as CredentialSummary & {
      token: string;
    };
    const { id, name, token } = created;
    return { id, name, token, headers: { authorization: `Bearer ${token}` } };
  }

  // First, because the audit records only so many refusals at once.
  test('failures and attempts of an address are limited and audited, and a valid token still works there', async (t) => {
    const nowMs = api.clock.monotonic();
    const stopped = t.mock.method(api.clock, 'monotonic', () => nowMs);
    const wrong = from('192.0.2.1', { authorization: 'Bearer wrong' });
    for (let count = 0; count <= 20; count++) assert.equal(await statusOf(wrong), count < 20 ? 401 : 429);
    assert.equal(await statusOf(from('192.0.2.1', (await createToken()).headers)), 200);
    assert.equal(await statusOf(from('192.0.2.1')), 401);
    for (let count = 0; count <= 60; count++)
      assert.equal((await post(api, loginPaths.device, {}, from('192.0.2.2'))).status, count < 60 ? 404 : 429);
    stopped.mock.restore();
    await audited(api, { action: 'login_refused', subject: '192.0.2.1', reason: 'bearer' });
  });

  test("without Caddy's key, a process on the controller's machine states neither an address nor a host", async (t) => {
    const noted = t.mock.method(Refusals.prototype, 'note', () => undefined);
    const forged = { authorization: 'Bearer wrong', 'x-forwarded-for': '192.0.2.9' };
    for (const proof of [{}, { 'proxy-authorization': '0'.repeat(64) }, caddy])
      await statusOf({ headers: { ...forged, ...proof } });
    assert.deepEqual(
      noted.mock.calls.map(({ arguments: [refused] }) => refused?.subject),
      ['127.0.0.1', '127.0.0.1', '192.0.2.9'],
    );
    const { body } = await api.call(
      'createLoginLink',
      {},
      { ...admin, headers: { 'x-forwarded-host': 'evil.example' } },
    );
    assert.equal(new URL((body as { url: string }).url).origin, api.url());
  });

  test('a token has its role at every controller, and the store has only its hash', async () => {
    const { headers, id, name, token } = await createToken();
    assert.equal(await statusOf({ headers, controller: 1 }), 200);
    assert.equal((await api.call('cordonNode', { node: 'n1' }, { headers })).status, 403);
    const { kvs } = await api.store.list('');
    assert.ok(!kvs.some(({ value }) => value.includes(token.slice(-64))));
    assert.match(kvs.find(({ key }) => key.endsWith(id))?.key ?? '', /^secrets\//);
    await audited(api, { actor: 'admin', action: 'api_token_created', subject: `api-token/${name}` });
    assert.equal(await statusOf({ headers: { authorization: `Bearer ${token.slice(0, -64)}${'0'.repeat(64)}` } }), 401);
  });

  test("an operator's session creates a token up to its role, and that token creates no other", async () => {
    const create = (role: string, caller: TestRequest) =>
      api.call('createApiToken', { role, ttlMs: 3_600_000 }, caller);
    const browser = await browserOf(api, { certificate: await api.certificate('operator', 'first') });
    assert.equal((await create('admin', browser)).status, 403);
    const { body, status } = await create('operator', browser);
    assert.equal(status, 200);
    const pipeline = { headers: { authorization: `Bearer ${(body as { token: string }).token}` } };
    for (const caller of [pipeline, await browserOf(api, pipeline)])
      assert.equal((await create('viewer', caller)).status, 403);
    assert.equal((await create('viewer', await createToken('admin'))).status, 200);
  });

  test('a link logs in once, also at two controllers at the same time, and is no bearer token', async () => {
    const token = await linkOf(api, { headers: await api.token([{ role: 'viewer' }], 'anna') });
    assert.equal(await statusOf({ headers: { authorization: `Bearer ${token}` } }), 401);
    const answers = await Promise.all(
      [0, 1].map((controller) => post(api, loginPaths.link, { token }, { controller })),
    );
    const [first, ...others] = answers.filter(({ status }) => status === 200);
    assert.ok(first && others.length === 0);
    assert.match(first.headers['set-cookie']?.[0] ?? '', /^__Host-.*Path=\/; HttpOnly; Secure; SameSite=Strict$/);
    for (const controller of [0, 1]) {
      const { roles, user } = (await sessionOf(api, { headers: halvesOf(first), controller })) as CredentialSummary;
      assert.deepEqual([user, roles], ['anna', [{ role: 'viewer' }]]);
    }
    assert.match((await post(api, loginPaths.link, { token })).body['detail'] ?? '', /used already/);
    await audited(api, { actor: 'anna', action: 'logged_in' });
    assert.equal((await post(api, loginPaths.logout, {}, { headers: halvesOf(first) })).status, 204);
    assert.equal(await statusOf({ headers: halvesOf(first) }), 401);
  });

  test('the cookie of a session, which an app on another port receives, counts only with its own key', async () => {
    const { headers } = await browserOf(api, admin);
    const other = await browserOf(api, admin);
    const { cookie, [sessionKeyHeader]: key } = headers;
    const forged = [
      { cookie },
      { authorization: `Bearer ${cookie.split('=')[1]}` },
      { ...other.headers, cookie },
      { [sessionKeyHeader]: key },
      // An app can also set the cookie, to a whole session of its own.
      { cookie: cookie + key, [sessionKeyHeader]: '' },
    ];
    for (const sent of forged) assert.equal(await statusOf(from('192.0.2.3', sent)), 401, JSON.stringify(sent));
    await post(api, loginPaths.logout, {}, { headers: { cookie } });
    assert.equal(await statusOf({ headers }), 200);
    assert.equal(
      await statusOf({ headers: { cookie, 'sec-websocket-protocol': `a, ${sessionKeyProtocol}${key}` } }),
      200,
    );
  });

  test('a revoked token ends its streams, its links, and the sessions and streams that came from it', async () => {
    const { headers, id } = await createToken();
    const browser = await browserOf(api, { headers });
    const second = await browserOf(api, browser);
    const token = await linkOf(api, { headers });
    const streams = await Promise.all(
      [{ headers }, browser].map((caller) => api.send(changesPath, { ...caller, controller: 1 })),
    );
    const ended = streams.map((stream) => assert.rejects(finished(stream.resume())));
    assert.deepEqual([streams.map(({ statusCode }) => statusCode), await statusOf(second)], [[200, 200], 200]);
    assert.equal((await api.call('revokeApiToken', { id }, admin)).status, 200);
    for (const caller of [{ headers }, browser, second]) assert.equal(await statusOf(caller), 401);
    assert.equal((await post(api, loginPaths.link, { token })).status, 401);
    await Promise.all(ended);
  });

  test('an ended session ends its stream', async () => {
    const browser = await browserOf(api, admin);
    const ended = assert.rejects(finished((await api.send(changesPath, browser)).resume()));
    const { id } = (await sessionOf(api, browser)) as CredentialSummary;
    assert.equal((await api.call('endSession', { id }, { ...admin, controller: 1 })).status, 200);
    await ended;
  });

  test('a session ends if its certificate gets a lower role, is revoked or is deleted', async () => {
    const ends = [
      (fingerprint: string) => change(keyOf('demo', 'client-certificate', fingerprint), { role: 'operator' }),
      (fingerprint: string) => api.put(keyOf('demo', 'revoked-certificate', fingerprint), 'unreadable'),
      (fingerprint: string) =>
        api.store.transact([], [{ type: 'delete', key: keyOf('demo', 'client-certificate', fingerprint) }]),
    ];
    for (const end of ends) {
      const certificate = await api.certificate('admin');
      const browser = await browserOf(api, { certificate });
      assert.equal(await statusOf(browser), 200);
      await end(fingerprintSha256(certificate.certPem));
      assert.equal(await statusOf(browser), 401);
    }
  });

  test('a session expires with its token, and expired records are deleted', async () => {
    const { headers, id } = await createToken();
    const browser = await browserOf(api, { headers });
    const [own] = (await api.call('listApiTokens', {}, { headers })).body as CredentialSummary[];
    assert.equal(((await sessionOf(api, browser)) as CredentialSummary).expires_at, own?.expires_at);
    await change(keyOf('demo', 'credential', 'token', id), { expires_at: '2020-01-01T00:00:00Z' });
    assert.deepEqual([await statusOf({ headers }), await statusOf(browser), await sweep(api)], [401, 401, 1]);
  });

  test("a user's 33rd session displaces an older one, and the 33rd unused link is refused", async () => {
    const caller = { agent, headers: await api.token([{ role: 'viewer' }], 'busy') };
    for (let count = 0; count < 33; count++) await browserOf(api, caller);
    const { kvs } = await api.store.list(prefixOf('demo', 'credential', 'session'));
    assert.equal(kvs.filter(({ value }) => value.includes('"busy"')).length, 32);
    for (let count = 0; count < 32; count++) await linkOf(api, caller);
    assert.equal((await api.call('createLoginLink', {}, caller)).status, 409);
  });

  test('a login through a proxy that rewrites Host is refused with the origin that the controller saw', async () => {
    const headers = { origin: 'https://cloud.example', 'x-forwarded-host': 'cloud.example' };
    const { body, status } = await post(api, loginPaths.link, { token: 'any' }, { agent, headers });
    assert.deepEqual([status, JSON.stringify(body).includes(`this request for ${api.url()}.`)], [403, true]);
  });

  test('a foreign page gets nothing with a cookie or a certificate, and logs no browser in or out', async () => {
    const foreign = [
      { origin: 'https://evil.example' },
      { origin: 'null' },
      { origin: api.url(1) },
      { 'sec-fetch-site': 'cross-site' },
      { 'sec-fetch-site': 'same-site' },
    ];
    const token = await linkOf(api, admin);
    for (const caller of [await browserOf(api, admin), admin]) {
      const having = (headers: object): TestRequest => ({
        ...caller,
        agent,
        headers: { ...caller.headers, ...headers },
      });
      for (const headers of foreign) {
        for (const path of [
          operationPath('listSessions'),
          loginPaths.link,
          loginPaths.logout,
          loginPaths.password,
          accountPaths.password,
        ])
          assert.equal(
            (await post(api, path, { token }, having(headers))).status,
            403,
            `${path} ${JSON.stringify(headers)}`,
          );
        const upgrade = { ...headers, connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-version': '13' };
        for (const all of [headers, upgrade])
          assert.equal((await api.send(changesPath, having(all))).resume().statusCode, 403);
      }
      // The forms of an old browser have none of these headers.
      for (const type of ['text/plain', 'application/x-www-form-urlencoded', 'multipart/form-data'])
        for (const path of [operationPath('listSessions'), loginPaths.link, loginPaths.logout])
          assert.equal((await post(api, path, { token }, having({ 'content-type': type }))).status, 415);
      assert.equal(await statusOf(having({ origin: api.url(), 'sec-fetch-site': 'same-origin' })), 200);
    }
  });

  test('at an IP address, the error says what passkeys need', async () => {
    const { body } = await post(api, accountPaths.passkeyOptions, {}, admin);
    assert.match(body['detail'] ?? '', /host name with a trusted certificate/);
  });
});
