// `node update-os` with real apt, against a repository on each machine. e2e/vm has RAUC, which needs a boot loader.
import assert from 'node:assert/strict';
import { after, afterEach, before, test, type TestContext } from 'node:test';
import { readRecord } from '#testing/records.ts';
import { quote } from '#install/ssh/shell.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { formatVersion } from '#model/store/format.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { containerOf, holderOf, mustCtl, startOn } from '#e2e/machines/moving.ts';
import { buildVariant, unpackBase } from '#e2e/machines/packages.ts';
import type { Running } from '#e2e/machines/shell.ts';
import { installed, publish, sources } from './testing/repository.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;

const agent = { os_update: { updater: 'apt' } };

const nodeOf = async ({ name }: Machine): Promise<Node> =>
  (await readRecord(cluster, `nodes/${name}`)) as unknown as Node;
const update = (flags: string): Running =>
  one.start(`PHOTONCLOUD_TIMEOUT=300s photoncloud-ctl node update-os ${flags}`);

async function ends(t: TestContext, command: Running, code: number): Promise<string> {
  assert.equal((await command.ended).code, code, command.output());
  t.diagnostic(command.output());
  return command.output();
}

before(async () => {
  cluster = await installCluster({ name: 'os-update', machines: [{}, { agent }] });
  one = cluster.machine(1);
  two = cluster.machine(2);
  await onAll([one, two], async (machine) => {
    await machine.write('/etc/apt/sources.list', sources);
    await publish(machine, 1);
    await machine.must('dpkg --install /srv/demo-1.deb; echo mine >/etc/demo.conf');
  });
  await startOn(cluster, one, holderOf('files'));
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('a node whose configuration names no updater is not updated', async (t) => {
  assert.match(await ends(t, update('node-1 --yes'), exitCodes.failed), /names no updater/);
  assert.match(
    await ends(t, update('--all --dry-run'), exitCodes.done),
    /node-1 is skipped: its node-agent.toml names no updater/,
  );
  await cluster.configureAgent(one, agent);
  await one.waitFor('the updater', async () => (await nodeOf(one)).os_update);
});

test('a repository that does not respond stops the run before a drain, and why and problems show that', async (t) => {
  await two.write('/etc/apt/sources.list', `${sources}deb [trusted=yes] http://127.0.0.1:9/t0ken ./\n`);
  const output = await ends(t, update('--all --yes'), exitCodes.failed);
  assert.match(output, /node-2 +apt-get update failed: .*127\.0\.0\.1:9/);
  assert.doesNotMatch(output, /draining|t0ken/);
  assert.match(
    await mustCtl(cluster, 'why', 'node/node-1'),
    /the rolling OS update has stopped at node-2: apt-get update failed/,
  );
  assert.match((await cluster.admin.ctl(['problems'])).stdout, /the rolling OS update has stopped at node-2/);
  await two.write('/etc/apt/sources.list', sources);
});

test('an interrupted apt and a package that fails each stop the run, and the node takes instances again', async (t) => {
  await publish(one, 2);
  await publish(two, 2, 'mkdir /run/begun; sleep infinity');
  const interrupted = update('--all --yes');
  await two.waitFor('the script of the package', () => two.must('ls -d /run/begun'));
  assert.equal((await nodeOf(two)).state, 'draining');
  await two.must('systemctl kill --signal=KILL photoncloud-os-update');
  assert.match(await ends(t, interrupted, exitCodes.failed), /node-2 +its updater was interrupted/);
  assert.match(await ends(t, update('--all --yes'), exitCodes.failed), /node-2 +not fully installed: demo/);
  assert.match(await two.read('/var/log/apt/term.log'), /mkdir: .*File exists/);
  assert.deepEqual(
    [await installed(two), await installed(one), (await nodeOf(two)).intent],
    ['2 half-configured', '1 installed', undefined],
  );
});

test('an update waits for the lock of dpkg and for a Docker that it has stopped, keeps changed files, and reboots nothing', async (t) => {
  const container = await containerOf(one, 'files');
  const postinst = 'grep CapBnd /proc/self/status >/run/capabilities; systemctl';
  await publish(one, 3, `${postinst} restart docker`);
  await publish(two, 3, `${postinst} stop docker.socket docker`);
  await two.must(
    `systemd-run --unit=lock python3 -c ${quote(`import fcntl, time
lock = open("/var/lib/dpkg/lock-frontend", "w"); fcntl.lockf(lock, fcntl.LOCK_EX); open("/run/locked", "w"); time.sleep(9999)`)}`,
  );
  await two.waitFor('the lock', () => two.must('ls /run/locked'));
  const command = update('--all --yes');
  await two.waitFor('the wait for the lock', () => command.output().includes('the lock of apt or dpkg'));
  await two.must('systemctl stop lock');
  await two.waitFor('the fault', async () => {
    const fault = (await nodeOf(two)).conditions?.find(({ type }) => type === 'engine_unreachable');
    return fault && command.output().includes(`no reboot needed; ${fault.message}`);
  });
  assert.equal((await nodeOf(one)).reboot, undefined);
  await two.must('systemctl start docker');
  assert.match(
    await ends(t, command, exitCodes.done),
    /node-2 +installed 1 package; no reboot needed\n.*node-1 +installed 1 package; no reboot needed\n$/s,
  );
  for (const machine of [one, two]) {
    assert.deepEqual([await installed(machine), await machine.read('/etc/demo.conf')], ['3 installed', 'mine\n']);
    assert.equal(await machine.read('/run/capabilities'), await machine.must('grep CapBnd /proc/1/status'));
    const { intent, reboot } = await nodeOf(machine);
    assert.deepEqual([intent, reboot], [undefined, undefined]);
  }
  assert.equal(await containerOf(one, 'files'), container);
});

test('a machine with nothing to update is not drained', async (t) => {
  const output = await ends(t, update('node-2'), exitCodes.done);
  assert.match(output, /node-2 +nothing to update\n$/);
  assert.doesNotMatch(output, /draining/);
});

test('in a cluster of one machine, an update replaces PhotonCloud itself, and reboots if a package asks for that', async (t) => {
  await mustCtl(cluster, 'node', 'leave', 'node-2');
  await two.cutPower();
  await unpackBase(one);
  await buildVariant(one, '99.0.0', formatVersion);
  await one.must('rm /srv/base.deb');
  await publish(one, 4, 'touch /run/reboot-required');
  assert.match(
    await ends(t, update('--all'), exitCodes.invalid),
    /if node-1 reboots, these services are down.*: files\n/,
  );
  const off = one.untilOff();
  const command = update('--all --yes');
  // The shutdown ends the command.
  await Promise.race([off, command.ended]);
  assert.match(command.output(), /installing 2 packages/);
  assert.doesNotMatch(command.output(), /No further/);
  await off;
  await one.boot();
  assert.match(await ends(t, update('--follow'), exitCodes.done), /node-1 +installed 2 packages; rebooted\n$/);
  assert.equal((await readRecord(cluster, 'liveness/node-1'))?.['version'], '99.0.0');
  assert.notEqual(await containerOf(one, 'files'), '');
});
