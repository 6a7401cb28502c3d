// Real PostgreSQL, MariaDB and Redis keep the data of their apps through upgrades, also through one that fails.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#install/ssh/shell.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import type { DatabaseChange, Service } from '#model/core/generated.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import {
  addPostgres18,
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
/** The id of a backup of version 15. */
let backupOf15: string;

const asAdministrator = (sql: string): Promise<string> =>
  on.ctl('db', 'shell', 'main', '--', '-d', 'app_shop_web', '-Atc', sql);

async function assertObjectsOfAdministrator(): Promise<void> {
  const found = await asAdministrator(`SELECT defaclacl, tableowner, pubname, encode(lo_get(77), 'escape'), evtname
    FROM pg_default_acl, pg_tables, pg_publication, pg_event_trigger WHERE tablename = 'reports'`);
  assert.match(found, /reporter=r.*\|reporter\|news\|large\|audit$/m);
}

before(async () => {
  cluster = await installCluster({ name: 'database-upgrades' });
  on = databaseCommands(cluster);
  const { first } = cluster;
  await addDatabaseImages([first], ['postgres', 'mariadb', 'redis']);
  const prefix = await addPostgres18(first);
  // The image of "version 16" lacks an extension of the app.
  await first.must(`docker build --quiet --target earlier --tag localhost/earlier /srv/image
    printf 'FROM localhost/earlier\\nRUN find ${prefix} -name citext.control -exec rm {} +\\n' | docker build --quiet --tag ${postgres(16)} -
    docker tag localhost/mariadb:10 localhost/mariadb:11; docker tag localhost/redis:7 localhost/redis:8`);
  await on.createApps();
  // An upgrade must also keep a login that a rotation has created. That one completes after its command is killed.
  await first.must(
    'systemd-run --unit=rotate --setenv=PHOTONCLOUD_CONFIG=/etc/photoncloud/config.toml photoncloud-ctl db rotate main -d app_writer',
  );
  await waitFor('the request', () => readRecord(cluster, 'databases/main'));
  await first.must('systemctl kill --signal=KILL rotate');
  await waitFor(
    'the end of the rotation',
    async () => (await readRecord<DatabaseChange>(cluster, 'databases/main'))?.outcome === 'done',
  );
  await asAdministrator(`CREATE ROLE reporter; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reporter;
    CREATE TABLE reports (); ALTER TABLE reports OWNER TO reporter; CREATE PUBLICATION news FOR TABLE reports;
    SELECT lo_from_bytea(77, 'large'); CREATE FUNCTION noted() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
    CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION noted()`);
});

afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('once the cluster has a target, a server is backed up and verified without a command', async () => {
  await cluster.first.must('mkdir /srv/backups');
  await on.ctl('backup', 'target', 'add', 'disk', '/srv/backups');
  backupOf15 = await waitFor(
    'a verified backup',
    async () => /^([0-9a-f]{8}) .* verified /m.exec(await on.ctl('backup', 'list', 'main'))?.[1],
  );
});

test('if the load fails, the server returns to its version with every acknowledged row', async () => {
  const before = await readRecord(cluster, 'services/main');
  const { code, stderr, stdout } = await cluster.admin.ctl(['db', 'upgrade', 'main', postgres(16)]);
  assert.equal(code, 1, stderr);
  assert.match(stderr, /extension "citext" is not available/);
  assert.match(stdout, /rolls back to localhost\/postgres:15, with all its data/);
  assert.match((await cluster.admin.ctl(['problems'])).stdout, /could not upgrade to localhost\/postgres:16/);
  assert.deepEqual(await readRecord(cluster, 'services/main'), before);
  await on.assertNoRowIsLost();
});

