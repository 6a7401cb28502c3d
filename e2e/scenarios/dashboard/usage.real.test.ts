// The charts of the dashboard in Chromium, with a day of history behind a real agent's API, and a node that does not
// respond.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import type { AgentApi } from '#agent/api/server.ts';
import { HistoryFile } from '#agent/explain/usage/history-file.ts';
import { startAgentApi } from '#testing/agent-api.ts';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { ownDirectory } from '#testing/owned.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import { floorTo, minuteMs } from '#plan/explain/usage/history.ts';
import { serviceOf } from '#plan/loops/cluster/testing/model-cluster.ts';

const { api, logIn } = await startDashboard();
let agent: AgentApi;
let history: HistoryFile;
let page: Page;

/** Records the last ten hours, without one in which the node was down. Memory grows until the app restarts. */
async function recordNight(): Promise<void> {
  const web = { stack: 'shop', service: 'shop-web', route: '' };
  for (let ago = 600; ago > 0; ago--) {
    if (ago > 200 && ago <= 260) continue;
    const usage = {
      cpu_millicores: 200 + (ago % 37),
      memory_bytes: (300 - (ago % 150)) * 2 ** 20,
      network_sent_bytes_per_s: 90_000,
    };
    const errors = ago % 150 === 0 ? 9 : 0;
    const atMs = floorTo(Date.now(), minuteMs) - ago * minuteMs;
    const times = { count: 1, first_at: timestamp(atMs), last_at: timestamp(atMs) };
    const crash = {
      kind: 'instance',
      id: 'shop-web-0-1a2b3c',
      service: 'shop-web',
      stack: 'shop',
      mark: 'crash',
    } as const;
    if (errors > 0)
      await api.eventLog.add([
        { key: String(ago), event: { ...crash, ...explain('exited', { exit_code: 137 }), ...times } },
      ]);
    const reboot = {
      ...crash,
      ...explain('node_rebooted', { node: 'n' }),
      ...times,
      mark: 'reboot',
      is_detail: true,
    } as const;
    if (errors > 0) await api.eventLog.add([{ key: `reboot-${ago}`, event: reboot }]);
    await history.add(atMs, [
      { stack: '', service: '', route: '', sums: { ...usage, minutes: 1 } },
      { ...web, sums: { ...usage, running_minutes: 1, restarts: errors && 1 } },
      { ...web, route: 'shop.example/', sums: { requests: 100, errors, latency_4: 90, latency_8: ago % 20 } },
    ]);
  }
}

before(async () => {
  history = new HistoryFile(`${await ownDirectory('run', 'history')}/history.db`, api.log);
  await recordNight();
  agent = await startAgentApi(api, { history });
  await api.put(keyOf('demo', 'service', 'shop-web'), serviceOf('shop-web', { stack: 'shop' }));
  page = await logIn({ role: 'operator' });
});
after(async () => {
  for (const part of [agent, history]) await part.close();
});

const chart = (name: string | RegExp) => page.getByRole('img', { name });
const dragAtStart = () =>
  chart(/^CPU/).dragTo(chart(/^CPU/), {
    sourcePosition: { x: 100, y: 50 },
    targetPosition: { x: 130, y: 50 },
    force: true,
  });

test('a stack leads to the charts of its service and of a route, and the time range stays', async () => {
  await page.goto(`${api.url()}/stacks/shop/usage`);
  await chart('Restarts. Total 4').waitFor();
  await page.getByLabel('Time range').selectOption('6h');
  await chart('Restarts. Total 2').waitFor();
  await page.getByRole('link', { name: 'shop-web' }).first().click();
  await chart('Memory. Peak 300 MiB').waitFor();
  const mark = await chart(/^Memory/)
    .getByTitle(/shop-web-0-1a2b3c: .*137/)
    .nth(1)
    .boundingBox();
  const data = await chart(/^Memory/)
    .locator('.u-over')
    .boundingBox();
  assert.ok(mark && data && mark.y + mark.height <= data.y, 'a mark is above the data');
  assert.ok(
    await chart(/^Memory/)
      .getByTitle('its machine n has rebooted')
      .count(),
  );
  await checkAccessible(page);
  await page.getByRole('link', { name: 'shop.example/' }).click();
  await page.getByRole('heading', { name: 'History of shop.example/' }).waitFor();
  await chart('Errors. Total 18').waitFor();
  assert.equal(await chart(/^Memory/).count(), 0);
});

test('a chart of the last day starts at the first measurement', async () => {
  await page.goto(`${api.url()}/services/shop-web/usage`);
  await dragAtStart();
  await page.waitForURL(/until=/);
  assert.ok(Date.parse(new URL(page.url()).searchParams.get('since') ?? '') > Date.now() - 11 * 60 * minuteMs);
});

test('a drag selects a time, and a time without measurements or a node that does not respond is not shown as zero', async () => {
  await page.goto(`${api.url()}/services/shop-web/usage?since=24h&until=${timestamp(Date.now())}`);
  await dragAtStart();
  await page.getByText('No measurements in this time').waitFor();
  assert.match(page.url(), /since=\d{4}-.*&until=/);
  await api.put(keyOf('demo', 'node', 'lost'), { node_id: 'lost', ip: '127.0.0.1', api_port: 1 });
  await page.reload();
  await page.getByText('The figures of lost are missing').waitFor();
  assert.equal(await page.getByText('No measurements in this time').count(), 0);
});
