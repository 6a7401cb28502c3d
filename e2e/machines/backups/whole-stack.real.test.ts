// A stack with files, a database of its own and one on a shared server is backed up and restored by its name.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { waitFor } from '#testing/scratch.ts';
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
  cluster = await installCluster({ name: 'whole-stack', machines: [{}, { name: 'spare', joins: false }] });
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
  await writeAll('newer');
  await on.ctl('backup', 'run', 'shop');
  await writeAll('again');
  t.diagnostic(await on.ctl('backup', 'restore', 'shop', '--yes'));
  assert.deepEqual(await readAll(), { file: 'newer', attached: 'newer', own: 'newer', other: 'again', version: '1' });
});

test('a single volume is still restored alone', async () => {
  await writeAll('last');
  await on.ctl('backup', 'restore', 'shop-shop', '--yes');
  assert.deepEqual(await readAll(), { file: 'newer', attached: 'last', own: 'last', other: 'last', version: '1' });
});

test('a stack whose only data is an attached database gets a scheduled backup', async () => {
  const app = {
    image: postgres(15),
    init: true,
    entrypoint: ['sleep', '3600'],
    'x-photoncloud': { databases: [{ server: 'main', env: 'URL' }] },
  };
  await cluster.first.write('/srv/notes/compose.yaml', JSON.stringify({ services: { app } }));
  await on.ctl('stack', 'deploy', 'notes', '-f', '/srv/notes/compose.yaml', wait);
  await waitFor('its backup', async () => / complete +1\/1 .* schedule/.test(await on.ctl('backup', 'list', 'notes')));
});

test('a stack stays stopped if its second database does not load, and --trust finishes its restore and clones it', async (t) => {
  const services = {
    app: {
      image: postgres(15),
      init: true,
      entrypoint: ['sleep', '3600'],
      'x-photoncloud': { databases: ['a', 'b'].map((name) => ({ server: 'main', name, env: name.toUpperCase() })) },
    },
    db: {
      image: postgres(15),
      environment: { POSTGRES_PASSWORD: 'sesame' },
      volumes: ['data:/var/lib/postgresql/data'],
      healthcheck: { test: 'pg_isready -h 127.0.0.1', interval: '2s', start_period: '120s' },
    },
  };
  await cluster.first.write('/srv/pair/compose.yaml', JSON.stringify({ services, volumes: { data: {} } }));
  await on.ctl('stack', 'deploy', 'pair', '-f', '/srv/pair/compose.yaml', wait);

  // The owner of this table may not call its check.
  const tableOf = (owner: string): string => `CREATE FUNCTION ok() RETURNS bool SECURITY DEFINER RETURN true;
    REVOKE ALL ON FUNCTION ok FROM PUBLIC; CREATE TABLE rows (n int CHECK (ok())); INSERT INTO rows VALUES (1);
    ALTER TABLE rows OWNER TO ${owner}`;
  const inSecond = (sql: string) => on.ctl('db', 'shell', 'main', '--', '-d', 'app_pair_b', '-Atc', sql);
  const inOwn = (sql: string, stack = 'pair') => on.inApp(`${stack}-db`, psql(sql, ownUrl));
  const inEach = async (sql: string, stack = 'pair'): Promise<string[]> => [
    await on.inApp(`${stack}-app`, psql(sql, '$A')),
    await on.inApp(`${stack}-app`, psql(sql, '$B')),
    await inOwn(sql, stack),
  ];
  await on.inApp('pair-app', psql('CREATE TABLE rows AS SELECT 1 AS n', '$A'));
  await inSecond(tableOf('app_pair_b'));
  await inOwn(`CREATE ROLE app; ${tableOf('app')}`);
  const [, backup = ''] = /saved (\w{8})/.exec(await on.ctl('backup', 'run', 'pair')) ?? assert.fail();
  await inEach('DELETE FROM rows');

  const restore = ['backup', 'restore', 'pair', backup, '--yes', '--trust', 'postgres'];
  const failed = await cluster.admin.ctl(restore);
  t.diagnostic(failed.stdout + failed.stderr);
  assert.equal(failed.code, 1);
  assert.match(failed.stdout + failed.stderr, /pair stays stopped.*permission denied.*--trust DATABASE/s);
  await waitFor('the problem', async () => /restore_mixed/.test((await cluster.admin.ctl(['problems'])).stdout));
  assert.equal((await cluster.first.must('docker ps --quiet --filter label=photoncloud.service=pair-app')).trim(), '');

  await on.ctl(...restore, '--trust', 'app_pair_b');
  assert.deepEqual(await inEach('TABLE rows'), ['1', '1', '1']);

  await on.ctl(
    'stack',
    'clone',
    'pair',
    'copy',
    '--backup',
    backup,
    '--trust',
    'postgres',
    '--trust',
    'app_pair_b',
    wait,
  );
  assert.deepEqual(await inEach('TABLE rows', 'copy'), ['1', '1', '1']);
  await on.ctl('stack', 'delete', 'copy', '--yes', wait);

  // If the first database does not load, nothing has changed, and the stack starts again.
  const first = tableOf('app_pair_a').replaceAll('rows', 'more');
  await on.ctl('db', 'shell', 'main', '--', '-d', 'app_pair_a', '-Atc', first);
  await on.ctl('backup', 'run', 'pair');
  const refused = await cluster.admin.ctl(['backup', 'restore', 'pair', '--yes', '--trust', 'postgres']);
  assert.match(refused.stdout + refused.stderr, /app_pair_a.*permission denied.*the data in use has not changed/s);
  await waitFor('the stack to run', async () => {
    const tries = [on.tryIn('pair-app', 'true'), on.tryIn('pair-db', psql('SELECT 1', ownUrl))];
    return (await Promise.all(tries)).every(({ code }) => code === 0);
  });

  // The recovery of the next test trusts no database.
  await on.ctl('db', 'shell', 'main', '--', '-d', 'app_pair_a', '-Atc', 'DROP TABLE more');
  await Promise.all([inSecond('DROP TABLE rows'), inOwn('DROP TABLE rows')]);
  await on.ctl('backup', 'run', 'pair');
});

