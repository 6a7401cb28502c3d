// The maintenance window with real apt, against a repository on each machine. Each test builds on the previous one.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readRecord } from '#testing/records.ts';
import type { Node, RollingReboot } from '#model/core/generated.ts';
import { formatVersion } from '#model/store/format.ts';
import { version } from '#platform/version.ts';
import { alertsOn, receiveAlerts } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { containerOf, holderOf, mustCtl, startOn } from '#e2e/machines/moving.ts';
import { buildVariant, unpackBase } from '#e2e/machines/packages.ts';
import { installed, publish, sources } from './testing/repository.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;

const maintenance = (...args: string[]) => cluster.admin.ctl(['cluster', 'maintenance', ...args]);
const problems = async (): Promise<string> => (await cluster.admin.ctl(['problems'])).stdout;
const nodeOne = async (): Promise<Node> => (await readRecord(cluster, 'nodes/node-1')) as unknown as Node;
const runningVersion = async (): Promise<unknown> => (await readRecord(cluster, 'liveness/node-1'))?.['version'];
const agentPid = (): Promise<string> => one.must('systemctl show --value --property MainPID photoncloud-agent');
const alertAbout = (text: string) =>
  one.waitFor(`the alert "${text}"`, async () => (await alertsOn(one)).includes(text));

/** Counts how often the agent of node-1 was ordered to install, which it is only on a drained node. */
const installations = async (): Promise<number> =>
  (await one.must('journalctl -u photoncloud-agent')).match(/new state.*installing|installing.*new state/g)?.length ??
  0;

/** Sets a window that has opened within the last minute. `set` would wait for the next one. */
async function openWindow(): Promise<void> {
  await mustCtl(cluster, 'cluster', 'maintenance', 'unset');
  const since = new Date(Date.now() - 60_000).toISOString();
  const window = { cron: '* * * * *', time_zone: 'UTC', duration_s: 3600, since };
  await cluster.admin.apply([{ kind: 'Cluster', cluster_id: 'prod', environment: 'prod', maintenance_window: window }]);
}

/** Waits for the end of the window's run, and returns what `show` says about it. */
async function result(): Promise<string> {
  await one.waitFor('the start of the run', async () => {
    const last = (await readRecord(cluster, 'meta'))?.['last_maintenance'] as { problem?: string } | undefined;
    return last !== undefined && last.problem === undefined;
  });
  await one.run('PHOTONCLOUD_TIMEOUT=600s photoncloud-ctl activity follow os-update');
  return (await maintenance('show')).stdout;
}

before(async () => {
  cluster = await installCluster({ name: 'maintenance-window', machines: [{}, {}] });
  one = cluster.machine(1);
  two = cluster.machine(2);
  await onAll([one, two], async (machine) => {
    await machine.write('/etc/apt/sources.list', sources);
    await publish(machine, 1);
    await machine.must('dpkg --install /srv/demo-1.deb');
  });
  await unpackBase(one);
  await one.must('rm /srv/base.deb');
  await startOn(cluster, one, holderOf('files'));
  await receiveAlerts(one);
});
afterEach(async (t) => {
  await cluster?.explainFailure(t);
  if ('passed' in t && !t.passed) process.stderr.write(`${(await maintenance('show')).stdout}${await problems()}`);
});
after(() => cluster?.stop());

test('a window alerts while no machine names an updater, and drains no machine that has nothing to update', async (t) => {
  const set = await maintenance('set', '* * * * *', '--time-zone', 'Europe/Berlin');
  t.diagnostic(set.stdout + set.stderr);
  assert.match(set.stdout + set.stderr, /does not update node-1, node-2: its node-agent.toml names no updater/);
  await alertAbout('the maintenance window updates no machine');
  assert.match((await maintenance('set', '0 4 * * 0')).stdout, /0 4 \* \* 0 in Europe\/Berlin/);

  await maintenance('unset');
  await onAll([one, two], async (machine) => {
    await cluster.configureAgent(machine, { os_update: { updater: 'apt' } });
    await machine.waitFor(
      'the updater',
      async () => (await readRecord(cluster, `nodes/${machine.name}`))?.['os_update'],
    );
  });
  await openWindow();
  assert.match(await result(), /succeeded: node-2: nothing to update; node-1: nothing to update\n/);
  assert.equal(await installations(), 0);
});

