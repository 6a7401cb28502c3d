// Daemons and a disk that hang, on two ingress nodes. The first one has the store and the controller.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Disk } from '#testing/disk.ts';
import { type HostNet, inNet } from '#testing/net.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { machinesWith, setFloatingAddress, settledHolder } from '#e2e/machines/floating-address.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { bootFromOwnDisk } from '#e2e/machines/own-disk.ts';

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;
let disk: Disk;
let client: HostNet;
let address: string;
let containers: string[];

const dataDir = '/var/lib/photoncloud';

function statusAt(ip: string, host: string): Promise<string> {
  const options = ['-s', '--noproxy', '*', '--max-time', '3', '-o', '/dev/null', '-w', '%{http_code}'];
  return inNet(client.netns, 'curl', ...options, '-H', `Host: ${host}`, `http://${ip}/healthz`);
}

const serves = (ip: string): Promise<unknown> =>
  waitFor(`the route at ${ip}`, async () => (await statusAt(ip, 'web.example')) === '200');

async function heldOnlyBy(holder: Machine): Promise<void> {
  await waitFor(`only ${holder.name} to hold the address`, async () => {
    const holders = await machinesWith(address, cluster.machines);
    return holders.length === 1 && holders[0] === holder;
  });
}

const pidOf = async (machine: Machine, name: string): Promise<string> =>
  (await machine.must(`grep -oP '"pid":\\K\\d+' ${dataDir}/processes/${name}.json | head -1`)).trim();

const mainPidOf = async (machine: Machine, unit: string): Promise<string> =>
  (await machine.must(`systemctl show --property=MainPID --value photoncloud-${unit}`)).trim();

/** Runs a command that harms a process, by default SIGSTOP, and waits until another one has its place. */
async function hangUntilReplaced(
  machine: Machine,
  readPid: () => Promise<string>,
  harm = (pid: string) => `kill -STOP ${pid}`,
): Promise<void> {
  const pid = await readPid();
  await machine.must(harm(pid));
  await waitFor(`a successor of ${pid} on ${machine.name}`, async () => !['', '0', pid].includes(await readPid()));
}

const checkFails = (machine: Machine, check: string): Promise<unknown> =>
  waitFor(`the check ${check} to fail`, () => machine.must(`test ! -e ${dataDir}/keepalived/${check}.passed && echo`));

const containerStarts = (): Promise<string[]> =>
  Promise.all([one, two].map((machine) => machine.must("docker inspect -f '{{.State.StartedAt}}' $(docker ps -aq)")));

before(async () => {
  cluster = await installCluster({ name: 'hangs', machines: [{ roles: 'ingress' }, { roles: 'ingress' }] });
  one = cluster.machine(1);
  two = cluster.machine(2);
  client = await cluster.net.addHost('client', 50);
  address = cluster.net.address(100);
  disk = await bootFromOwnDisk(one);
  await waitFor('the controller', () => one.must('curl -fsS 127.0.0.1:8442/readyz'));
  const web = { replicas: 2, placement: { max_per_node: 1 }, routes: [{ host: 'web.example' }] };
  // Its route is the first one, whose port keepalived checks.
  const broken = { replicas: 0, routes: [{ host: 'broken.example' }] };
  await cluster.admin.apply([serviceOf('broken', broken, { image: busyboxImage })]);
  await cluster.admin.apply([serviceOf('web', web, { image: busyboxImage })], `--wait=${patienceMs / 1000}s`);
  await onAll([one, two], ({ ip }) => serves(ip));
  containers = await containerStarts();
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await disk?.remove();
  await cluster?.stop();
});

test('without a floating address, a hung sidecar and a hung Caddy are restarted', async () => {
  await Promise.all([
    hangUntilReplaced(one, () => pidOf(one, 'mesh-agent')),
    hangUntilReplaced(two, () => pidOf(two, 'caddy')),
  ]);
  await onAll([one, two], ({ ip }) => serves(ip));
  await waitFor('the events', async () => {
    const { stdout } = await cluster.admin.ctl(['events']);
    return ['mesh-agent', 'caddy'].every((name) => stdout.includes(`${name} did not respond for 20 s`));
  });
});

test('a sidecar and a Caddy without a free file descriptor are restarted', async () => {
  // The limit of another user's process needs a capability that the machine may lack.
  const exhaust = (pid: string): string =>
    `setpriv $(stat -c '--reuid=%u --regid=%g' /proc/${pid}) --clear-groups prlimit --pid=${pid} --nofile=3:`;
  await Promise.all([
    hangUntilReplaced(two, () => pidOf(two, 'mesh-agent'), exhaust),
    hangUntilReplaced(one, () => pidOf(one, 'caddy'), exhaust),
  ]);
  await onAll([one, two], ({ ip }) => serves(ip));
});

