// docs/guides/disaster-recovery.md on booted machines: all machines are lost, and one command restores everything from
// S3 and the recovery key.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { generateX25519Identity } from 'age-encryption';
import { quote } from '#install/ssh/shell.ts';
import { waitFor } from '#testing/scratch.ts';
import { type RunningS3, s3Keys, startS3 } from '#testing/servers/s3.ts';
import { call, serviceOf } from '#e2e/scenarios/support.ts';
import { clusterBackupAfter, clusterBackupOfNow } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { containerOf, postgres, psql, small, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let s3: RunningS3;
let first: Machine;
/** Has the database. */
let second: Machine;
/** Gets the address of `second`, so it takes the place of one lost node, and the data of the other one moves. */
let spare: Machine;
let recoveryKey: string;
/** The rows that PostgreSQL had acknowledged before its backup. */
let acknowledged: string[];

const keys = `${s3Keys.access_key_id}\n${s3Keys.secret_access_key}\n`;
const ctl = (line: string, input = ''): Promise<string> =>
  first.must(`photoncloud-ctl --timeout 5m ${line}`, { input });
const inside = (machine: Machine, service: string, script: string): Promise<string> =>
  machine.must(`docker exec ${containerOf(service)} sh -ec ${quote(script)}`);
const command = (): string => `photoncloud-ctl install --restore ${s3.location} --machines-are-off`;

async function restore(expected: number, input = keys + recoveryKey): Promise<string> {
  const { code, stdout } = await spare.run(`${command()} 2>&1`, { input });
  assert.equal(code, expected, stdout);
  return stdout;
}

const insert = psql('INSERT INTO rows VALUES (gen_random_uuid()) RETURNING quote_literal(id)');
const compose = {
  services: {
    web: { image: busyboxImage, volumes: ['./uploads:/uploads', 'notes:/notes'], secrets: ['token'] },
    thumbs: { image: busyboxImage, volumes: ['./uploads/thumbs:/thumbs'] },
    writer: {
      image: postgres(15),
      init: true,
      entrypoint: ['sh', '-c', `while sleep 1; do ${insert} >>/tmp/acknowledged; done`.split('$').join('$$')],
      'x-photoncloud': { databases: [{ server: 'main', env: 'URL' }] },
    },
  },
  volumes: { notes: {} },
  secrets: { token: { file: './token' } },
};

before(async () => {
  cluster = await installCluster({
    name: 'total-loss',
    machines: [{ roles: 'ingress' }, {}, { name: 'spare', joins: false }],
  });
  first = cluster.machine(1);
  second = cluster.machine(2);
  spare = cluster.machine(3);
  await addDatabaseImages(cluster.machines, ['postgres']);
  s3 = await startS3(cluster.net.gateway);
  recoveryKey = /AGE-SECRET-KEY-1\w+/.exec(await ctl('cluster recovery-key'))?.[0] ?? assert.fail('no key was printed');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => Promise.all([cluster?.stop(), s3?.stop()]));

test('the first target gets the backup of the cluster without a setting, and again after changes', async () => {
  assert.doesNotMatch((await cluster.admin.ctl(['doctor', 'store'])).stdout, /PASS +backup /);
  await ctl(`backup target add far ${s3.location}`, keys);
  for (const line of ['node cordon node-1', `db create ${postgres(15)} main ${small.join(' ')}`]) await ctl(line);
  await waitFor('the server', async () => (await second.must(`echo ${containerOf('main')}`)).trim());
  await ctl('node uncordon node-1');
  await clusterBackupAfter(first, '2');

  await first.write('/srv/shop/compose.yaml', JSON.stringify(compose));
  await first.must('mkdir -p /srv/shop/uploads/thumbs /srv/films /srv/spool; echo sesame >/srv/shop/token');
  await ctl(`stack deploy shop -f /srv/shop/compose.yaml --allow-host-access ${wait}`);
  const films = serviceOf(
    'films',
    { placement: { constraints: ['node.id==node-1'] }, routes: [{ host: 'films.example' }] },
    { image: busyboxImage, volumes: ['/films', '/spool'].map((target) => ({ source: `/srv${target}`, target })) },
  );
  await cluster.admin.apply([films], '--allow-host-access', wait);
  await inside(first, 'shop-web', 'echo photo >/uploads/a; echo note >/notes/a');
  const writing = (await first.must(`echo ${containerOf('shop-writer')}`)).trim() ? first : second;
  await inside(writing, 'shop-writer', psql('CREATE TABLE rows (id uuid)'));
  await ctl('backup run shop-web');
  await inside(first, 'shop-thumbs', 'echo thumb >/thumbs/a');
  await ctl('backup run shop-thumbs');
  acknowledged = (await waitFor('rows', () => inside(writing, 'shop-writer', 'cat /tmp/acknowledged')))
    .trim()
    .split('\n');
  await ctl('backup run main');
  await clusterBackupOfNow(first);
});

test('wrong keys are refused, and nothing is written', async () => {
  assert.match(await restore(2, keys + (await generateX25519Identity())), /does not decrypt/);
  assert.match(await restore(1, `wrong-id wrong-secret ${recoveryKey}`), /refuses its keys/);
  assert.equal((await spare.run('ls /etc /var/lib | grep photoncloud')).stdout, '');
});

test('while a previous machine runs, the restored cluster starts nothing', async () => {
  await second.cutPower();
  await spare.must(`ip addr del ${spare.ip}/24 dev eth0; ip addr add ${second.ip}/24 dev eth0
    ip route replace default via ${cluster.net.gateway}`);
  assert.match(await restore(4), /an agent still runs on node\/node-1.*--drill/s);
  assert.equal(await spare.must('docker ps --all --quiet'), '');
});

test('after all machines are lost, the command continues after a kill, restores all backups, and names what is in none', async () => {
  await first.cutPower();
  // As a mount point without its disk.
  await spare.must('mkdir /srv/films');
  await spare.write('/root/keys', keys + recoveryKey, 0o600);
  await spare.must(`${command()} </root/keys >/root/log 2>&1 &
    until grep -qs '^restoring' /root/log; do kill -0 $! || { cat /root/log >&2; exit 1; }; sleep 0.2; done; kill -9 $!`);
  const output = await restore(1);
  assert.match(
    output,
    /Not restored:\n( {2}films: \/srv\/(films|spool) is in no backup.*\n.*\n){2}Then run the same command again/,
  );
  assert.equal(await spare.must(`echo ${containerOf('films')}`), '\n');
  assert.equal(await inside(spare, 'shop-web', 'cat /uploads/a /notes/a /run/secrets/token'), 'photo\nnote\nsesame\n');
  assert.equal(await inside(spare, 'shop-thumbs', 'cat /thumbs/a'), 'thumb\n');
  assert.equal(
    await inside(spare, 'shop-writer', psql(`SELECT count(*) FROM rows WHERE id IN (${acknowledged.join()})`)),
    `${acknowledged.length}\n`,
  );
  // An app that had started empty would have left a copy that the restore sets aside.
  assert.doesNotMatch(await spare.must('docker volume ls --quiet; ls -A /srv/shop /srv/shop/uploads'), /outdated/);
});

test('the command succeeds once each missing directory has files or is accepted as empty, and keeps what apps have written since', async () => {
  await inside(spare, 'shop-web', 'echo newer >/notes/a');
  await spare.must('touch /srv/films/a; mkdir -p /srv/spool/lost+found');
  assert.match(
    await restore(1),
    /Not restored:\n {2}films: \/srv\/spool is in no backup.*\n.*volume start-empty \/srv\/spool\nThen/,
  );
  await spare.must('rm -r /srv/spool');
  assert.match(await spare.must('photoncloud-ctl volume start-empty /srv/spool'), /now in \/srv\/spool, if any/);
  assert.match(
    await restore(0),
    /\/srv\/spool is not backed up.*All services and all other volumes are restored.*is ready.*backup target add/s,
  );
  assert.equal(await inside(spare, 'shop-web', 'cat /notes/a'), 'newer\n');
  await waitFor(
    'the route',
    async () => (await call({ host: second.ip, port: 80 }, 'films.example', '/healthz')).body === 'ok\n',
  );
  assert.doesNotMatch(await spare.must('photoncloud-ctl get node'), /node-1/);
  await spare.must('photoncloud-ctl --timeout 5m backup run shop-web');
});
