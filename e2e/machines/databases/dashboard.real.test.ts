// In the dashboard, an app gets a real PostgreSQL database with backups, which is then restored; an alert is tested,
// and a machine joins.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { type Browser, startBrowser } from '#testing/browser.ts';
import { act, fillIn, submit } from '#testing/forms.ts';
import { waitFor } from '#testing/scratch.ts';
import { archivedOn } from '#e2e/machines/archives.ts';
import { alertsOn, receiveAlerts } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { type DatabaseCommands, databaseCommands, postgres, psql, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let db: DatabaseCommands;
let browser: Browser;
let page: Page;

const open = (name: string) => page.getByRole('link', { name, exact: true }).first().click();
const deploy = () => db.ctl('stack', 'deploy', 'shop', '-f', '/srv/shop/compose.yaml', wait);
const query = (sql: string) => db.inApp('shop-web', psql(sql, '$DATABASE_URL'));

before(async () => {
  cluster = await installCluster({ name: 'database-pages', machines: [{}, { joins: false }] });
  db = databaseCommands(cluster);
  await addDatabaseImages([cluster.first], ['postgres']);
  const web = {
    image: postgres(15),
    init: true,
    entrypoint: ['sleep', '3600'],
    environment: { DATABASE_URL: 'sqlite://' },
  };
  await cluster.first.write('/srv/shop/compose.yaml', JSON.stringify({ services: { web } }));
  await deploy();
  browser = await startBrowser({ host: cluster.first.ip, address: cluster.first.ip });
  page = await browser.open(
    (JSON.parse(await cluster.first.must('photoncloud-ctl cluster dashboard -o json')) as { url: string }).url,
  );
});

afterEach(async (t) => {
  await cluster?.explainFailure(t);
  assert.deepEqual(browser.faults.splice(0), []);
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

test('a backup target is saved only when its directory exists', async () => {
  await open('Settings');
  const fields = { Name: 'disk', Type: 'Directory of each node', Location: '/srv/backups' };
  const dialog = page.getByRole('dialog');
  await fillIn(page, 'Add a backup target', fields);
  await dialog.getByRole('button', { name: 'Add a backup target', exact: true }).click();
  await dialog.getByText(/not find \/srv\/backups on node-1/).waitFor();
  await cluster.first.must('mkdir /srv/backups');
  await submit(page, 'Add a backup target', 'The test has passed');
  await act(page, 'Test', {}, 'The test has passed');
});

test('an app gets a database, and keeps it when its files are deployed again', async () => {
  await open('Databases');
  await act(page, 'Create a database server', {
    Image: postgres(15),
    'CPU in millicores': '500',
    'Memory in MiB': '384',
  });
  await act(page, 'Create a database', { Service: 'shop-web' });
  const url = await act(page, 'Show connection string', {}, /^postgresql:/);
  await waitFor('the app to get the URL', async () => (await db.inApp('shop-web', 'echo "$DATABASE_URL"')) === url);
  await deploy();
  await query("CREATE TABLE orders AS SELECT 'first' AS text");
});

test('an alert channel gets a test message', async () => {
  await receiveAlerts(cluster.first);
  await open('Settings');
  await open('Alerts');
  await act(page, 'Send a test', {}, /has accepted the test message/);
  assert.match(await alertsOn(cluster.first), /test/i);
});

test('a restore to a time before a DROP TABLE brings the table back', async () => {
  await archivedOn(cluster.first);
  // The field has whole seconds.
  const time = await query('SELECT to_char(now() AT TIME ZONE \'UTC\', \'YYYY-MM-DD"T"HH24:MI:SS.000"Z"\')');
  await query('SELECT pg_sleep(1); DROP TABLE orders');
  await archivedOn(cluster.first);
  await open('Databases');
  await open('main');
  const local = await page.evaluate<string>(
    `new Date('${time}').toLocaleString('sv').replace(' ', 'T').replace(/:00$/, '')`,
  );
  await act(
    page,
    'Restore to a time',
    { Time: local, 'What to restore': 'Only the database app_shop_web' },
    'The restore has started',
  );
  await page.getByRole('status').locator('.notice.good').waitFor();
  assert.equal(await query('SELECT text FROM orders'), 'first');
});

test('the commands of the page read and delete the database that the restore has kept', async () => {
  const section = page.getByRole('region', { name: 'Kept databases' });
  await section.getByText('List, read or delete them').click();
  const commands = await section.locator('details code').allInnerTexts();
  const kept = await section.getByText(/^before_\w+_app_shop_web$/).innerText();
  const isListed = async () => (await db.ctl('db', 'shell', 'main', '--', '-l')).includes(kept);
  assert.ok(await isListed());
  await section.getByRole('link', { name: 'a terminal of main' }).click();
  await page.getByLabel('Shell').selectOption({ label: "In the app's container" });
  await page.getByRole('button', { name: 'Open a terminal' }).click();
  const rows = page.locator('.xterm-rows');
  await rows.getByText(/[#$]/).waitFor();
  await page.keyboard.type(
    `${commands[0]} | grep -c before_ && ${commands[1]} -c 'SELECT 1' >/dev/null && ${commands[2]}; exit $?\n`,
  );
  await page.getByText('exited with code 0').waitFor();
  assert.equal(await isListed(), false);
  assert.equal(await query('SELECT text FROM orders'), 'first');
});

test('the command of Add a node joins a machine', async () => {
  await open('Nodes');
  await fillIn(page, 'Add a node', { 'Name of the node': 'second' });
  const joining = submit(page, 'Add a node', 'second has joined');
  await cluster
    .machine(2)
    .must(await page.getByRole('group', { name: 'Join the cluster' }).locator('code').innerText());
  await joining;
  await page.getByText('2 of 2 active').waitFor();
});
