// docs/guides/disaster-recovery.md on booted machines: backups, the loss of the first machine, its restore at another
// address, and one more change of address.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { gunzipSync, gzipSync } from 'node:zlib';
import { waitFor } from '#testing/scratch.ts';
import { call, failures, type Manifest, serviceOf, steadyCalls } from '#e2e/scenarios/support.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { installPrograms, trustSsh } from '#e2e/machines/packages.ts';
import { etcdProgram } from '#e2e/machines/systems.ts';

let cluster: InstalledCluster;
let worker: Machine;
let spare: Machine;
/** Joins after the backup. */
let late: Machine;
let recoveryKey: string;
let backup: Buffer;
let load: ReturnType<typeof steadyCalls> | undefined;
let containers: string;

const user = 'anna';
const dir = mkdtempSync(join(tmpdir(), 'photoncloud-recovery-'));
const ctl = (line: string, input = ''): Promise<string> =>
  spare.must(`photoncloud-ctl --timeout 5m ${line}`, { user, input });
const age = (args: string[], input: Buffer): Buffer => execFileSync('age', args, { input });
const bytesOf = async (machine: Machine, file: string): Promise<Buffer> =>
  Buffer.from(await machine.must(`base64 ${file}`), 'base64');
const running = (machine: Machine, name = ''): Promise<string> =>
  machine.must(`docker ps -q --filter name=${name} | sort`);
const answers = (host: string): Promise<boolean> =>
  waitFor(host, async () => (await call({ host: worker.ip, port: 80 }, host, '/healthz')).body === 'ok\n');
const serviceOn = (zone: string, name: string): Manifest =>
  serviceOf(
    name,
    { placement: { constraints: [`zone==${zone}`] }, routes: [{ host: `${name}.example` }] },
    { image: busyboxImage },
  );

async function addUser(machine: Machine): Promise<void> {
  await machine.must(`useradd --create-home ${user}; echo '${user} ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/${user}`);
}

async function setAddress(machine: Machine, ip: string): Promise<void> {
  await machine.must(`ip addr del ${machine.ip}/24 dev eth0; ip addr add ${ip}/24 dev eth0
    ip route replace default via ${cluster.net.address(254)}`);
}

before(async () => {
  cluster = await installCluster({
    name: 'recovery',
    machines: [
      { name: 'first' },
      { name: 'worker', roles: 'ingress', labels: 'zone=a' },
      { name: 'spare', joins: false },
      { name: 'late', joins: false },
    ],
  });
  worker = cluster.machine(2);
  spare = cluster.machine(3);
  late = cluster.machine(4);
  await cluster.admin.apply([serviceOn('a', 'web')], '--wait');
  await addUser(spare);
  await trustSsh(spare, [worker, late], { user });
  await trustSsh(cluster.first, [late]);
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await load?.stop();
  await cluster?.stop();
  rmSync(dir, { recursive: true });
});

test('a new recovery key is printed and not stored, and age decrypts a backup with it', async () => {
  const { first } = cluster;
  const { ctl: asOperator, user: operator } = await cluster.addUser('operator');
  await first.write('/etc/sudoers.d/operator', `${operator} ALL=(ALL) NOPASSWD: ALL\n`, 0o440);
  const { stdout, stderr } = await asOperator(['cluster', 'recovery-key']);
  recoveryKey = /AGE-SECRET-KEY-1\w+/.exec(stdout)?.[0] ?? assert.fail(stderr);
  const written = await asOperator(['cluster', 'backup', '/tmp/backup.age']);
  assert.equal(written.code, 0, written.stderr);
  writeFileSync(join(dir, 'key'), recoveryKey);
  const plain = age(['--decrypt', '--identity', join(dir, 'key')], await bytesOf(first, '/tmp/backup.age'));
  assert.match(gunzipSync(plain.subarray(0, -32)).toString(), /BEGIN PRIVATE KEY.*services\/web/s);
  const found = await first.run('grep -rlasFf - /etc /home /root /var/lib/photoncloud-* /var/log /run/log', {
    input: recoveryKey,
  });
  assert.equal(found.stdout, '');
});

test('the controller writes a backup and runs the command that copies it; status and doctor show if that fails', async () => {
  const { admin, first } = cluster;
  const copy = '/var/lib/photoncloud-controller/copies';
  await first.must(`printf '[backup]\\ncopy_command = "cp $1 ${copy}/"\\n' >>/etc/photoncloud/controller.toml
    systemctl restart photoncloud-controller`);
  await waitFor('the failure', async () => (await admin.ctl(['status'])).stdout.includes('backup_failed'));
  assert.match((await admin.ctl(['doctor', 'store'])).stdout, /WARN +backup /);
  await first.must(`install -d -o photoncloud-controller ${copy}; systemctl restart photoncloud-controller`);
  await waitFor('the copy', async () => /PASS +backup /.test((await admin.ctl(['doctor', 'store'])).stdout));
  backup = await bytesOf(first, `$(ls ${copy}/*.age | tail -1)`);
});

