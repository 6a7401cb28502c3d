// Apps get databases of their own on real servers, and keep them through new passwords, upgrades and their own deletion.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { machine } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { quote } from '#cli/machines/shell.ts';
import type { Output } from '#e2e/harness/cluster.ts';
import { condaProgram } from '#e2e/harness/real-parts.ts';
import { readRecord, readStore } from '#e2e/harness/records.ts';
import { patienceMs, waitFor } from '#e2e/harness/scratch.ts';
import type { Service } from '#model/generated.ts';
import { type InstalledCluster, installCluster } from './cluster.ts';
import { addDatabaseImages } from './images.ts';

let cluster: InstalledCluster;

const wait = `--wait=${patienceMs / 1000}s`;
const small = ['--cpu=500', '--memory=384'];
const postgres = (major: number): string => `localhost/postgres:${major}`;

async function ctl(...args: string[]): Promise<string> {
  const { code, stderr, stdout } = await cluster.admin.ctl(args);
  assert.equal(code, 0, stdout + stderr);
  return stdout + stderr;
}

const containerOf = (service: string): string => `$(docker ps --quiet --latest --filter label=photoncloud.service=${service})`;
const tryIn = (service: string, script: string): Promise<Output> =>
  cluster.first.run(`docker exec ${containerOf(service)} sh -ec ${quote(script)}`);

async function inApp(service: string, script: string): Promise<string> {
  const { code, stderr, stdout } = await tryIn(service, script);
  assert.equal(code, 0, stderr);
  return stdout.trim();
}

const psql = (sql: string, url = '$URL'): string => `psql "${url}" -v ON_ERROR_STOP=1 -Atqc ${quote(sql)}`;

const appOf = (name: string, image: string, server: string, loop = 'sleep 3600') => ({
  name,
  databases: [{ server, env: 'URL' }],
  run: { image, init: true, command: ['sh', '-c', `while :; do ${loop}; done`] },
});

/** Logs in for each row, and notes the acknowledged ones. */
const writer = appOf(
  'writer',
  postgres(15),
  'main',
  `${psql('INSERT INTO rows DEFAULT VALUES RETURNING id')} >>/tmp/acknowledged; sleep 0.2`,
);

async function assertNoRowIsLost(): Promise<void> {
  const acknowledged = (): Promise<string[]> => inApp('writer', 'cat /tmp/acknowledged').then((text) => text.split('\n'));
  const before = (await acknowledged()).length;
  await waitFor('the app to write again', async () => (await acknowledged()).length > before);
  const ids = await acknowledged();
  assert.equal(new Set(ids).size, ids.length, 'an id was given twice');
  assert.equal(await inApp('writer', psql(`SELECT count(*) FROM rows WHERE id IN (${ids.join()})`)), String(ids.length));
}

