// A rebalance after a machine has joined: under load, through a restart of the controller, with data only on request,
// and in the dashboard.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { checkAccessible, startBrowser } from '#testing/browser.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { call, failures, serviceOf, steadyCalls } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster, joinCommand, startAgent } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { containerOf, directoryOf, holderOf, mustCtl, nodeWithData, startOn } from '#e2e/machines/moving.ts';

let cluster: InstalledCluster;
let joined: Machine;

const ctl = (...args: string[]): Promise<string> => mustCtl(cluster, ...args);
const ingress = (): { host: string; port: number } => ({ host: cluster.first.ip, port: 80 });
const routed = (name: string, replicas: number) =>
  serviceOf(name, { replicas, routes: [{ host: `${name}.example` }] }, { image: busyboxImage });
const containersOf = async (service: string): Promise<number[]> =>
  Promise.all(
    cluster.machines.map(async (machine) => (await containerOf(machine, service)).split('\n').filter(Boolean).length),
  );

before(async () => {
  cluster = await installCluster({ name: 'rebalance', machines: [{ roles: 'ingress' }, { joins: false }] });
  joined = cluster.machine(2);
  await cluster.admin.apply([routed('web', 4), routed('solo', 1), holderOf('files'), holderOf('notes')], '--wait');
  await joined.must(`${await joinCommand(cluster.admin)} --no-start`);
  await startAgent(joined);
  await waitFor(
    'the new node',
    async () => (await readRecord(cluster, `nodes/${joined.name}`))?.['state'] === 'active',
  );
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a rebalance under load moves what its dry run shows, survives a restart of the controller, and fails no request', async (t) => {
  const hosts = ['web.example', 'solo.example'];
  for (const host of hosts) await waitFor(host, async () => (await call(ingress(), host, '/healthz')).body === 'ok\n');
  const planned = await waitFor('the new node to take instances', async () => {
    const output = await ctl('cluster', 'rebalance', '--dry-run');
    return !output.includes('nothing to move') && output;
  });
  t.diagnostic(planned);
  const steps = (output: string): string[] => output.match(/^\w+\/\d +node-1 +node-2/gm) ?? [];
  assert.deepEqual(
    steps(planned).map((line) => line.split(' ')[0]),
    ['web/3', 'web/2', 'solo/0'],
  );
  assert.deepEqual(await containersOf('web'), [4, 0]);

  const load = [...hosts, ...hosts, ...hosts].map((host) => steadyCalls(ingress(), host, '/healthz'));
  t.after(() => Promise.all(load.map((calls) => calls.stop())));
  const rebalancing = ctl('cluster', 'rebalance', '--wait');
  await Promise.race([rebalancing, waitFor('the first successor', () => containerOf(joined, 'web'))]);
  await cluster.first.must('systemctl stop photoncloud-controller');
  assert.match(JSON.stringify(await readRecord(cluster, 'rebalance')), /"state":"moving"/);
  await cluster.first.must('systemctl start photoncloud-controller');
  const output = await rebalancing;
  t.diagnostic(output);
  await Promise.all(load.map((calls) => calls.more(20)));
  const samples = (await Promise.all(load.map((calls) => calls.stop()))).flat();
  t.diagnostic(`${samples.length} requests`);
  assert.deepEqual(failures(samples, 200), []);
  assert.deepEqual(steps(output), steps(planned));
  assert.match(output, /3 of 3 steps done\n$/);
  assert.deepEqual(await Promise.all(['web', 'solo', 'files', 'notes'].map(containersOf)), [
    [2, 2],
    [0, 1],
    [1, 0],
    [1, 0],
  ]);
  assert.match(await ctl('cluster', 'rebalance'), /nothing to move\n$/);
});

test('data moves only with --with-data', async (t) => {
  await ctl('delete', 'service', 'solo', '--wait');
  await cluster.first.must(`echo kept >${directoryOf('files')}/file`);
  assert.match(await ctl('cluster', 'rebalance'), /^files stays: .*--with-data\n.*\nnothing to move\n$/);
  t.diagnostic(await ctl('cluster', 'rebalance', '--with-data', '--wait'));
  assert.deepEqual(
    [await nodeWithData(cluster, 'files'), await nodeWithData(cluster, 'notes')],
    [joined.name, cluster.first.name],
  );
  assert.equal(await joined.must(`docker exec ${await containerOf(joined, 'files')} cat /data/file`), 'kept\n');
  assert.equal(await ctl('cluster', 'rebalance', '--with-data'), 'nothing to move\n');
});

test('the dashboard shows the steps, starts a rebalance, and cancels it', async (t) => {
  await startOn(cluster, cluster.first, routed('late', 2));
  // The step lasts until it is cancelled.
  await cluster.admin.apply([{ ...routed('late', 2), update: { min_ready_s: 500 } }], '--wait');
  const browser = await startBrowser({ host: cluster.first.ip, address: cluster.first.ip });
  t.after(() => browser.close());
  const page = await browser.open((JSON.parse(await ctl('cluster', 'dashboard', '-o', 'json')) as { url: string }).url);
  const act = async (label: string, shown: string): Promise<void> => {
    await page.getByRole('button', { name: label, exact: true }).click();
    await page.getByRole('dialog').getByText(shown).waitFor();
    await checkAccessible(page);
    await page.getByRole('dialog').getByRole('button', { name: label, exact: true }).click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  };
  await page.getByRole('link', { name: 'Nodes', exact: true }).click();
  await act('Rebalance', 'late/1 to node-2');
  await page.getByText('late/1 from node-1 to node-2').waitFor();
  await waitFor('the successor', () => containerOf(joined, 'late'));
  await act('Cancel rebalance', 'stay on their new nodes');
  await page.getByRole('heading', { name: 'Under way' }).waitFor({ state: 'detached' });
  await cluster.admin.apply([routed('late', 2)]);
  const left = await waitFor('the end of one instance', async () => {
    const [first = 0, second = 0] = await containersOf('late');
    return first + second === 2 && [first, second];
  });
  assert.deepEqual(left, [2, 0]);
  assert.deepEqual(browser.faults, []);
});
