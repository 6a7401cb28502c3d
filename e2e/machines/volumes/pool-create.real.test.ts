// `node pool` on loop devices of this test, with apps on the union. A booted machine has no udev, so a disk is
// connected when the test creates its node and its link. e2e/vm/pools.real.test.ts has udev and LUKS.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { createLoopDevice, type LoopDevice } from '#testing/disk.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';
import { addPackages } from '#e2e/machines/packages.ts';

let cluster: InstalledCluster;
let machine: Machine;
let first: LoopDevice;
let second: LoopDevice;
let third: LoopDevice;

const pool = 'photoncloud-ctl node pool';
const union = '/mnt/photoncloud/big-1';
const udevadm = `#!/bin/sh
mkdir -p /dev/disk/by-uuid
uuid=$(blkid --probe --output=value --match-tag=UUID "$3") && ln -sf "$3" "/dev/disk/by-uuid/$uuid"
exit 0
`;

const connect = ({ device, node }: LoopDevice): Promise<string> =>
  machine.must(`mknod ${node}; [ -e /dev/fuse ] || mknod /dev/fuse c 10 229; udevadm trigger --settle ${device}`);

before(async () => {
  first = await createLoopDevice('300M');
  second = await createLoopDevice('300M');
  third = await createLoopDevice('400M');
  cluster = await installCluster({ name: 'pool-create' });
  machine = cluster.first;
  await addPackages(machine, ['e2fsprogs']);
  await machine.write('/usr/local/bin/udevadm', udevadm, 0o755);
  // Without udev, systemd has no units of devices.
  await machine.must(
    `sed 's/%i.device//' /usr/lib/systemd/system/systemd-fsck@.service >/etc/systemd/system/systemd-fsck@.service`,
  );
  for (const disk of [first, second, third]) await connect(disk);
});
afterEach((t) => cluster?.explainFailure(t));
after(async () => {
  await cluster?.stop();
  for (const disk of [first, second, third]) await disk?.remove();
});

async function says(command: string, pattern: RegExp): Promise<void> {
  await machine.waitFor(`the output of ${command}`, async () => {
    assert.match((await machine.run(`photoncloud-ctl ${command}`)).stdout, pattern);
    return true;
  });
}

const mountPointOf = async ({ device }: LoopDevice): Promise<string> =>
  (await machine.must(`findmnt --noheadings --output=TARGET ${device}`)).trim();

const lose = async (disk: LoopDevice): Promise<string> =>
  machine.must(`rm ${disk.device}; umount ${await mountPointOf(disk)}`);

const containerOf = async (service: string): Promise<string> =>
  (await machine.must(`docker ps --quiet --filter label=photoncloud.service=${service}`)).trim();

async function inside(service: string, script: string): Promise<string> {
  const id = await machine.waitFor(service, () => containerOf(service));
  return machine.must(`docker exec --user 1000 ${id} sh -ec '${script}'`);
}

const serviceWith = (name: string, volume: object, run: object = {}) => ({
  name,
  protocol: 'tcp',
  ports: { tcp: 8080 },
  run: { image: busyboxImage, volumes: [{ target: '/data', ...volume }], ...run },
});

test('one disk that has data, is in use or is unreadable keeps all disks unchanged', async () => {
  const { device } = second;
  const create = `${pool} create big-1 ${first.device} ${device} --yes`;
  const partitionTable = String.raw`printf '\0\0\0\0\203\0\0\0\0\10\0\0\0\10\0\0' | dd of=${device} bs=1 seek=446
    printf '\125\252' | dd of=${device} bs=1 seek=510`;
  const mount = `mkfs.ext4 -q ${device}; mount ${device} /media`;
  const cases: [line: string, refusal: RegExp][] = [
    [`mkfs.ext4 -q ${device}; ${create}`, /has data \(ext4\)/],
    [`${partitionTable}; ${create}`, /has data \(dos\)/],
    [`echo ciphertext >${device}; ${create}`, /has data of an unknown kind/],
    [`${mount}; trap 'umount /media' EXIT; ${create}`, /is mounted at \/media/],
    [`unshare --mount sh -c '${mount}; nsenter --mount=/proc/1/ns/mnt ${create}'`, /is in use/],
    [`${create} /dev/missing /etc/passwd`, /missing could not be read.*passwd could not be read/],
    [`ln -s ${device} /dev/again; ${create} /dev/again`, /is named twice/],
    [`${create} --encrypt`, /apt-get install cryptsetup-bin/],
    [`${create} --context other`, /--context would have no effect/],
    [create.replace(' --yes', ''), /This formats .*--yes/s],
    [`runuser -u daemon -- ${create}`, /needs root/],
  ];

  for (const [line, refusal] of cases) {
    const { code, stderr } = await machine.run(line);
    assert.match(stderr, refusal, line);
    assert.equal(code, 2, line);
    await machine.must(`cmp --bytes=4M ${first.device} /dev/zero; test ! -e /etc/photoncloud-pools
      dd if=/dev/zero of=${device} bs=1M count=1 conv=fsync`);
  }
});

