// The dashboard's forms for databases, settings and new nodes, in Chromium.
// e2e/machines/databases/dashboard.real.test.ts has real data.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { operationPath } from '#api/user-protocol.ts';
import { checkAccessible } from '#testing/browser.ts';
import { startDashboard } from '#testing/dashboard.ts';
import { act, fillIn, submit } from '#testing/forms.ts';
import { createScratch, freePort, type Scratch } from '#testing/scratch.ts';
import { registryLogin, startPasswordRegistry } from '#testing/servers/private-registry.ts';
import { keyOf } from '#model/core/keys.ts';
import { getRecord } from '#store/read.ts';

const { api, logIn } = await startDashboard();
let scratch: Scratch;
let page: Page;

const at = '2026-12-01T08:00:00.000Z';
const dialog = () => page.getByRole('dialog');
const button = (name: string, on = page) => on.getByRole('button', { name, exact: true });
const visit = (path: string, on = page) => on.goto(api.url() + path);

before(async () => {
  scratch = await createScratch('settings');
  page = await logIn({ role: 'operator' });
  const files = {
    '/shop/compose.yaml': {
      kind: 'file',
      text: 'services: { web: { image: "web:1", environment: { DATABASE_URL: none } } }',
    },
  };
  const bundle = { names: ['compose.yaml'], directory: '/shop', env_files: [], profiles: [], variables: {}, files };
  const { body, status } = await api.call(
    'deployStack',
    { stack: 'shop', bundle, keepImages: true },
    { headers: await api.token([{ role: 'operator' }]) },
  );
  assert.equal(status, 200, JSON.stringify(body));
});
after(() => scratch?.close());

test('the empty list of backups leads to a target, whose failed test is shown as failed', async () => {
  await visit('/volumes');
  await page.getByRole('link', { name: 'Add or test a backup target' }).click();
  await page.getByText('AGE-SECRET-KEY-1').waitFor();
  await fillIn(page, 'Add a backup target', { Name: 'far', Type: 'Directory of each node', Location: '/srv/backups' });
  await submit(page, 'Add a backup target', /Its test has failed/);
  await act(page, 'Change', { Location: '/var/backups' }, /is saved/);
  assert.equal((await getRecord(api, 'backup-target', 'far'))?.storage.location, '/var/backups');
});

test('a registry login is saved only if the registry accepts it, or cannot be asked', async () => {
  await visit('/settings/registries');
  const login = { Registry: await startPasswordRegistry(scratch), 'User name': registryLogin.username };
  await fillIn(page, 'Add a registry', { ...login, 'Password or token': 'wrong' });
  await dialog().getByRole('button', { name: 'Add a registry' }).click();
  await dialog().getByText('refuses this login').waitFor();
  await dialog().getByLabel('Password or token').fill(registryLogin.password);
  await submit(page, 'Add a registry', 'The registry accepts the login');
  await act(page, 'Test', {}, 'The registry accepts the login');
  await act(page, 'Remove');
  await act(
    page,
    'Add a registry',
    { ...login, Registry: `127.0.0.1:${await freePort()}`, 'Password or token': 'x' },
    /could not be checked/,
  );
});

test('an alert channel shows its host, but never its URL', async () => {
  await visit('/settings/alerts');
  const fields = {
    Name: 'ops',
    Type: 'E-mail',
    URL: 'smtp://ops:swordfish@mail.example',
    Sender: 'a@b.example',
    Recipients: 'c@b.example',
  };
  await fillIn(page, 'Add an alert channel', fields);
  assert.doesNotMatch(await dialog().innerText(), /swordfish/);
  await submit(page, 'Add an alert channel');
  assert.deepEqual((await getRecord(api, 'alert-channel', 'ops'))?.to, ['c@b.example']);
  await act(page, 'Remove');
  await page.getByText('No alerts are sent yet').waitFor();
});

test('a crowd of machines hides no other one, and an approval needs the comparison of the key', async () => {
  for (const id of [...Array.from({ length: 12 }, (_, number) => `a${number}`), 'z']) {
    const machine = {
      machine_id: id,
      hostname: `rack-${id}`,
      ip: id === 'z' ? '10.0.0.7' : '10.6.6.6',
      key_sha256: 'd'.repeat(64),
    };
    await api.put(keyOf('demo', 'waiting-machine', id), { ...machine, announced_at: at });
  }
  await visit('/nodes');
  await fillIn(page, 'Approve', {});
  assert.ok(await dialog().getByRole('button', { name: 'Approve' }).isDisabled());
  await dialog().getByLabel('The machine has printed the same key').check();
  await submit(page, 'Approve');
  assert.equal((await getRecord(api, 'waiting-machine', 'z'))?.node_id, 'rack-z');
});

test('the command of Add a node says when it no longer works', async () => {
  await visit('/nodes');
  await fillIn(page, 'Add a node', {});
  await dialog().getByRole('button', { name: 'Add a node' }).click();
  await dialog().getByText('Waiting for the machine').waitFor();
  const [, token] = /--token (\w+)\./.exec(await dialog().innerText()) ?? [];
  await api.call('revokeToken', { token }, { headers: await api.token([{ role: 'operator' }]) });
  await dialog().getByText('The command has expired or was revoked').waitFor();
});

