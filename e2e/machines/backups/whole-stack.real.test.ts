// A stack with files, a database of its own and one on a shared server is backed up and restored by its name.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import {
  appOf,
  type DatabaseCommands,
  databaseCommands,
  postgres,
  psql,
  small,
  wait,
} from '#e2e/machines/databases.ts';
import { addDatabaseImages } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let on: DatabaseCommands;
let id: string;

const ownUrl = 'postgres://postgres:sesame@127.0.0.1/postgres';

async function deploy(version: string): Promise<void> {
  const services = {
    // Its short name is that of the stack.
    shop: {
      image: postgres(15),
      init: true,
      entrypoint: ['sleep', '3600'],
      environment: { VERSION: version },
      volumes: ['files:/files'],
      'x-photoncloud': { databases: [{ server: 'main', env: 'URL' }], backup: { dump: [] } },
    },
    db: {
      image: postgres(15),
      environment: { POSTGRES_PASSWORD: 'sesame' },
      volumes: ['data:/var/lib/postgresql/data'],
      healthcheck: { test: 'pg_isready -h 127.0.0.1', interval: '2s', start_period: '120s' },
    },
  };
  await cluster.first.write('/srv/shop/compose.yaml', JSON.stringify({ services, volumes: { files: {}, data: {} } }));
  await on.ctl('stack', 'deploy', 'shop', '-f', '/srv/shop/compose.yaml', wait);
}

/** Writes a text into each part of the stack, and into the database of another app. */
async function writeAll(text: string): Promise<void> {
  const sql = `DROP TABLE IF EXISTS notes; CREATE TABLE notes AS SELECT '${text}'::text`;
  await on.inApp('shop-shop', `echo ${text} >/files/note; ${psql(sql)}`);
  await on.inApp('shop-db', psql(sql, ownUrl));
  await on.inApp('blog', psql(sql));
}

async function readAll() {
  return {
    file: await on.inApp('shop-shop', 'cat /files/note'),
    attached: await on.inApp('shop-shop', psql('TABLE notes')),
    own: await on.inApp('shop-db', psql('TABLE notes', ownUrl)),
    other: await on.inApp('blog', psql('TABLE notes')),
    version: await on.inApp('shop-shop', 'echo $VERSION'),
  };
}

before(async () => {
  cluster = await installCluster({ name: 'whole-stack', machines: [{}] });
  on = databaseCommands(cluster);
  await addDatabaseImages(cluster.machines, ['postgres']);
  await on.ctl('db', 'create', postgres(15), 'main', ...small);
  await Promise.all([cluster.admin.apply([appOf('blog', postgres(15), 'main')], wait), deploy('1')]);
  await writeAll('saved');
  await cluster.first.must('mkdir /srv/backups');
  await on.ctl('backup', 'target', 'add', 'local', '/srv/backups');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('one command saves all parts, and says that they are not from one instant', async (t) => {
  const output = await on.ctl('backup', 'run', 'shop');
  t.diagnostic(output);
  id =
    /saved (\w{8}) with main\/0, shop-db\/0, shop-shop\/0; .*not from one instant/.exec(output)?.[1] ??
    assert.fail(output);

  const list = await on.ctl('backup', 'list', 'shop');
  t.diagnostic(list);
  assert.match(list, new RegExp(`^${id} .* complete +3/3 .* 1 +user`, 'm'));
  assert.match(list, / complete +3\/3 .* schedule/);
});

test('one command restores all parts with their deployment, and leaves the other database of the server', async (t) => {
  await deploy('2');
  await writeAll('later');

  const asked = await cluster.admin.ctl(['backup', 'restore', 'shop', id]);
  t.diagnostic(asked.stderr);
  assert.match(asked.stderr, /not from one instant.*add --with-deployment.*--yes/s);

  const output = await on.ctl('backup', 'restore', 'shop', id, '--with-deployment', '--yes');
  t.diagnostic(output);
  assert.deepEqual(await readAll(), { file: 'saved', attached: 'saved', own: 'saved', other: 'later', version: '1' });
  assert.match(output, /shop_files\.outdated-/);
  const [, kept = ''] = /keeps the previous one as (\w+)/.exec(output) ?? assert.fail(output);
  assert.match(await on.ctl('db', 'shell', 'main', '--', '-d', kept, '-Atc', 'TABLE notes'), /later/);
});

test('a restore without an id takes the newest complete backup', async (t) => {
  await writeAll('again');
  t.diagnostic(await on.ctl('backup', 'restore', 'shop', '--yes'));
  assert.deepEqual(await readAll(), { file: 'saved', attached: 'saved', own: 'saved', other: 'again', version: '1' });
});

test('a single volume is still restored alone', async () => {
  await writeAll('last');
  await on.ctl('backup', 'restore', 'shop-shop', '--yes');
  assert.deepEqual(await readAll(), { file: 'saved', attached: 'last', own: 'last', other: 'last', version: '1' });
});
