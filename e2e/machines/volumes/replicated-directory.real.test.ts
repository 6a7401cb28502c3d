// examples/syncthing, as docs/guides/replicated-directory.md describes it. node-3 has Debian's Syncthing 1, and the
// others Syncthing 2. The conflict is between those two: the versions disagree on whether a deletion or a change wins,
// and their copies then stay different.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { condaProgram } from '#testing/real-parts.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { quote } from '#install/ssh/shell.ts';
import { type InstalledCluster, installCluster, joinCommand } from '#e2e/machines/cluster.ts';
import { addProgramsImage, busyboxImage, machineProgramsImage } from '#e2e/machines/images.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';
import { containerOf, directoryOf, mustCtl } from '#e2e/machines/moving.ts';
import { addPackages, copyTo } from '#e2e/machines/packages.ts';

const wait = `--wait=${patienceMs / 1000}s`;
const image = 'localhost/syncthing:1';
/** What the example must override in the official image. Its entry point and its health check would fail here. */
const dockerfile = `FROM ${machineProgramsImage}
EXPOSE 8384 22000/tcp 22000/udp 21027/udp
VOLUME /var/syncthing
ENV HOME=/var/syncthing STGUIADDRESS=0.0.0.0:8384 STHOMEDIR=/var/syncthing/config
HEALTHCHECK CMD false
ENTRYPOINT ["false"]
CMD []`;
/** The machine's resolver: it logs each query, and responds that the name does not exist. */
const resolver = `const socket = require('dgram').createSocket('udp4', (query, from) => {
  require('fs').appendFileSync('/tmp/queries', query); query.writeUInt16BE(0x8183, 2); socket.send(query, from.port, from.address) }).bind(53, '127.0.0.1')`;
const countOutbound = `table ip outbound { chain packets_out { type filter hook prerouting priority -500;
  iifname != { "eth0", "lo" } ip daddr != 10.0.0.0/8 counter; }; }`;

let cluster: InstalledCluster;
let one: Machine;
let two: Machine;
let three: Machine;

const ctl = (...args: string[]): Promise<string> => mustCtl(cluster, ...args);
const deploy = (variables = ''): Promise<string> =>
  one.must(
    `cd /root; APP_IMAGE=${busyboxImage} SYNC_IMAGE=${image} MAX_LAG_S=10 ${variables} photoncloud-ctl stack deploy shared ${wait} 2>&1`,
  );
const inside = async (machine: Machine, service: string, script: string): Promise<string> =>
  (await machine.must(`docker exec ${await containerOf(machine, `shared-${service}`)} sh -ec ${quote(script)}`)).trim();
const inApp = (machine: Machine, script: string): Promise<string> => inside(machine, 'app', `cd /files; ${script}`);
const becomes = (machine: Machine, script: string, expected: string): Promise<unknown> =>
  machine.waitFor(script, async () => (assert.equal(await inApp(machine, script), expected), true));
const deviceId = (machine: Machine): Promise<string> =>
  inside(machine, 'sync', 'syncthing cli show system | grep myID');
const problems = async (): Promise<string> => (await cluster.admin.ctl(['problems'])).stdout;

/** Waits until `problems` has a warning of the health check with this text, and returns its line. */
const warning = (text: string): Promise<string> =>
  waitFor(text, async () => {
    const found = await problems();
    return new RegExp(`.*shared-sync.*health_warning.*${text}.*`).exec(found)?.[0] ?? assert.fail(found);
  });

const noWarning = (): Promise<unknown> =>
  waitFor('the end of the warning', async () => (assert.doesNotMatch(await problems(), /health_warning/), true));

/** Waits until a new file has arrived in each direction. */
async function meet(name: string, machines = [one, two]): Promise<void> {
  for (const machine of machines) await inApp(machine, `mkdir -p met; touch met/${name}-${machine.name}`);
  for (const machine of machines) await becomes(machine, `ls met/${name}-* | wc -l`, String(machines.length));
}

before(async () => {
  cluster = await installCluster({
    name: 'replicated-directory',
    machines: [{}, {}, { joins: false }],
    system: 'debian-13',
  });
  one = cluster.machine(1);
  two = cluster.machine(2);
  three = cluster.machine(3);
  await onAll(cluster.machines, async (machine) => {
    if (machine === three) await addPackages(machine, ['syncthing'], 'debian-13');
    else await copyTo(machine, condaProgram('syncthing'), '/usr/bin/syncthing');
    await machine.must(
      `chmod 755 /usr/bin/syncthing; systemd-run node -e ${quote(resolver)}; nft ${quote(countOutbound)}`,
    );
    await addProgramsImage(machine, ['/usr/bin/syncthing', '/usr/bin/curl']);
    await machine.must(`docker build --tag ${image} -`, { input: dockerfile });
  });
  await copyTo(one, join(import.meta.dirname, '../../../examples/syncthing/compose.yaml'), '/root/compose.yaml');
});
afterEach(async (t) => {
  if ('passed' in t && !t.passed)
    process.stderr.write((await cluster.admin.ctl(['logs', 'shared-sync', '--tail', '60'])).stdout);
  await cluster?.explainFailure(t);
});
after(() => cluster?.stop());

