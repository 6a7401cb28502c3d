// The dashboard in Chromium without a cluster: a controller's API on a store in memory. Deployments succeed at once.
// Guarantees: a test fails if one of its pages has recorded a fault, and everything closes after the last test of the
// file.
import assert from 'node:assert/strict';
import { after, afterEach } from 'node:test';
import type { Page } from 'playwright-core';
import { startTestApi } from '#controller/api/users/testing/api.ts';
import { linkOf } from '#controller/api/users/testing/logins.ts';
import type { RoleBinding } from '#plan/access/principal.ts';
import { startBrowser } from './browser.ts';

/**
 * Starts the API and the browser. Await it at the top of a test file, before its hooks. `named`: as for `startBrowser`.
 */
export async function startDashboard(named?: Parameters<typeof startBrowser>[0]) {
  const [api, browser] = await Promise.all([startTestApi(), startBrowser(named)]);
  await api.carryOutDeployments();
  afterEach(() => assert.deepEqual(browser.faults.splice(0), []));
  after(async () => {
    await browser.close();
    await api.close();
  });
  /** Opens the overview in a new page, with a token that has this role. */
  const logIn = async (role: RoleBinding): Promise<Page> =>
    browser.open(`${api.url()}/login#${await linkOf(api, { headers: await api.token([role], role.role) })}`);
  return { api, browser, logIn };
}
