// The default dumps of real databases are saved, loaded for a verification, and restored with their rows and users.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { databaseImages } from '#testing/database-images.ts';
import { readRecord } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type BackupCommands, backupCommands } from '#e2e/machines/backups.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import { addDatabaseImages, busyboxImage } from '#e2e/machines/images.ts';

let cluster: InstalledCluster;
let on: BackupCommands;

const password = "it's-a-secret";
const secrets = [{ name: 'password' }];
const file = '/run/secrets/password';

before(async () => {
  cluster = await installCluster({ name: 'dumps', machines: [{ agent: { pools: { small: '/mnt/small' } } }] });
  on = backupCommands(cluster);
  await addDatabaseImages([cluster.first], ['postgres', 'mariadb', 'redis']);
  await cluster.first.must('mkdir -p /srv/backups /mnt/small; mount -t tmpfs -o size=200m tmpfs /mnt/small');
  await on.ctl(['backup', 'target', 'add', 'near', '/srv/backups']);
  await on.ctl(['secret', 'create', 'password', '--from-file', '-'], password);
});
afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

/** Saves the result of `write`, runs `change`, restores, and returns what `read` prints. */
async function roundTrip(
  name: string,
  run: object,
  { change, read, write }: Record<'change' | 'read' | 'write', string>,
  backup = {},
): Promise<string> {
  const patiently = (script: string): Promise<string> => waitFor(name, () => on.inside(name, `${script}; echo`));
  await cluster.admin.apply([{ name, run, backup: { enabled: false, ...backup } }], '--wait');
  await patiently(write);
  // The volume of an image counts once the agent has seen a write.
  await waitFor('its volume', () => readRecord(cluster, `volumes/${name}/0`));
  await on.ctl(['backup', 'run', name]);
  assert.match(await on.ctl(['backup', 'list', name]), / dump /);
  await on.inside(name, change);
  await on.ctl(['backup', 'restore', '--yes', name]);
  return (await patiently(read)).trim();
}

const psql = (user: string, sql: string): string =>
  `PGPASSWORD=${user === 'owner' ? `$(cat ${file})` : 'own'} psql -h $(hostname -i) -p 6432 -U ${user} -Atq shop -c "${sql}"`;