test('a run that was killed is finished by the same command, which then changes nothing', async () => {
  const create = `photoncloud-ctl pool create big-1 ${first.device} ${second.device} --yes`;
  const dyingMkfs = `#!/bin/sh
    case "$*" in *${second.device}) rm $0; echo half >${second.device}; kill -KILL $PPID;; *) exec /sbin/mkfs.ext4 "$@";; esac`;
  await machine.write('/usr/local/bin/mkfs.ext4', dyingMkfs, 0o755);
  assert.notEqual((await machine.run(create)).code, 0);
  assert.match((await machine.run(create.replace('big-1', 'other'))).stderr, /has data \(ext4\).*unknown kind/);

  assert.match(await machine.must(create), /pool big-1 is mounted at \S+, with 2 disks/);
  await machine.must(`mkdir ${union}/media; echo film >${union}/media/film; ${create}`);
  assert.equal(await machine.read(`${union}/media/film`), 'film\n');
});

test('an app that is not root stores more than one disk holds, and no user of the machine reaches that', async () => {
  const services = [
    serviceWith('files', { source: 'files', pool: 'big-1' }, { user: '1000' }),
    serviceWith('player', { source: `${union}/media`, read_only: true }),
  ];
  await cluster.admin.apply(services, '--allow-host-access', '--wait=300s');
  await machine.must(`docker exec --user 0 ${await containerOf('files')} chown 1000 /data`);
  await inside(
    'files',
    'for n in $(seq 32); do fallocate -l 10M /data/$n; done; ln -s 1 /data/link; cat /data/link >/dev/null',
  );
  for (const path of [`${union}/photoncloud/prod/files/_data`, '/mnt/photoncloud-disks'])
    assert.match((await machine.run(`ls ${path}`, { user: 'daemon' })).stderr, /Permission denied/);
});

test('mergerfs follows no symlink on a disk', async () => {
  await machine.must(
    `mkdir ${await mountPointOf(first)}/files/trap; ln -s /etc ${await mountPointOf(second)}/files/trap`,
  );
  assert.notEqual((await machine.run(`cat ${union}/trap/passwd`)).code, 0);
});

test('mergerfs passes no ioctl on to a disk', async () => {
  assert.equal((await machine.run(`lsattr -d ${await mountPointOf(first)}/files`)).code, 0);
  assert.match((await machine.run(`lsattr ${union}/photoncloud/prod/files/_data/1`)).stderr, /While reading flags/);
});

test('a database gets no place on the union, as a volume, as a bind mount or by a symlink', async () => {
  const target = '/var/lib/postgresql/data';
  const databases = [
    serviceWith('named', { source: 'named', pool: 'big-1', target }),
    serviceWith('bound', { source: `${union}/db`, target }),
    serviceWith('linked', { source: '/linked/db', target }),
  ];
  await machine.must(`ln -s ${union} /linked`);
  await cluster.admin.apply(databases, '--allow-host-access');
  for (const { name } of databases) await says(`why ${name}`, /a mergerfs union.*keep the database on one disk/is);
  assert.equal(await machine.must(`ls ${union}/photoncloud/prod; test ! -e ${union}/db`), 'files\n');
  await machine.must('photoncloud-ctl delete service named bound linked');
});

