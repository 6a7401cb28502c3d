// Booted machines behave like real ones. e2e/machines/owned.real.test.ts shows that they end with a killed test.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { basename } from 'node:path';
import { after, before, test } from 'node:test';
import { cgroupsOf } from '#testing/cgroups.ts';
import { benchImage } from '#testing/images.ts';
import { waitFor } from '#testing/scratch.ts';
import { loadImage } from './images.ts';
import { bootMachines, type Machine, type Site } from './machine.ts';

let site: Site<['one', 'two']>;
let one: Machine;
let two: Machine;

before(async () => {
  site = await bootMachines('machines', ['one', 'two']);
  [one, two] = site.machines;
});
after(() => site?.stop());

const hostKeyFile = '/etc/ssh/ssh_host_ed25519_key.pub';
const bootIdFile = '/proc/sys/kernel/random/boot_id';

async function identityOf(machine: Machine): Promise<{ machineId: string; hostKey: string | undefined }> {
  return { machineId: await machine.read('/etc/machine-id'), hostKey: (await machine.read(hostKeyFile)).split(' ')[1] };
}

const reaches = async (from: Machine, to: Machine): Promise<boolean> =>
  (await from.run(`busybox ping -c 1 -W 1 ${to.ip}`)).code === 0;
const sshToTwo = (line: string) => one.run(`ssh -o BatchMode=yes -o StrictHostKeyChecking=yes ${two.ip} ${line}`);

test('a machine boots with systemd, no failed unit, and its own name, machine id and host key', async () => {
  for (const machine of site.machines)
    assert.equal(
      await machine.must('cat /proc/1/comm; hostname; systemctl is-system-running'),
      `systemd\n${machine.name}\nrunning\n`,
    );
  const first = await identityOf(one);
  const second = await identityOf(two);
  assert.notEqual(first.machineId, second.machineId);
  assert.notEqual(first.hostKey, second.hostKey);
});

test('a command has input, output, an exit code and a user', async () => {
  const output = await one.run('cat; id -un >&2; exit 3', { input: 'in\n', user: 'daemon' });
  assert.deepEqual(output, { code: 3, stdout: 'in\n', stderr: 'daemon\n' });
  await assert.rejects(one.must('false; true'), /on one, `false; true` ended with 1/);
});

test('a command that was paused and continued ends as usual', async () => {
  const resume = 'until grep -q "^State:.T" /proc/$$/status; do :; done; kill -CONT $$';
  assert.equal((await one.run(`(${resume}) & kill -STOP $$; exit 4`)).code, 4);
});

test('a file belongs to one machine, even if it is written through an absolute link', async () => {
  const dir = `/srv/${basename(one.dir)}`;
  await one.must(`mkdir ${dir}; ln -s ${dir} /link`);
  await one.write("/link/it's/a file", 'text', 0o600);
  assert.equal(await one.read(`${dir}/it's/a file`), 'text');
  assert.match((await one.run(`cat ${dir}/*/*`, { user: 'daemon' })).stderr, /Permission denied/);
  assert.equal((await two.run(`test -e ${dir}`)).code, 1);
  assert.equal(existsSync(dir), false);
});

test("a machine can change the settings of its own network, but not the kernel's", async () => {
  await one.must('sysctl -w net.ipv4.ip_default_ttl=33');
  assert.notEqual(await two.read('/proc/sys/net/ipv4/ip_default_ttl'), '33\n');
  // With the same value, so that a failure of this test changes nothing.
  assert.match(
    (await one.run('echo "$(</proc/sys/vm/swappiness)" >/proc/sys/vm/swappiness')).stderr,
    /Read-only file system/,
  );
});

test("an image of the tests runs in the Docker of one machine, and is not in the other's", async () => {
  await loadImage(benchImage, [one]);
  assert.equal(await one.must(`docker run --rm ${benchImage} /busybox cat /www/healthz`), 'ok\n');
  assert.equal(await two.must('docker images --quiet'), '');
});