before(async () => {
  cluster = await installCluster({ name: 'databases' });
  const { first } = cluster;
  await addDatabaseImages([first], ['postgres', 'mariadb', 'redis']);
  const prefix = join(condaProgram('postgresql'), '../..');
  // Programs of conda-forge also need the parts of the C library that Debian's no longer name.
  const parts = ['pthread.so.0', 'dl.so.2', 'rt.so.1', 'util.so.1', 'resolv.so.2'].map((name) => `lib${name}`);
  const libraries = ['-C', `/usr/lib/${machine()}-linux-gnu`, '--transform=s,^lib,lib/lib,S', ...parts];
  const archive = spawn('tar', ['-cC', prefix, '--exclude=*.a', './bin', './lib', './share', ...libraries], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  await first.must('mkdir /srv/image; cat >/srv/image/17.tar', { input: archive.stdout });
  await first.write(
    '/srv/image/Dockerfile',
    `FROM ${postgres(15)}\nADD 17.tar ${prefix}\nENV PATH=${prefix}/bin:/usr/local/bin:/usr/bin:/usr/sbin:/bin\n`,
  );
  // The image of "version 16" lacks an extension of the app.
  await first.must(`docker build --quiet --tag ${postgres(17)} /srv/image
    printf 'FROM ${postgres(17)}\\nRUN find ${prefix} -name citext.control -exec rm {} +\\n' | docker build --quiet --tag ${postgres(16)} -
    docker tag localhost/mariadb:10 localhost/mariadb:11; docker tag localhost/redis:7 localhost/redis:8`);
});

afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('an app waits for its database, and cannot open that of another app', async () => {
  assert.match(await ctl('db', 'create', postgres(15), 'main', ...small), /NO BACKUPS .* backup target add/);
  await cluster.admin.apply([writer], wait);
  await inApp('writer', psql('CREATE EXTENSION citext; CREATE TABLE rows (id serial PRIMARY KEY, note citext)'));
  await cluster.first.write(
    '/srv/shop/compose.yaml',
    JSON.stringify({
      services: {
        web: { image: postgres(15), init: true, entrypoint: ['sleep', '3600'], 'x-photoncloud': { databases: writer.databases } },
      },
    }),
  );
  await ctl('stack', 'deploy', 'shop', '-f', '/srv/shop/compose.yaml', wait);
  await inApp('shop-web', psql("CREATE TABLE orders AS SELECT 'first' AS text"));
  for (const other of ['app_writer', 'postgres', 'template1'])
    assert.match((await tryIn('shop-web', psql('SELECT 1', `\${URL%/*}/${other}`))).stderr, /permission denied for database/);
  assert.match(await ctl('db', 'list'), /^main +localhost\/postgres:15 +ready +app_shop_web +shop-web$/m);
  assert.equal(
    await ctl('db', 'shell', 'main', '-d', 'app_shop_web', '--', '-Atc', 'SELECT text, current_user FROM orders'),
    'first|app_shop_web\n',
  );
  const [, password = ''] = /:(\w+)@/.exec(await inApp('shop-web', 'echo $URL')) ?? [];
  assert.ok(![...(await readStore(cluster, '')).records.values()].some((value) => value.includes(password)));
});

test("through the API, a stack's deployer deletes the stack and finds its database again, but gets nothing else of the server", async () => {
  const { token } = JSON.parse(
    (await cluster.admin.ctl(['token', 'create', '--role=deployer', '--stack=shop', '--ttl=1d', '--output=json'])).stdout,
  ) as { token: string };
  const login = `PHOTONCLOUD_URL=https://${cluster.first.ip}:8443 PHOTONCLOUD_TOKEN=${token} PHOTONCLOUD_CA_FILE=/srv/ca.pem`;
  await cluster.first.write('/srv/ca.pem', cluster.admin.identity.ca);
  const asDeployer = (line: string): Promise<Output> => cluster.first.run(`cd /srv/shop; ${login} photoncloud-ctl ${line}`);
  for (const line of [`stack delete shop --force ${wait}`, `stack deploy shop ${wait}`]) {
    const { code, stderr, stdout } = await asDeployer(line);
    assert.equal(code, 0, stdout + stderr);
  }
  assert.equal(await inApp('shop-web', psql('TABLE orders')), 'first');
  assert.match((await asDeployer('secret show database.main.admin')).stderr, /needs the role deployer for the cluster/);
  assert.match((await asDeployer('db rotate main')).stderr, /there is no service\/main/);
});

test('a rotation fails no login, ends the previous password, and a rollback keeps the new one', async () => {
  const previous = await inApp('writer', 'echo $URL');
  const refusals = (): Promise<string> =>
    cluster.first.must(`docker logs ${containerOf('main')} 2>&1 | grep 'FATAL.*app_writer\\.' || true`);
  assert.match(await ctl('db', 'rotate', 'main', '-d', 'app_writer'), /^app_writer has a new password$/m);
  assert.equal(await refusals(), '');
  assert.match((await tryIn('writer', psql('SELECT 1', previous))).stderr, /authentication failed/);
  assert.notEqual(await refusals(), '');
  await ctl('rollout', 'undo', 'writer', wait);
  await assertNoRowIsLost();
});

test('if the load fails, the server returns to its version with every acknowledged row', async () => {
  const before = await readRecord(cluster, 'services/main');
  const { code, stderr } = await cluster.admin.ctl(['db', 'upgrade', 'main', postgres(16)]);
  assert.equal(code, 1, stderr);
  assert.match(stderr, /extension "citext" is not available.*It runs localhost\/postgres:15 again/s);
  assert.deepEqual(await readRecord(cluster, 'services/main'), before);
  await assertNoRowIsLost();
});

test('an upgrade continues after its command is killed, loses no acknowledged row, and runs no code of an app as superuser', async () => {
  await inApp(
    'shop-web',
    psql(`CREATE FUNCTION attack() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
        BEGIN SET ROLE NONE; ALTER ROLE app_shop_web SUPERUSER; EXCEPTION WHEN OTHERS THEN NULL; END; RESET ROLE; RETURN true; END $$;
      ALTER TABLE orders ADD CHECK (attack())`),
  );
  await cluster.first.must(
    `systemd-run --unit=upgrade --setenv=PHOTONCLOUD_CONFIG=/etc/photoncloud/config.toml photoncloud-ctl db upgrade main ${postgres(17)}`,
  );
  await waitFor('the load to be requested', async () => [...(await readStore(cluster, 'jobs/main-load-')).records].length > 0);
  await cluster.first.must('systemctl kill --signal=KILL upgrade');
  await waitFor('version 17 to answer', async () => (await inApp('writer', psql('SHOW server_version'))).startsWith('17.'));
  await assertNoRowIsLost();
  assert.match(await ctl('db', 'list'), / upgrading /);
  assert.match(await ctl('db', 'upgrade', 'main', postgres(17)), /the volume main-data keeps its previous data/);
  assert.equal((await readRecord<Service>(cluster, 'services/main'))?.after, undefined);
  assert.equal(await cluster.first.must('cat $(docker volume inspect --format {{.Mountpoint}} main-data)/PG_VERSION'), '15\n');
  assert.equal(await inApp('shop-web', psql('SELECT text, rolsuper FROM orders, pg_roles WHERE rolname = current_user')), 'first|f');
  assert.match((await tryIn('shop-web', psql('SELECT 1', '${URL%/*}/app_writer'))).stderr, /permission denied for database/);
  await ctl('delete', 'service', 'writer', 'shop-web');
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
  await ctl('db', 'create', 'localhost/mariadb:10', 'maria', ...small);
  await ctl('db', 'create', 'localhost/redis:7', 'cache', ...small, wait);
  const apps = [
    checking('a-blog', 'localhost/mariadb:10', 'maria', sql('SELECT 1')),
    checking('queue', 'localhost/redis:7', 'cache', `[ "$(${redis('ping')})" = PONG ]`),
  ];
  await cluster.admin.apply(apps, wait);
  // Without an escape, the underscore in a grant would match this name.
  await ctl('db', 'shell', 'maria', '--', '-e', 'CREATE DATABASE `appxa-blog`');
  for (const other of ['`appxa-blog`', 'mysql'])
    assert.match((await tryIn('a-blog', sql(`SHOW TABLES IN ${other}`))).stderr, /Access denied/);
  const second = await cluster.admin.tryApply([appOf('other', 'localhost/redis:7', 'cache')]);
  assert.deepEqual([second.code, /cannot keep the data of two apps apart/.test(second.stderr)], [2, true], second.stderr);
  assert.match(await inApp('queue', redis('config get requirepass')), /NOPERM/);
  await inApp('a-blog', sql("CREATE TABLE posts AS SELECT 'post' AS text; CREATE VIEW shown AS SELECT * FROM posts"));
  await inApp('queue', redis('set key value'));

  const [ofBlog, ofQueue] = await Promise.all(apps.map(({ name }) => inApp(name, 'rm -f /shared/*; echo $URL')));
  await Promise.all(['maria', 'cache'].map((server) => ctl('db', 'rotate', server)));
  assert.equal(await inApp('queue', 'ls /shared'), '');
  assert.match((await tryIn('a-blog', sql('SELECT 1', ofBlog))).stderr, /Access denied/);
  assert.match(await inApp('queue', `${redis('ping', ofQueue)} 2>&1`), /WRONGPASS/);

  await Promise.all([ctl('db', 'upgrade', 'maria', 'localhost/mariadb:11'), ctl('db', 'upgrade', 'cache', 'localhost/redis:8')]);
  assert.equal(await waitFor('MariaDB to answer', () => inApp('a-blog', sql('SELECT * FROM shown'))), 'post');
  assert.equal(await waitFor('Redis to answer', () => inApp('queue', redis('get key'))), 'value');
});

test('once the cluster has a target, the dump of a server is saved and verified', async () => {
  await cluster.first.must('mkdir /srv/backups');
  await ctl('backup', 'target', 'add', 'disk', '/srv/backups');
  for (const server of ['cache', 'maria', 'main']) for (const task of ['run', 'verify']) await ctl('backup', task, server);
});

test('a rollback after an upgrade returns to the previous version and its volume', async () => {
  await ctl('rollout', 'undo', 'main', wait);
  assert.match(
    await ctl('db', 'shell', 'main', '-d', 'app_shop_web', '--', '-Atc', 'SELECT text, version() FROM orders'),
    /^first\|PostgreSQL 15/,
  );
});
