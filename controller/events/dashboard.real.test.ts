// Past events, advice and failed requests in Chromium, against the API on a store in memory.
import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { operationPath } from '#api/user-protocol.ts';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { keyOf, leaderKey } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import { deploymentEvent, gapEvent, markEvent } from '#plan/explain/past-events.ts';
import { getRecord } from '#store/read.ts';

const { api, logIn } = await startDashboard();
let page: Page;

const night = timestamp(Date.now() - 8 * 3_600_000);
const times = { count: 1, first_at: night, last_at: night };
const ready = { observed_mod_revision: 1_000_000, desired: 1, ready: 1, updated: 1, blocked: [], conditions: [] };

before(async () => {
  await api.put(leaderKey('demo'), 'controller');
  const service = { stack: 'shop', ports: { http: 80 }, protocol: 'http', run: { image: 'shop:1' } };
  await api.put(keyOf('demo', 'service', 'shop-api'), { ...service, name: 'shop-api' });
  await api.put(keyOf('demo', 'service-status', 'shop-api'), ready);
  const internal = {
    name: 'shop-create-db',
    kind: 'job',
    ports: {},
    protocol: 'tcp',
    metadata: { 'photoncloud.database': 'pg/shop/main' },
  };
  await api.put(keyOf('demo', 'service', internal.name), { ...service, ...internal });
  const crash = explain('out_of_memory', { limit: 2 ** 27, output: 'loading <b>orders</b> | heap is full' });
  const deployed = explain('deployed', { number: 4, user: 'anna', origin: 'variables' });
  await api.eventLog.add([
    { key: 'a', event: { kind: 'stack', id: 'shop', stack: 'shop', ...deployed, ...times, mark: 'deployment' } },
    {
      key: 'b',
      event: {
        kind: 'instance',
        id: 'shop-api-0-1a2b3c',
        service: 'shop-api',
        stack: 'shop',
        ...crash,
        ...times,
        mark: 'crash',
      },
    },
    {
      key: 'c',
      event: {
        kind: 'node',
        id: 'n1',
        reason: 'caddy_unreachable_over',
        message: 'resolved: Caddy does not respond',
        ...times,
      },
    },
  ]);
  await api.eventLog.setProblems([
    {
      subject: 'service/shop-api',
      stack: 'shop',
      severity: 'critical',
      since: night,
      advice: '',
      ...explain('exited', { exit_code: 139 }),
    },
  ]);
  await api.eventLog.setProblems([]);
  page = await logIn({ role: 'operator' });
});

const region = (name: string) => page.getByRole('region', { name, exact: true });

test('the overview leads from a crash of last night to its cause and logs, without routine events or internal jobs', async () => {
  await region('Recent changes').getByText('deployment 4 by anna').waitFor();
  await region('Apps').getByRole('link', { name: 'shop' }).waitFor();
  assert.doesNotMatch(
    await page.getByRole('main').innerText(),
    /Caddy does not respond|caddy_unreachable|shop-create-db/,
  );
  await region('Recent changes').getByRole('link', { name: 'shop-api' }).click();
  await region('Recent crashes').getByRole('link', { name: 'All events' }).click();
  await region('Past problems').getByText('exited with code 139 (SIGSEGV)').waitFor();
  await page
    .getByRole('group', { name: 'Last output of shop-api-0-1a2b3c' })
    .getByText('loading <b>orders</b>')
    .waitFor();
  const logs = new URL(
    (await page.getByRole('link', { name: 'Logs before this crash' }).getAttribute('href')) ?? '',
    api.url(),
  );
  assert.equal(logs.searchParams.get('instance'), 'shop-api-0-1a2b3c');
  await checkAccessible(page);
  await page.getByLabel('Time range').selectOption('1h');
  await page.getByText('No events in this time').waitFor();
  await page.goto(`${api.url()}/events`);
  await page.getByLabel('Show routine events').click();
  await page.getByText('resolved: Caddy does not respond').waitFor();
  const asked = page.waitForRequest(`**${operationPath('readLogs')}`);
  await page.goto(`${api.url()}/advice?action=readLogs&input={"subjects":["node/n1"]}`);
  assert.match((await asked).postData() ?? '', /"subjects":\["node\/n1"\]/);
});

test('recent changes show a whole crash loop, a reboot, and a deployment that did not finish', async () => {
  const crashes = [3, 2].map((hours) => {
    const at = timestamp(Date.now() - hours * 3_600_000);
    const crash = {
      ...explain('crashed', { problem: 'the app exited with code 3' }),
      count: 107,
      first_at: at,
      last_at: at,
    };
    return { kind: 'instance', id: `docs-${hours}`, service: 'docs', ...crash, mark: 'crash' } as const;
  });
  const reboot = markEvent(
    { kind: 'node', id: 'n1', ...explain('rebooted', { how: 'unexpected' }), ...times },
    'n1',
    undefined,
  );
  const ids = { stack: 'wiki', number: 2, uid: '0123456789abcdef' };
  const failed = deploymentEvent({
    ...ids,
    created_at: night,
    created_by: 'bob',
    roles: [{ role: 'operator' }],
    origin: { type: 'edit' },
    services: {},
    status: { ...ids, state: 'failed', started_at: night, since: night, failure: { message: 'wiki-web has crashed' } },
  });
  const events = [...crashes, reboot, failed];
  await api.eventLog.add(events.map((event) => ({ key: event.id, event })));
  await page.goto(api.url());
  for (const hasText of [
    /^Crash docs 214 times since .*: the app exited with code 3/,
    'Reboot Node n1 the machine has rebooted unexpectedly',
    'Failed deployment wiki deployment 2 by bob (edit of a file) failed after 0s: wiki-web has crashed',
  ])
    await region('Recent changes').getByRole('listitem').filter({ hasText }).waitFor();
});