test('a Caddy whose admin API alone hangs is restarted, and proxies leave a frozen cgroup', async (t) => {
  const freeze =
    'echo /sys/fs/cgroup/$(test -d /sys/fs/cgroup/unified && echo unified)/photoncloud/shared/cgroup.freeze';
  t.after(() => two.must(`echo 0 > $(${freeze})`));
  // Caddy logs each request to its admin API, and waits once the pipe to the log relay is full.
  const blockLog = (pid: string): string => `
    for relay in $(pgrep -x cut); do
      [ "$(readlink /proc/$relay/fd/0)" = "$(readlink /proc/${pid}/fd/2)" ] && kill -STOP $relay
    done
    while curl -s -m 3 --unix-socket ${dataDir}/caddy/admin.sock -H 'Host;' -H "X-Fill: $(printf %030000d 0)" \\
      http://127.0.0.1/config/ >/dev/null; do :; done
    curl -sS -m 10 -H 'Host: other.example' http://127.0.0.1/`;
  await Promise.all([
    hangUntilReplaced(one, () => pidOf(one, 'caddy'), blockLog),
    hangUntilReplaced(
      two,
      () => pidOf(two, 'mesh-agent'),
      () => `echo 1 > $(${freeze})`,
    ),
  ]);
  await onAll([one, two], ({ ip }) => serves(ip));
});

test('a route without a working app keeps no node from the floating address', async () => {
  assert.equal((await setFloatingAddress(cluster.admin, address)).code, 0);
  await settledHolder(cluster.admin, 1);
  await heldOnlyBy(one);
  assert.equal(await statusAt(address, 'broken.example'), '503');
  assert.equal(await statusAt(address, '_check'), '404');
});

test('without agents, a hung sidecar loses the address, and one of two hung Caddys keeps it', async (t) => {
  await onAll([one, two], (machine) => machine.must('systemctl stop photoncloud-agent'));
  t.after(() => onAll([one, two], (machine) => machine.must('systemctl start photoncloud-agent')));
  const sidecar = await pidOf(one, 'mesh-agent');
  await one.must(`kill -STOP ${sidecar}`);
  await heldOnlyBy(two);
  await one.must(`kill -CONT ${sidecar}`);
  await heldOnlyBy(one);

  await onAll([one, two], (machine) => machine.must('kill -STOP $(pgrep -x caddy)'));
  // The second check needs one failure more than the first, which would have released the address by then.
  const log = `${dataDir}/processes/keepalived.log`;
  await onAll([one, two], async (machine) => {
    const from = (await machine.read(log)).length;
    await waitFor('two failed checks', async () => /\(sidecar\) failed/.test((await machine.read(log)).slice(from)));
  });
  await heldOnlyBy(one);
  await onAll([one, two], (machine) => machine.must('kill -CONT $(pgrep -x caddy)'));
  await serves(address);
});

test('a hung keepalived is restarted, and leaves no second holder', async () => {
  const vrrp = (await one.read(`${dataDir}/keepalived/vrrp.pid`)).trim();
  const pid = await pidOf(one, 'keepalived');
  await one.must(`kill -STOP ${vrrp}`);
  await Promise.all([
    waitFor('another keepalived', async () => !['', pid].includes(await pidOf(one, 'keepalived'))),
    hangUntilReplaced(two, () => pidOf(two, 'keepalived')),
  ]);
  await heldOnlyBy(one);
  await serves(address);
});

test('systemd restarts a hung agent and a hung controller, which first loses its priority', async () => {
  const idle = await Promise.all([mainPidOf(one, 'agent'), mainPidOf(one, 'chainfire')]);
  await one.must(`test -e ${dataDir}/keepalived/controller.passed`);
  await Promise.all([
    hangUntilReplaced(one, () => mainPidOf(one, 'controller')),
    hangUntilReplaced(two, () => mainPidOf(two, 'agent')),
    checkFails(one, 'controller'),
  ]);
  await settledHolder(cluster.admin, 1);
  assert.deepEqual(await Promise.all([mainPidOf(one, 'agent'), mainPidOf(one, 'chainfire')]), idle);
});

test('systemd restarts a hung store, and neither the controller nor an agent', async () => {
  const others = (): Promise<string[]> =>
    Promise.all([mainPidOf(one, 'controller'), mainPidOf(one, 'agent'), mainPidOf(two, 'agent')]);
  const pids = await others();
  await hangUntilReplaced(one, () => mainPidOf(one, 'chainfire'));
  await settledHolder(cluster.admin, 1);
  assert.deepEqual(await others(), pids);
});

test("if the holder's disk hangs, its proxies still serve, and the address moves", async () => {
  await heldOnlyBy(one);
  await disk.freeze();
  try {
    // The sidecar logs the first failure, and Caddy the request to its admin API.
    await waitFor('a logged failure', async () => (await statusAt(one.ip, 'broken.example')) === '503');
    await one.must(
      `curl -fsS --unix-socket ${dataDir}/caddy/admin.sock -H 'Host;' http://127.0.0.1/config/ >/dev/null`,
    );
    await serves(one.ip);
    await heldOnlyBy(two);
    await serves(address);
    await serves(one.ip);
  } finally {
    await disk.thaw();
  }
  await heldOnlyBy(one);
  await settledHolder(cluster.admin, 1);
});

test('no app was restarted', async () => {
  assert.deepEqual(await containerStarts(), containers);
});
