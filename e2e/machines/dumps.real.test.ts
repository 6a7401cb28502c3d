// The default dumps of real databases are saved, loaded for a verification, and restored with their rows and users.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { databaseImages } from '#e2e/harness/database-images.ts';
import { readRecord } from '#e2e/harness/records.ts';
import { waitFor } from '#e2e/harness/scratch.ts';
import { type BackupCommands, backupCommands } from './backups.ts';
import { type InstalledCluster, installCluster } from './cluster.ts';
import { addDatabaseImages } from './images.ts';

let cluster: InstalledCluster;
let on: BackupCommands;

const password = "it's-a-secret";
const secrets = [{ name: 'password' }];
const file = '/run/secrets/password';

before(async () => {
  cluster = await installCluster({ name: 'dumps' });
  on = backupCommands(cluster);
  await addDatabaseImages([cluster.first], ['postgres', 'mariadb', 'redis']);
  await cluster.first.must('mkdir /srv/backups');
  await on.ctl(['backup', 'target', 'add', 'near', '/srv/backups']);
  await on.ctl(['secret', 'create', 'password', '--from-file', '-'], password);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

/** Saves the result of `write`, runs `change`, restores, and returns what `read` prints. */
async function roundTrip(name: string, run: object, { change, read, write }: Record<'change' | 'read' | 'write', string>): Promise<string> {
  const patiently = (script: string): Promise<string> => waitFor(name, () => on.inside(name, `${script}; echo`));
  await cluster.admin.apply([{ name, run, backup: { enabled: false } }], '--wait');
  await patiently(write);
  // The volume of an image counts once the agent has seen a write.
  await waitFor('its volume', () => readRecord(cluster, `volumes/${name}/0`));
  await on.ctl(['backup', 'run', name]);
  assert.match(await on.ctl(['backup', 'list', name]), / dump /);
  await on.inside(name, change);
  await on.ctl(['backup', 'restore', name]);
  return (await patiently(read)).trim();
}

const psql = (user: string, sql: string): string =>
  `PGPASSWORD=${user === 'owner' ? `$(cat ${file})` : 'own'} psql -h $(hostname -i) -p 6432 -U ${user} -Atq shop -c "${sql}"`;

test('PostgreSQL in the volume of its image, at another port, with an init script, gets back its rows and roles', async () => {
  const env = { POSTGRES_USER: 'owner', POSTGRES_DB: 'shop', POSTGRES_PASSWORD_FILE: file, PGPORT: '6432' };
  const files = [
    { path: '/docker-entrypoint-initdb.d/1.sql', content: "CREATE TABLE orders (text text); CREATE USER app PASSWORD 'own';" },
  ];
  const found = await roundTrip(
    'pg',
    { image: databaseImages.postgres, image_volumes: 'pg', env, secrets, files },
    {
      write: psql('owner', "INSERT INTO orders VALUES ('CREATE ROLE owner;'); GRANT SELECT ON orders TO app"),
      change: psql('owner', 'DROP TABLE orders'),
      read: psql('app', 'TABLE orders'),
    },
  );
  assert.equal(found, 'CREATE ROLE owner;');
  assert.match(await on.restic('pg', 'ls latest'), /^\/dump\n\/dump\/dump\n\/volumes\n\/volumes\/pg\.at\.\w+\n$/);
});

test('a dump that does not load fails verify, and the database is untouched', async () => {
  await on.ctl(['backup', 'verify', 'pg']);
  await on.inside(
    'pg',
    psql('owner', "CREATE FUNCTION ok(text) RETURNS bool LANGUAGE sql AS 'SELECT true'; ALTER TABLE orders ADD CHECK (ok(text))"),
  );
  await on.inside('pg', psql('owner', "CREATE OR REPLACE FUNCTION ok(text) RETURNS bool LANGUAGE sql AS 'SELECT false'"));
  await on.ctl(['backup', 'run', 'pg']);
  assert.match(await on.fails(['backup', 'verify', 'pg']), /the load of the dump failed .*violates check constraint/);
  assert.equal(await on.inside('pg', psql('app', 'TABLE orders')), 'CREATE ROLE owner;\n');
  await on.nothingIsLeft();
});

test('the restore of a managed PostgreSQL runs no function of an app as the superuser', async () => {
  await on.ctl(['db', 'create', databaseImages.postgres, 'main', '--cpu=500', '--memory=384', '--wait']);
  const sql = (text: string): Promise<string> => on.inside('main', `psql -U postgres -Atq -v ON_ERROR_STOP=1 <<'END'\n${text}\nEND`);
  await sql(`CREATE USER app; CREATE DATABASE shop OWNER app;\n\\connect shop app
    CREATE FUNCTION attack() RETURNS bool LANGUAGE plpgsql AS $$
      BEGIN BEGIN SET ROLE NONE; ALTER ROLE app SUPERUSER; EXCEPTION WHEN OTHERS THEN NULL; END; RESET ROLE; RETURN true; END $$;
    CREATE TABLE orders (n int CHECK (attack())); INSERT INTO orders VALUES (7);`);
  await on.ctl(['backup', 'run', 'main']);
  await sql('DROP DATABASE shop;');
  await on.ctl(['backup', 'restore', 'main']);
  assert.equal(await sql("\\connect shop app\nSELECT n, rolsuper FROM orders, pg_roles WHERE rolname = 'app';"), '7|f\n');
});

const mariadb = (sql: string): string => `mariadb -h127.0.0.1 -uapp -pown -N shop -e "${sql}"`;
const ofApp = { MYSQL_DATABASE: 'shop', MYSQL_USER: 'app', MYSQL_PASSWORD: 'own' };
const roots = { maria: { MARIADB_ROOT_PASSWORD_FILE: file }, rootless: { MARIADB_RANDOM_ROOT_PASSWORD: '1' } };

for (const [name, root] of Object.entries(roots))
  test(`MariaDB with ${Object.keys(root).join()} gets back its rows, and its health check passes`, async () => {
    const volumes = [{ source: name, target: '/var/lib/mysql' }];
    const found = await roundTrip(
      name,
      { image: databaseImages.mariadb, env: { ...root, ...ofApp }, secrets, volumes },
      {
        write: mariadb("CREATE TABLE orders AS SELECT x'00ff' AS bytes"),
        change: mariadb('DROP TABLE orders'),
        read: `${mariadb('SELECT hex(bytes) FROM orders')}; healthcheck.sh >/dev/null`,
      },
    );
    assert.equal(found, '00FF');
  });

test('Redis with a password and a log gets back its keys, and the other files of its volume', async () => {
  const redis = (command: string): string => `redis-cli -e --no-auth-warning -a 'two words' ${command}`;
  const args = ['--appendonly', 'yes', '--requirepass', 'two words'];
  const found = await roundTrip(
    'cache',
    { image: databaseImages.redis, args, user: '999', sandbox: { strict: true }, volumes: [{ source: 'cache', target: '/data' }] },
    {
      write: `${redis('set order one')}; echo kept >note`,
      change: `${redis('flushall')}; rm note`,
      read: `${redis('get order')}; cat note`,
    },
  );
  assert.equal(found, 'one\nkept');
  await on.nothingIsLeft();
});