test('a wrong key, a changed file and a forged file are refused, and nothing is written', async () => {
  const changed = Buffer.from(backup);
  changed.writeUInt8(changed.readUInt8(changed.length - 100) ^ 1, changed.length - 100);
  const plain = age(['--decrypt', '--identity', join(dir, 'key')], backup);
  const forged = gzipSync(gunzipSync(plain.subarray(0, -32)).toString().replaceAll('web.example', 'bad.example'));
  const encrypt = (content: Buffer): Buffer => age(['--encrypt', '--identity', join(dir, 'key')], content);
  for (const [file, key, why] of [
    [backup, execFileSync('age-keygen', { encoding: 'utf8', stdio: 'pipe' }), /does not decrypt/],
    [changed, recoveryKey, /was changed/],
    [encrypt(Buffer.concat([forged, plain.subarray(-32)])), recoveryKey, /is forged/],
  ] as const) {
    await spare.write('/tmp/backup.age', file);
    const { code, stderr } = await spare.run('photoncloud-ctl install --restore /tmp/backup.age', { input: key });
    assert.equal(code, 2, stderr);
    assert.match(stderr, why);
  }
  assert.equal((await spare.run('ls /etc /var/lib /etc/systemd/system | grep photoncloud')).stdout, '');
  // The restore below reads what Debian's age has encrypted.
  await spare.write('/tmp/backup.age', encrypt(plain));
});

test('a node whose store works cannot be pointed at another one', async () => {
  const { code, stderr } = await worker.run(`photoncloud-ctl --cluster prod machine reconnect ${spare.ip}`);
  assert.equal(code, 4);
  assert.match(stderr, /still follows the store/);
});

test('after the first machine is lost, a new one restores the cluster, and unknown instances keep running', async () => {
  await cluster.first.must(`photoncloud-ctl node add root@${late.ip} --labels zone=b`);
  await cluster.admin.apply([serviceOn('a', 'newer'), serviceOn('b', 'remote')], '--wait');
  for (const name of ['web', 'newer', 'remote']) await answers(`${name}.example`);
  containers = await running(worker);
  load = steadyCalls({ host: worker.ip, port: 80 }, 'web.example', '/healthz');
  await cluster.first.cutPower();

  const restored = await spare.must('sudo photoncloud-ctl install --no-ingress --restore /tmp/backup.age', {
    user,
    input: recoveryKey,
  });
  assert.match(restored, /restore the cluster prod.*is restored, and frozen/s);
  assert.match(await spare.read('/etc/photoncloud/controller.toml'), /copy_command/);
  const reconnected = await ctl(`cluster reconnect --ssh-user root root@${late.ip}`);
  assert.match(
    reconnected,
    /stays frozen.*node\/worker runs .*: newer\/[\w-]+\n.*node\/late has joined after.*node\/late runs .*: remote\//s,
  );
  assert.match(await ctl('status'), /restore_unconfirmed/);
  // The agent has read the restored store.
  await waitFor('the frozen agent', async () => (await worker.journal()).includes('restore_unconfirmed'));
  assert.equal(await running(worker), containers);
  for (const name of ['newer', 'remote']) await answers(`${name}.example`);
});

test('the confirmation stops the unknown instances, and the cluster continues with all nodes', async () => {
  const web = await running(worker, 'web');
  await ctl('apply -f -', JSON.stringify({ kind: 'Node', node_id: 'late', ip: late.ip, labels: { zone: 'b' } }));
  await ctl('cluster confirm-restore');
  await ctl('node delete first --force');
  await waitFor('only web to run', async () => (await running(worker)) === web && (await running(late)) === '');
  await ctl('apply -f - --wait', JSON.stringify({ kind: 'Service', ...serviceOn('b', 'again') }));
  await answers('again.example');
  // The backup has no certificate of this node, by which photoncloud-ctl recognises its agent.
  await waitFor('its logs', async () => (await spare.run('photoncloud-ctl logs again', { user })).code === 0);
  assert.match(await spare.must('sudo photoncloud-ctl install', { user }), /no changes are needed.*is ready/s);
});

test('one command follows a new address of the first machine, and no request has failed', async () => {
  const ip = cluster.net.address(50);
  await ctl('node label spare zone=c');
  await ctl('apply -f - --wait', JSON.stringify({ kind: 'Service', ...serviceOn('c', 'moved') }));
  await setAddress(spare, ip);
  assert.equal(
    await ctl(`cluster reconnect --ip ${ip} --ssh-user root`),
    ['spare', 'late', 'worker'].map((id) => `node/${id} uses ${ip}\n`).join(''),
  );
  await ctl('apply -f - --wait', JSON.stringify({ kind: 'Service', ...serviceOn('a', 'last') }));
  for (const name of ['last', 'moved', 'again']) await answers(`${name}.example`);
  assert.match(await spare.must('sudo photoncloud-ctl install', { user }), /no changes are needed.*is ready/s);
  const samples = (await load?.stop()) ?? [];
  assert.deepEqual(failures(samples, 200), []);
});

