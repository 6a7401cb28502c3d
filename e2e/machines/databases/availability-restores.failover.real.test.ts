// A server with replicas returns to the second before a DROP TABLE: across a failover, and after the loss of all
// machines.
// The first machine has the only store and controller, and so is not the first primary.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { failNodes } from '#testing/cluster.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type RunningS3, startS3 } from '#testing/servers/s3.ts';
import type { Archive } from '#model/core/generated.ts';
import { addAptPostgres, aptPostgresImage, type AptRepository, serveApt } from '#e2e/machines/apt.ts';
import { archivedOn, s3Input } from '#e2e/machines/archives.ts';
import { operatorOn, smallServer } from '#e2e/machines/availability.ts';
import { clusterBackupOfNow } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { appOf, psql, wait } from '#e2e/machines/databases.ts';
import { type Machine, onAll } from '#e2e/machines/machine.ts';

let cluster: InstalledCluster;
let apt: AptRepository;
let s3: RunningS3;
let on: ReturnType<typeof operatorOn>;
let recoveryKey: string;
/** The first machine of slot 0. */
let home: Machine;
let beforeReplicas = '';
let beforeFailover = '';
let beforeDrop = '';

const rows = "SELECT string_agg(name, ' ' ORDER BY id) FROM rows";
const rowsOfApp = async (): Promise<string> => (await on.ctl('exec', 'shop', '--', 'sh', '-c', psql(rows))).trim();
const readyMembers = async (): Promise<unknown> =>
  (await on.server()).members?.filter(({ state }) => state === 'ready').length;
const failedOver = (): Promise<unknown> =>
  waitFor('a primary and one standby', async () => {
    const { members = [] } = await on.server();
    return (
      members
        .flatMap(({ role }) => role ?? [])
        .sort()
        .join() === 'primary,standby'
    );
  });

/** Returns a time right after the commit, often within the same millisecond. */
async function insert(name: string): Promise<string> {
  return on.sql(`BEGIN; INSERT INTO rows (name) VALUES ('${name}'); COMMIT; SELECT clock_timestamp()`);
}

/** Waits until each of these slots continues a base backup from after a time. */
async function archivesSince(time: string, slots: readonly number[]): Promise<void> {
  for (const slot of slots)
    await waitFor(`the archive of slot ${slot}`, async () => {
      const archive = await readRecord<Archive>(cluster, `backups/archives/main/${slot}`);
      const [base] = archive?.bases ?? [];
      assert.ok(
        base?.segment && base.wal.length > 0 && Date.parse(base.at) > Date.parse(time),
        JSON.stringify(archive),
      );
      return true;
    });
}