test("an app's SQLite file on the union is a problem until it is gone", async () => {
  await machine.must(`mkdir ${union}/notes; sqlite3 ${union}/notes/notes.db 'CREATE TABLE notes (text)'`);
  await cluster.admin.apply([serviceWith('notes', { source: '/linked/notes' })], '--allow-host-access', '--wait=300s');
  await says('problems', /notes has a database in \/linked\/notes, on a mergerfs union/);

  await machine.must(`rm ${union}/notes/notes.db`);
  await says('problems', /^(?!.*has a database)/s);
  await machine.must('photoncloud-ctl delete service notes --wait');
});

test('a running app writes to a disk that was added', async () => {
  const container = await containerOf('files');
  await machine.must(`${pool} add big-1 ${third.device} --yes`);
  await inside('files', 'echo new >/data/new');
  assert.equal(await machine.read(`${await mountPointOf(third)}/files/photoncloud/prod/files/_data/new`), 'new\n');
  assert.equal(await containerOf('files'), container);
});

test('a disk that is unmounted takes the union and its apps with it, and all return', async () => {
  await machine.must(`systemctl stop photoncloud-pool-big-1; umount ${second.device}`);
  await machine.waitFor('the end of the apps', async () => (await machine.must('docker ps --quiet')) === '');
  await says('why files', /not mounted.*node pool mount big-1/s);

  await machine.must('systemctl start photoncloud-pool-big-1');
  assert.equal(await inside('files', 'ls /data | wc -l'), '34\n');
  assert.equal(await inside('player', 'cat /data/film'), 'film\n');
});

test('an app that only mounts / keeps running when the pool is lost', async () => {
  const monitor = serviceWith('monitor', { source: '/', read_only: true });
  await cluster.admin.apply([monitor], '--allow-host-access', '--wait=300s');
  await inside('monitor', 'grep "/files/_data .*mergerfs" /proc/self/mountinfo');
  const inspecting = `docker inspect --format '{{.State.Pid}}' ${await containerOf('monitor')}`;
  const pid = await machine.must(inspecting);

  await machine.must(`systemctl stop photoncloud-pool-big-1; umount ${second.device}`);
  await says('why files', /not mounted.*node pool mount big-1/s);
  await machine.must('systemctl start photoncloud-pool-big-1');
  assert.equal(await machine.waitFor('the volume', () => inside('files', 'ls /data/new')), '/data/new\n');
  assert.equal(await machine.waitFor('the film', () => inside('player', 'cat /data/film')), 'film\n');
  assert.equal(await machine.must(inspecting), pid);
  await machine.must('photoncloud-ctl delete service monitor --wait');
});

test('without the agent no app uses the rest of a union, and the agent restarts it on the whole one', async () => {
  await machine.must(`systemctl stop photoncloud-agent photoncloud-pool-big-1; umount ${second.device}`);
  await machine.waitFor('the end of the union', async () => (await machine.run(`mountpoint ${union}`)).code !== 0);
  await assert.rejects(inside('files', 'echo partial >/data/partial'), /not connected/);

  await machine.must(`${pool} mount big-1; systemctl start photoncloud-agent`);
  assert.equal(await machine.waitFor('the volume', () => inside('files', 'ls /data/new')), '/data/new\n');
  assert.equal(await machine.waitFor('the film', () => inside('player', 'cat /data/film')), 'film\n');
});

test('after a boot without a disk no app starts on the rest, and all start when it is back', async () => {
  await machine.reboot();
  await connect(first);
  await connect(third);
  for (const name of ['files', 'player']) await says(`why ${name}`, /not mounted.*node pool mount big-1/s);
  await says('problems', /the pool big-1 of node-1 is not mounted.*node pool mount big-1/s);
  const { code, stderr } = await machine.run(`${pool} mount big-1`);
  assert.equal(code, 1);
  assert.match(stderr, new RegExp(`lacks the disk that was added as ${second.device} .*remove-missing big-1`, 's'));
  assert.equal(await machine.must(`docker ps --quiet; ls -A ${union}`), '');

  await connect(second);
  assert.equal(await inside('files', 'ls /data | wc -l'), '34\n');
  assert.equal(await inside('player', 'cat /data/film'), 'film\n');
  await machine.waitFor(
    'the end of the problem',
    async () => !(await machine.run('photoncloud-ctl problems')).stdout.includes('not mounted'),
  );
});

