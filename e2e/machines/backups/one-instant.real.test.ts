// A backup of one instant of a stack whose files and database are on different machines, and that has another database
// on a shared server.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { assertMatchingStart, countingApp } from '#e2e/machines/counting-app.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import {
  appOf,
  containerOf,
  type DatabaseCommands,
  databaseCommands,
  postgres,
  psql,
  small,
  wait,
} from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';
import { quote } from '#install/ssh/shell.ts';
import { gate } from '#testing/dump-gate.ts';
import { waitFor } from '#testing/scratch.ts';

let cluster: InstalledCluster;
let on: DatabaseCommands;

const ownUrl = 'postgres://postgres:sesame@db/postgres';

const placedOn = (node: string) => ({ placement: { constraints: [`node.hostname==${node}`] } });

before(async () => {
  cluster = await installCluster({ name: 'one-instant', machines: [{}, {}] });
  on = databaseCommands(cluster);
  await addDatabaseImages(cluster.machines, ['postgres']);
  await on.ctl('db', 'create', postgres(15), 'main', ...small);
  const placement = { constraints: [`node.id==${cluster.first.name}`] };
  await cluster.admin.apply([{ ...appOf('blog', postgres(15), 'main'), placement }], wait);
  const services = {
    web: {
      ...countingApp(postgres(15), [ownUrl]),
      deploy: placedOn(cluster.first.name),
    },
    db: {
      image: postgres(15),
      environment: { POSTGRES_PASSWORD: 'sesame' },
      volumes: ['data:/var/lib/postgresql/data', 'extra:/extra'],
      healthcheck: { test: 'pg_isready -h 127.0.0.1', interval: '2s', start_period: '120s' },
      deploy: placedOn(cluster.machine(2).name),
    },
  };
  await cluster.first.write(
    '/srv/shop/compose.yaml',
    JSON.stringify({ services, volumes: { files: {}, data: {}, extra: {} } }),
  );
  await on.ctl('stack', 'deploy', 'shop', '-f', '/srv/shop/compose.yaml', wait);
  await waitFor('the first row', () => on.inApp('shop-web', 'cat /files/last'));

  await Promise.all(cluster.machines.map((machine) => machine.must('mkdir /srv/backups')));
  await on.ctl('backup', 'target', 'add', 'local', '/srv/backups');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

const lastRow = async (): Promise<number> => Number(await on.inApp('shop-web', 'cat /files/last'));

/** Restores the backup of one instant that a command has reported, checks that its parts match, and returns its last row. */
async function restoreInstant(output: string): Promise<number> {
  const [, id = ''] = /saved (\w{8}) .*; it is from one instant/.exec(output) ?? assert.fail(output);
  assert.match(await on.ctl('backup', 'list', 'shop'), new RegExp(`^${id} .* complete +3/3 +yes `, 'm'));

  await on.ctl('backup', 'restore', 'shop', id, '--yes');
  return assertMatchingStart((script) => on.inApp('shop-web', script), 2);
}

/** Keeps a transaction open in an app's database until the returned function is called. */
async function holdIn(service: string, statements: string, url = '$URL'): Promise<() => Promise<unknown>> {
  const input = `echo ${quote(`${statements}; SELECT 'held';`)}; while [ -e /tmp/hold ]; do sleep 0.2; done`;
  await on.inApp(service, `: >/tmp/hold; ({ ${input}; } | psql "${url}" -v ON_ERROR_STOP=1 -Atq) >/tmp/hold 2>&1 &`);
  await waitFor('the transaction', () => on.inApp(service, 'grep -x held /tmp/hold'));
  return () => on.inApp(service, 'rm /tmp/hold');
}

/** Runs a backup whose dump of the stack's own server ends only after `meanwhile`, and after the app has written again. */
async function backUpSlowly(meanwhile: () => Promise<unknown>): Promise<{ output: string; rowAtDump: number }> {
  await on.inApp('shop-web', psql(`DROP TABLE IF EXISTS gate; ${gate.create}`, ownUrl));
  const openGate = await holdIn('shop-web', gate.close, ownUrl);
  const interfere = async (): Promise<number> => {
    await waitFor('the dump', () => on.inApp('shop-web', psql('SELECT 1 FROM pg_locks WHERE NOT granted', ownUrl)));
    const rowAtDump = await lastRow();
    await waitFor('rows after the pause', async () => (await lastRow()) > rowAtDump + 20);
    await meanwhile();
    await openGate();
    return rowAtDump;
  };

  const [output, rowAtDump] = await Promise.all([on.ctl('backup', 'run', 'shop', '--pause'), interfere()]);
  return { output, rowAtDump };
}

test('the restored files of one machine match the restored databases', async (t) => {
  const output = await on.ctl('backup', 'run', 'shop', '--pause');
  t.diagnostic(output);
  await restoreInstant(output);
});

test("the pause ends before the stack's dump and that of another app, and the backup has no later row", async (t) => {
  await on.inApp('blog', psql('CREATE TABLE posts ()'));
  const unlockBlog = await holdIn('blog', 'BEGIN; LOCK posts');

  const { output, rowAtDump } = await backUpSlowly(unlockBlog);
  t.diagnostic(output);
  assert.ok((await restoreInstant(output)) <= rowAtDump);
});

test('if a file in another volume of a server changes after the pause, the backup is not of one instant', async (t) => {
  const { output } = await backUpSlowly(() =>
    cluster.machine(2).must(`docker exec ${containerOf('shop-db')} touch /extra/late`),
  );
  t.diagnostic(output);
  assert.match(output, /not from one instant: shop-db\/0 .*files beside its database have changed/);
});