test('a window waits for the end of a critical problem, updates each machine, and skips a release of a new format', async (t) => {
  await buildVariant(one, '100.0.0', formatVersion + 1);
  await onAll([one, two], (machine) => publish(machine, 2));
  await cluster.admin.tryApply([{ ...holderOf('stuck'), placement: { roles: ['missing'] } }]);
  await one.waitFor('the critical problem', async () => /critical/i.test(await problems()));
  // If the machines had updated in the minute of its opening, the window would have missed nothing.
  const updatedMs = Date.parse((await nodeOne()).os_update?.update ?? '');
  await one.waitFor('the next minute', async () => new Date().setUTCSeconds(0, 0) > updatedMs);
  await openWindow();
  await alertAbout('has not started its updates: the cluster had a critical problem');
  assert.deepEqual([await installed(one), await installed(two)], ['1 installed', '1 installed']);

  await mustCtl(cluster, 'delete', 'service', 'stuck');
  const shown = await result();
  t.diagnostic(shown);
  assert.match(shown, /succeeded: node-2: installed 1 package.*node-1: installed 1 package.*skipped PhotonCloud 100/);
  assert.deepEqual([await installed(one), await installed(two)], ['2 installed', '2 installed']);
  assert.deepEqual([await installations(), await runningVersion()], [1, version]);
  await alertAbout('has skipped PhotonCloud 100.0.0, which has a new or unknown format');
  assert.doesNotMatch(await problems(), /has not started/);
});

test('a sealed server installs the other packages, and skips its reboot and a release', async (t) => {
  await mustCtl(cluster, 'node', 'leave', 'node-2');
  await two.cutPower();
  await mustCtl(cluster, 'cluster', 'seal');
  await one.must('rm /srv/100.0.0.deb');
  await buildVariant(one, '98.0.0', formatVersion, { agent: 'process.exit(1);' });
  await publish(one, 3, 'touch /run/reboot-required');

  await openWindow();
  assert.match(
    await result(),
    /succeeded: node-1: installed 1 package.*skipped PhotonCloud 98.0.0; skipped the reboot/,
  );
  await alertAbout('has skipped PhotonCloud 98.0.0: its start would leave the cluster sealed');
  await alertAbout('need a reboot, which the maintenance window has skipped');
  t.diagnostic(await problems());

  await openWindow();
  assert.match(await result(), /succeeded: node-1: nothing to update.*; skipped the reboot/);
  assert.deepEqual([await installations(), await installed(one)], [2, '3 installed']);
  assert.doesNotMatch(await problems(), /the cluster is sealed|100\.0\.0/);
});

test('a release that does not start is rolled back, with an alert, and the node takes instances again', async (t) => {
  const container = await containerOf(one, 'files');
  await mustCtl(cluster, 'secret', 'rotate-key', '--to-disk');
  await openWindow();
  const shown = await result();
  t.diagnostic(shown);
  await alertAbout('have stopped at node-1: not fully installed: photoncloud');
  assert.deepEqual(
    [await runningVersion(), (await nodeOne()).intent, await containerOf(one, 'files')],
    [version, undefined, container],
  );
});

test('the next window does not try that release again, and installs the other updates', async () => {
  const pidBefore = await agentPid();
  await one.must('rm /run/reboot-required');
  await publish(one, 4);
  await openWindow();
  assert.match(await result(), /succeeded: node-1: installed 1 package.*skipped PhotonCloud 98.0.0\n/);
  assert.deepEqual([await installed(one), await agentPid()], ['4 installed', pidBefore]);
  await alertAbout('has skipped PhotonCloud 98.0.0: the machine has rolled back from it');
});

test('node update-os does not try that release again while it is on hold', async () => {
  const pidBefore = await agentPid();
  // The window has finished the package, so leave it unfinished again.
  await one.must('dpkg --unpack /srv/98.0.0.deb; apt-mark hold photoncloud');
  const output = await one.must('PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl node update-os node-1 --yes 2>&1');
  assert.match(output, /installed 1 package; no reboot needed/);
  assert.equal(await agentPid(), pidBefore);
  assert.match(await one.must('apt-mark showhold'), /^photoncloud$/m);
  await one.must('apt-mark unhold photoncloud');
});

test('a single server installs a release of its format, reboots, and has no problem of the window afterwards', async () => {
  await one.must('rm /srv/98.0.0.deb');
  await buildVariant(one, '99.0.0', formatVersion);
  await publish(one, 5, 'touch /run/reboot-required');
  const off = one.untilOff();
  await openWindow();
  await off;
  await one.boot();

  assert.match(await result(), /succeeded: node-1: installed 2 packages; rebooted\n/);
  const run = (await readRecord(cluster, 'reboot')) as unknown as RollingReboot;
  assert.deepEqual([await runningVersion(), run.steps[0]?.down], ['99.0.0', ['files']]);
  assert.notEqual(await containerOf(one, 'files'), '');
  assert.doesNotMatch(await problems(), /maintenance window/);
});

test('a machine without the package, as after node add, gets the next release from its repository', async () => {
  await one.must(`rm /srv/99.0.0.deb /var/lib/dpkg/info/photoncloud.p*rm; dpkg --purge photoncloud
    ln -s /opt/photoncloud/current/photoncloud-ctl /opt/photoncloud/current/photoncloud-agent /usr/bin`);
  await buildVariant(one, '99.1.0', formatVersion);
  await publish(one, 6);
  await openWindow();
  assert.match(await result(), /succeeded: node-1: installed 2 packages; no reboot needed\n/);
  assert.equal(await runningVersion(), '99.1.0');
});
