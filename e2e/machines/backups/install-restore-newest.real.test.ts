// After a total loss, install --restore serves the end of the archived WAL, and waits only for what can run.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { waitFor } from '#testing/scratch.ts';
import { type RunningS3, startS3 } from '#testing/servers/s3.ts';
import { serviceOf } from '#e2e/scenarios/support.ts';
import { archivedOn, s3Input } from '#e2e/machines/archives.ts';
import { clusterBackupOfNow } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { appOf, containerOf, postgres, psql, small, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';
import type { Machine } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let s3: RunningS3;
let machine: Machine;
let recoveryKey: string;
let restored: { code: number | null; stdout: string };

const ctl = (line: string, input = ''): Promise<string> =>
  machine.must(`photoncloud-ctl --timeout 5m ${line} 2>&1`, { input });
const inApp = (script: string): Promise<string> =>
  machine.must(`docker exec ${containerOf('shop')} sh -ec ${quote(script)}`);

/** Writes rows that neither a dump nor a backup of the cluster knows, and restores the cluster on the next machine. */
async function loseAfterWrites(next: Machine, rows: number): Promise<void> {
  await clusterBackupOfNow(machine);
  await inApp(psql(`INSERT INTO rows SELECT generate_series(1, ${rows})`));
  await archivedOn(machine);
  await machine.cutPower();

  machine = next;
  restored = await machine.run(`photoncloud-ctl install --restore ${s3.location} --machines-are-off 2>&1`, {
    input: s3Input + recoveryKey,
  });
  process.stdout.write(restored.stdout);
}

/** Returns each number of rows that the app has seen on this machine. */
async function countsSeen(): Promise<string[]> {
  const seen = await waitFor('a query of the app', () => inApp('cat /tmp/seen'));
  return [...new Set(seen.trim().split('\n'))];
}

before(async () => {
  const spares = ['spare', 'last'].map((name) => ({ name, joins: false }));
  cluster = await installCluster({ name: 'restore-newest', machines: [{}, ...spares] });
  machine = cluster.first;
  await addDatabaseImages(cluster.machines, ['postgres']);
  s3 = await startS3(cluster.net.gateway);
  recoveryKey = /AGE-SECRET-KEY-1\w+/.exec(await ctl('cluster recovery-key'))?.[0] ?? assert.fail('no key');
  await ctl(`db create ${postgres(15)} main ${small.join(' ')}`);
  const shop = appOf('shop', postgres(15), 'main', `${psql('SELECT count(*) FROM rows')} >>/tmp/seen; sleep 1`);
  const old = serviceOf('old', {}, { image: busyboxImage, volumes: [{ source: 'old-data', target: '/data' }] });
  await cluster.admin.apply([shop, old], wait);
  await inApp(psql('CREATE TABLE rows AS SELECT 0 AS id'));
  await ctl('delete service old');
  const pair = serviceOf('pair', { replicas: 2, placement: { max_per_node: 1 } }, { image: busyboxImage });
  await cluster.admin.apply([pair]);
  await ctl(`backup target add far ${s3.location}`, s3Input);
  await ctl('backup run main');
  await loseAfterWrites(cluster.machine(2), 3674);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => Promise.all([cluster?.stop(), s3?.stop()]));

test('an app never sees the server without the rows of the archived WAL', async () => {
  assert.deepEqual(await countsSeen(), ['3675']);
  assert.doesNotMatch(restored.stdout, /data of a dump/);
});

test('a replica without a node is only named, and a deleted service is not missed', () => {
  assert.equal(restored.code, 0);
  assert.match(restored.stdout, /pair has 1 of 2 replicas/);
  assert.doesNotMatch(restored.stdout, /Not restored|old\/0/);
});

test('after a second loss, the server has the WAL that the restored cluster has archived in its own folder', async () => {
  await loseAfterWrites(cluster.machine(3), 25);
  assert.deepEqual([restored.code, await countsSeen()], [0, ['3700']]);
});
