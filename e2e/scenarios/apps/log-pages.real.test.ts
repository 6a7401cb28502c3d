// The logs in the dashboard: Chromium, a controller's API on a store in memory, and an agent's API on real files.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import type { AgentApi } from '#agent/api/server.ts';
import { LogArchive } from '#agent/logs/log-archive.ts';
import { startAgentApi } from '#e2e/harness/agent-api.ts';
import { checkAccessible } from '#e2e/harness/browser.ts';
import { startDashboard } from '#e2e/harness/dashboard.ts';
import { ownDirectory } from '#e2e/harness/owned.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const { api, logIn } = await startDashboard();
let agent: AgentApi;
let page: Page;
let dir: string;

const nightMs = Date.now() - 86_400_000;
const colours = [30, 31, 32, 33, 34, 35, 36, 37, 93, 97, 8, 41, '38;2;255;255;255', '38;5;46'].map(
  (code) => `\u001b[0;${code}m colour ${code}`,
);
/** One line for each second. */
const outputs = {
  'shop-web': [...Array.from({ length: 2500 }, (_, at) => `request ${at}`), '\u001b[1;31mfatal\u001b[0m <img src=x>', colours.join('')],
  'shop-db': ['ready', 'fatal: out of memory'],
};

before(async () => {
  dir = await ownDirectory('run', 'logs');
  const archive = new LogArchive({ ...api, dir, keepMs: 3_600_000, keepBytes: 1_000_000 });
  for (const [service, lines] of Object.entries(outputs)) {
    await api.put(keyOf('demo', 'service', service), serviceOf(service, { stack: 'shop' }));
    await archive.keep(service, `${service}-0-abcdef`, async () =>
      ReadableStream.from(lines.map((line, at) => [{ time: timestamp(nightMs + 1000 * at), text: line, at: `1-${at}` }])),
    );
  }
  agent = await startAgentApi(api, {
    logs: {
      read: ({ instanceId, query, service }, signal) => archive.read(service, instanceId, query, signal),
      gone: (names) => archive.list(names.split(',')),
    },
  });
  page = await logIn({ role: 'operator' });
});
after(async () => {
  await agent.close();
  await rm(dir, { recursive: true });
});

async function downloaded(): Promise<string[]> {
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download' }).click()]);
  return (await text(await file.createReadStream())).trimEnd().split('\n');
}

test('a search finds lines of the previous instances of all services of a stack, with colours that both themes can show', async () => {
  await page.goto(`${api.url()}/stacks/shop/logs`);
  await page.getByLabel('Search the logs').fill('fatal');
  const logs = page.getByRole('log');
  await logs.getByText('<img src=x>').waitFor();
  assert.deepEqual(await logs.locator('p > :last-child').allTextContents(), ['fatal: out of memory', 'fatal <img src=x>']);
  assert.equal(await logs.locator('.ansi').textContent(), 'fatal');
  await page.getByLabel('Search the logs').fill('colour');
  await logs.getByText('38;5;46').waitFor();
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    await checkAccessible(page);
  }
});

test('a time range shows its last lines, and the download has all of them', async () => {
  await page.goto(`${api.url()}/services/shop-web/logs?since=${timestamp(nightMs + 100_000)}&until=${timestamp(nightMs + 2_399_000)}`);
  const logs = page.getByRole('log');
  await logs.getByText('request 2399').waitFor();
  await logs.getByText('These are the last lines').waitFor();
  const shown = await logs.locator('p > :last-child').allTextContents();
  assert.deepEqual([shown[0], shown.at(-1)], ['request 400', 'request 2399']);
  const lines = await downloaded();
  assert.deepEqual([lines.length, lines[0]], [2300, `${timestamp(nightMs + 100_000)} shop-web-0-abcdef request 100`]);
});

test('a node that does not answer is named on the page and in the download', async () => {
  await api.put(keyOf('demo', 'node', 'silent'), { node_id: 'silent', ip: '127.0.0.1' });
  await page.goto(`${api.url()}/stacks/shop/logs?search=fatal`);
  await page.getByText('could not ask silent').waitFor();
  assert.match((await downloaded()).join('\n'), /^# could not ask silent[^]*out of memory\n.* fatal <img src=x>$/);
  await page.getByText('The file is incomplete').waitFor();
});

test('an operator turns the forwarding of logs on and off, and learns of a wrong URL', async (t) => {
  const receiver = createServer(({ url }, response) => response.writeHead(url === '/push' ? 204 : 404).end());
  t.after(() => receiver.close());
  await once(receiver.listen(0, '127.0.0.1'), 'listening');
  const origin = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}`;
  const dialog = page.getByRole('dialog');
  await page.goto(`${api.url()}/settings/logs`);
  await page.getByRole('button', { name: 'Forward logs' }).click();
  for (const [path, outcome] of [
    ['/', 'the receiver answered 404'],
    ['/push', 'accepted a test line'],
  ] as const) {
    await dialog.getByLabel('URL').fill(origin + path);
    await dialog.getByRole('button', { name: /Forward logs/ }).click();
    await dialog.getByText(outcome).waitFor();
    await checkAccessible(page);
  }
  await dialog.getByRole('button', { name: 'Close' }).click();
  await page.getByRole('link', { name: 'silent' }).waitFor();
  await page.getByRole('button', { name: 'Stop forwarding' }).click();
  await dialog.getByRole('button', { name: 'Stop forwarding' }).click();
  await page.getByText('Logs stay on their nodes').waitFor();
});