test('the API shows a viewer of another stack none of it', async () => {
  for (const [stack, counts] of Object.entries({ shop: [2, 1], blog: [0, 0] })) {
    const headers = await api.token([{ role: 'viewer', stack }]);
    const answers = await Promise.all(
      ['listEvents', 'listPastProblems'].map((name) => api.call(name, { since: '1d' }, { headers })),
    );
    assert.deepEqual(
      answers.map(({ body }) => (body as unknown[]).length),
      counts,
    );
  }
});

test('advice leads to an action or to the editor of a record, and nothing changes before the confirmation', async () => {
  const conditions = [{ type: 'suspended', reason: 'suspended', message: 'it wrote too much', since: night }];
  await api.put(keyOf('demo', 'node', 'n1'), { node_id: 'n1', ip: '10.0.0.1', conditions });
  await api.put(keyOf('demo', 'service', 'plain'), { name: 'plain', ports: { http: 80 }, protocol: 'smoke' });
  await page.goto(api.url());
  await region('Problems').getByRole('link', { name: 'resume the node n1' }).waitFor();
  assert.doesNotMatch(await region('Problems').innerText(), /photoncloud-ctl/);
  await checkAccessible(page);
  await page.getByRole('link', { name: 'resume the node n1' }).click();
  await page.getByRole('button', { name: 'Resume' }).click();
  assert.equal((await getRecord(api, 'node', 'n1'))?.conditions?.length, 1);
  await page.getByRole('dialog').getByRole('button', { name: 'Resume' }).click();
  await page.getByRole('link', { name: 'See the problems that remain' }).click();
  assert.equal((await getRecord(api, 'node', 'n1'))?.conditions?.length, 0);

  await page.getByRole('link', { name: 'edit the service plain' }).click();
  const record = page.getByLabel('Record', { exact: true });
  await record.fill((await record.inputValue()).replace('smoke', 'http'));
  await checkAccessible(page);
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByRole('dialog').getByRole('deletion').getByText('smoke').waitFor();
  await page.getByRole('dialog').getByRole('button', { name: 'Save' }).click();
  await page.getByText('The cluster has accepted it').waitFor();
  assert.equal((await getRecord(api, 'service', 'plain'))?.protocol, 'http');
});

test('a command in a message is no link, and one in the advice of a node is no action', async () => {
  const command = 'photoncloud-ctl node delete n1 --force';
  const conditions = [
    {
      type: 'engine_failed',
      ...explain('engine_failed', { problem: `see ${command}`, advice: command }),
      since: night,
    },
  ];
  await api.put(keyOf('demo', 'node', 'n2'), { node_id: 'n2', ip: '10.0.0.2', conditions });
  for (const [path, times] of Object.entries({ '/': 2, '/nodes/n2': 1 })) {
    await page.goto(api.url() + path);
    await page
      .getByText(command)
      .nth(times - 1)
      .waitFor();
    assert.equal(await page.getByRole('link', { name: 'delete the node' }).count(), 0);
  }
  await page.goto(`${api.url()}/advice?action=deleteNode&input={"node":"n1","force":true}`);
  await page.getByText('No present problem has exactly this advice').waitFor();
});

test('a service does not hide that its crashes are unknown, and the overview does not hide a gap', async () => {
  const path = `**${operationPath('listEvents')}`;
  await page.route(path, (route) => route.abort());
  await page.goto(`${api.url()}/services/shop-api`);
  await region('Recent crashes').waitFor();
  await page.unroute(path);
  await api.eventLog.add([{ key: 'gap', event: gapEvent('demo', Date.now() - 3_600_000, Date.now()) }]);
  await page.goto(api.url());
  await region('Recent changes').getByText('could not record').waitFor();
  await page.route(`**${operationPath('listPastProblems')}`, (route) => route.fulfill({ json: [] }));
  await region('Recent changes').getByRole('link', { name: 'All events' }).click();
  await region('Past problems').getByText('has a gap').waitFor();
});

test('a request that fails is not shown as no problems, even after a response without any', async () => {
  const path = `**${operationPath('listProblems')}`;
  await page.route(path, (route) => route.fulfill({ json: [] }));
  await page.goto(api.url());
  await page.getByText('Nothing needs your attention').waitFor();
  // The page also retries by itself. If that succeeded before the click, the button would be gone.
  await page.evaluate("addEventListener('click', () => (window.hasClicked = true), true)");
  await page.route(path, async (route) =>
    (await page.evaluate('window.hasClicked')) ? route.continue() : route.abort(),
  );
  await api.put(keyOf('demo', 'service-status', 'shop-api'), { ...ready, ready: 0 });
  await page.getByText('A part of this page could not be loaded').waitFor();
  assert.equal(await page.getByText('Nothing needs your attention').count(), 0);
  await page.getByRole('button', { name: 'Try again' }).click();
  await page.getByText('A part of this page could not be loaded').waitFor({ state: 'detached' });
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});