test('a disk with errors is repaired before it is mounted', async () => {
  await machine.reboot();
  await machine.must(`mknod ${second.node}; debugfs -w -R 'ssv state 2' ${second.device}`);
  const stateOf = (): Promise<string> => machine.must(`dumpe2fs -h ${second.device} | grep 'Filesystem state'`);
  assert.match(await stateOf(), /with errors/);

  await machine.must(`rm ${second.device}`);
  for (const disk of [first, second, third]) await connect(disk);
  assert.equal(await inside('player', 'cat /data/film'), 'film\n');
  assert.doesNotMatch(await stateOf(), /with errors/);
});

test('a new installation imports the pool from one disk, and mounts it only with all', async () => {
  await machine.must(`systemctl disable photoncloud-pool-big-1; sed -i /big-1/d /etc/photoncloud/node-agent.toml
    rm -r /etc/photoncloud-pools /etc/systemd/system/{mnt-photoncloud*,photoncloud-pool-*}`);
  await machine.reboot();
  await connect(first);
  await connect(second);
  const importing = `${pool} import big-1 ${first.device}`;
  const cases: [line: string, refusal: RegExp][] = [
    [`${pool} create big-1 ${first.device} --yes`, /has data.*node pool import big-1 DISK/s],
    [`mount ${second.device} /media; trap 'umount /media' EXIT; ${importing}`, /is in use/],
  ];
  for (const [line, refusal] of cases) assert.match((await machine.run(line)).stderr, refusal);
  await machine.must('test ! -e /etc/photoncloud-pools');

  assert.match((await machine.run(importing)).stderr, new RegExp(`lacks the disk that was added as ${third.device} `));
  assert.equal(await machine.must(`ls -A ${union}`), '');
  await connect(third);
  assert.match(await machine.must(importing), /with 3 disks/);
  assert.equal(await inside('files', 'ls /data | wc -l'), '34\n');
  assert.match(await machine.read('/etc/photoncloud/node-agent.toml'), /big-1/);
  assert.match((await machine.run(importing.replace('big-1', 'other'))).stderr, /belongs to the pool big-1/);
});

test('a pool continues without a lost disk only when root says so, and a backup restores its files', async () => {
  await inside('files', 'rm /data/[0-9]*');
  await machine.must('mkdir /srv/backups; photoncloud-ctl backup target add near /srv/backups');
  await machine.must('photoncloud-ctl backup run files');
  await lose(third);
  assert.match(await machine.must(`${pool} list`), /^big-1 +- +missing +no +400/m);
  assert.equal((await machine.run(`${pool} remove-missing big-1`)).code, 2);

  assert.match(await machine.must(`${pool} remove-missing big-1 --yes`), /with 2 disks/);
  assert.equal(await machine.waitFor('the rest', () => inside('files', 'ls /data')), 'link\n');
  await machine.must('photoncloud-ctl backup restore files --yes');
  assert.equal(await inside('files', 'cat /data/new'), 'new\n');
});

test('a pool ends with its last disk', async () => {
  await machine.must('photoncloud-ctl delete service files player --wait');
  await lose(first);
  await lose(second);
  await machine.must(`${pool} remove-missing big-1 --yes`);
  assert.equal(
    (await machine.run('grep -r big-1 /etc/systemd/system /etc/photoncloud /etc/photoncloud-pools')).stdout,
    '',
  );
});

test('a disk that was removed from a pool does not import it', async () => {
  for (const disk of [first, second, third]) await connect(disk);
  assert.match((await machine.run(`${pool} import big-1 ${third.device}`)).stderr, /was removed from it/);
  assert.match(await machine.must(`${pool} import big-1 ${second.device}`), /with 2 disks/);
  assert.equal(await machine.read(`${union}/media/film`), 'film\n');
});