test('PostgreSQL in the volume of its image, at another port, with an init script, gets back its rows and roles', async () => {
  const env = { POSTGRES_USER: 'owner', POSTGRES_DB: 'shop', POSTGRES_PASSWORD_FILE: file, PGPORT: '6432' };
  const files = [
    {
      path: '/docker-entrypoint-initdb.d/1.sql',
      content: "CREATE TABLE orders (text text); CREATE USER app PASSWORD 'own';",
    },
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
  assert.match(await on.restic('pg', 'ls latest'), /^\/dump\n(\/dump\/\S+\n)+\/volumes\n\/volumes\/pg\.at\.\w+\n$/);
});

test('a dump that does not load fails verify, and the database is untouched', async () => {
  assert.match(await on.ctl(['backup', 'verify', 'pg']), /verified [0-9a-f]{8}/);
  await on.inside(
    'pg',
    psql(
      'owner',
      "CREATE FUNCTION ok(text) RETURNS bool LANGUAGE sql AS 'SELECT true'; ALTER TABLE orders ADD CHECK (ok(text))",
    ),
  );
  await on.inside(
    'pg',
    psql('owner', "CREATE OR REPLACE FUNCTION ok(text) RETURNS bool LANGUAGE sql AS 'SELECT false'"),
  );
  await on.ctl(['backup', 'run', 'pg']);
  assert.match(await on.fails(['backup', 'verify', 'pg']), /loads only in part: .*violates check constraint/);
  assert.equal(await on.inside('pg', psql('app', 'TABLE orders')), 'CREATE ROLE owner;\n');
  await on.nothingIsLeft();
});

const asPostgres = (sql: string): string =>
  `psql -h 127.0.0.1 -U postgres -Atq -v ON_ERROR_STOP=1 <<'END'\n${sql}\nEND\ntrue`;

test('PostgreSQL under another name, with a hook and a secret PGDATA, gets a dump that keeps an invariant under load', async () => {
  await cluster.first.must(`docker tag ${databaseImages.postgres} localhost/example/gis:1`);
  await on.ctl(['secret', 'create', 'directory', '--from-file', '-'], '/data/18/docker');
  const run = {
    image: 'localhost/example/gis:1',
    // As the first process, PostgreSQL would take the exit of pgbench for a crash.
    init: true,
    env: { POSTGRES_PASSWORD: 'own' },
    secrets: [{ name: 'directory', env: 'PGDATA' }],
    volumes: [{ source: 'gis', target: '/data' }],
    tmpfs: [{ path: '/var/lib/postgresql/data' }],
  };
  const bench = 'PGDATABASE=postgres pgbench -h 127.0.0.1 -U postgres';
  const checkpoints =
    'for n in $(seq 200); do psql -h 127.0.0.1 -U postgres -c CHECKPOINT; sleep 0.3; done >/dev/null 2>&1 &';
  const found = await roundTrip(
    'gis',
    run,
    {
      write: `${bench} --initialize; ${bench} --time=600 --rate=200 >/dev/null 2>&1 & ${checkpoints} ${asPostgres('SELECT pg_sleep(1)')}`,
      change: asPostgres('DROP TABLE pgbench_history'),
      read: asPostgres(
        'SELECT count(*), sum(abalance) = (SELECT sum(delta) FROM pgbench_history) FROM pgbench_accounts',
      ),
    },
    { after: ['true'] },
  );
  assert.equal(found, '100000|t');
  assert.doesNotMatch(await on.restic('gis', 'ls latest'), /PG_VERSION/);
});

test('if one database does not load, verify fails, and a restore gives back the others and names it', async () => {
  const refused = `CREATE FUNCTION ok() RETURNS bool LANGUAGE sql AS 'SELECT true'; CREATE TABLE rows (n int CHECK (ok()));
    INSERT INTO rows VALUES (1); CREATE OR REPLACE FUNCTION ok() RETURNS bool LANGUAGE sql AS 'SELECT false';`;
  await on.inside(
    'gis',
    asPostgres(
      `CREATE DATABASE bad; CREATE DATABASE good;\n\\c bad\n${refused}\n\\c good\nCREATE TABLE rows AS SELECT 7;`,
    ),
  );
  await on.ctl(['backup', 'run', 'gis']);
  assert.match(await on.fails(['backup', 'verify', 'gis']), /loads only in part: the database bad is incomplete/);
  await on.inside('gis', asPostgres('DROP DATABASE good'));
  assert.match(
    await on.fails(['backup', 'restore', '--yes', 'gis']),
    /only partly restored \(the database bad is incomplete/,
  );
  assert.equal(await waitFor('the rows', () => on.inside('gis', asPostgres('\\c good\nTABLE rows'))), '7\n');
});

test('an import into PostgreSQL changes nothing if it fails, and replaces tables with --clean, as the guide says', async () => {
  const exec = 'photoncloud-ctl exec -T gis';
  const to = '-U postgres -d good';
  const load = {
    plain: `${exec} psql ${to} -v ON_ERROR_STOP=1 --single-transaction`,
    custom: `${exec} pg_restore ${to} --no-owner --single-transaction`,
  };
  const inGood = (sql: string): Promise<string> => on.inside('gis', asPostgres(`\\c good\n${sql}`));
  await inGood('CREATE TABLE earlier AS SELECT 1');
  for (const format of Object.keys(load))
    await cluster.first.must(`${exec} pg_dump ${to} --format=${format} >/tmp/${format}`);
  await inGood('DROP TABLE earlier; INSERT INTO rows VALUES (8)');
  for (const [format, command] of Object.entries(load)) {
    await assert.rejects(cluster.first.must(`${command} </tmp/${format}`), /"rows" already exists/);
    assert.equal(await inGood("SELECT to_regclass('earlier') IS NULL; TABLE rows"), 't\n7\n8\n');
  }
  await cluster.first.must(`${load.custom} --clean --if-exists </tmp/custom`);
  assert.equal(await inGood('TABLE earlier; TABLE rows'), '1\n7\n');
});

test('after a good dump, a failed one fails the backup instead of copying changing files', async () => {
  await on.inside('gis', asPostgres('\\c good\nALTER DATABASE postgres ALLOW_CONNECTIONS false'));
  assert.match(await on.fails(['backup', 'run', 'gis']), /the dump failed .*not currently accepting connections/);
});

test('a database in an image without its programs gets a copy of its files, with a warning', async () => {
  const run = {
    image: databaseImages.redis,
    command: ['sh', '-c', 'mkdir -p global; : >PG_VERSION; exec sleep 600'],
    init: true,
    volumes: [{ source: 'foreign', target: '/data' }],
  };
  await cluster.first.must(`docker tag ${run.image} localhost/foreign`);
  await cluster.admin.apply([{ name: 'foreign', run: { ...run, image: 'localhost/foreign' }, backup: {} }], '--wait');
  await on.ctl(['backup', 'run', 'foreign']);
  const { stderr, stdout } = await cluster.admin.ctl(['backup', 'list', 'foreign']);
  assert.match(stdout + stderr, / files .*copy of changing files.*has no pg_dump.*backup\.stop: true/s);
  await on.ctl(['delete', 'service', 'foreign']);
});

test('a dump without a load is listed as changing files, with a warning if they are those of a database', async () => {
  const run = { image: databaseImages.postgres, env: { POSTGRES_PASSWORD: 'own' } };
  const volumes = [{ source: 'unloaded', target: '/var/lib/postgresql/data' }];
  const health = { command: ['pg_isready', '-h', '127.0.0.1'] };
  await cluster.admin.apply(
    [{ name: 'unloaded', run: { ...run, volumes }, health, backup: { enabled: false, dump: ['date'] } }],
    '--wait',
  );
  assert.match(await on.ctl(['backup', 'run', 'unloaded']), /does not load its dump.*backup\.load/);
  assert.match(await on.ctl(['backup', 'list', 'unloaded']), /unloaded\/0 .* changing files /);
  await on.ctl(['delete', 'service', 'unloaded']);
});

test('a load stops before it fills the disk, although its dump is small', async () => {
  const backup = {
    enabled: false,
    dump: ['echo', 'small'],
    load: ['sh', '-c', 'while head -c 1000000 /dev/zero; do usleep 20000; done >/data/rows'],
  };
  const run = {
    image: 'localhost/foreign',
    command: ['sleep', '600'],
    init: true,
    volumes: [{ source: 'grows', target: '/data', pool: 'small' }],
  };
  await cluster.admin.apply([{ name: 'grows', run, backup }], '--wait');
  await on.ctl(['backup', 'run', 'grows']);
  assert.match(
    await on.fails(['backup', 'verify', 'grows']),
    /the load of the dump was stopped, because it would have filled the disk/,
  );
  await on.nothingIsLeft();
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

test('MariaDB imports a dump over its tables, and root changes a password, as the guides say', async () => {
  const client = (program: string): string =>
    `photoncloud-ctl exec -T maria sh -c '${program} -u app -p"$MYSQL_PASSWORD" shop'`;
  await cluster.first.must(`${client('mariadb-dump')} >/tmp/maria.sql`);
  await on.inside('maria', mariadb('DELETE FROM orders'));
  await cluster.first.must(`${client('mariadb')} </tmp/maria.sql`);
  await on.inside('maria', `mariadb -u root -p"$(cat ${file})" -e "ALTER USER app IDENTIFIED BY 'new'"`);
  assert.equal(await on.inside('maria', mariadb('SELECT hex(bytes) FROM orders').replace('-pown', '-pnew')), '00FF\n');
  await assert.rejects(on.inside('maria', mariadb('SELECT 1')), /Access denied/);
});

test('MariaDB under another name gets a dump that keeps an invariant and each acknowledged write under load', async () => {
  await cluster.first.must(`docker tag ${databaseImages.mariadb} localhost/example/ledger:1`);
  const volumes = [
    { source: 'ledger', target: '/var/lib/mysql' },
    { source: 'acknowledged', target: '/log' },
  ];
  const create =
    'CREATE TABLE accounts (PRIMARY KEY (seq)) AS SELECT seq, 0 AS balance FROM seq_1_to_100000; CREATE TABLE total AS SELECT 0 AS n';
  const transfer =
    'BEGIN; UPDATE accounts SET balance = balance + 1 WHERE seq = 1; UPDATE total SET n = n + 1; COMMIT; SELECT n FROM total';
  const found = await roundTrip(
    'ledger',
    { image: 'localhost/example/ledger:1', init: true, env: { ...roots.maria, ...ofApp }, secrets, volumes },
    {
      write: `${mariadb(create)}; : >/log/all; (while ${mariadb(transfer)}; do :; done) >>/log/all 2>/dev/null &
        until grep -qx 20 /log/all; do sleep 0.1; done; tail -n 1 /log/all >/log/before`,
      change: mariadb('DROP TABLE total'),
      // The writer continued after the moment of the dump.
      read: mariadb(
        'SELECT count(*), sum(balance) = n, n >= $(cat /log/before), n < $(tail -n 1 /log/all) FROM accounts, total',
      ),
    },
    { exclude: ['acknowledged'] },
  );
  assert.equal(found, '100000\t1\t1\t1');
});

test('if the data directory of a database is not backed up, the backup of its other volumes says so, and is not verified', async () => {
  const volumes = [
    { source: '/srv/pg', target: '/var/lib/postgresql/data' },
    { source: 'exports', target: '/exports' },
  ];
  const run = { image: databaseImages.postgres, env: { POSTGRES_PASSWORD: 'own' }, volumes };
  await cluster.admin.apply([{ name: 'apart', run }], '--allow-host-access', '--wait');
  assert.match(await on.ctl(['backup', 'run', 'apart']), /but it lacks the database/);
  assert.match(await on.ctl(['backup', 'verify', 'apart']), /not verified/);
  await on.ctl(['backup', 'include', '/srv/pg']);
  await on.ctl(['backup', 'run', 'apart']);
  assert.match(await on.ctl(['backup', 'verify', 'apart']), /verified [0-9a-f]{8}/);
});

test('Redis with a password and a log gets back its keys, and the other files of its volume', async () => {
  const redis = (command: string): string => `redis-cli -e --no-auth-warning -a 'two words' ${command}`;
  const args = ['--appendonly', 'yes', '--requirepass', 'two words'];
  const found = await roundTrip(
    'cache',
    {
      image: databaseImages.redis,
      args,
      user: '999',
      sandbox: { strict: true },
      volumes: [{ source: 'cache', target: '/data' }],
    },
    {
      write: `${redis('set order one')}; echo kept >note`,
      change: `${redis('flushall')}; rm note`,
      read: `${redis('get order')}; cat note`,
    },
  );
  assert.equal(found, 'one\nkept');
  await on.nothingIsLeft();
});

const inNotes = (script: string): string => `cd /var/lib/docker/volumes/notes/_data; ${script}`;

test('SQLite in an image without its tools is verified, and keeps an invariant and each acknowledged write under load', async () => {
  const { admin, first } = cluster;
  const run = { image: busyboxImage, volumes: [{ source: 'notes', target: '/data' }] };
  await admin.apply([{ name: 'notes', run, backup: { enabled: false } }], '--wait');
  const create = `PRAGMA journal_mode = WAL; CREATE TABLE accounts AS SELECT 0 AS balance, randomblob(500) FROM generate_series(1, 100000);
    CREATE INDEX by_balance ON accounts (balance)`;
  await first.must(inNotes(`sqlite3 state '${create}'; chown 12:34 state; echo kept >note`));
  const transfer = `BEGIN; UPDATE accounts SET balance = balance + 1 WHERE rowid = 1;
    UPDATE accounts SET balance = balance - 1 WHERE rowid = $((2 + 3 * RANDOM)); COMMIT; SELECT max(balance) FROM accounts;`;
  const writer = first.start(
    inNotes(
      `until [ -e /tmp/done ]; do echo "${transfer}"; done | sqlite3 -bail -cmd 'PRAGMA wal_autocheckpoint = 10' state`,
    ),
  );
  await waitFor('100 writes', async () => /^100$/m.test(writer.output()));
  const acknowledged = writer.output().split('\n').at(-2);
  await on.ctl(['backup', 'run', 'notes']);
  await first.must('touch /tmp/done');
  assert.equal((await writer.ended).code, 0);
  await on.ctl(['backup', 'verify', 'notes']);
  assert.match(await on.ctl(['backup', 'list', 'notes']), / SQLite, other files changing .* verified /);
  await on.inside('notes', 'rm /data/*');
  await on.ctl(['backup', 'restore', '--yes', 'notes']);
  const read = `PRAGMA integrity_check; SELECT count(*), sum(balance), max(balance) >= ${acknowledged} FROM accounts`;
  assert.equal(
    await first.must(inNotes(`stat -c '%n %u' *; sqlite3 state '${read}'`)),
    'note 0\nstate 12\nok\n100000|0|1\n',
  );
  await on.nothingIsLeft();
});

test('without sqlite3 on the node, a backup says what it is, and is only readable', async (t) => {
  await cluster.first.must('mv /usr/bin/sqlite3 /root/');
  t.after(() => cluster.first.must('mv /root/sqlite3 /usr/bin/'));
  assert.match(await on.ctl(['backup', 'run', 'notes']), /copy of changing files.*lacks the package sqlite3/);
  assert.match(await on.ctl(['backup', 'verify', 'notes']), /is readable, but not verified/);
});

test('a damaged database of SQLite fails verify', async () => {
  await cluster.first.must(inNotes('dd if=/dev/zero of=state bs=4096 seek=50 count=1 conv=notrunc'));
  await on.ctl(['backup', 'run', 'notes']);
  assert.match(await on.fails(['backup', 'verify', 'notes']), /notes\/state fails SQLite's integrity_check/);
});
