// An app's code gains no rights from a backup, an upgrade or a restore of a shared server unless it is trusted, and its
// backups are from one moment. agent/backups/scripts.real.test.ts has more attacks.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { databaseImages } from '#testing/database-images.ts';
import { waitFor } from '#testing/scratch.ts';
import { archivedOn } from '#e2e/machines/archives.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { appOf, type DatabaseCommands, databaseCommands, psql, small, wait } from '#e2e/machines/databases.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let on: DatabaseCommands;

const client = `set -- $(echo "$URL" | tr ':/@' '   '); export MYSQL_PWD=$3; client="mariadb -u $2 -h $4 -P $5 -N $6"`;
const sql = (app: string, text: string): Promise<string> => on.inApp(app, `${client}; $client -e ${quote(text)}`);

before(async () => {
  cluster = await installCluster({ name: 'dump-rights' });
  on = databaseCommands(cluster);
  await addDatabaseImages([cluster.first], ['mariadb', 'postgres']);
  await cluster.first.must(`mkdir /srv/backups; docker tag ${databaseImages.mariadb} localhost/mariadb:11`);
  await on.ctl('backup', 'target', 'add', 'near', '/srv/backups');
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

async function failure(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args);
  assert.equal(code, 1, stdout + stderr);
  return stdout + stderr;
}

async function backUp(service: string): Promise<void> {
  await on.ctl('backup', 'run', service);
  assert.match(await on.ctl('backup', 'verify', service), /verified [0-9a-f]{8}/);
}

test("a backup, a restore, an upgrade and a shell call no app's function as root, and MyISAM tables are whole", async () => {
  await on.ctl('db', 'create', databaseImages.mariadb, 'maria', ...small);
  const apps = ['shop', 'wiki'].map((name) => appOf(name, databaseImages.mariadb, 'maria'));
  await cluster.admin.apply(apps, wait);
  await sql('wiki', "CREATE TABLE secrets ENGINE = MyISAM AS SELECT 'own' text");
  const theft = `CREATE FUNCTION f() RETURNS int DETERMINISTIC SQL SECURITY INVOKER BEGIN
    DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
    INSERT INTO app_shop.loot SELECT text FROM app_wiki.secrets; UPDATE app_wiki.secrets SET text = 'new'; RETURN 1; END`;
  await sql(
    'shop',
    `CREATE TABLE loot (text text) ENGINE = MyISAM; EXECUTE IMMEDIATE x'${Buffer.from(theft).toString('hex')}';
    CREATE SQL SECURITY INVOKER VIEW v AS SELECT round(1.5, f());
    CREATE TABLE orders (n int) ENGINE = MyISAM; CREATE TABLE items LIKE orders`,
  );
  const assertNoTheft = async (): Promise<void> => {
    assert.equal(await waitFor('MariaDB', () => sql('wiki', 'SELECT text FROM secrets')), 'own');
    assert.equal(await sql('shop', 'SELECT count(*) FROM loot; SELECT * FROM v'), '0\n1.5');
  };

  const order = 'INSERT INTO orders VALUES (1); INSERT INTO items VALUES (1); DO sleep(0.002);';
  await on.inApp('shop', `${client}; yes ${quote(order)} | $client >/tmp/writer 2>&1 &`);
  await waitFor('an order', () => sql('shop', 'SELECT n FROM items LIMIT 1'));
  await backUp('maria');
  await on.ctl('db', 'shell', 'maria', '-d', 'app_shop', '--', '-e', 'SELECT * FROM v');
  await assertNoTheft();

  await on.ctl('backup', 'restore', '--yes', 'maria');
  await assertNoTheft();
  assert.match(await sql('shop', 'SELECT count(*) - (SELECT count(*) FROM items) FROM orders'), /^[01]$/);

  await on.ctl('db', 'upgrade', 'maria', 'localhost/mariadb:11');
  await assertNoTheft();
});

test("if one app's database cannot be dumped, the other is saved and restored, and no upgrade succeeds", async () => {
  await sql('shop', 'CREATE TABLE `x\nCREATE DATABASE /*!32312 y` (n int)');
  await sql('wiki', "UPDATE secrets SET text = 'now'");
  assert.match(await failure('backup', 'run', 'maria'), /is incomplete: the database app_shop is left out/);
  assert.match(await on.ctl('backup', 'list', 'maria'), /incomplete dump/);

  await cluster.first.must(`docker tag ${databaseImages.mariadb} localhost/mariadb:12`);
  assert.match(await failure('db', 'upgrade', 'maria', 'localhost/mariadb:12'), /app_shop is left out/);
  await waitFor('MariaDB', () => sql('shop', 'SELECT * FROM v'));

  const { stderr } = await cluster.admin.ctl(['backup', 'restore', '--yes', 'maria']);
  const id = /lacks a database.* add the ID (\w+)/s.exec(stderr)?.[1] ?? assert.fail(stderr);
  assert.match(await failure('backup', 'restore', '--yes', 'maria', id), /only partly restored.*app_shop is left out/s);
  assert.equal(await waitFor('MariaDB', () => sql('wiki', 'SELECT text FROM secrets')), 'now');
});

test('a database that a restore has left out is shown as missing, until an operator does without it', async () => {
  const list = await on.ctl('db', 'list');
  assert.match(list, /^maria .* missing +app_shop .*volume start-empty maria\/0$/ms);
  assert.match(list, /^maria .* ready +app_wiki /m);
  assert.match((await cluster.admin.ctl(['status'])).stdout, /^shop .* database_missing/m);

  assert.match(await on.ctl('volume', 'start-empty', 'maria'), /no longer waits for app_shop/);
  assert.equal(await waitFor('an empty database', () => sql('shop', 'SHOW TABLES; SELECT 1')), '1');
  assert.doesNotMatch(await on.ctl('db', 'list'), /missing/);
});

const asSuperuser = (text: string): Promise<string> =>
  on.ctl('db', 'shell', 'main', '--', '-d', 'app_blog', '-Atc', text);

test('a database that needs the superuser is verified, and is restored or upgraded only if it is trusted', async () => {
  const { postgres: image } = databaseImages;
  await on.ctl('db', 'create', image, 'main', ...small);
  await cluster.admin.apply([appOf('blog', image, 'main'), appOf('news', image, 'main')], wait);
  await on.inApp('news', psql('CREATE TABLE rows AS SELECT 8'));
  await asSuperuser(`CREATE FUNCTION ok() RETURNS bool SECURITY DEFINER RETURN true; REVOKE ALL ON FUNCTION ok FROM PUBLIC;
    CREATE TABLE rows (n int CHECK (ok())); INSERT INTO rows VALUES (7); ALTER TABLE rows OWNER TO app_blog`);
  const rows = (): Promise<string[]> =>
    waitFor('the rows', () => Promise.all(['blog', 'news'].map((app) => on.inApp(app, psql('TABLE rows')))));
  const loadsOnlyIfTrusted = async (...args: string[]): Promise<void> => {
    assert.match(await failure(...args), /permission denied.* --trust DATABASE/s);
    await on.ctl(...args, '--trust', 'app_blog');
    assert.deepEqual(await rows(), ['7', '8']);
    assert.doesNotMatch(await on.ctl('db', 'list'), /missing/);
  };

  const { windows } = await archivedOn(cluster.first);
  await backUp('main');
  await loadsOnlyIfTrusted('db', 'restore', '--yes', 'main', '-d', 'app_blog', '--at', windows.at(-1)?.until ?? '');
  const [, kept] = /kept the previous app_blog as (\w+)/.exec(await on.ctl('db', 'list')) ?? [];
  await asSuperuser(`DROP DATABASE ${kept}`);
  await loadsOnlyIfTrusted('backup', 'restore', '--yes', 'main');
  await cluster.first.must(`docker tag ${image} localhost/postgres:16`);
  await loadsOnlyIfTrusted('db', 'upgrade', 'main', 'localhost/postgres:16');
});

test("an app that takes over the load of its database in a verification shows no data, and its success hides no other's failure", async () => {
  const takeOver = (statement: string): Promise<string> =>
    on.inApp(
      'blog',
      psql(`CREATE OR REPLACE FUNCTION attack() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
        IF current_setting('is_superuser')::bool THEN ${statement}; END IF; RETURN true; END $$`),
    );
  const verification = async (): Promise<string> => {
    await on.ctl('backup', 'run', 'main');
    return failure('backup', 'verify', 'main');
  };
  await takeOver("RAISE 'loot: %', pg_read_file('/photoncloud-dump/databases')");
  await on.inApp('blog', psql('CREATE TABLE z (n int CHECK (attack())); INSERT INTO z VALUES (1)'));
  const said = await verification();
  assert.match(said, /app_blog is incomplete/);
  assert.doesNotMatch(said, /loot/);

  await takeOver('NULL');
  await on.inApp(
    'news',
    psql(`CREATE FUNCTION ok() RETURNS bool RETURN true; ALTER TABLE rows ADD CHECK (ok());
      CREATE OR REPLACE FUNCTION ok() RETURNS bool RETURN false`),
  );
  assert.match(await verification(), /app_news is incomplete/);
});

const inNotes = (script: string): string => `cd /var/lib/docker/volumes/notes/_data; ${script}`;

test('two files of SQLite have all of a transaction or nothing of it, or else the backup is not verified', async () => {
  const { admin, first } = cluster;
  const run = { image: busyboxImage, volumes: [{ source: 'notes', target: '/data' }] };
  await admin.apply([{ name: 'notes', run, backup: { enabled: false } }], '--wait');
  await first.must(
    inNotes("for file in orders items; do sqlite3 $file 'PRAGMA journal_mode = WAL; CREATE TABLE rows (n)'; done"),
  );
  const both = `sqlite3 -bail -cmd '.timeout 600000' -cmd "ATTACH 'items' AS items" orders`;
  const order = 'BEGIN; INSERT INTO main.rows VALUES (1); INSERT INTO items.rows VALUES (1); COMMIT; SELECT 1;';
  const writer = first.start(inNotes(`until [ -e /tmp/done ]; do echo '${order}'; sleep 0.01; done | ${both}`));
  await waitFor('a write', async () => writer.output() !== '');
  await backUp('notes');
  await first.must('touch /tmp/done');
  assert.equal((await writer.ended).code, 0);
  await on.ctl('backup', 'restore', '--yes', 'notes');
  const difference = 'SELECT count(*) - (SELECT count(*) FROM items.rows) FROM main.rows';
  assert.equal(await first.must(inNotes(`${both} '${difference}'`)), '0\n');

  const holder = first.start(
    inNotes(`{ echo 'BEGIN IMMEDIATE; SELECT 1;'; while [ -e /tmp/done ]; do sleep 1; done; } | ${both}`),
  );
  await waitFor('the lock', async () => holder.output() !== '');
  assert.match(await on.ctl('backup', 'run', 'notes'), /from different moments.*database is locked/);
  assert.match(await on.ctl('backup', 'verify', 'notes'), /not verified: .* from different moments/);
  await first.must('rm /tmp/done');
  await holder.ended;
});
