// Passkeys of Chromium's virtual authenticator.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type Browser, chromium, type Page } from 'playwright-core';
import { loginPaths } from '#api/people-protocol.ts';
import { startsRealPart } from '#e2e/harness/real-parts.ts';
import { patienceMs } from '#e2e/harness/scratch.ts';
import type { CredentialSummary } from '#ops/access/credentials.ts';
import { startTestApi, type TestApi, type TestRequest } from './testing/api.ts';
import { browserOf, halvesOf, post, sessionOf } from './testing/logins.ts';

let api: TestApi;
let browser: Browser;
let page: Page;
const origin = 'https://cloud.example';

before(async () => {
  startsRealPart('Chromium');
  api = await startTestApi(2);
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--disable-gpu'], timeout: patienceMs });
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
  headers: { ...headers, 'x-forwarded-host': host },
});

function askAuthenticator(verb: 'create' | 'get', options: object): Promise<object> {
  const publicKey = `PublicKeyCredential.parse${verb === 'create' ? 'Creation' : 'Request'}OptionsFromJSON(${JSON.stringify(options)})`;
  return page.evaluate(`navigator.credentials.${verb}({ publicKey: ${publicKey} }).then((one) => one.toJSON())`);
}

async function addPasskey(session: TestRequest): Promise<void> {
  const response = await askAuthenticator('create', (await post(api, loginPaths.newPasskeyOptions, {}, at(0, session))).body);
  const stranger = { headers: await api.token([{ role: 'viewer' }], 'stranger') };
  assert.equal((await post(api, loginPaths.newPasskey, { response }, at(1, stranger))).status, 400);
  const { body, status } = await post(api, loginPaths.newPasskey, { response, name: 'laptop' }, at(1, session));
  assert.equal(status, 204, JSON.stringify(body));
}

const answer = async (more = {}) => askAuthenticator('get', { ...(await post(api, loginPaths.passkeyOptions, {}, at(0))).body, ...more });
const logIn = (body: object, host?: string) => post(api, loginPaths.passkey, body, at(1, {}, host));

test('a passkey outlives the session that added it, and ends with its certificate', async () => {
  const certificate = await api.certificate('operator', 'anna');
  const first = await browserOf(api, { certificate });
  await addPasskey(first);
  await post(api, loginPaths.logout, {}, first);
  const second = { headers: halvesOf(await logIn(await answer())) };
  const { name, roles, user } = (await sessionOf(api, second)) as CredentialSummary;
  assert.deepEqual([name, roles, user], ['passkey', [{ role: 'operator' }], 'anna']);
  await certificate.close();
  assert.deepEqual([await sessionOf(api, second), (await logIn(await answer())).status], [401, 401]);
});

test('an answer logs in once, and only at the origin of its passkey', async () => {
  const session = await browserOf(api, { certificate: await api.certificate('operator', 'anna') });
  await addPasskey(session);
  const [older, newer] = [await answer(), await answer()];
  const used = await logIn(newer);
  assert.deepEqual([used.status, (await logIn(newer)).status, (await logIn(older)).status], [200, 401, 401]);
  assert.equal((await logIn(await answer({ challenge: 'A'.repeat(72) }))).status, 401);
  await page.goto(`${origin}:8444`);
  assert.equal((await logIn(await answer(), 'cloud.example:8444')).status, 401);
  const [passkey] = (await api.call('listPasskeys', {}, session)).body as CredentialSummary[];
  assert.equal((await api.call('deletePasskey', { id: passkey?.id }, session)).status, 200);
  assert.equal(await sessionOf(api, { headers: halvesOf(used) }), 401);
});