test('a service of a stack gets a database on a new server, and a restore gets the time of the browser', async () => {
  await visit('/databases');
  await act(page, 'Create a database server');
  await fillIn(page, 'Create a database', { Service: 'shop-web' });
  await dialog()
    .getByText('It restarts with DATABASE_URL, the connection string of the database app_shop_web on the server main')
    .waitFor();
  assert.doesNotMatch(await dialog().innerText(), /psql|policy\/|[0-9a-f]{12}/);
  await dialog().getByText('Internal changes of').click();
  await dialog().getByText('policy/shop-web-to-main').waitFor();
  await submit(page, 'Create a database');
  await act(page, 'Show connection string', {}, /^postgresql:\/\/app_shop_web\.a:\w+@main:5432\/app_shop_web$/);
  const bases = [
    {
      id: '4bba301e',
      target: 'far',
      image: 'postgres:17',
      at,
      wal: [{ id: '14fc713d', until: '2026-12-01T09:00:00.000Z' }],
    },
  ];
  await api.put(keyOf('demo', 'archive', 'main', '0'), {
    service: 'main',
    slot: '0',
    repository: 'demo/_/main/0-wal',
    bases,
  });
  await (await page.context().newCDPSession(page)).send('Emulation.setTimezoneOverride', { timezoneId: 'Asia/Tokyo' });
  await fillIn(page, 'Restore to a time', {
    Time: '2026-12-01T16:30:15',
    'What to restore': 'Only the database app_shop_web',
  });
  await dialog().getByText('This time is in no restore window').waitFor();
  assert.doesNotMatch(await dialog().innerText(), /data as of/);
  await page.keyboard.press('Escape');
  await act(
    page,
    'Restore to a time',
    { Time: '2026-12-01T17:30:15', 'What to restore': 'Only the database app_shop_web' },
    /has started/,
  );
  assert.deepEqual((await getRecord(api, 'database-change', 'main'))?.restore, {
    at: '2026-12-01T08:30:15.000Z',
    database: 'app_shop_web',
  });
  await checkAccessible(page);
  await page.getByRole('table', { name: 'moves' }).getByText('Restore of the database app_shop_web').waitFor();
  await act(page, 'Cancel the change');
  const change = await getRecord(api, 'database-change', 'main');
  await api.put(keyOf('demo', 'database-change', 'main'), { ...change, outcome: 'done' });
  await page.getByText('List, read or delete them').click();
  await page.getByText(`dropdb -U postgres before_${change?.request_id}_app_shop_web`).waitFor();
  await fillIn(page, 'Add replicas', { Members: '5' });
  await dialog().getByRole('button', { name: 'Add replicas' }).click();
  await dialog().getByText('each member needs a node of its own, and the cluster has').waitFor();
  await page.keyboard.press('Escape');
  const backup = {
    service: 'main',
    slot: '0',
    node_id: 'n1',
    sources: ['main-data'],
    repository: 'demo/_/main/0',
    created_at: at,
  };
  await api.put(keyOf('demo', 'backup', 'main', '0'), {
    ...backup,
    snapshots: [{ id: '4bba301e', target: 'far', at }],
  });
  await page.setViewportSize({ width: 375, height: 700 });
  const isWhole = `[...document.querySelectorAll('.scroll')].every((one) => one.scrollWidth <= one.clientWidth)`;
  await button('Restore').waitFor();
  assert.ok(await page.evaluate(isWhole), 'a table is wider than a phone');
  await button('Restore').click();
  await dialog().getByText('All databases of main go back to this backup. This affects shop-web').waitFor();
  assert.equal((await getRecord(api, 'database-change', 'main'))?.cancelled, true);
});

test("a viewer is offered no change and no connection string, and a stack's deployer only those of its stack", async () => {
  const viewer = await logIn({ role: 'viewer' });
  const deployer = await logIn({ role: 'deployer', stack: 'shop' });
  // A button appears only after the response of `canI`.
  const answers: Promise<unknown>[] = [];
  viewer.on('request', (request) => request.url().endsWith(operationPath('canI')) && answers.push(request.response()));
  for (const [path, shown] of Object.entries({
    '/databases/main': 'Restore window',
    '/settings/backups': '/var/backups',
  })) {
    await visit(path, viewer);
    await viewer.getByText(shown, { exact: true }).waitFor();
    await viewer.waitForFunction(`!document.querySelector('.loading')`);
    await Promise.all(answers.splice(0));
    await checkAccessible(viewer);
    assert.deepEqual(await viewer.getByRole('main').getByRole('button').allInnerTexts(), []);
  }
  await visit('/databases/main', deployer);
  await deployer.getByText('There is no database server main').waitFor();
  await visit('/services/shop-web', deployer);
  await act(deployer, 'Show connection string', {}, /^postgresql:/);
  await act(deployer, 'Detach');
  await button('Detach', deployer).waitFor({ state: 'detached' });
  assert.equal((await getRecord(api, 'service', 'shop-web'))?.databases, undefined);
});