before(async () => {
  cluster = await installCluster({
    name: 'availability-restores',
    machines: [{}, {}, {}, { name: 'spare', joins: false }],
  });
  const { admin, first, machines, net } = cluster;
  on = operatorOn(first);
  apt = await serveApt(net.gateway);
  s3 = await startS3(net.gateway);
  await addAptPostgres(machines, apt);
  recoveryKey =
    /AGE-SECRET-KEY-1\w+/.exec(await first.must('photoncloud-ctl cluster recovery-key 2>&1'))?.[0] ?? assert.fail();
  await first.must(`photoncloud-ctl backup target add far ${s3.location}`, { input: s3Input });
  await on.ctl('node', 'cordon', first.name);
  await on.ctl('db', 'create', aptPostgresImage, 'main', ...smallServer, wait);
  await on.ctl('node', 'uncordon', first.name);
  await admin.apply([appOf('shop', aptPostgresImage, 'main')], wait);
  await on.sql('CREATE TABLE rows (id serial, name text)');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => Promise.all([cluster?.stop(), apt?.stop(), s3?.stop()]));

test('a server with an archive gets replicas without a gap, and the archive of each member passes its verification', async () => {
  await archivedOn(cluster.first);
  beforeReplicas = await insert('single');
  await on.ctl('db', 'create', aptPostgresImage, 'main', '--replicas=3', '--wait=900s');
  const primary = await on.redundant();
  home = cluster.machines.find(({ name }) => name === primary) ?? assert.fail();
  await archivesSince(beforeReplicas, [1, 2]);
  const verified = await cluster.first.must(`photoncloud-ctl --timeout 5m backup verify main 2>&1`);
  for (const slot of [0, 1, 2]) assert.match(verified, new RegExp(`slot ${slot}-wal: verified`));
  const { archive_problems: problems, windows } = await on.server();
  assert.deepEqual([problems, windows.length], [[], 1]);
});

test('after a power cut of the primary, one database returns to the last write before the failover', async () => {
  beforeFailover = await insert('before');
  await home.cutPower();
  await failNodes(cluster, cluster.admin.ctl, [home.name]);
  await failedOver();
  beforeDrop = await insert('after');
  await on.sql('DROP TABLE rows');
  const { archive_problems: problems, windows } = await archivedOn(cluster.first);
  assert.deepEqual([problems, windows.length], [[], 1]);
  await on.ctl('db', 'restore', '--yes', 'main', '--at', beforeFailover, '-d', 'app_shop');
  assert.equal(await on.sql(rows), 'single before');
});

test("a new server gets the second before a DROP TABLE from a member's archive, and accepts writes without a standby", async () => {
  await on.ctl('db', 'restore', 'main', '--at', beforeDrop, '--as', 'old');
  const statements = `BEGIN; INSERT INTO rows (name) VALUES ('new'); COMMIT; ${rows}`;
  assert.equal(
    (await on.ctl('db', 'shell', 'old', '--', '-d', 'app_shop', '-XAtqc', statements)).trim(),
    'single before after new',
  );
  await on.ctl('delete', 'service', 'old', wait);
  await on.ctl('volume', 'release', 'old/0');
});

test('while the machine of slot 0 is off, the two others restore the server, and the machine returns as a standby', async () => {
  const refused = await cluster.admin.ctl(['db', 'restore', '--yes', 'main', '--at', beforeDrop]);
  assert.equal(refused.code, 2, refused.stderr);
  assert.match(refused.stderr, /does not report.*db restore main --at \S+ --machine-is-off/s);
  await on.ctl('db', 'restore', '--yes', 'main', '--at', beforeDrop, '--machine-is-off');
  assert.deepEqual([await rowsOfApp(), await readyMembers()], ['single before after', 2]);
  await home.boot();
  assert.notEqual(await on.redundant(), home.name);
});

test('a restore to a time before the replicas ends with three members, whose archives continue', async () => {
  const since = new Date().toISOString();
  await on.ctl('db', 'restore', '--yes', 'main', '--at', beforeReplicas);
  assert.deepEqual([await rowsOfApp(), await readyMembers()], ['single', 3]);
  await archivesSince(since, [0, 1, 2]);
  assert.deepEqual((await on.server()).archive_problems, []);
});

test('after the loss of all machines, one new machine restores a write that the archive of slot 0 lacks', async () => {
  await on.ctl('backup', 'run', 'main');
  await clusterBackupOfNow(cluster.first);
  await on.ctl('node', 'drain', (await on.server()).members?.[0]?.node_id ?? assert.fail(), wait);
  await failedOver();
  await insert('last');
  await archivedOn(cluster.first);
  await onAll(cluster.machines.slice(0, 3), (machine) => machine.cutPower());
  const spare = cluster.machine(4);
  on = operatorOn(spare);
  const printed = await spare.must(`photoncloud-ctl install --restore ${s3.location} --machines-are-off 2>&1`, {
    input: s3Input + recoveryKey,
  });
  assert.match(printed, /main has 1 of 3 members/);
  assert.equal(await rowsOfApp(), 'single last');
  assert.deepEqual((await archivedOn(spare)).archive_problems, []);
});
