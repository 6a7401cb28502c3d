// A backup of one instant of a stack whose files and database are on different machines.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { type DatabaseCommands, databaseCommands, postgres, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';
import { waitFor } from '#testing/scratch.ts';

let cluster: InstalledCluster;
let on: DatabaseCommands;

/**
 * Adds a row and then notes its number in a file, without a break. So at any instant, the database is at most one row
 * ahead. Each start first notes both numbers.
 */
const writer = `
  sql() { psql postgres://postgres:sesame@db/postgres -Atqc "$1"; }
  until sql 'CREATE TABLE IF NOT EXISTS rows (id serial)'; do sleep 1; done
  echo "$(sql 'SELECT max(id) FROM rows') $(cat /files/last)" >/tmp/found
  while :; do sql 'INSERT INTO rows DEFAULT VALUES RETURNING id' >/files/next && mv /files/next /files/last; done`;

const placedOn = (node: string) => ({ placement: { constraints: [`node.hostname==${node}`] } });

before(async () => {
  cluster = await installCluster({ name: 'one-instant', machines: [{}, {}] });
  on = databaseCommands(cluster);
  await addDatabaseImages(cluster.machines, ['postgres']);
  const services = {
    web: {
      image: postgres(15),
      init: true,
      entrypoint: ['sh', '-c', writer.replaceAll('$', () => '$$')],
      volumes: ['files:/files'],
      deploy: placedOn(cluster.first.name),
      'x-photoncloud': { backup: { dump: [] } },
    },
    db: {
      image: postgres(15),
      environment: { POSTGRES_PASSWORD: 'sesame' },
      volumes: ['data:/var/lib/postgresql/data'],
      healthcheck: { test: 'pg_isready -h 127.0.0.1', interval: '2s', start_period: '120s' },
      deploy: placedOn(cluster.machine(2).name),
    },
  };
  await cluster.first.write('/srv/shop/compose.yaml', JSON.stringify({ services, volumes: { files: {}, data: {} } }));
  await on.ctl('stack', 'deploy', 'shop', '-f', '/srv/shop/compose.yaml', wait);
  await waitFor('the first row', () => on.inApp('shop-web', 'cat /files/last'));

  await Promise.all(cluster.machines.map((machine) => machine.must('mkdir /srv/backups')));
  await on.ctl('backup', 'target', 'add', 'local', '/srv/backups');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('the restored files of one machine match the restored database of the other', async (t) => {
  const output = await on.ctl('backup', 'run', 'shop', '--pause');
  t.diagnostic(output);
  const [, id = ''] = /saved (\w{8}) .*; it is from one instant/.exec(output) ?? assert.fail(output);
  assert.match(await on.ctl('backup', 'list', 'shop'), new RegExp(`^${id} .* complete +2/2 +yes `, 'm'));

  await on.ctl('backup', 'restore', 'shop', id, '--yes');
  const found = await waitFor('the restored app', () => on.inApp('shop-web', 'cat /tmp/found'));
  assert.match(found, /^\d+ \d+$/);
  const [inDatabase = 0, inFile = 0] = found.split(' ').map(Number);
  assert.ok([0, 1].includes(inDatabase - inFile), found);
});