test('one machine logs in to another with ssh', async () => {
  await one.must("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519");
  await one.write('/root/.ssh/known_hosts', `${two.ip} ${await two.read(hostKeyFile)}`);
  assert.match((await sshToTwo('hostname')).stderr, /Permission denied/);
  await two.write('/root/.ssh/authorized_keys', await one.read('/root/.ssh/id_ed25519.pub'), 0o600);
  assert.equal((await sshToTwo('hostname')).stdout, 'two\n');
});

test('a disconnected machine runs, but reaches no other until it is reconnected', async () => {
  await two.disconnect();
  assert.deepEqual([await reaches(one, two), await reaches(two, one)], [false, false]);
  await two.reconnect();
  await waitFor('the cable', () => reaches(one, two));
});

/** Returns the round-trip times of the answered packets, in ms. */
async function ping(count: number): Promise<number[]> {
  const { stdout } = await one.run(`busybox ping -i 0.1 -c ${count} -W 1 ${two.ip}`);
  return [...stdout.matchAll(/time=([0-9.]+) ms/g)].map(([, ms]) => Number(ms));
}

test('a degraded cable delays packets in both directions, and loses some, until it is repaired', async () => {
  const repairSlow = await two.degradeCable({ delayMs: 50, jitterMs: 20, lossPercent: 0 });
  const slow = await waitFor('three answers', () => ping(3).then((times) => (times.length === 3 ? times : undefined)));
  assert.ok(Math.min(...slow) >= 100, `round trips: ${slow.join(', ')} ms`);
  await repairSlow();
  const repairLossy = await two.degradeCable({ delayMs: 0, jitterMs: 0, lossPercent: 50 });
  const answered = await waitFor('an answer', async () => (await ping(40)).length || undefined);
  assert.ok(answered < 30, `${answered} of 40 pings were answered; expected about 10`);
  await repairLossy();
  await waitFor('ten answers without the delay', async () => (await ping(10)).filter((ms) => ms < 100).length === 10);
});

/** Starts a unit that writes a file when systemd stops it. */
const noteStop = (file: string) => two.must(`systemd-run --remain-after-exit -p 'ExecStop=/bin/touch ${file}' true`);

test('a shutdown stops the units; the next boot has the same disk and host key, and an empty firewall', async () => {
  const bootId = await two.read(bootIdFile);
  await noteStop('/root/stopped');
  await two.must('nft add table inet mine; touch /run/mine');
  await two.shutDown();
  await assert.rejects(two.run('true'), /two is off/);
  assert.equal(await reaches(one, two), false);
  await two.boot();
  await two.must('test -e /root/stopped; test ! -e /run/mine');
  assert.doesNotMatch(await two.must('nft list tables'), /mine/);
  assert.notEqual(await two.read(bootIdFile), bootId);
  await waitFor('ssh', async () => (await sshToTwo('hostname')).stdout === 'two\n');
});

test('a power cut ends all processes without stopping the units, and keeps the disk', async () => {
  await noteStop('/root/stopped-again');
  const running = two.start('echo started; sleep infinity');
  await waitFor('the command to start', () => running.output() === 'started\n');
  await two.cutPower();
  assert.notEqual((await running.ended).code, 0);
  await two.boot();
  await two.must('test -e /root/stopped; test ! -e /root/stopped-again');
});

test('a reinstalled machine has an empty disk, and another machine id and host key', async () => {
  const previous = await identityOf(two);
  await two.reinstall();
  await two.must('test ! -e /root/stopped');
  assert.notEqual((await identityOf(two)).machineId, previous.machineId);
  await waitFor('ssh to notice the key', async () =>
    /HOST IDENTIFICATION HAS CHANGED/.test((await sshToTwo('hostname')).stderr),
  );
});

test('after stop, no disk, cgroup or namespace is left, also of a paused container', async () => {
  await one.must(`docker pause "$(docker run --detach ${benchImage})"`);
  const paths = [site.net.switchNs, ...site.machines.flatMap(({ dir }) => [dir, ...cgroupsOf(basename(dir))])];
  await site.stop();
  assert.deepEqual(paths.filter(existsSync), []);
});
