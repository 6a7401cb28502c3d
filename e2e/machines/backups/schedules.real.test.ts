// The commands and the planner of backups, with restic, Docker and sshd of a booted machine. backups.real.test.ts has
// dumps and restores.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { readRecord, revokeLease } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { readyInstances } from '#e2e/scenarios/support.ts';
import type { Backup } from '#model/core/generated.ts';
import { alertsOn, receiveAlerts } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster, type ApiUser } from '#e2e/machines/cluster.ts';
import { busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let deployer: ApiUser;

before(async () => {
  cluster = await installCluster({ name: 'backup-schedules' });
  deployer = await cluster.addUser('deployer');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const sh = (command: string): Promise<string> => cluster.first.must(command);

function backupsOf(service: string, isReached: (record: Backup) => unknown): Promise<Backup> {
  return waitFor(`the backups of ${service}`, async () => {
    const record = await readRecord<Backup>(cluster, `backups/slots/${service}/0`);
    return record && isReached(record) ? record : undefined;
  });
}

const isReadable = ({ running, snapshots }: Backup): boolean => !running && snapshots[0]?.readable_at !== undefined;

const app = (volume: string): object => ({
  image: busyboxImage,
  command: [
    'sh',
    '-c',
    'echo open >/data/state; trap "echo closed >/data/state; exit" TERM; httpd -f -p 8080 -h /www & wait',
  ],
  expose: [8080],
  volumes: [`${volume}:/data`],
});

test("a stack's services wait for a target, and are then backed up and checked without a command", async () => {
  const file = {
    'x-photoncloud': { backup: { keep: { last: 2 } } },
    services: {
      db: { ...app('db'), 'x-photoncloud': { backup: { stop: true } } },
      web: { ...app('web'), 'x-photoncloud': { backup: { schedule: '* * * * *', target: 'nas' } } },
    },
    volumes: { db: {}, web: {} },
  };
  await cluster.first.write('/tmp/compose.yaml', JSON.stringify(file));
  const deployed = await sh('photoncloud-ctl stack deploy shop -f /tmp/compose.yaml --wait 2>&1');
  assert.deepEqual(deployed.match(/^\w+(?=: .*changing files.*backup\.stop: true)/gm), ['web']);
  for (const command of ['why shop-db', 'problems'])
    assert.match(
      await sh(`photoncloud-ctl ${command}`),
      /the data of shop-db is not backed up: the cluster has no backup target/,
    );
  const refused = await deployer.ctl(['backup', 'target', 'add', 'etc', '/etc']);
  assert.match(refused.stderr, /role operator/);
  await sh('mkdir /srv/backups; photoncloud-ctl backup target add local /srv/backups --min-retention 0');
  await backupsOf('shop-db', isReadable);
  assert.match(
    await sh('photoncloud-ctl volume list'),
    /BACKUP +CONTENT +CHECKED\nshop_db .* yes +\d+\w+ +files of the stopped app +readable, \d+\w+ old\n/,
  );
  assert.match(
    await sh('photoncloud-ctl backup target list'),
    /^local +directory +\/srv\/backups +yes +0d +1 +shop-db$/m,
  );
  assert.match(await sh('photoncloud-ctl why shop-db'), /last readable one: \d+\w+ old/);
  // The SFTP target of the next test would become the default.
  await cluster.first.write(
    '/tmp/compose.yaml',
    JSON.stringify({ ...file, 'x-photoncloud': { backup: { keep: { last: 2 }, target: 'local' } } }),
  );
  await sh('photoncloud-ctl stack deploy shop -f /tmp/compose.yaml --wait');
});

test('plain restic opens a backup with a stop, which has the files of the stopped app; its password opens no other repository', async () => {
  await sh(`useradd -m backups; install -d -o backups /srv/nas; ssh-keygen -q -t ed25519 -N '' -f /root/nas
    install -D -o backups /root/nas.pub /home/backups/.ssh/authorized_keys
    photoncloud-ctl backup target add nas sftp://backups@${cluster.first.ip}/srv/nas --host-key "$(cat /etc/ssh/ssh_host_ed25519_key.pub)" </root/nas`);
  const restic = 'export $(photoncloud-ctl backup access db); restic';
  assert.equal((await sh(`${restic} dump latest $(restic ls latest | grep /state$)`)).trim(), 'closed');
  const { repository } = await backupsOf('shop-web', ({ snapshots }) => snapshots.length > 0);
  assert.match((await cluster.first.run(`${restic} -r /srv/nas/${repository} snapshots`)).stderr, /wrong password/);
  assert.match((await deployer.ctl(['backup', 'access', 'db'])).stderr, /role operator/);
});

test("a deployer's backups replace those that keep no longer wants, and the service runs again", async () => {
  const [first] = (await backupsOf('shop-db', isReadable)).snapshots;
  for (const _ of [1, 2]) {
    const { code, stderr, stdout } = await deployer.ctl(['backup', 'run', 'db']);
    assert.equal(code, 0, stdout + stderr);
    await backupsOf('shop-db', isReadable);
  }
  const stored = JSON.parse(await sh('export $(photoncloud-ctl backup access db); restic snapshots --json')) as {
    short_id: string;
  }[];
  const listed = (await sh('photoncloud-ctl backup list db')).match(/^[0-9a-f]{8}/gm);
  assert.deepEqual(listed, stored.map(({ short_id: id }) => id).toReversed());
  assert.deepEqual([listed?.length, listed?.includes(first?.id ?? '')], [2, false]);
  await readyInstances(cluster, 'shop-db', 1);
});

test("without settings, a stack's volume and directory are backed up; a bind mount is reported, and a restore leaves it alone", async () => {
  const films = {
    ...app('state'),
    volumes: ['state:/data', './config:/config', '/srv/media:/media', '/srv/posters:/posters'],
  };
  await sh(
    'mkdir -p /srv/home/config /srv/media /srv/posters; echo saved >/srv/home/config/file; mount -t tmpfs tmpfs /srv/media',
  );
  await cluster.first.write('/srv/home/compose.yaml', JSON.stringify({ services: { films }, volumes: { state: {} } }));
  const deploy = 'cd /srv/home; photoncloud-ctl stack deploy home --allow-host-access --wait 2>&1';
  assert.match(await sh(deploy), /changing files/);
  assert.deepEqual((await backupsOf('home-films', isReadable)).saved_sources?.toSorted(), [
    '/srv/home/config',
    'home_state',
  ]);
  const reported = async () => (await sh('photoncloud-ctl problems')).match(/\S+(?= is not backed up)/g);
  assert.deepEqual(await reported(), ['/srv/media', '/srv/posters']);
  await sh(`photoncloud-ctl backup exclude /srv/media; photoncloud-ctl backup include /srv/posters; ${deploy}`);
  assert.equal(await reported(), null);
  await backupsOf('home-films', (record) => record.saved_sources?.includes('/srv/posters') && isReadable(record));
  await sh('echo later | tee /srv/{home/config,media,posters}/file; photoncloud-ctl backup restore --yes home-films');
  assert.equal(await sh('cat /srv/{home/config,media}/file; ls /srv/posters'), 'saved\nlater\n');
});

test('a schedule starts the next backup', async () => {
  await backupsOf('shop-web', ({ snapshots }) => snapshots.length > 1);
});

test('a directory that loses its files is a problem before the next backup, until they are back', async () => {
  await backupsOf('shop-db', isReadable);
  const isReported = async (): Promise<boolean> =>
    /the target local no longer has \w+, the newest backup of shop-db\/0/.test(
      await sh('photoncloud-ctl problems || true'),
    );
  assert.equal(await isReported(), false);

  // An agent checks at its start, and then only every five minutes.
  await sh('mv /srv/backups /srv/unmounted; mkdir /srv/backups; systemctl restart photoncloud-agent');
  await waitFor('the problem', isReported);
  await sh('rmdir /srv/backups; mv /srv/unmounted /srv/backups; systemctl restart photoncloud-agent');
  await waitFor('the end of the problem', async () => !(await isReported()));
});

test('a backup that fails its verification is a problem, and sends an alert', async () => {
  await receiveAlerts(cluster.first);
  const { repository } = await backupsOf('shop-db', isReadable);
  await sh(`find /srv/backups/${repository}/data -type f -exec shred -x -n 1 {} +`);
  const failed = await deployer.ctl(['backup', 'verify', 'db']);
  assert.equal(failed.code, 1);
  assert.match(await sh('photoncloud-ctl problems || true'), /could not verify the backup of shop-db\/0/);
  await waitFor('the alert', async () => (await alertsOn(cluster.first)).includes('data_verify_failed'));
});

test('the backups are listed while their node is lost, and after their stack is deleted', async () => {
  await sh('systemctl stop photoncloud-agent');
  await revokeLease(cluster, 'liveness/node-1');
  const refused = await deployer.ctl(['backup', 'run', 'db']);
  assert.match(`${refused.code} ${refused.stdout}`, /^1 .*node-1/s);
  await sh('photoncloud-ctl stack delete shop --yes');
  assert.equal((await sh('photoncloud-ctl backup list shop-db')).match(/^[0-9a-f]{8}/gm)?.length, 2);
});