test('a machine that has lost only its store restores it in place, and continues if the nodes match the backup', async () => {
  await ctl('cluster backup /tmp/newer.age');
  const before = await running(spare);
  await spare.must('systemctl stop photoncloud-chainfire; rm -r /var/lib/photoncloud-store');
  assert.match((await spare.run('photoncloud-ctl install')).stderr, /its store is missing.*install --restore FILE/s);
  await spare.write('/root/key', recoveryKey, 0o600);
  await spare.must('photoncloud-ctl install --restore /tmp/newer.age --recovery-key-file /root/key');
  assert.match(await ctl('cluster reconnect --ssh-user root'), /the cluster continues/);
  await ctl('scale last=2 --wait');
  assert.equal(await running(spare), before);
});

test('after a restore from before a move, problems names the newer copy, and its command starts the app on it', async () => {
  const volumes = [{ source: 'notes', target: '/data' }];
  const notes = serviceOf('notes', { placement: { constraints: ['zone!=c'] } }, { image: busyboxImage, volumes });
  await ctl('apply -f - --wait', JSON.stringify({ kind: 'Service', ...notes }));
  const [to, toId] = (await running(worker, 'notes')) === '' ? [worker, 'worker'] : [late, 'late'];
  const inNotes = (command: string) =>
    to.run(`docker exec $(docker ps -q --filter name=notes --filter volume=notes) sh -c '${command}'`);
  const [from, fromId] = to === worker ? [late, 'late'] : [worker, 'worker'];
  const album = (constraints: string[]): string => {
    const run = { image: busyboxImage, volumes: [{ source: '/srv/album', target: '/data' }] };
    return JSON.stringify({ kind: 'Service', ...serviceOf('album', { placement: { constraints } }, run) });
  };
  await from.must('mkdir /srv/album; echo older >/srv/album/file');
  for (const constraint of [`node.id==${fromId}`, 'zone!=c'])
    await ctl('apply -f - --allow-host-access --wait', album([constraint]));
  await ctl('cluster backup /tmp/stale.age');
  await ctl(`volume move album --to ${toId} --with-paths`);
  await waitFor(
    'the note of the path',
    async () => (await to.run('grep -q /srv/album /var/lib/photoncloud/state/used-paths.json')).code === 0,
  );
  await to.must('echo newer >/srv/album/file');
  await ctl(`volume move notes --to ${toId}`);
  await waitFor('the moved app', async () => (await inNotes('echo newer >/data/file')).code === 0);
  await spare.must('systemctl stop photoncloud-chainfire; rm -r /var/lib/photoncloud-store');
  await spare.must('photoncloud-ctl install --restore /tmp/stale.age --recovery-key-file /root/key');
  assert.match(await ctl('cluster reconnect --ssh-user root'), /stays frozen.*Next:.*confirm-restore.*problems/s);
  await ctl('cluster confirm-restore');
  const adviceOn = (service: string): Promise<string> =>
    waitFor(`the advice on ${service}`, async () => {
      const { stdout } = await spare.run('photoncloud-ctl problems -o json', { user });
      return new RegExp(`photoncloud-ctl (volume bind ${service}/0 [^;"]*)`).exec(stdout)?.[1];
    });
  const command = await adviceOn('notes');
  assert.equal(command, `volume bind notes/0 ${toId}`);
  await waitFor('the unknown instance to stop', async () => (await running(to, 'notes')) === '');
  await ctl(command);
  await waitFor('the newer data', async () => (await inNotes('cat /data/file')).stdout === 'newer\n');
  await ctl('scale notes=0 --wait');

  assert.equal(await adviceOn('album'), `volume bind album/0 ${toId}`);
  await ctl(`volume bind album/0 ${toId}`);
  const readAlbum = 'docker exec $(docker ps -q --filter name=album) cat /data/file';
  await waitFor('the newer bind mount', async () => (await to.run(readAlbum)).stdout === 'newer\n');
  await ctl('scale album=0 --wait');
});

test('the backup of a cluster on etcd is restored at the same address with the embedded store, and the remaining members stop', async () => {
  const { first } = cluster;
  await Promise.all([
    ctl(`cluster control-plane add worker late --ssh-user root --etcd ${etcdProgram} --no-ingress`),
    first.reinstall().then(() => installPrograms(first)),
  ]);
  await ctl('cluster backup /tmp/etcd.age');
  await first.write('/tmp/etcd.age', await bytesOf(spare, '/tmp/etcd.age'));
  const before = await running(worker, 'web');
  await spare.cutPower();
  await setAddress(first, cluster.net.address(50));
  await trustSsh(first, [worker, late]);
  await first.must('photoncloud-ctl install --no-ingress --restore /tmp/etcd.age', { input: recoveryKey });
  await first.must('photoncloud-ctl cluster reconnect; photoncloud-ctl cluster confirm-restore');
  await first.must('photoncloud-ctl scale again=2 --wait');
  // With the address of the lost node, the machine has taken its place.
  await answers('moved.example');
  assert.equal(
    (await worker.run('systemctl is-active photoncloud-etcd photoncloud-controller')).stdout,
    'inactive\ninactive\n',
  );
  await worker.must('test -d /var/lib/photoncloud-etcd.before-restore-*/member');
  assert.match(await worker.must('photoncloud-ctl install --dry-run'), /no changes are needed/);
  assert.equal(await running(worker, 'web'), before);
});
