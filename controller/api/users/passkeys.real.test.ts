// Passkeys of Chromium's virtual authenticator.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type Browser, chromium, type Page } from 'playwright-core';
import { accountPaths, loginPaths } from '#api/user-protocol.ts';
import { startsRealPart } from '#testing/real-parts.ts';
import { patienceMs } from '#testing/scratch.ts';
import type { Credential } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { CredentialSummary } from '#ops/access/logins.ts';
import { startTestApi, type TestApi, type TestRequest } from './testing/api.ts';
import { browserOf, halvesOf, invite, post, sessionOf } from './testing/logins.ts';

let api: TestApi;
let browser: Browser;
let page: Page;
let admin: TestRequest;
const origin = 'https://cloud.example';

before(async () => {
  startsRealPart('Chromium');
  api = await startTestApi(2);
  admin = { headers: await api.token([{ role: 'admin' }]) };
  browser = await chromium.launch({
    executablePath: '/usr/bin/chromium',
    args: ['--disable-gpu'],
    timeout: patienceMs,
  });
  page = await browser.newPage();
  page.setDefaultTimeout(patienceMs);
  await page.route('**', (route) => route.fulfill({ contentType: 'text/html', body: '' }));
  await page.goto(origin);
  const devtools = await page.context().newCDPSession(page);
  await devtools.send('WebAuthn.enable');
  const options = {
    protocol: 'ctap2',
    transport: 'internal',
    hasResidentKey: true,
    hasUserVerification: true,
    isUserVerified: true,
  } as const;
  await devtools.send('WebAuthn.addVirtualAuthenticator', { options });
});
after(async () => {
  await browser.close();
  await api.close();
});

/** The two steps reach different controllers. */
const at = (controller: number, { headers }: TestRequest = {}, host = 'cloud.example'): TestRequest => ({
  controller,
  headers: { ...headers, host },
});

function askAuthenticator(verb: 'create' | 'get', options: object): Promise<object> {
  const publicKey = `PublicKeyCredential.parse${verb === 'create' ? 'Creation' : 'Request'}OptionsFromJSON(${JSON.stringify(options)})`;
  return page.evaluate(`navigator.credentials.${verb}({ publicKey: ${publicKey} }).then((one) => one.toJSON())`);
}

async function addPasskey(owner: TestRequest) {
  const response = await askAuthenticator(
    'create',
    (await post(api, accountPaths.passkeyOptions, {}, at(0, owner))).body,
  );
  const stranger = await invite(api, admin, { name: `stranger-${api.random.hex(4)}`, roles: [{ role: 'viewer' }] });
  assert.equal((await post(api, accountPaths.passkey, { response }, at(1, stranger))).status, 400);
  const added = await post(api, accountPaths.passkey, { response, name: 'laptop' }, at(1, owner));
  assert.equal(added.status, 200, JSON.stringify(added.body));
  return added;
}

const answer = async (more = {}) =>
  askAuthenticator('get', { ...(await post(api, loginPaths.passkeyOptions, {}, at(0))).body, ...more });
const logIn = (body: object, host?: string) => post(api, loginPaths.passkey, body, at(1, {}, host));

test("a passkey uses up its invitation, has its user's present roles, and ends with a new invitation", async () => {
  const invitation = await invite(api, admin, { name: 'anna', roles: [{ role: 'operator' }] });
  const first = { headers: halvesOf(await addPasskey(invitation)) };
  const optionsFor = async (caller: TestRequest) =>
    (await post(api, accountPaths.passkeyOptions, {}, at(0, caller))).status;
  assert.deepEqual(
    [await optionsFor(invitation), await optionsFor(await browserOf(api, first)), await optionsFor(admin)],
    [401, 403, 404],
  );
  await post(api, loginPaths.logout, {}, first);
  await api.call('setUserRoles', { name: 'anna', roles: [{ role: 'viewer' }] }, admin);
  const second = { headers: halvesOf(await logIn(await answer())) };
  const { name, roles, user } = (await sessionOf(api, second)) as CredentialSummary;
  assert.deepEqual([name, roles, user], ['passkey', [{ role: 'viewer' }], 'anna']);
  const [passkey] = (await api.call('listPasskeys', {}, second)).body as CredentialSummary[];
  assert.equal((await api.call('deletePasskey', { id: passkey?.id }, await browserOf(api, second))).status, 403);
  await invite(api, admin, { name: 'anna', reset: true });
  assert.deepEqual([await sessionOf(api, second), (await logIn(await answer())).status], [401, 401]);
});

test('an answer logs in once, and only at the origin of its passkey', async () => {
  const session = { headers: halvesOf(await addPasskey(await invite(api, admin, { name: 'anna', reset: true }))) };
  const older = await answer();
  const newer = await answer();
  const used = await logIn(newer);
  assert.deepEqual([used.status, (await logIn(newer)).status, (await logIn(older)).status], [200, 401, 401]);
  assert.equal((await logIn(await answer({ challenge: 'A'.repeat(72) }))).status, 401);
  await page.goto(`${origin}:8444`);
  assert.equal((await logIn(await answer(), 'cloud.example:8444')).status, 401);
  const [passkey] = (await api.call('listPasskeys', {}, session)).body as CredentialSummary[];
  assert.equal((await api.call('deletePasskey', { id: passkey?.id }, admin)).status, 200);
  assert.equal(await sessionOf(api, { headers: halvesOf(used) }), 401);
});

test('a passkey logs in only its own user, at one of two controllers, and not after that user is disabled', async () => {
  await page.goto(origin);
  for (const [name, role] of [
    ['bert', 'admin'],
    ['cleo', 'viewer'],
  ] as const)
    await addPasskey(await invite(api, admin, { name, roles: [{ role }] }));
  const stored = (await api.store.list(prefixOf('demo', 'credential', 'passkey'))).kvs.map(
    ({ value }) => JSON.parse(value) as Credential,
  );
  const [berts, cleos] = ['bert', 'cleo'].map(
    (name) => stored.find(({ user }) => user === name)?.passkey?.credential_id,
  );
  const signed = (id = cleos) =>
    answer({ allowCredentials: [{ type: 'public-key', id }] }) as Promise<{ response: { userHandle: string } }>;
  const own = await signed();
  const { response: foreign } = await signed(berts);
  assert.equal((await logIn({ ...own, id: berts, rawId: berts })).status, 401);
  const posing = { ...own, response: { ...own.response, userHandle: foreign.userHandle } };
  const responses = await Promise.all(
    [0, 1].map((controller) => post(api, loginPaths.passkey, posing, at(controller))),
  );
  const [first, ...others] = responses.filter(({ status }) => status === 200);
  assert.ok(first && others.length === 0);
  const session = { headers: halvesOf(first) };
  assert.equal(((await sessionOf(api, session)) as CredentialSummary).user, 'cleo');
  const early = await signed();
  assert.equal((await api.call('disableUser', { name: 'cleo' }, admin)).status, 200);
  // As if their deletion had failed.
  for (const record of stored) await api.put(keyOf('demo', 'credential', 'passkey', record.id), record);
  assert.deepEqual([await sessionOf(api, session), (await logIn(early)).status], [401, 401]);
  await invite(api, admin, { name: 'cleo', reset: true });
  assert.equal((await logIn(await signed())).status, 401);
});
