// An update of a stack with real PostgreSQL is undone with its data, and such databases get major upgrades.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import type { Volume } from '#model/core/generated.ts';
import { readRecord, readStore } from '#testing/records.ts';
import { waitFor } from '#testing/scratch.ts';
import { type InstalledCluster, installCluster } from '#e2e/machines/cluster.ts';
import {
  addPostgres18,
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

/** Version 2 migrates the table and the files, so that version 1 cannot read them. Version 3 crashes. */
const starts = [
  `${psql('SELECT text FROM notes')} && test -f /files/v1`,
  `${psql('ALTER TABLE notes RENAME text TO body')}; mv /files/v1 /files/v2 || true`,
  'exit 1',
];

interface Settings {
  app: number;
  database?: number;
  backup?: object;
}

function composeFile({ app, backup = {}, database = 15 }: Settings): string {
  const db = {
    image: postgres(database),
    environment: { POSTGRES_USER: 'shop', POSTGRES_DB: 'shop', POSTGRES_PASSWORD: 'secret' },
    volumes: ['data:/var/lib/postgresql/data'],
    configs: [{ source: 'init', target: '/docker-entrypoint-initdb.d/init.sql' }],
    healthcheck: { test: 'pg_isready -h 127.0.0.1', interval: '1s', start_period: '120s' },
  };
  const web = {
    image: `localhost/app:${app}`,
    init: true,
    environment: { URL: 'postgresql://shop:secret@db/shop' },
    volumes: ['files:/files', 'cache:/cache'],
    depends_on: { db: { condition: 'service_healthy' } },
    healthcheck: { test: 'test -f /tmp/started', interval: '1s', start_period: '60s' },
    'x-photoncloud': { backup: { exclude: ['cache'], ...backup } },
  };
  const configs = { init: { content: "CREATE TABLE notes AS SELECT 'first' AS text;" } };
  return JSON.stringify({ services: { db, web }, configs, volumes: { data: null, files: null, cache: null } });
}

async function deploy(settings: Settings, ...flags: string[]): Promise<{ code: number | null; text: string }> {
  await cluster.first.write('/srv/shop/compose.yaml', composeFile(settings));
  const { code, stderr, stdout } = await cluster.admin.ctl([
    'stack',
    'deploy',
    'shop',
    '-f',
    '/srv/shop/compose.yaml',
    wait,
    ...flags,
  ]);
  return { code, text: stdout + stderr };
}

async function deployed(settings: Settings, ...flags: string[]): Promise<string> {
  const { code, text } = await deploy(settings, ...flags);
  assert.equal(code, 0, text);
  return text;
}

const inWeb = (script: string): Promise<string> => on.inApp('shop-web', script);
const notes = (): Promise<string> => inWeb(psql('SELECT * FROM notes ORDER BY 1'));

before(async () => {
  cluster = await installCluster({ name: 'stack-undo' });
  on = databaseCommands(cluster);
  const { first } = cluster;
  await addDatabaseImages([first], ['postgres']);
  await addPostgres18(first);
  for (const [index, start] of starts.entries()) {
    const command = ['sh', '-c', `${start} && touch /tmp/started && exec sleep 3600`];
    const image = `FROM ${postgres(15)}\nRUN mkdir /files; touch /files/v1\nENV VERSION=${index + 1}\nSTOPSIGNAL SIGTERM`;
    await first.must(`docker build --quiet --tag localhost/app:${index + 1} -`, {
      input: `${image}\nENTRYPOINT ${JSON.stringify(command)}\n`,
    });
  }

  await deployed({ app: 1 });
  await first.must('mkdir /srv/backups');
  await on.ctl('backup', 'target', 'add', 'disk', '/srv/backups');
});

afterEach((t) => cluster?.explainFailure(t));
after(() => cluster?.stop());

test('an update is undone with its data, and the writes since are named and kept', async () => {
  await inWeb(`${psql("INSERT INTO notes VALUES ('second')")}; echo old >/cache/entry`);
  assert.match(await deployed({ app: 2 }), /succeeded .* after the backup deploy-2-/);
  await inWeb(
    `${psql("INSERT INTO notes (body) VALUES ('third')")}; echo later >/files/upload; echo new >/cache/entry`,
  );

  const asked = await cluster.admin.ctl(['stack', 'rollback', 'shop', '--with-data']);
  assert.notEqual(asked.code, 0);
  assert.match(asked.stdout + asked.stderr, /sets aside .* since \d{4}-/);
  assert.equal(await inWeb('echo $VERSION'), '2');

  const output = await on.ctl('stack', 'rollback', 'shop', '--with-data', '--yes');
  assert.equal(await inWeb('echo $VERSION $(ls /files) $(cat /cache/entry)'), '1 v1 new');
  assert.equal(await notes(), 'first\nsecond');

  const keptPath = (volume: string): string => {
    const name = new RegExp(`(${volume}\\S*) on `).exec(output.slice(output.indexOf('Previous data')))?.[1];
    return `$(docker volume inspect --format '{{.Mountpoint}}' ${name})`;
  };
  await cluster.first.must(`grep later ${keptPath('shop_files')}/upload`);
  await cluster.first.must(`grep -rlq third ${keptPath('shop_data')}/base`);
});

test('if the backup fails, nothing changes, and the flag that the error names deploys', async () => {
  await deployed({ app: 1, backup: { before: ['false'] } });
  const { code, text } = await deploy({ app: 2 });
  assert.equal(code, 1, text);
  assert.match(text, /could not back up the stack first: shop-web.*nothing was changed.*--no-backup/s);
  assert.equal(await inWeb('echo $VERSION $(ls /files)'), '1 v1');

  assert.doesNotMatch(await deployed({ app: 2 }, '--no-backup'), /after the backup/);
  assert.equal(await inWeb('echo $VERSION'), '2');
});

test('an app that crashes, and one that is stopped, are backed up and get their next image', async () => {
  assert.equal((await deploy({ app: 3 }, '--no-backup')).code, 1);
  assert.match(await deployed({ app: 2 }), /after the backup/);

  await on.ctl('stack', 'stop', 'shop', wait);
  assert.match((await deploy({ app: 3 })).text, /rollout undo.*--with-data/);
  await deployed({ app: 2 }, '--no-backup');
});

test('a first deployment that is broken gets its fix, with a backup only if it has a volume', async () => {
  const deployWeb = async (stack: string, web: object, expectedCode: number): Promise<string> => {
    const file = `/srv/${stack}/compose.yaml`;
    const services = { web: { init: true, volumes: ['files:/files'], ...web } };
    await cluster.first.write(file, JSON.stringify({ services, volumes: { files: null } }));
    const { code, stderr, stdout } = await cluster.admin.ctl(['stack', 'deploy', stack, '-f', file, wait]);
    assert.equal(code, expectedCode, stdout + stderr);
    return stdout + stderr;
  };
  const fixed = { image: 'localhost/app:1', entrypoint: ['sleep', '3600'], deploy: { replicas: 1 } };

  await deployWeb('crashed', { image: 'localhost/app:3' }, 1);
  assert.match(await deployWeb('crashed', fixed, 0), /after the backup/);

  // Without replicas, no pull shows that the image is missing. The node then creates no container, and so no volume.
  await deployWeb('unstarted', { image: 'localhost/app:9', deploy: { replicas: 0 } }, 0);
  await on.ctl('scale', 'unstarted-web=1');
  await waitFor('its slot', () => readRecord<Volume>(cluster, 'volumes/unstarted-web/0'));
  assert.doesNotMatch(await deployWeb('unstarted', fixed, 0), /after the backup/);
  const { records } = await readStore(cluster, 'backups/stacks/unstarted/');
  assert.match([...records.values()].join(), /it has no data yet/);
});

test('the PostgreSQL of the compose file is upgraded, and later deployments keep its data', async () => {
  await inWeb(psql("SET password_encryption = md5; CREATE ROLE old LOGIN PASSWORD 'old'"));
  const before = await notes();
  const refused = await deploy({ app: 2, database: 18 });
  assert.match(refused.text, /db upgrade shop-db localhost\/postgres:18/);

  assert.match(await on.ctl('db', 'upgrade', 'shop-db', postgres(18)), /the volume shop_data keeps its previous data/);
  await waitFor('the app to reach the server', async () => (await on.tryIn('shop-web', psql('SELECT 1'))).code === 0);
  assert.equal(await notes(), before);
  assert.match(await inWeb(psql('SHOW server_version', 'postgresql://old:old@db/shop')), /^18/);
  await inWeb(psql("INSERT INTO notes VALUES ('upgraded')"));

  assert.match((await deploy({ app: 2 })).text, /give it an image of PostgreSQL 18/);
  await deployed({ app: 2, database: 18 });
  assert.equal(await notes(), `${before}\nupgraded`);
  await on.ctl('backup', 'run', 'shop');
});

test('a clone of the upgraded stack has its rows and its version', async () => {
  await on.ctl('stack', 'clone', 'shop', 'staging', wait);
  assert.equal(await on.inApp('staging-web', psql('SELECT * FROM notes ORDER BY 1')), await notes());
  assert.match(await on.inApp('staging-web', psql('SHOW server_version')), /^18/);
  await on.ctl('stack', 'delete', 'staging', '--yes', wait);
});

/** Deploys a stack with host access from /srv/STACK, and returns the exit code and the output. */
async function deployWithAccess(stack: string, services: object): Promise<{ code: number | null; text: string }> {
  const file = `/srv/${stack}/compose.yaml`;
  await cluster.first.write(file, JSON.stringify({ services }));
  const { code, stderr, stdout } = await cluster.admin.ctl([
    'stack',
    'deploy',
    stack,
    '-f',
    file,
    '--allow-host-access',
    wait,
  ]);
  return { code, text: stdout + stderr };
}

/**
 * Deploys a server with these fields, upgrades it, and deploys it again. `meanwhile` runs before the upgrade. Returns the
 * output of the upgrade and of that deployment.
 */
async function upgradeWithAccess(stack: string, repository: string, fields: object, meanwhile?: () => Promise<void>) {
  const server = `${stack}-db`;
  const deployMajor = (major: number) => {
    const healthcheck = { test: 'pg_isready -h 127.0.0.1 -U postgres', interval: '1s', start_period: '120s' };
    const db = {
      image: `${repository}:${major}`,
      environment: { POSTGRES_PASSWORD: 'secret' },
      healthcheck,
      ...fields,
    };
    return deployWithAccess(stack, { db });
  };
  const sql = (text: string): Promise<string> => on.inApp(server, psql(text, 'postgresql://postgres@127.0.0.1'));

  const first = await deployMajor(15);
  assert.equal(first.code, 0, first.text);
  await sql("CREATE TABLE IF NOT EXISTS notes (text text); INSERT INTO notes VALUES ('before')");
  const before = await sql('SELECT * FROM notes');
  await waitFor('the node to report the database', async () => {
    const record = await readRecord<Volume>(cluster, `volumes/${server}/0`);
    return record?.databases?.some(({ version }) => version === 15);
  });
  assert.match((await deployMajor(18)).text, new RegExp(`db upgrade ${server} ${repository}:18`));
  await meanwhile?.();

  const upgraded = await on.ctl('db', 'upgrade', server, `${repository}:18`, '--allow-host-access');
  assert.match(await sql('SHOW server_version'), /^18/);
  await sql("INSERT INTO notes VALUES ('after')");

  const { code, text } = await deployMajor(18);
  assert.equal(code, 0, text);
  assert.equal(await sql('SELECT * FROM notes'), `${before}\nafter`);
  assert.doesNotMatch(await on.ctl('grant', 'list'), /-dump-|-load-|outdated|unused/);
  await on.ctl('backup', 'run', stack);
  await on.ctl('backup', 'verify', server);
  return { upgraded, deployed: text };
}

test('a server with bind mounts, a port on loopback and its own user is upgraded, even after a failed attempt', async () => {
  const { first } = cluster;
  // The official image lets any user create the socket, and needs no entry for it.
  const anyUser = 'RUN echo own:x:1234:1234::/tmp:/bin/sh >>/etc/passwd; chmod 1777 /run/postgresql';
  for (const major of [15, 18])
    await first.must(`docker build --quiet --tag localhost/own/postgres:${major} -`, {
      input: `FROM ${postgres(major)}\n${anyUser}\n`,
    });
  await first.must('docker build --quiet --tag localhost/own/postgres:16 -', {
    input: `FROM ${postgres(15)}\nENV POSTGRES_INITDB_ARGS=--unknown\n`,
  });
  await first.write('/srv/wiki/init.sql', "CREATE TABLE notes AS SELECT 'first' AS text;");
  await first.must('install -d -o 1234 -g 1234 /srv/wiki/pgdata; chmod a+r /srv/wiki/init.sql');

  const fields = {
    user: '1234:1234',
    ports: ['127.0.0.1:5432:5432'],
    volumes: ['./pgdata:/var/lib/postgresql/data', './init.sql:/docker-entrypoint-initdb.d/init.sql:ro'],
  };
  const { deployed, upgraded } = await upgradeWithAccess('wiki', 'localhost/own/postgres', fields, async () => {
    const failed = await cluster.admin.ctl([
      'db',
      'upgrade',
      'wiki-db',
      'localhost/own/postgres:16',
      '--allow-host-access',
    ]);
    assert.equal(failed.code, 1, failed.stderr);
    assert.match(
      failed.stdout + failed.stderr,
      /wiki-db-load-\w+ has failed.*rolls back to localhost\/own\/postgres:15/s,
    );
  });

  assert.match(upgraded, /the directory \/srv\/wiki\/pgdata keeps its previous data/);
  assert.match(deployed, /has its data in the volume wiki_data-\S+, and not in \/srv\/wiki\/pgdata/);
  assert.equal(await first.must('cd /srv/wiki/pgdata; cat PG_VERSION; find ! -user 1234'), '15\n');
  await first.must("bash -c ': </dev/tcp/127.0.0.1/5432'");
});

test('a server with an anonymous volume is upgraded', async () => {
  const { upgraded } = await upgradeWithAccess('chat', 'localhost/postgres', { ports: ['127.0.0.1:5433:5432'] });
  const volume = /the volume (\S+) keeps its previous data/.exec(upgraded)?.[1] ?? assert.fail(upgraded);
  assert.equal(
    await cluster.first.must(`cat $(docker volume inspect --format {{.Mountpoint}} ${volume})/PG_VERSION`),
    '15\n',
  );
});

test("another database that cannot be dumped on a shared server blocks neither a stack's update nor its undo", async () => {
  const deployImage = async (image: string): Promise<string> => {
    const settings = { databases: [{ server: 'main', env: 'URL' }] };
    const web = { image, init: true, entrypoint: ['sleep', '3600'], 'x-photoncloud': settings };
    const { code, text } = await deployWithAccess('blog', { web });
    assert.equal(code, 0, text);
    return text;
  };
  const sql = (text: string): Promise<string> => on.inApp('blog-web', psql(text));
  await on.ctl('db', 'create', postgres(15), 'main', ...small, wait);
  await deployImage('localhost/app:1');
  await sql("CREATE TABLE posts AS SELECT 'first' AS text");
  await on.ctl('db', 'shell', 'main', '--', '-c', 'CREATE DATABASE closed ALLOW_CONNECTIONS false');

  assert.match(await deployImage('localhost/app:2'), /after the backup deploy-2-/);
  const verified = await cluster.admin.ctl(['backup', 'verify', 'main']);
  assert.match(verified.stdout + verified.stderr, /the database closed is left out/);

  await sql('DELETE FROM posts');
  await on.ctl('stack', 'rollback', 'blog', '--with-data', '--yes');
  assert.equal(await sql('SELECT * FROM posts'), 'first');

  await on.ctl('db', 'shell', 'main', '--', '-c', 'ALTER DATABASE app_blog_web ALLOW_CONNECTIONS false');
  assert.equal((await cluster.admin.ctl(['backup', 'run', 'blog'])).code, 1);
});
