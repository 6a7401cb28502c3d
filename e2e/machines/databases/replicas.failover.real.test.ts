// A single server gets replicas on three of four machines, and the commands of a single server work on it. A client
// writes meanwhile.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Page } from 'playwright-core';
import { startBrowser } from '#testing/browser.ts';
import { act } from '#testing/forms.ts';
import { entering } from '#testing/net.ts';
import { waitFor } from '#testing/scratch.ts';
import { addAptPostgres, aptPostgresImage, type AptRepository, serveApt } from '#e2e/machines/apt.ts';
import {
  operatorOn,
  shopApp,
  smallServer,
  startWriter,
  switchingOver,
  type Writer,
} from '#e2e/machines/availability.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { wait } from '#e2e/machines/databases.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { failNodes } from '#testing/cluster.ts';

let cluster: InstalledCluster;
let apt: AptRepository;
let on: ReturnType<typeof operatorOn>;
let writer: Writer;

const nodes = async (): Promise<string[]> => ((await on.server()).members ?? []).map(({ node_id: id }) => id);
const machineOf = (node: string | undefined): Machine =>
  cluster.machines.find(({ name }) => name === node) ?? assert.fail();

async function assertWorks(): Promise<void> {
  await on.redundant();
  await writer.writesAgain();
  await on.assertNoWriteIsLost(writer);
}

/** Opens a page of the dashboard, and closes the browser after `use`. Fails if the page has logged an error. */
async function inDashboard(path: string, use: (page: Page) => Promise<unknown>): Promise<void> {
  const browser = await startBrowser({ host: cluster.first.ip, address: cluster.first.ip });
  try {
    const { url } = JSON.parse(await on.ctl('cluster', 'dashboard', '-o', 'json')) as { url: string };
    const page = await browser.open(url);
    await page.goto(new URL(path, url).href);
    await use(page);
    assert.deepEqual(browser.faults, []);
  } finally {
    await browser.close();
  }
}

before(async () => {
  cluster = await installCluster({ name: 'replicas', machines: [{ roles: 'ingress' }, {}, {}, {}] });
  on = operatorOn(cluster.first);
  apt = await serveApt(cluster.net.gateway);
  await addAptPostgres(cluster.machines, apt);
  await on.ctl('db', 'create', aptPostgresImage, 'main', ...smallServer, wait);
  await cluster.admin.apply([{ ...shopApp, replicas: 1, placement: { constraints: ['node.id==node-1'] } }], wait);
  await on.sql('CREATE TABLE writes (id int)');
  const { netns } = await cluster.net.addHost('client', 50);
  writer = startWriter(cluster.first.ip, (command) => [...entering(netns), ...command]);
  await writer.writesAgain();
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  writer?.stop();
  await Promise.all([apt?.stop(), cluster?.stop()]);
});

test('a server serves while its image cannot be built, and then gets replicas with all its data', async () => {
  apt.isUp = false;
  await inDashboard('/databases/main', (page) => act(page, 'Add replicas', { Members: '3' }));
  await waitFor('the build to fail', async () =>
    (await cluster.admin.ctl(['why', 'main'])).stdout.includes('build_failed'),
  );
  await writer.writesAgain();
  assert.equal((await on.server()).state, 'ready');
  apt.isUp = true;
  await waitFor('the build', async () => (await on.server()).members, 900_000);
  await assertWorks();
  assert.equal(new Set(await nodes()).size, 3);
  assert.match(await on.ctl('db', 'list'), /main-\d-\w+ +node-\d +ready +standby +lag up to \d+ MiB/);
  assert.match(await on.ctl('why', 'main'), /primary[^]*lag up to|lag up to[^]*primary/);
});

test('the dashboard shows the primary and the lag of each standby', () =>
  inDashboard('/services/main', async (page) => {
    const rowsWith = (role: RegExp) => page.getByRole('row').filter({ hasText: role });
    assert.match(await rowsWith(/primary/).innerText(), new RegExp(await on.redundant()));
    await waitFor('two standbys', async () => (await rowsWith(/standby, lag up to \d+ MiB/).count()) === 2);
  }));