test('the instances pair by themselves, and replicate files with their owners and modes, changes and deletions', async (t) => {
  t.diagnostic(await deploy());
  await inApp(one, 'echo hello >note.txt; chmod 640 note.txt; echo old >old.txt');
  await becomes(two, 'cat note.txt old.txt; stat -c "%u:%g %a" note.txt', 'hello\nold\n1000:1000 640');
  await inApp(two, 'echo again >>note.txt; rm old.txt');
  await becomes(one, 'cat note.txt; ls', 'hello\nagain\nnote.txt');
  t.diagnostic(await ctl('stack', 'status', 'shared'));
});

test('Syncthing has no open GUI, and other containers and the network do not reach it', async () => {
  for (const machine of [one, two]) {
    const ports = await inside(
      machine,
      'sync',
      'netstat -ltun | awk \'/^(tcp|udp)/ && $4 !~ /^127.0.0.11:/ { sub(/.*:/, "", $4); print $4 }\' | sort',
    );
    assert.equal(ports, '22000\n22001');
  }
  const ask = (host: string): string => `nc -w 5 ${host} 22001 </dev/null 2>/dev/null || true`;
  assert.match(await inside(one, 'sync', ask('sync.mesh')), /^[A-Z2-7-]{63}$/);
  for (const host of ['sync.mesh', await inside(one, 'sync', 'hostname -i'), two.ip])
    assert.equal(await inApp(one, ask(host)), '');
});

test('after changes on both sides of a cut cable, the newer file wins, and no change is lost, even to a deletion', async (t) => {
  await inApp(one, 'echo first >kept.txt');
  await becomes(two, 'cat kept.txt', 'first');
  await two.disconnect();
  await inApp(one, 'echo from node-1 >note.txt; rm kept.txt');
  await inApp(two, 'echo changed >kept.txt; sleep 2; echo from node-2 >note.txt');
  await two.reconnect();
  for (const machine of [one, two]) {
    await becomes(machine, 'cat note.txt note.sync-conflict-*.txt kept*.txt', 'from node-2\nfrom node-1\nchanged');
    t.diagnostic(await inApp(machine, 'ls'));
  }
});

test('conflicts are a warning, while all instances stay ready and keep replicating', async (t) => {
  const starts = (): Promise<string[]> =>
    Promise.all([one, two].map((machine) => machine.must('docker inspect -f {{.State.StartedAt}} $(docker ps -q)')));
  const earlier = await starts();
  t.diagnostic(await warning('conflicts: 2'));
  t.diagnostic(await ctl('why', 'shared-sync'));
  await meet('conflict');
  assert.equal((await ctl('stack', 'status', 'shared')).match(/^shared-\w+ +ready +2\/2/gm)?.length, 2);
  assert.deepEqual(await starts(), earlier);
});

test('despite the conflicts, a restart and an update succeed, and each instance keeps its ID and pairs again', async () => {
  const state = (): Promise<string[][]> =>
    Promise.all(
      [one, two].map(async (machine) => [await deviceId(machine), await containerOf(machine, 'shared-sync')]),
    );
  for (const [name, change] of Object.entries({
    restart: () => ctl('rollout', 'restart', 'shared-sync', wait),
    update: () => deploy('OWNER=1000:1001'),
  })) {
    const earlier = await state();
    await change();
    for (const [at, [id, container]] of (await state()).entries()) {
      assert.equal(id, earlier[at]?.[0]);
      assert.notEqual(container, earlier[at]?.[1]);
    }
    await meet(name);
  }
});

test('the warning ends when the conflicts are deleted', async () => {
  await warning('conflicts: 2');
  await inApp(two, 'rm *.sync-conflict-*');
  await noWarning();
});

test('a copy without free space warns that it is behind, until it has caught up', async (t) => {
  const requireFree = (percent: number): Promise<string> =>
    inside(
      two,
      'sync',
      `curl -fsS --unix-socket /var/syncthing/api.sock -H 'X-API-Key: only-root-reaches-the-socket' -X PATCH \\
        -d '{ "minDiskFree": { "value": ${percent}, "unit": "%" } }' http://localhost/rest/config/folders/files`,
    );
  await requireFree(100);
  await inApp(one, 'echo large >large.txt');
  t.diagnostic(await warning('files behind: 1'));
  assert.equal(await inApp(two, 'ls large.txt 2>/dev/null || true'), '');
  await requireFree(1);
  await becomes(two, 'cat large.txt', 'large');
  await noWarning();
});

