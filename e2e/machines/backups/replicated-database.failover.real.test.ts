// A stack whose database is on a server with replicas is backed up to S3 at one instant, restored and cloned.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { addAptPostgres, aptPostgresImage, type AptRepository, serveApt } from '#e2e/machines/apt.ts';
import { s3Input } from '#e2e/machines/archives.ts';
import { operatorOn, smallServer } from '#e2e/machines/availability.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { assertMatchingStart, countingApp } from '#e2e/machines/counting-app.ts';
import { psql, wait } from '#e2e/machines/databases.ts';
import { waitFor } from '#testing/scratch.ts';
import { type RunningS3, startS3 } from '#testing/servers/s3.ts';

let cluster: InstalledCluster;
let apt: AptRepository;
let s3: RunningS3;
let on: ReturnType<typeof operatorOn>;
let backup = '';
let restoredRow = 0;

const inStack = (stack: string) => (script: string) => on.ctl('exec', '-T', `${stack}-web`, '--', 'sh', '-c', script);
const inShop = inStack('shop');
const lastRow = async (): Promise<number> => Number(await inShop('cat /files/last'));

/** Returns what a failover or a restart of a member would change. */
async function readMembers(): Promise<unknown> {
  const { members = [] } = await on.server();
  const startedAt = await inShop(psql('SELECT pg_postmaster_start_time()'));
  return [startedAt, members.map(({ instance_id: id, role }) => [id, role])];
}

before(async () => {
  cluster = await installCluster({ name: 'replicated-database', machines: [{}, {}, {}] });
  const { first, machines, net } = cluster;
  on = operatorOn(first);
  apt = await serveApt(net.gateway);
  s3 = await startS3(net.gateway);
  await addAptPostgres(machines, apt);
  await on.ctl('db', 'create', aptPostgresImage, 'main', '--replicas=3', ...smallServer, '--wait=900s');
  await on.redundant();

  // Each machine has another id for the image.
  const web = { ...countingApp(aptPostgresImage), deploy: { placement: { constraints: ['node.hostname==node-1'] } } };
  await first.write('/srv/shop/compose.yaml', JSON.stringify({ services: { web }, volumes: { files: {} } }));
  await on.ctl('stack', 'deploy', 'shop', '-f', '/srv/shop/compose.yaml', wait);
  await waitFor('the first row', lastRow);
  await first.must(`photoncloud-ctl backup target add far ${s3.location}`, { input: s3Input });
});
afterEach((t) => cluster?.explainFailure(t));
after(() => Promise.all([cluster?.stop(), apt?.stop(), s3?.stop()]));

test('a backup of one instant pauses the app, and causes no failover or restart of a member', async () => {
  const members = await readMembers();
  const output = await cluster.first.must('photoncloud-ctl backup run shop --pause 2>&1');
  [, backup = ''] = /saved (\w{8}) .*; it is from one instant/.exec(output) ?? assert.fail(output);

  const row = await lastRow();
  await waitFor('rows after the backup', async () => (await lastRow()) > row + 20);
  assert.deepEqual(await readMembers(), members);
});

test('its restore gives the app matching files and rows, and leaves three members', async () => {
  const row = await lastRow();
  await on.ctl('backup', 'restore', 'shop', backup, '--yes');
  restoredRow = await assertMatchingStart(inShop, 1);
  assert.ok(restoredRow < row, `${restoredRow} is not before ${row}`);
  await on.redundant();
});

test('its clone starts with the same data, on a server of its own', async () => {
  await on.ctl('stack', 'clone', 'shop', 'staging', '--backup', backup, wait);
  assert.equal(await assertMatchingStart(inStack('staging'), 1), restoredRow);

  await inStack('staging')(psql('CREATE TABLE only_in_clone ()'));
  assert.equal((await inShop(psql("SELECT to_regclass('only_in_clone') IS NULL"))).trim(), 't');
});