test('an app reads from the standbys, and reaches neither Patroni nor its etcd', async () => {
  const inApp = (script: string) => cluster.admin.ctl(['exec', 'shop', '--', 'bash', '-c', script]);
  assert.equal(
    (await inApp('psql "${URL/@main:/@main.standby.mesh:}" -XAtc "SELECT pg_is_in_recovery()"')).stdout.trim(),
    't',
  );
  for (const port of [8008, 2379, 2380]) {
    const { stdout } = await inApp(
      `exec 3<>/dev/tcp/main.0.mesh/${port}; printf 'GET /health HTTP/1.0\\r\\n\\r\\n' >&3; timeout 10 cat <&3`,
    );
    assert.doesNotMatch(stdout, /HTTP\//);
  }
});

test('a drained member is rebuilt on the spare node, and its previous copy is outdated', async () => {
  const drained = (await nodes()).find((node) => node !== 'node-1') ?? assert.fail();
  await on.ctl('node', 'drain', drained, wait);
  await assertWorks();
  assert.ok(!(await nodes()).includes(drained));
  await waitFor('the outdated copy', async () =>
    /main-data\S*\.outdated-\S+ +node-\d .*outdated/.test(await on.ctl('volume', 'list')),
  );
  await on.ctl('node', 'uncordon', drained);
});

test('a member whose machine is gone is rebuilt on the spare node, and does not return with the machine', async () => {
  const service = JSON.parse(await on.ctl('get', 'service', 'main', '-o', 'json')) as object;
  await cluster.admin.apply([{ ...service, name: 'main', disconnect: { replace_after_s: 1 } }]);
  const lost = machineOf((await nodes()).find((node) => node !== 'node-1'));
  await lost.cutPower();
  await failNodes(cluster, cluster.admin.ctl, [lost.name]);
  await waitFor('another node', async () => !(await nodes()).includes(lost.name));
  await assertWorks();
  await lost.boot();
  await waitFor(
    'its container to end',
    async () => (await lost.must('docker ps -aq --filter label=photoncloud.service=main')) === '',
  );
  await assertWorks();
  assert.doesNotMatch(await on.ctl('volume', 'list'), /diverged/);
});

test('a rotation and an update lose no write, and the update switches over once', async () => {
  await on.ctl('db', 'rotate', 'main');
  const timeline = async (): Promise<number> =>
    Number.parseInt(await on.sql('SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)'), 16);
  const first = await timeline();
  await switchingOver(machineOf(await on.redundant()), () => on.ctl('rollout', 'restart', 'main', '--wait=900s'));
  await assertWorks();
  assert.equal(await timeline(), first + 1);
});

test('an upgrade keeps every write, and ends with three members', async () => {
  await onAll(cluster.machines, (machine) => machine.must(`docker tag ${aptPostgresImage} ${aptPostgresImage}.1`));
  await on.ctl('db', 'upgrade', 'main', `${aptPostgresImage}.1`);
  await assertWorks();
});

test('a restored backup replaces the data of all members', async () => {
  writer.stop();
  await onAll(cluster.machines, (machine) => machine.must('mkdir -p /srv/backups'));
  await on.ctl('backup', 'target', 'add', 'disk', '/srv/backups');
  await on.ctl('backup', 'run', 'main');
  await on.sql('DROP TABLE writes');
  await on.ctl('backup', 'restore', '--yes', 'main');
  await on.redundant();
  await on.assertNoWriteIsLost(writer);
});

test('a standby whose slot is released clones the primary again', async () => {
  const { members = [] } = await on.server();
  const slot = members.findIndex(({ role }) => role === 'standby');
  await on.ctl('volume', 'release', `main/${slot}`);
  await waitFor('its end', async () =>
    (await on.server()).members?.every(({ instance_id: id }) => id !== members[slot]?.instance_id),
  );
  await on.redundant();
});

test('after the loss of two members, the third continues once the others are released, and they return as standbys', async () => {
  const all = await nodes();
  const lost = all.filter((node) => node !== 'node-1').slice(-2);
  await onAll(lost.map(machineOf), (machine) => machine.cutPower());
  await failNodes(cluster, cluster.admin.ctl, lost);
  await on.ctl('volume', 'release', ...lost.map((node) => `main/${all.indexOf(node)}`));
  await waitFor('a member on the spare node', async () =>
    (await on.server()).members?.some(({ node_id: node, role }) => role === 'standby' && !all.includes(node)),
  );
  await waitFor('a write', () => on.sql('CREATE TABLE IF NOT EXISTS later AS SELECT 7').then(() => true));
  await onAll(lost.map(machineOf), (machine) => machine.boot());
  await on.redundant();
  await on.assertNoWriteIsLost(writer);
  assert.equal(await on.sql('TABLE later'), '7');
});