test('the controller finishes a restore that has failed halfway, once the cause has ended', async (t) => {
  const app = {
    image: postgres(15),
    init: true,
    entrypoint: ['sleep', '3600'],
    volumes: ['files:/files'],
    'x-photoncloud': {
      databases: ['a', 'b'].map((name) => ({ server: 'main', name, env: name.toUpperCase() })),
      backup: { dump: [] },
    },
  };
  await cluster.first.write('/srv/wiki/compose.yaml', JSON.stringify({ services: { app }, volumes: { files: {} } }));
  await on.ctl('stack', 'deploy', 'wiki', '-f', '/srv/wiki/compose.yaml', wait);

  const inBoth = (sql: string): string => `${psql(sql, '$A')}; ${psql(sql, '$B')}`;
  const onServer = async (name: string): Promise<string> =>
    (
      await cluster.admin.ctl(['db', 'shell', 'main', '--', '-d', `app_wiki_${name}`, '-Atc', 'TABLE notes'])
    ).stdout.trim();
  await on.inApp('wiki-app', `echo saved >/files/note; ${inBoth("CREATE TABLE notes AS SELECT 'saved' AS note")}`);
  await on.inApp('wiki-app', psql('CREATE EXTENSION citext; ALTER TABLE notes ALTER note TYPE citext', '$B'));
  await on.ctl('backup', 'run', 'wiki');
  await on.inApp('wiki-app', `echo later >/files/note; ${inBoth("UPDATE notes SET note = 'later'")}`);

  // The server lacks the extension that only the second database needs.
  const renameExtension = (from: string, to: string): Promise<string> =>
    cluster.first.must(
      `docker exec --user 0 --workdir /usr/share/postgresql/15/extension ${containerOf('main')} mv ${from} ${to}`,
    );
  await renameExtension('citext.control', 'citext.hidden');
  try {
    const failed = await cluster.admin.ctl(['backup', 'restore', 'wiki', '--yes']);
    t.diagnostic(failed.stdout + failed.stderr);
    assert.equal(failed.code, 1);
    assert.match(failed.stdout + failed.stderr, /wiki stays stopped.*citext.*retries the restore by itself/s);
    assert.deepEqual([await onServer('a'), await onServer('b')], ['saved', 'later']);
    assert.notEqual((await on.tryIn('wiki-app', 'true')).code, 0);
  } finally {
    await renameExtension('citext.hidden', 'citext.control');
  }

  await waitFor('the app to start', async () => (await on.tryIn('wiki-app', 'true')).code === 0);
  assert.equal(await on.inApp('wiki-app', `cat /files/note; ${inBoth('TABLE notes')}`), 'saved\nsaved\nsaved');
  assert.doesNotMatch((await cluster.admin.ctl(['problems'])).stdout, /restore_mixed/);
});

test('after a total loss during a run, a directory gives the stack the run before, which the store does not know', async (t) => {
  const { first } = cluster;
  const spare = cluster.machine(2);
  const recoveryKey = /AGE-SECRET-KEY-1\w+/.exec(await on.ctl('cluster', 'recovery-key'))?.[0] ?? assert.fail();
  await on.ctl('cluster', 'backup', '/srv/cluster.age');
  for (const text of ['whole', 'cut']) {
    await writeAll(text);
    await on.ctl('backup', 'run', 'shop');
  }

  // The copy lacks the last part of the last run.
  const archive = await first.must(`set -e; systemctl stop photoncloud-agent; cd /srv
    rm "$(ls -t $(find backups -type f -path '*/shop-db/0/snapshots/*') | head -1)"
    tar -c --exclude='locks/*' backups cluster.age | base64`);
  await first.cutPower();
  await spare.must('base64 -d | tar -x -C /srv', { input: archive });

  const restore = 'photoncloud-ctl install --restore /srv/cluster.age --machines-are-off 2>&1';
  const { code, stdout } = await spare.run(restore, { input: recoveryKey });
  t.diagnostic(stdout);
  const read = (service: string, script: string): Promise<string> =>
    spare.must(`docker exec ${containerOf(service)} sh -ec ${quote(script)}`);
  assert.equal((await read('shop-shop', 'cat /files/note')).trim(), 'whole');
  assert.equal((await read('shop-db', psql('TABLE notes', ownUrl))).trim(), 'whole');
  assert.match(stdout, /shop-shop\/0: the target has newer/);
  assert.equal(code, 0);
});
