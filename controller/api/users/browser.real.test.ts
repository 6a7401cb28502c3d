// The sessions of the dashboard in Chromium.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { loginPaths } from '#api/user-protocol.ts';
import { type Browser, startBrowser } from '#testing/browser.ts';
import { startOidcProvider } from '#testing/servers/oidc-provider.ts';
import { keyOf } from '#model/core/keys.ts';
import { selfSigned } from '#pki/ca/issue.ts';
import { generateKey } from '#pki/x509/keys.ts';
import { startTestApi, type TestApi } from './testing/api.ts';
import { linkOf, sessionOf } from './testing/logins.ts';

let api: TestApi;
let browser: Browser;

before(async () => {
  [api, browser] = await Promise.all([startTestApi(), startBrowser()]);
});
afterEach(() => assert.deepEqual(browser.faults.splice(0), []));
after(async () => {
  await browser.close();
  await api.close();
});

/** The stream of changes needs the session too. */
const isLive = (page: Page) => page.getByText('Live', { exact: true }).waitFor();

test('an app on another port gets the cookie but no session, and reloads and new tabs keep theirs', async (t) => {
  const page = await browser.open(
    `${api.url()}/login#${await linkOf(api, { certificate: await api.certificate('operator') })}`,
  );
  const { privateKey, privateKeyPem: key } = generateKey();
  const { certPem: cert } = selfSigned('app', { privateKey, now: Date.now(), lifetimeMs: 3_600_000 });
  const app = createServer({ cert, key }, ({ headers }, response) => response.end(headers.cookie));
  t.after(() => app.close().closeAllConnections());
  await once(app.listen(0, '127.0.0.1'), 'listening');
  const tab = await page.context().newPage();
  const cookie = (await (await tab.goto(`https://127.0.0.1:${(app.address() as AddressInfo).port}`))?.text()) ?? '';
  assert.match(cookie, /^__Host-session-/);
  assert.deepEqual(
    [await sessionOf(api, { headers: { cookie } }), await tab.evaluate('localStorage.length')],
    [401, 0],
  );
  await Promise.all([page.reload(), tab.goto(`${api.url()}/nodes`)]);
  await Promise.all([isLive(page), isLive(tab)]);
  await tab.getByRole('button', { name: 'Log out' }).click();
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
});

test('single sign-on logs in the browser that has begun it, and no other', async (t) => {
  const provider = await startOidcProvider({ anna: { groups: ['staff'] } }, api.url() + loginPaths.oidcCallback);
  t.after(() => provider.close());
  const secret = { name: '_cluster/oidc', value: Buffer.from(provider.clientSecret).toString('base64') };
  assert.equal((await api.call('setSecret', secret, { certificate: await api.certificate('admin') })).status, 200);
  const roles = [{ group: 'staff', role: 'viewer' }];
  await api.put(keyOf('demo', 'oidc'), { issuer: provider.issuer, client_id: 'cluster', roles });
  const page = await browser.open();
  const other = await browser.open();
  // The provider's own pages load fonts from the internet.
  await page.route(`${provider.issuer}/**`, (route) => route.fulfill({ contentType: 'text/html', body: '' }));
  await page.goto(api.url());
  await page.getByRole('button', { name: 'Log in with single sign-on' }).click();
  await page.waitForURL(`${provider.issuer}/**`);
  const back = await provider.logIn(page.url(), 'anna');
  await other.goto(back);
  await other.getByText('began in another browser').waitFor();
  await page.evaluate(`location.assign(${JSON.stringify(back)})`);
  await isLive(page);
  await page.getByText('oidc/anna').waitFor();
});
