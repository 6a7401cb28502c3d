// The logs in the dashboard: Chromium, a controller's API on a store in memory, and an agent's API on real files.
import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { startReceiver } from '#controller/logs/testing/receiver.ts';
import { nightMs, serveArchivedLogs } from '#testing/archived-logs.ts';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const { api, logIn } = await startDashboard();
let stopAgent: () => Promise<void>;
let page: Page;

const colours = [30, 31, 32, 33, 34, 35, 36, 37, 93, 97, 8, 41, '38;2;255;255;255', '38;5;46'].map(
  (code) => `\u001b[0;${code}m colour ${code}`,
);
const requests = Array.from({ length: 2500 }, (_, at) => `request ${at}`);
const outputs = {
  'shop-web': [...requests, '\u001b[1;31mfatal\u001b[0m <img src=x>', colours.join('')],
  'shop-db': ['ready', 'fatal: out of memory'],
};

before(async () => {
  // The stack no longer has `shop-db`.
  await api.put(keyOf('demo', 'service', 'shop-web'), serviceOf('shop-web', { stack: 'shop' }));
  const instances = Object.entries(outputs).map(([service, lines]) => ({
    service,
    instanceId: `${service}-0-abcdef`,
    stack: 'shop',
    lines,
  }));
  stopAgent = await serveArchivedLogs(api, instances);
  page = await logIn({ role: 'operator' });
});
after(() => stopAgent());

async function downloaded(): Promise<string[]> {
  const [file] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'Download' }).click(),
  ]);
  return (await text(await file.createReadStream())).trimEnd().split('\n');
}

test('a search finds lines of the previous instances of all services of a stack, with colours that both themes can show', async () => {
  await page.goto(`${api.url()}/stacks/shop/logs`);
  await page.getByLabel('Search the logs').fill('fatal');
  const logs = page.getByRole('log');
  await logs.getByText('<img src=x>').waitFor();
  assert.deepEqual(await logs.locator('p > :last-child').allTextContents(), [
    'fatal: out of memory',
    'fatal <img src=x>',
  ]);
  assert.equal(await logs.locator('.ansi').textContent(), 'fatal');
  await page.getByLabel('Search the logs').fill('colour');
  await logs.getByText('38;5;46').waitFor();
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    await checkAccessible(page);
  }
});

test('a time range shows its last lines, and the download has all of them', async () => {
  await page.goto(
    `${api.url()}/services/shop-web/logs?since=${timestamp(nightMs + 100_000)}&until=${timestamp(nightMs + 2_399_000)}`,
  );
  const logs = page.getByRole('log');
  await logs.getByText('request 2399').waitFor();
  await logs.getByText('These are the last lines').waitFor();
  const shown = await logs.locator('p > :last-child').allTextContents();
  assert.deepEqual([shown[0], shown.at(-1)], ['request 400', 'request 2399']);
  const lines = await downloaded();
  assert.deepEqual([lines.length, lines[0]], [2300, `${timestamp(nightMs + 100_000)} shop-web-0-abcdef request 100`]);
});

test('without a search, the download has the previous instances too', async () => {
  await page.goto(`${api.url()}/stacks/shop/logs`);
  assert.equal((await downloaded()).length, Object.values(outputs).flat().length);
  await page.getByText('The file has all that the nodes keep').waitFor();
});

test('a node that does not respond is named on the page and in the download', async () => {
  await api.put(keyOf('demo', 'node', 'silent'), { node_id: 'silent', ip: '127.0.0.1' });
  await page.goto(`${api.url()}/stacks/shop/logs?search=fatal`);
  await page.getByText('could not ask silent').waitFor();
  assert.match((await downloaded()).join('\n'), /^# could not ask silent[^]*out of memory\n.* fatal <img src=x>$/);
  await page.getByText('The file is incomplete').waitFor();
});

test('an operator turns the forwarding of logs on and off, and learns of a wrong URL', async (t) => {
  const origin = await startReceiver(t, async ({ url }) => [url === '/push' ? 204 : 404, '']);
  const dialog = page.getByRole('dialog');
  await page.goto(`${api.url()}/settings/logs`);
  await page.getByRole('button', { name: 'Forward logs' }).click();
  for (const [path, outcome] of [
    ['/', 'the receiver responded with 404'],
    ['/push', 'accepted a test line'],
  ] as const) {
    await dialog.getByLabel('URL').fill(origin + path);
    await dialog.getByRole('button', { name: /Forward logs/ }).click();
    await dialog.getByText(outcome).waitFor();
    await checkAccessible(page);
  }
  await dialog.getByText('silent sends nothing').waitFor();
  await dialog.getByRole('button', { name: 'Close' }).click();
  await page.getByRole('link', { name: 'silent' }).waitFor();
  await page.getByRole('button', { name: 'Stop forwarding' }).click();
  await dialog.getByRole('button', { name: 'Stop forwarding' }).click();
  await page.getByText('Logs stay on their nodes').waitFor();
});
