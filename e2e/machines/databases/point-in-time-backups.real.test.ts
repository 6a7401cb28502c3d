// docs/guides/point-in-time.md on booted machines, with S3: restores to the second before a DROP TABLE, even after the
// loss of all machines.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { patienceMs, waitFor } from '#testing/scratch.ts';
import { type RunningS3, startS3 } from '#testing/servers/s3.ts';
import type { ListedServer } from '#ops/databases/servers.ts';
import { archivedOn, s3Input } from '#e2e/machines/archives.ts';
import { alertsOn, clusterBackupOfNow, receiveAlerts } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { appOf, containerOf, postgres, psql, small, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let s3: RunningS3;
/** Runs the controller and the apps. */
let machine: Machine;
let recoveryKey: string;
let beforeDrop: string;

const ctl = (line: string, input = ''): Promise<string> =>
  machine.must(`photoncloud-ctl --timeout 5m ${line} 2>&1`, { input });
const asApp = async (app: string, sql: string): Promise<string> =>
  (await machine.must(`docker exec ${containerOf(app)} sh -ec ${quote(psql(sql))}`)).trim();
const shell = async (server: string, database: string, sql: string): Promise<string> =>
  (await ctl(`db shell ${server} -- -d ${database} -Atc ${quote(sql)}`)).trim();
const count = 'SELECT count(*) FROM rows';

const archived = (): Promise<ListedServer> => archivedOn(machine);

before(async () => {
  cluster = await installCluster({ name: 'point-in-time', machines: [{}, { name: 'spare', joins: false }] });
  machine = cluster.first;
  await addDatabaseImages(cluster.machines, ['postgres']);
  s3 = await startS3(cluster.net.gateway);
  recoveryKey = /AGE-SECRET-KEY-1\w+/.exec(await ctl('cluster recovery-key'))?.[0] ?? assert.fail('no key was printed');
  await ctl(`db create ${postgres(15)} main ${small.join(' ')}`);
  await cluster.admin.apply([appOf('shop', postgres(15), 'main'), appOf('blog', postgres(15), 'main')], wait);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => Promise.all([cluster?.stop(), s3?.stop()]));

test('a running server gets an archive with the first target, without a restart, and its verification replays WAL', async () => {
  const container = await machine.must(`echo ${containerOf('main')}`);
  await ctl(`backup target add far ${s3.location}`, s3Input);
  await archived();
  for (const app of ['shop', 'blog']) await asApp(app, 'CREATE TABLE rows AS SELECT generate_series(1, 167)');
  beforeDrop = await asApp('shop', 'SELECT clock_timestamp()');
  await asApp('shop', 'DROP TABLE rows');
  await asApp('blog', 'INSERT INTO rows VALUES (0)');
  await ctl('db rotate main -d app_shop');
  assert.deepEqual((await archived()).archive_problems, []);
  assert.match(await ctl('backup verify main'), /slot 0-wal: verified/);
  assert.match(await ctl('db list'), /^main can be restored from \S+ to \S+$/m);
  assert.equal(await machine.must(`echo ${containerOf('main')}`), container);
  for (const at of ['1 day ago', '2100-01-01']) {
    const { code, stderr } = await machine.run(`photoncloud-ctl db restore --yes main --at '${at}'`);
    assert.equal(code, 2, stderr);
    assert.match(stderr, /does not have that time.*Choose a time from/s);
  }
});

test('a stalled archive sends an alert, and catches up without a gap', async () => {
  await receiveAlerts(machine);
  await machine.must(
    `nft 'table ip far { chain out { type filter hook output priority 0; tcp dport ${new URL(s3.location).port} reject; }; }'`,
  );
  // The archive counts as stalled after five minutes.
  await waitFor('the alert', async () => (await alertsOn(machine)).includes('archive_stalled'), 300_000 + patienceMs);
  assert.match(await ctl('db list'), /writes \(WAL\) of main\/0 are not backed up since/);
  await machine.must('nft delete table ip far');
  const { archive_problems: problems, windows } = await archived();
  assert.deepEqual([problems, windows.length], [[], 1]);
});

test('one database is restored, and the other one keeps its later writes', async () => {
  await asApp('shop', "CREATE TABLE later AS SELECT 'kept'");
  const [, kept = ''] =
    /in the database (\w+)/.exec(await ctl(`db restore --yes main --at '${beforeDrop}' -d app_shop`)) ?? [];
  assert.deepEqual(
    [await asApp('shop', count), await asApp('blog', count), await shell('main', kept, 'TABLE later')],
    ['167', '168', 'kept'],
  );
  const [, drop = ''] =
    /To drop it: photoncloud-ctl (.+)/.exec(await ctl('db list')) ?? assert.fail('db list names no kept database');
  await ctl(drop);
  assert.equal(await shell('main', 'postgres', `SELECT count(*) FROM pg_database WHERE datname = '${kept}'`), '0');
  assert.equal(await asApp('shop', count), '167');
  await asApp('shop', 'DROP TABLE rows');
});

test('after a restore in place, the rotated password works, the previous data stays, and the archive continues after a gap', async () => {
  await ctl(`db restore --yes main --at '${beforeDrop}'`);
  assert.deepEqual([await asApp('shop', count), await asApp('blog', count)], ['167', '167']);
  assert.match(await machine.must('docker volume ls --quiet'), /^main-data\.outdated-/m);
  const { archive_problems: problems, windows } = await archived();
  assert.deepEqual([problems, windows.length], [[], 2]);
});

test('after the loss of all machines, the archive has the writes after the last dump and the last backup of the cluster', async () => {
  await ctl('backup run main');
  await clusterBackupOfNow(machine);
  await asApp('shop', 'INSERT INTO rows VALUES (0)');
  const at = await asApp('shop', 'SELECT clock_timestamp()');
  await asApp('shop', 'DROP TABLE rows');
  await archived();
  await machine.cutPower();
  machine = cluster.machine(2);
  await ctl(`install --restore ${s3.location} --machines-are-off`, s3Input + recoveryKey);
  assert.equal(await asApp('shop', "SELECT to_regclass('rows') IS NULL"), 't');
  await archived();
  await ctl(`db restore --yes main --at '${at}'`);
  assert.equal(await asApp('shop', count), '168');
});

test('a new server gets the data of the second before the first DROP TABLE, from before both gaps', async () => {
  assert.match(await ctl(`db restore main --at '${beforeDrop}' --as old`), /^old has the data of /m);
  assert.deepEqual([await shell('old', 'app_shop', count), await shell('old', 'app_blog', count)], ['167', '167']);
  assert.equal((await ctl(`db shell old -d app_shop -- -Atc ${quote(count)}`)).trim(), '167');
});