test('each machine backs up its copy without the key, and a restore on one machine reaches the other', async (t) => {
  t.diagnostic(
    await waitFor('the problem', async () => /.*no_backup_target.*shared-sync.*/.exec(await problems())?.[0]),
  );
  await onAll(cluster.machines, (machine) => machine.must('mkdir /srv/backups'));
  await ctl('backup', 'target', 'add', 'local', '/srv/backups');
  t.diagnostic(await ctl('backup', 'run', 'shared-sync'));
  const backups = await ctl('backup', 'list');
  const volumes = await ctl('volume', 'list');
  t.diagnostic(backups + volumes);
  assert.deepEqual(
    backups.match(/^\S+ +node-\d(?= +[1-9])/gm)?.map((row) => row.replace(/ +/, ' ')),
    ['shared-sync/0 node-1', 'shared-sync/1 node-2'],
  );
  assert.equal(volumes.match(/^shared_files .* changing files/gm)?.length, 2);
  assert.equal(volumes.match(/^shared_state .* - +- +-$/gm)?.length, 2);
  await inApp(one, 'rm note.txt; echo later >later.txt');
  await becomes(two, 'ls later.txt note.txt 2>/dev/null || true', 'later.txt');
  t.diagnostic(await ctl('backup', 'restore', '--yes', 'shared-sync/0'));
  for (const machine of [one, two])
    await becomes(machine, 'cat note.txt; ls later.txt 2>/dev/null || true', 'from node-2');
  // An earlier test has caused the refused call, and the restore takes a peer offline for a moment.
  assert.doesNotMatch(await problems(), /^ +\w+\/shared\S*: (?!call_denied|health_warning)/m);
  await noWarning();
});

test('a machine that joins later gets all files', async () => {
  await three.must(await joinCommand(cluster.admin));
  await becomes(three, 'cat note.txt', 'from node-2');
  await meet('three', [one, two, three]);
});

test('a drain moves no data and leaves the copy on the machine, which catches up afterwards', async () => {
  assert.match(
    await one.must(`photoncloud-ctl node drain ${two.name} ${wait} 2>&1`),
    /drained: nothing runs on it; it still has the data of shared-app\/1, shared-sync\/1/,
  );
  assert.equal(await containerOf(two, 'shared-sync'), '');
  assert.equal(await two.read(`${directoryOf('shared_files')}/note.txt`), 'from node-2\n');
  await meet('drained', [one, three]);
  await warning('peers offline: 1');
  await ctl('node', 'uncordon', two.name);
  await becomes(two, 'ls met/drained-* | wc -l', '2');
});

test('an app that is not global is tied to the copy of one machine', async (t) => {
  await one.write(
    '/root/single.yaml',
    JSON.stringify({ services: { single: { image: busyboxImage, volumes: ['files:/files'] } } }),
  );
  await deploy('COMPOSE_FILE=compose.yaml:single.yaml');
  assert.equal(await inside(one, 'single', 'cat /files/note.txt'), 'from node-2');
  const { code, stderr } = await cluster.admin.ctl(['volume', 'move', 'shared-single', '--to', two.name]);
  t.diagnostic(stderr);
  assert.notEqual(code, 0);
  assert.match(stderr, /the global service shared-\w+ uses it/);
});

test('no instance has sent a packet or a DNS query to the internet', async () => {
  for (const machine of cluster.machines) {
    const counted = (): Promise<string> => machine.must('nft list table ip outbound');
    assert.match(await counted(), /packets 0 /);
    await inside(machine, 'sync', 'nslookup control.example. || true; nc -w 1 192.0.2.1 443 </dev/null || true');
    assert.match(await counted(), /packets [1-9]/);
    const queries = await machine.read('/tmp/queries');
    assert.match(queries, /control/);
    assert.doesNotMatch(queries, /syncthing|stun|mesh/);
  }
});

test('a machine leaves once its copy is released, and the others continue, and forget it after an hour', async () => {
  const { stderr } = await cluster.admin.ctl(['node', 'leave', three.name]);
  assert.match(stderr, /has the data of shared-app\/2, shared-sync\/2\. Release the data/);
  await ctl('volume', 'release', 'shared-app/2', 'shared-sync/2');
  await ctl('node', 'leave', three.name);
  await warning('peers offline: 1');
  for (const machine of [one, two]) await inside(machine, 'sync', 'touch -t 200001010000 /tmp/seen/*');
  await meet('left');
  await noWarning();
  assert.match(await ctl('stack', 'status', 'shared'), /^shared-sync +ready +2\/2/m);
});