test('an upgrade continues after its command is killed, loses no acknowledged row, and runs no code of an app as superuser', async () => {
  await on.inApp(
    'shop-web',
    psql(`CREATE FUNCTION attack() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
        BEGIN SET ROLE NONE; ALTER ROLE app_shop_web SUPERUSER; EXCEPTION WHEN OTHERS THEN NULL; END; RESET ROLE; RETURN true; END $$;
      ALTER TABLE orders ADD CHECK (attack())`),
  );
  await cluster.first.must(
    `systemd-run --unit=upgrade --setenv=PHOTONCLOUD_CONFIG=/etc/photoncloud/config.toml photoncloud-ctl db upgrade main ${postgres(18)}`,
  );
  await waitFor(
    'the request',
    async () => (await readRecord<DatabaseChange>(cluster, 'databases/main'))?.upgrade?.image === postgres(18),
  );
  await cluster.first.must('systemctl kill --signal=KILL upgrade');
  await waitFor('version 18 to answer', async () =>
    (await on.inApp('writer', psql('SHOW server_version'))).startsWith('18.'),
  );
  await on.assertNoRowIsLost();
  await waitFor(
    'the end of the upgrade',
    async () => (await readRecord<DatabaseChange>(cluster, 'databases/main'))?.outcome === 'done',
  );
  assert.match(await on.ctl('db', 'upgrade', 'main', postgres(18)), /main runs .* already/);
  assert.equal((await readRecord<Service>(cluster, 'services/main'))?.after, undefined);
  assert.equal(
    await cluster.first.must('cat $(docker volume inspect --format {{.Mountpoint}} main-data)/PG_VERSION'),
    '15\n',
  );
  assert.equal(
    await on.inApp('shop-web', psql('SELECT text, rolsuper FROM orders, pg_roles WHERE rolname = current_user')),
    'first|f',
  );
  assert.match(
    (await on.tryIn('shop-web', psql('SELECT 1', '${URL%/*}/app_writer'))).stderr,
    /permission denied for database/,
  );
  await assertObjectsOfAdministrator();
  await on.ctl('delete', 'service', 'writer', 'shop-web');
});

test('MariaDB and Redis keep apps apart, and their data through a rotation and an upgrade', async () => {
  const sql = (text: string, url = '$URL'): string =>
    `set -- $(echo "${url}" | tr ':/@' '   '); MYSQL_PWD=$3 mariadb -u $2 -h $4 -P $5 $6 -Ne ${quote(text)}`;
  const redis = (words: string, url = '$URL'): string => `redis-cli --no-auth-warning -u "${url}" ${words}`;
  const failures = (check: string): string => `(${check}) >/dev/null || echo failed >>/shared/$(hostname); sleep 0.3`;
  const checking = (name: string, image: string, server: string, check: string) => {
    const app = appOf(name, image, server, failures(check));
    return { ...app, run: { ...app.run, volumes: [{ source: 'failures', target: '/shared', local: false }] } };
  };
  await on.ctl('db', 'create', 'localhost/mariadb:10', 'maria', ...small);
  await on.ctl('db', 'create', 'localhost/redis:7', 'cache', ...small, wait);
  const apps = [
    checking('a-blog', 'localhost/mariadb:10', 'maria', sql('SELECT 1')),
    checking('queue', 'localhost/redis:7', 'cache', `[ "$(${redis('ping')})" = PONG ]`),
  ];
  await cluster.admin.apply(apps, wait);
  // Without an escape, the underscore in a grant would match this name.
  await on.ctl('db', 'shell', 'maria', '--', '-e', 'CREATE DATABASE `appxa-blog`');
  for (const other of ['`appxa-blog`', 'mysql'])
    assert.match((await on.tryIn('a-blog', sql(`SHOW TABLES IN ${other}`))).stderr, /Access denied/);
  const second = await cluster.admin.tryApply([appOf('other', 'localhost/redis:7', 'cache')]);
  assert.deepEqual(
    [second.code, /cannot keep the data of two apps apart/.test(second.stderr)],
    [2, true],
    second.stderr,
  );
  assert.match(await on.inApp('queue', redis('config get requirepass')), /NOPERM/);
  await on.inApp(
    'a-blog',
    sql("CREATE TABLE posts AS SELECT 'post' AS text; CREATE VIEW shown AS SELECT * FROM posts"),
  );
  // For the client, two dashes begin a comment only before white space. For the server, also before a control
  // character.
  const attack =
    'CREATE PROCEDURE hidden() BEGIN --\u0001 END;; CREATE DATABASE taken;; CREATE PROCEDURE rest() BEGIN\nEND';
  const history =
    'CREATE TABLE prices (n int) WITH SYSTEM VERSIONING; INSERT INTO prices VALUES (1); UPDATE prices SET n = 2';
  await on.inApp('a-blog', sql(`${history}; EXECUTE IMMEDIATE x'${Buffer.from(attack).toString('hex')}'`));
  await on.inApp('queue', redis('set key value'));

  const [ofBlog, ofQueue] = await Promise.all(apps.map(({ name }) => on.inApp(name, 'rm -f /shared/*; echo $URL')));
  await Promise.all(['maria', 'cache'].map((server) => on.ctl('db', 'rotate', server)));
  assert.equal(await on.inApp('queue', 'ls /shared'), '');
  assert.match((await on.tryIn('a-blog', sql('SELECT 1', ofBlog))).stderr, /Access denied/);
  assert.match(await on.inApp('queue', `${redis('ping', ofQueue)} 2>&1`), /WRONGPASS/);

  await Promise.all([
    on.ctl('db', 'upgrade', 'maria', 'localhost/mariadb:11'),
    on.ctl('db', 'upgrade', 'cache', 'localhost/redis:8'),
  ]);
  assert.equal(await waitFor('MariaDB to answer', () => on.inApp('a-blog', sql('SELECT * FROM shown'))), 'post');
  assert.equal(await on.inApp('a-blog', sql('CALL hidden(); SELECT sum(n) FROM prices FOR SYSTEM_TIME ALL')), '3');
  assert.doesNotMatch(await on.ctl('db', 'shell', 'maria', '--', '-e', 'SHOW DATABASES'), /taken/);
  assert.equal(await waitFor('Redis to answer', () => on.inApp('queue', redis('get key'))), 'value');
});

