import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { after, before, describe, test } from 'node:test';
import { accountPaths, loginPaths } from '#api/user-protocol.ts';
import { runHere } from '#cli/testing/run.ts';
import { ownDirectory } from '#testing/owned.ts';
import { waitFor } from '#testing/scratch.ts';
import { type Account, type OidcProvider, startOidcProvider } from '#testing/servers/oidc-provider.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { CredentialSummary } from '#ops/access/logins.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { startTestApi, type TestApi } from './testing/api.ts';
import { audited, browserOf, halvesOf, invite, post, sessionOf } from './testing/logins.ts';

const accounts: Record<string, Account> = {
  anna: { email: 'anna@example.com', email_verified: true, groups: ['staff', 'shop-team', 'other'] },
  bert: { email: 'anna@example.com', email_verified: false, groups: ['staff'] },
  'anna@example.com': { groups: ['staff'] },
  cleo: {},
  dave: { groups: ['other'] },
};
const roles = [
  { group: 'staff', role: 'viewer' },
  { group: 'shop-team', role: 'deployer', stack: 'shop' },
];

describe('logins at an OIDC provider', () => {
  let api: TestApi;
  let provider: OidcProvider;
  const configure = (fields: object = {}) =>
    api.put(keyOf('demo', 'oidc'), { issuer: provider.issuer, client_id: 'cluster', roles, ...fields });
  before(async () => {
    api = await startTestApi(2);
    provider = await startOidcProvider(accounts, api.url() + loginPaths.oidcCallback);
    const secret = { name: '_cluster/oidc', value: Buffer.from(provider.clientSecret).toString('base64') };
    const { body, status } = await api.call('setSecret', secret, { certificate: await api.certificate('admin') });
    assert.equal(status, 200, JSON.stringify(body));
    await configure();
  });
  after(async () => {
    await provider.close();
    await api.close();
  });

  async function begin(account: string): Promise<{ flow: string; query: string }> {
    const { flow = '', url = '' } = (await post(api, loginPaths.oidc, {})).body;
    return { flow, query: new URL(await provider.logIn(url, account)).search };
  }
  /** At the other controller, which has the same address behind a proxy. */
  async function finish(begun: { flow: string; query: string }) {
    const response = await post(api, loginPaths.oidcSession, begun, {
      controller: 1,
      headers: { host: new URL(api.url()).host },
    });
    return { error: response.body['detail'] ?? null, headers: halvesOf(response) };
  }

  test('only an admin reads, replaces or deletes the client secret, and no service can use it', async () => {
    const name = '_cluster/oidc';
    for (const role of ['deployer', 'operator'] as const) {
      const own = { headers: await api.token([{ role }]) };
      const answers = [
        await api.call('showSecret', { name }, own),
        await api.call('setSecret', { name, value: btoa('other') }, own),
        await api.call('deleteSecret', { name }, own),
      ];
      for (const { body } of answers) assert.match(JSON.stringify(body), /needs the role admin/);
    }
    const run = { image: 'app', secrets: [{ name: 'oidc' }] };
    for (const [stack, problem] of [
      [undefined, /does not exist/],
      ['_cluster', /\$\.stack/],
    ] as const) {
      const sources = [{ file: 'thief', text: JSON.stringify({ kind: 'Service', name: 'thief', stack, run }) }];
      const { body } = await api.call(
        'applyDocuments',
        { sources },
        { headers: await api.token([{ role: 'deployer' }]) },
      );
      assert.match(JSON.stringify(body), problem);
    }
  });

  test('a browser begins at one controller, ends at another, and gets the roles of its groups', async () => {
    const begun = await begin('anna');
    const { error, headers } = await finish(begun);
    const session = (await sessionOf(api, { headers })) as CredentialSummary;
    assert.deepEqual([error, session.user], [null, 'oidc/anna@example.com']);
    assert.deepEqual(session.roles, [{ role: 'viewer' }, { role: 'deployer', stack: 'shop' }]);
    assert.match((await finish(begun)).error ?? '', /invalid_grant/);
    const named = { headers: { ...headers, host: 'cloud.example' } };
    assert.match(
      (await post(api, accountPaths.passkeyOptions, {}, named)).body['detail'] ?? '',
      /only an invited user has/,
    );
  });

  test("a name at the provider is neither that of a user nor another's verified address, and reaches none of their logins", async () => {
    const admin = { headers: await api.token([{ role: 'admin' }]) };
    const invitation = await invite(api, admin, { name: 'bert', roles: [{ role: 'admin' }] });
    const user = {
      headers: halvesOf(await post(api, accountPaths.password, { password: 'correct horse battery' }, invitation)),
    };
    const verified = await finish(await begin('anna'));
    for (const [account, name, victim] of [
      ['bert', 'oidc/bert', user],
      ['anna@example.com', 'oidc/anna%40example.com', verified],
    ] as const) {
      const own = await finish(await begin(account));
      assert.deepEqual((await api.call('whoAmI', {}, own)).body, { name, roles: [{ role: 'viewer' }] });
      const { id } = (await sessionOf(api, victim)) as CredentialSummary;
      assert.equal((await api.call('endSession', { id }, own)).status, 404);
      assert.equal((await post(api, accountPaths.password, { password: 'the password of a thief' }, own)).status, 404);
    }
  });

  test("another browser can't finish a login", async () => {
    const own = await begin('anna');
    const foreign = await begin('bert');
    assert.match((await finish({ ...foreign, flow: '' })).error ?? '', /began in another browser/);
    assert.match((await finish({ ...foreign, flow: own.flow })).error ?? '', /"state"/);
  });

  test('a refusal names the missing claim, or the groups without a role', async () => {
    assert.match((await finish(await begin('cleo'))).error ?? '', /the claim "groups" is missing .* sub/);
    assert.match(
      (await finish(await begin('dave'))).error ?? '',
      /no group in the claim "groups" has a role in this cluster: other/,
    );
    await audited(api, { actor: 'oidc/cleo', action: 'login_refused', reason: 'missing_claim' });
  });

  test('the device flow gives a session as a bearer token, and an unverified address is not the name', async () => {
    const { device_code, url = '' } = (await post(api, loginPaths.device, {})).body;
    const poll = () => post(api, loginPaths.deviceSession, { device_code }, { controller: 1 });
    assert.deepEqual((await poll()).body, { waiting: 'authorization_pending' });
    await provider.logIn(url, 'bert');
    const headers = { authorization: `Bearer ${(await poll()).body['token']}` };
    assert.equal(((await sessionOf(api, { headers })) as CredentialSummary).user, 'oidc/bert');
    assert.equal((await poll()).status, 401);
  });

  test('login URL waits for the device flow, commands use its session, and logout ends it', async (t) => {
    const home = await ownDirectory('run', 'login');
    t.after(() => rm(home, { recursive: true }));
    const env = { HOME: home, PHOTONCLOUD_TIMEOUT: '300s' };
    const { ended, printed } = runHere(
      ['login', api.url(), '--ca-fingerprint', fingerprintSha256(api.authorities.root.certPem)],
      { env },
    );
    await provider.logIn(
      await waitFor('the address of the provider', () => /^Open (\S+)/m.exec(printed.err)?.[1]),
      'anna',
    );
    assert.equal(await ended, 0, printed.err);
    const listed = runHere(['user', 'session', 'list', '-o', 'json'], { env });
    assert.equal(await listed.ended, 0, listed.printed.err);
    const own = (JSON.parse(listed.printed.out) as CredentialSummary[]).find((credential) => credential.is_current);
    assert.equal(own?.user, 'oidc/anna@example.com');
    assert.equal(await runHere(['user', 'logout'], { env }).ended, 0);
    assert.equal((await api.store.get(keyOf('demo', 'credential', 'session', own.id))).kv, undefined);
  });

  const storedSessions = async (): Promise<string> =>
    (await api.store.list(prefixOf('demo', 'credential', 'session'))).kvs.map(({ value }) => value).join();
  /** Also makes the controllers read the provider's description and keys again. */
  async function recreateSettings(): Promise<void> {
    await api.store.transact([], [{ type: 'delete', key: keyOf('demo', 'oidc') }]);
    await configure();
  }

  test('a user is the same under each address, and another user with that address is not', async () => {
    const logInAs = async (account: string, email: string) => {
      accounts[account] = { email, email_verified: true, groups: ['staff'] };
      return finish(await begin(account));
    };
    const first = await logInAs('erik', 'first@example.com');
    const { id } = (await sessionOf(api, first)) as CredentialSummary;

    assert.equal((await api.call('endSession', { id }, await logInAs('finn', 'first@example.com'))).status, 404);
    assert.equal((await api.call('endSession', { id }, await logInAs('erik', 'second@example.com'))).status, 200);
  });

  test('an ended session is deleted, and does not return with its settings or its role', async () => {
    const beforeDeletion = await finish(await begin('anna'));
    await recreateSettings();
    assert.equal(await sessionOf(api, beforeDeletion), 401);
    await waitFor('the deletion of the sessions', async () => !(await storedSessions()).includes('oidc/'));

    const beforeDemotion = await finish(await begin('anna'));
    await configure({ roles: roles.slice(0, 1) });
    await waitFor('the deletion of the session', async () => !(await storedSessions()).includes('oidc/'));
    await configure();
    assert.equal(await sessionOf(api, beforeDemotion), 401);
  });

  test('an ID token that no key of the provider has signed is refused, also in the device flow', async (t) => {
    const { keys } = (await (await fetch(`${provider.issuer}/jwks`)).json()) as { keys: object[] };
    const { n } = generateKeyPairSync('rsa', { modulusLength: 2048 }).publicKey.export({ format: 'jwk' });
    const otherKeys = JSON.stringify({ keys: keys.map((key) => ({ ...key, n })) });
    provider.overrides.set('/jwks', (_, response) =>
      response.setHeader('content-type', 'application/json').end(otherKeys),
    );
    t.after(() => provider.overrides.clear());
    await recreateSettings();

    assert.match((await finish(await begin('anna'))).error ?? '', /signature verification failed/);
    const { device_code, url = '' } = (await post(api, loginPaths.device, {})).body;
    await provider.logIn(url, 'anna');
    const { body } = await post(api, loginPaths.deviceSession, { device_code });
    assert.match(body['detail'] ?? '', /signature verification failed/);
  });

  test('an endless response of the provider is cut off, at each of its endpoints', async (t) => {
    t.after(() => provider.overrides.clear());
    const spaces = function* () {
      for (;;) yield ' '.repeat(65_536);
    };
    for (const path of ['/.well-known/openid-configuration', '/token', '/jwks', '/me']) {
      provider.overrides.clear();
      await recreateSettings();
      const begun = await begin('anna');
      provider.overrides.set(path, (_, response) =>
        Readable.from(spaces()).pipe(response.setHeader('content-type', 'application/json')),
      );
      assert.match((await finish(begun)).error ?? '', /the response is too long/, path);
    }
  });

  test('sessions and their links end if their group loses its role, or the provider changes', async (t) => {
    t.after(() => configure());
    const anna = await browserOf(api, await finish(await begin('anna')));
    const bert = await finish(await begin('bert'));
    await configure({ roles: roles.slice(0, 1) });
    assert.deepEqual([await sessionOf(api, anna), typeof (await sessionOf(api, bert))], [401, 'object']);
    await configure({ issuer: 'http://127.0.0.1:1' });
    assert.equal(await sessionOf(api, bert), 401);
    assert.match((await post(api, loginPaths.device, {})).body['detail'] ?? '', /could not reach the OIDC provider/);
  });
});
