// Volumes in the pools of two machines: a mergerfs union of two disks, and a small disk on each machine.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let worker: Machine;

const mib = 1024 ** 2;
/** Outside the root file system, and kept through a boot. */
const disks = '/var/lib/containerd';
const fast = 'tmpfs /mnt/ssd tmpfs size=400m,noauto';
const union = `${disks}/one /mnt/disk1 none bind,noauto
${disks}/two /mnt/disk2 none bind,noauto
/mnt/disk* /mnt/union fuse.mergerfs allow_other,use_ino,category.create=rand,minfreespace=1M,noauto`;
/** Booted machines have no udev. */
const mountUnion = 'mknod -m 666 /dev/fuse c 10 229; mount /mnt/union';

before(async () => {
  const pools = { fast: '/mnt/ssd' };
  cluster = await installCluster({
    name: 'pools',
    machines: [{ agent: { pools } }, { agent: { pools: { ...pools, bulk: '/mnt/union' } } }],
  });
  worker = cluster.machine(2);
  // The first machine has its disk in no table, as one that a user unlocks.
  await cluster.first.must('mkdir /mnt/ssd');
  await worker.must(`mkdir /mnt/{ssd,disk1,disk2,union} ${disks}/{one,two}; echo '${fast}\n${union}' >>/etc/fstab
    mount /mnt/ssd; mount /mnt/disk1; mount /mnt/disk2; ${mountUnion}`);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

async function must(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

const says = (name: string, pattern: RegExp): Promise<string> =>
  waitFor(`${pattern} for ${name}`, async () => pattern.exec((await cluster.admin.ctl(['why', name])).stdout)?.input);

const containerOf = async (machine: Machine, service: string): Promise<string> =>
  (await machine.must(`docker ps --quiet --filter label=photoncloud.service=${service}`)).trim();

async function inside(machine: Machine, service: string, script: string): Promise<string> {
  const id = await waitFor(`${service} on ${machine.name}`, () => containerOf(machine, service));
  return machine.must(`docker exec ${id} sh -c '${script}'`);
}

const serviceWith = (name: string, volume: object) => ({
  name,
  protocol: 'tcp',
  ports: { tcp: 8080 },
  run: { image: busyboxImage, volumes: [{ source: name, target: '/www', ...volume }] },
});

const filesIn = (pool: string, volume: string): string => `${pool}/photoncloud/prod/${volume}/_data`;

test("a deployer's stack gets filled volumes in a mergerfs union, without a grant", async () => {
  const deployer = await cluster.addUser('deployer');
  const sent = { type: 'bind', source: './site', target: '/site', 'x-photoncloud': { pool: 'bulk' } };
  const services = { web: { image: busyboxImage, expose: [8080], volumes: ['data:/www', sent] } };
  const volumes = { data: { 'x-photoncloud': { pool: 'bulk', size_bytes: '10m' } } };
  await cluster.first.write('/srv/compose.yaml', JSON.stringify({ services, volumes }));
  await cluster.first.write('/srv/site/index.html', 'sent\n');
  const { code, stderr, stdout } = await deployer.ctl([
    'stack',
    'deploy',
    'shop',
    '-f/srv/compose.yaml',
    '--wait=300s',
  ]);
  assert.equal(code, 0, stdout + stderr);
  assert.equal(await inside(worker, 'shop-web', 'cat /www/healthz /site/index.html'), 'ok\nsent\n');
  await inside(worker, 'shop-web', 'for n in $(seq 40); do head -c 65536 /dev/urandom >/www/$n; done');
  for (const disk of ['/mnt/disk1', '/mnt/disk2'])
    assert.match(await worker.must(`ls ${filesIn(disk, 'shop_data')}`), /\d/);
  assert.equal(await worker.must('cat /mnt/union/photoncloud/prod/shop_dir_site_*/_data/index.html'), 'sent\n');
  assert.notEqual((await worker.run(`ls ${filesIn('/mnt/union', 'shop_data')}`, { user: 'daemon' })).code, 0);
  assert.match(await must('volume', 'show', 'shop_data'), /Pool: +bulk\nSize: +2\.\d MiB/);
});

test('in a union of /etc/fstab, an app that is not root gets the advice to use a bind mount, which works', async () => {
  const placement = { constraints: [`node.id==${worker.name}`] };
  const asUser = (name: string, volume: object) => {
    const service = serviceWith(name, { ...volume, target: '/own' });
    return { ...service, placement, run: { ...service.run, user: '1000' } };
  };
  await worker.must('install -d -o 1000 /mnt/union/own');
  await cluster.admin.apply([asUser('bound', { source: '/mnt/union/own' })], '--allow-host-access', '--wait=300s');
  await inside(worker, 'bound', 'touch /own/note');

  await cluster.admin.apply([asUser('named', { pool: 'bulk' })]);
  await says('named', /only root can use the volume named .*Give the app a bind mount/is);
  assert.equal(await containerOf(worker, 'named'), '');
  await must('delete', 'service', 'bound', 'named', '--wait');

  // As for an app that starts as root, and then changes its user.
  const container = await containerOf(worker, 'shop-web');
  assert.match((await worker.run(`docker exec --user 1000 ${container} cat /www/healthz`)).stderr, /No such file/);
});

test('placement counts the stated sizes, and a pool without its mount takes nothing', async () => {
  const { admin, first } = cluster;
  const volume = { pool: 'fast', size_bytes: 250 * mib };
  await admin.apply([serviceWith('one', volume)], '--wait=300s');
  await admin.apply([serviceWith('two', volume)]);
  await says(
    'two',
    /the pool fast of node-1 is not mounted; the pool fast of node-2 has too little room: 150 MiB free, 250 MiB/,
  );
  assert.equal(await first.must('ls /mnt/ssd'), '');
  await first.must('mount -t tmpfs -o size=400m tmpfs /mnt/ssd');
  await inside(first, 'two', 'echo row >/www/table');
  assert.equal(await first.must(`cat ${filesIn('/mnt/ssd', 'two')}/table`), 'row\n');
});

test('a volume keeps its data if its pool changes, and if Docker forgets it', async () => {
  const { admin } = cluster;
  await inside(worker, 'one', 'echo row >/www/table');
  await admin.apply([serviceWith('one', { pool: 'bulk' })], '--wait=300s');
  assert.equal(await inside(worker, 'one', 'cat /www/table'), 'row\n');
  await must('delete', 'service', 'one', '--wait');
  await worker.must('docker volume rm one');
  await admin.apply([serviceWith('one', {})], '--wait=300s');
  assert.equal(await inside(worker, 'one', 'cat /www/table'), 'row\n');
  assert.deepEqual((await readRecord(admin, 'volumes/one/0'))?.['disks'], { one: { pool: 'fast' } });
});

test('volume delete removes the files in the pool', async () => {
  await must('delete', 'service', 'one', '--wait');
  await must('volume', 'delete', 'one', '--yes');
  assert.equal(await worker.must('ls -A /mnt/ssd/photoncloud/prod'), '');
});

test('a move takes a volume to the pool that its service names now, and back', async () => {
  const { admin, first } = cluster;
  await admin.apply([serviceWith('two', { pool: 'bulk' })], '--wait=300s');
  await must('volume', 'move', 'two', '--to', worker.name);
  assert.equal(await inside(worker, 'two', 'echo more >>/www/table; cat /www/table'), 'row\nmore\n');
  assert.equal(await worker.must(`cat ${filesIn('/mnt/union', 'two')}/table`), 'row\nmore\n');
  const refused = await admin.ctl(['volume', 'move', 'two', '--to', first.name]);
  assert.match(refused.stderr, /node-1 has no pool bulk/);
  await admin.apply([serviceWith('two', { pool: 'fast' })], '--wait=300s');
  await must('volume', 'move', 'two', '--to', first.name);
  assert.equal(await inside(first, 'two', 'cat /www/table'), 'row\nmore\n');
  assert.equal(await first.must('cat /mnt/ssd/photoncloud/prod/two{,.outdated-*}/_data/table'), 'row\nmore\nrow\n');
  // The outdated copy in the union is set aside there.
  await must('volume', 'move', 'two', '--to', worker.name);
  assert.equal(
    await worker.must('cat /mnt/{ssd/photoncloud/prod/two,union/photoncloud/prod/two.outdated-*}/_data/table'),
    'row\nmore\n'.repeat(2),
  );
});

test('after a boot, an app waits for the union and for each of its disks', async () => {
  await worker.reboot();
  await says('shop-web', /\/mnt\/union, which is not mounted/);
  await worker.must(`mount /mnt/disk1; ${mountUnion}`);
  await says('shop-web', /the pool bulk needs \/mnt\/disk2, which is not mounted/);
  // The report of the node is independent of those of its instances.
  await waitFor('the condition of the pool', async () =>
    (await cluster.admin.ctl(['status'])).stdout.includes('the pool bulk of node-2 is not mounted'),
  );
  assert.equal(await containerOf(worker, 'shop-web'), '');
  await worker.must('mount /mnt/disk2');
  assert.equal(await inside(worker, 'shop-web', 'ls /www | wc -l'), '41\n');
});