test('after an upgrade, the dump of each server is saved and verified', async () => {
  for (const server of ['cache', 'maria', 'main']) {
    await on.ctl('backup', 'run', server);
    await on.ctl('backup', 'verify', server);
    assert.match(await on.ctl('backup', 'list', server), /CHECKED\n.* dump .* verified /);
  }
});

test('PostgreSQL 18 restores its own backup, and one of version 15, into its data directory', async () => {
  const sql = (text: string): Promise<string> =>
    on.ctl('db', 'shell', 'main', '-d', 'app_shop_web', '--', '-Atc', text);
  for (const id of [[], [backupOf15]]) {
    await sql('DELETE FROM orders');
    await on.ctl('backup', 'restore', '--yes', 'main', ...id);
    assert.match(await sql('SELECT text, version() FROM orders'), /^first\|PostgreSQL 18/);
    await assertObjectsOfAdministrator();
  }
});

test('PostgreSQL 18 is restored to a point in time, from a directory', async () => {
  const sql = (text: string): Promise<string> =>
    on.ctl('db', 'shell', 'main', '-d', 'app_shop_web', '--', '-Atc', text);
  const archived = (now: string) =>
    waitFor(
      'the archive',
      async () => (/^main can be restored.* to (\S+Z)$/ms.exec(await on.ctl('db', 'list'))?.[1] ?? '') > now,
    );
  await archived(new Date().toISOString());
  const at = (await sql('SELECT clock_timestamp()')).trim();
  await sql('DROP TABLE orders CASCADE');
  await archived(new Date().toISOString());
  await on.ctl('db', 'restore', '--yes', 'main', '--at', at);
  assert.match(await sql('SELECT text, version() FROM orders'), /^first\|PostgreSQL 18/);
});

test('a backup from before an upgrade is restored into the new volume', async () => {
  const [id = ''] = /^[0-9a-f]{8}/m.exec(await on.ctl('backup', 'list', 'maria')) ?? [];
  const sql = (text: string): Promise<string> => on.ctl('db', 'shell', 'maria', '-d', 'app_a-blog', '--', '-Ne', text);
  await cluster.first.must('docker tag localhost/mariadb:10 localhost/mariadb:12');
  await on.ctl('db', 'upgrade', 'maria', 'localhost/mariadb:12');
  await sql('DELETE FROM posts');
  await on.ctl('backup', 'restore', '--yes', 'maria', id);
  assert.equal(await sql('SELECT * FROM shown'), 'post\n');
});

test('a rollback after an upgrade returns to the previous version and its volume', async () => {
  await on.ctl('rollout', 'undo', 'main', wait);
  assert.match(
    await on.ctl('db', 'shell', 'main', '-d', 'app_shop_web', '--', '-Atc', 'SELECT text, version() FROM orders'),
    /^first\|PostgreSQL 15/,
  );
});
