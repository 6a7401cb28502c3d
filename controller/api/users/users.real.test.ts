// The pages for users in Chromium.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { loginPaths } from '#api/user-protocol.ts';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { codeOf, invite, post } from './testing/logins.ts';

const host = 'cloud.example';
const password = 'correct horse battery';
const { api, browser } = await startDashboard({ host, address: '127.0.0.1' });
let admin: Page;

const click = (within: Page | Locator, name: string) => within.getByRole('button', { name, exact: true }).click();
const fill = (within: Page | Locator, label: string, text: string) =>
  within.getByLabel(label, { exact: true }).fill(text);
const textOf = async (page: Page, name: string) =>
  (await page.getByRole('group', { name, exact: true }).locator('code').textContent()) ?? '';

test('an admin accepts an invitation with a password and TOTP, logs in with them, and again before a change', async (t) => {
  let nowMs = api.clock.now();
  t.mock.method(api.clock, 'now', () => nowMs);
  const root = { headers: await api.token([{ role: 'admin' }]) };
  admin = await browser.open();
  await admin.goto((await invite(api, root, { name: 'ada', roles: [{ role: 'admin' }] })).url);
  await admin.reload();
  await fill(admin, 'New password', password);
  await fill(admin, 'Repeat the password', password);
  await admin.getByLabel('authenticator app (TOTP)').check();
  const seed = await textOf(admin, 'Key');
  await checkAccessible(admin);
  await fill(admin, 'Code', codeOf(seed, nowMs));
  await click(admin, 'Save the password');
  await click(admin, 'Log out');
  await fill(admin, 'Name', 'ada');
  await fill(admin, 'Password', password);
  await click(admin, 'Log in');
  await admin.getByText('the password or the code is wrong').waitFor();
  await checkAccessible(admin);
  await fill(admin, 'Code', codeOf(seed, (nowMs += 30_000)));
  await click(admin, 'Log in');
  await admin.getByRole('link', { name: 'Users', exact: true }).click();
  await admin.getByText('password, TOTP').waitFor();
  nowMs += 660_000;
  await admin.getByRole('link', { name: 'Account', exact: true }).click();
  await fill(admin, 'Password', password);
  await fill(admin, 'Code', codeOf(seed, nowMs));
  await click(admin, 'Log in');
  await admin.getByLabel('authenticator app (TOTP)').uncheck();
  await click(admin, 'Save the password');
  await admin.getByText('Saved.').waitFor();
  await admin.getByRole('link', { name: 'Users', exact: true }).click();
  await admin.getByRole('table', { name: 'users' }).getByText('password', { exact: true }).waitFor();
});

test("an invited user sets a passkey and creates a token, and the open page follows the admin's changes", async () => {
  const dialog = admin.getByRole('dialog');
  await click(admin, 'Invite a user');
  await fill(dialog, 'Name', 'Bert');
  await fill(dialog, 'Stack', 'shop');
  await checkAccessible(admin);
  await click(dialog, 'Invite a user');
  const link = await textOf(admin, 'Invitation link');
  await click(dialog, 'Close');

  const page = await browser.open();
  const devtools = await page.context().newCDPSession(page);
  await devtools.send('WebAuthn.enable');
  const device = { hasResidentKey: true, hasUserVerification: true, isUserVerified: true };
  await devtools.send('WebAuthn.addVirtualAuthenticator', {
    options: { protocol: 'ctap2', transport: 'internal', ...device },
  });
  await page.goto(link.replace('127.0.0.1', host));
  await click(page, 'Add a passkey');
  await click(page, 'Log out');
  await click(page, 'Log in with a passkey');
  await page.getByRole('link', { name: 'Account', exact: true }).click();
  await click(page, 'Create a token');
  await click(page.getByRole('dialog'), 'Create a token');
  const headers = { authorization: `Bearer ${await textOf(page, 'Token')}` };
  assert.deepEqual((await api.call('whoAmI', {}, { headers })).body, {
    name: 'bert',
    roles: [{ role: 'viewer', stack: 'shop' }],
  });
  await click(page, 'Close');
  await checkAccessible(page);
  assert.equal(await page.getByRole('link', { name: 'Users', exact: true }).count(), 0);

  const row = admin.getByRole('table', { name: 'users' }).getByRole('row', { name: 'bert' });
  await click(row, 'Change roles');
  await click(dialog, 'Add a role');
  await dialog.getByLabel('Role 2', { exact: true }).selectOption('operator');
  await click(dialog, 'Change roles');
  await page.getByRole('link', { name: 'Users', exact: true }).click();
  await click(page, 'Create a token');
  await fill(page, 'Name', 'shop-ci');
  await click(page.getByRole('dialog'), 'Create a token');
  await click(page, 'Close');

  await click(row, 'Disable');
  await click(dialog, 'Disable');
  await page.getByRole('heading', { name: 'Log in' }).waitFor();
  await row.getByText('Disabled', { exact: true }).waitFor();
  await dialog.getByText('pipeline/shop-ci').waitFor();
  await click(dialog, 'Close');
  await checkAccessible(admin);

  const token = admin.getByRole('row').filter({ hasText: 'pipeline/shop-ci' });
  await token.waitFor();
  await click(row, 'Delete');
  await dialog.getByLabel('Also revoke the pipeline tokens').check();
  await click(dialog, 'Delete');
  await token.waitFor({ state: 'detached' });
});

test('the browser logs in although a stranger has used up the attempts, and a revocation names what has ended', async () => {
  while ((await post(api, loginPaths.password, { name: 'ada', password: 'guess' })).status !== 429);
  await click(admin, 'Log out');
  await fill(admin, 'Name', 'ada');
  await fill(admin, 'Password', password);
  await click(admin, 'Log in');
  await invite(
    api,
    { headers: await api.token([{ role: 'admin' }], 'leaked') },
    { name: 'planted', roles: [{ role: 'admin' }] },
  );
  await admin.getByRole('link', { name: 'Users', exact: true }).click();
  await click(admin.getByRole('table', { name: 'tokens' }).getByRole('row', { name: 'leaked' }), 'Revoke');
  await click(admin.getByRole('dialog'), 'Revoke');
  await admin.getByText('Invite these users again: planted').waitFor();
  await checkAccessible(admin);
});
