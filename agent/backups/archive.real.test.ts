// The scripts of an archive, with real servers in containers. Volumes take the place of restic's snapshots. Needs root.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import type { Readable } from 'node:stream';
import { after, before, test } from 'node:test';
import { Wait } from 'testcontainers';
import type { Output } from '#testing/cluster.ts';
import { databaseImages, databaseImport } from '#testing/database-images.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { waitFor } from '#testing/scratch.ts';
import { containerOn } from '#testing/test-containers.ts';
import { timestamp } from '#model/core/time.ts';
import { archiveScript, dumpMount } from '#plan/backups/dumps.ts';
import { archiveScripts, archiveSlot, spoolPath } from '#plan/backups/scripts/archive.ts';

const image = databaseImages.postgres;
const data = '/var/lib/postgresql/data';
const spool = [data, ...spoolPath].join('/');
let engine: DockerEngineHandle;
let count = 0;

function tryDocker(args: string[], input: string | Readable = ''): Promise<Output> {
  return new Promise((resolve) => {
    const { stdin } = execFile('docker', ['--host', `unix://${engine.socketPath}`, ...args], (error, stdout, stderr) =>
      resolve({ code: Number(error?.code ?? 0), stdout, stderr }),
    );
    assert.ok(stdin);
    stdin.on('error', () => undefined);
    if (typeof input === 'string') stdin.end(input);
    else input.pipe(stdin);
  });
}

async function must(running: Promise<Output>): Promise<string> {
  const { code, stderr, stdout } = await running;
  assert.equal(code, 0, stderr);
  return stdout.trim();
}

before(async () => {
  engine = await startPrivateDocker();
  const { args, input } = databaseImport('postgres');
  await must(tryDocker(args, input));
});
after(() => engine?.stop());

const shell = (options: string[], script: string): Promise<Output> =>
  tryDocker(['run', '--rm', ...options, '--entrypoint=sh', image, '-ec', script]);

function runScript(
  name: keyof typeof archiveScripts,
  options: string[],
  input: Record<string, string | undefined>,
): Promise<Output> {
  const work = archiveScript(archiveScripts[name], {}, input);
  assert.ok('script' in work);
  return shell(['--user=postgres', '--env=POSTGRES_PASSWORD=secret', ...options], work.script);
}

/** A server with its archive. */
class Server {
  readonly name: string;
  readonly #beside: string[];
  #after: string | undefined;
  #base = '';
  #segment: string | undefined;

  constructor(name = `server-${++count}`) {
    this.name = name;
    this.#beside = [`--network=container:${name}`, `--volume=${name}:${data}`];
  }

  async start(network = 'none'): Promise<this> {
    const builder = await containerOn(engine, image);
    await builder
      .withName(this.name)
      .withNetworkMode(network)
      .withBindMounts([{ source: this.name, target: data }])
      .withEnvironment({ POSTGRES_PASSWORD: 'secret' })
      .withWaitStrategy(Wait.forSuccessfulCommand('pg_isready -h 127.0.0.1'))
      .start();
    return this;
  }

  inside(script: string, input?: string): Promise<string> {
    return must(tryDocker(['exec', '--interactive', '--user=postgres', this.name, 'sh', '-ec', script], input));
  }

  sql(text: string, database = 'postgres'): Promise<string> {
    return this.inside(`psql -Atq -v ON_ERROR_STOP=1 ${database}`, text);
  }

  async now(): Promise<string> {
    return timestamp(Number(await this.sql('SELECT ceil(extract(epoch FROM clock_timestamp()) * 1000)')));
  }

  /** `continues`: it keeps the spool. */
  async saveBase(continues = false): Promise<void> {
    const order = `base-${++count}`;
    await must(shell(['--network=none', `--volume=${order}:/new`], 'chown postgres /new; touch /new/.owned'));
    const options = [...this.#beside, `--volume=${order}:${dumpMount.directory}`];
    const printed = await must(runScript('base', options, { order, after: continues ? this.#after : undefined }));
    this.#base = order;
    this.#segment = printed.split(' ')[1];
    if (!continues) this.#after = order;
  }

  async tryFetch(): Promise<Output> {
    const order = `wal-${++count}`;
    const output = await runScript('wal', this.#beside, { order, after: this.#after, segment: this.#segment });
    if (output.stdout.includes('until')) this.#after = order;
    return output;
  }

  /** Returns the last time that the spool reaches. */
  async fetch(): Promise<string> {
    const printed = await must(this.tryFetch());
    return timestamp(Number(/^until (\d+)$/m.exec(printed)?.[1] ?? assert.fail(printed)));
  }

  /** Replays copies of the base backup and the spool. `damage`: a script that runs in the copy of the WAL. */
  async replay(
    at: string,
    { damage = '', database = '', password = 'secret' } = {},
  ): Promise<Output & { copy: Server; wal: string }> {
    const copy = new Server();
    const wal = `--volume=${copy.name}-wal:${dumpMount.directory}`;
    const sources = [`--volume=${this.#base}:/base`, `--volume=${this.name}:${data}`, `--volume=${copy.name}:/new`];
    const fill = `cp -a /base/photoncloud-base /new/; cd ${dumpMount.directory}; cp -a ${spool}/* .; chown postgres . /new; ${damage}`;
    await must(shell(['--network=none', wal, ...sources], fill));
    const options = ['--network=none', `--volume=${copy.name}:${data}`, wal, `--env=POSTGRES_PASSWORD=${password}`];
    return { ...(await runScript('replay', options, { at, volume: data, database })), copy, wal };
  }

  /** Returns the result of a query at a time. */
  async query(at: string, text: string): Promise<string> {
    const { code, copy, stderr } = await this.replay(at);
    assert.equal(code, 0, stderr);
    try {
      return await (await copy.start()).sql(text);
    } finally {
      await copy.stop();
    }
  }

  async restore(database: string, at: string): Promise<() => Promise<Output>> {
    const { code, stderr, wal } = await this.replay(at, { database });
    assert.equal(code, 0, stderr);
    return () => runScript('replace', [...this.#beside, wal], { database, kept: `before_${database}` });
  }

  stop(): Promise<string> {
    return must(tryDocker(['rm', '--force', this.name]));
  }
}

const nextSegment = "SELECT pg_logical_emit_message(true, '', ''); SELECT pg_switch_wal(); CHECKPOINT;";
const rows = 'SELECT count(*) FROM rows';

async function archived(): Promise<Server> {
  const server = await new Server().start();
  await server.sql('CREATE TABLE rows (id serial)');
  await server.saveBase();
  return server;
}

test('a replay has each commit up to its time, and fails if the WAL ends or is damaged before it', async () => {
  const server = await archived();
  await server.sql(`INSERT INTO rows DEFAULT VALUES; ${nextSegment} ${nextSegment}`);
  await server.fetch();
  await server.sql('INSERT INTO rows SELECT FROM generate_series(1, 166)');
  const beforeDrop = await server.now();
  await server.sql('DROP TABLE rows');
  const until = await server.fetch();
  assert.equal(await server.query(beforeDrop, rows), '167');
  assert.equal(await server.query(until, "SELECT to_regclass('rows') IS NULL"), 't');
  for (const [at, damage] of [
    [await server.now(), ''],
    [beforeDrop, 'rm *.partial'],
    [beforeDrop, 'dd if=/dev/urandom of=$(ls | sed -n 2p) bs=100 count=1 conv=notrunc'],
  ] as const) {
    const { code, stderr } = await server.replay(at, { damage });
    assert.equal(code, 1);
    assert.match(stderr, /recovery ended before configured recovery target was reached/);
  }
  await server.stop();
});

test('a second base backup lacks the spool, shortens it, and replays with the present password of the administrator', async () => {
  const server = await archived();
  await server.sql(`INSERT INTO rows DEFAULT VALUES; ${nextSegment} ${nextSegment}`);
  await server.fetch();
  await server.saveBase(true);
  const { code, copy, stderr } = await server.replay(await server.fetch(), { password: "it's new" });
  assert.equal(code, 0, stderr);
  assert.ok(Number(await server.inside(`ls ${spool} | grep -c ^0`)) <= 2);
  await copy.start();
  await copy.inside(`[ ! -e ${spool} ]; echo 'host all all all scram-sha-256' >$PGDATA/pg_hba.conf; pg_ctl reload`);
  await waitFor('the reload', () => copy.inside('! psql -wh 127.0.0.1 -c SELECT && echo refused'));
  assert.equal(await copy.inside(`PGPASSWORD="it's new" psql -h 127.0.0.1 -Atc '${rows}'`), '1');
  await Promise.all([server.stop(), copy.stop()]);
});

test('a dropped slot is created again, and is a gap only if WAL is lost; a spool of other data is discarded', async () => {
  const server = await archived();
  const drop = `SELECT pg_drop_replication_slot('${archiveSlot}');`;
  await server.fetch();
  await server.sql(`${drop} INSERT INTO rows DEFAULT VALUES`);
  // As after a kill of pg_receivewal.
  await server.inside(`truncate -s 8192 ${spool}/*.partial`);
  await server.fetch();
  await server.sql(nextSegment.repeat(3));
  assert.equal(await server.query(await server.fetch(), rows), '1');
  await server.sql(drop + nextSegment.repeat(3));
  assert.match(await must(server.tryFetch()), /^gap the server has deleted WAL/);
  const left = `ls $PGDATA/pg_wal | grep pgsql_tmp || true; psql -Atc 'TABLE pg_replication_slots'`;
  assert.equal(await server.inside(left), '');
  await server.saveBase();
  await server.inside(`rm ${spool}/order.*`);
  assert.deepEqual([await must(server.tryFetch()), await server.inside(left)], ['', '']);
  await server.stop();
});

test("beside a user's slot or limit, the server keeps a limited amount of WAL without a slot, and the archive continues", async () => {
  const server = await archived();
  const stateAfter = async (change: string): Promise<string> => {
    await server.sql(`${change}; SELECT pg_reload_conf(); ${nextSegment.repeat(2)}`);
    await server.fetch();
    return server.sql(`SELECT current_setting('max_slot_wal_keep_size'), current_setting('wal_keep_size'), count(*)
      FROM pg_replication_slots WHERE slot_name = '${archiveSlot}'`);
  };
  assert.match(await stateAfter("SELECT pg_create_physical_replication_slot('own')"), /^-1\|\d+MB\|0$/);
  assert.match(await stateAfter("SELECT pg_drop_replication_slot('own')"), /^\d+MB\|0\|1$/);
  assert.match(await stateAfter("ALTER SYSTEM SET max_slot_wal_keep_size = '1TB'"), /^1TB\|\d+MB\|0$/);
  assert.equal(await stateAfter("ALTER SYSTEM SET wal_keep_size = '100MB'"), '1TB|100MB|0');
  await server.stop();
});

test('on a small disk, neither the slot nor the spool of a stalled archive stops the writes', async () => {
  const server = new Server();
  await must(
    tryDocker(['volume', 'create', '--opt=type=tmpfs', '--opt=device=tmpfs', '--opt=o=size=400m', server.name]),
  );
  await server.start();
  await server.sql(
    'ALTER SYSTEM SET max_wal_size = 32; ALTER SYSTEM SET min_wal_size = 32; SELECT pg_reload_conf(); CREATE TABLE rows ()',
  );
  for (const change of ['create_physical', 'drop']) {
    await server.sql(`SELECT pg_${change}_replication_slot('own')`);
    await server.saveBase();
    await server.sql(nextSegment.repeat(28));
    assert.match(await must(server.tryFetch()), /^gap the server has deleted WAL/);
  }
  await server.saveBase();
  const printed: string[] = [];
  while (!printed.at(-1)?.startsWith('gap')) {
    await server.sql(nextSegment);
    printed.push(await must(server.tryFetch()));
  }
  assert.match(printed.join('\n'), /^until.*\nlarge\n.*gap its WAL would have filled the disk$/s);
  await server.sql('INSERT INTO rows DEFAULT VALUES');
  await server.stop();
});

test("a standby's archive continues through its promotion, and the replaced primary claims no later time", async () => {
  await must(tryDocker(['network', 'create', '--internal', 'members']));
  const primary = await new Server().start('members');
  const standby = new Server();
  await primary.inside('echo host replication all all trust >>$PGDATA/pg_hba.conf');
  await primary.sql(
    "CREATE TABLE rows (id serial); ALTER SYSTEM SET wal_log_hints = on; ALTER SYSTEM SET wal_keep_size = '1GB'",
  );
  await must(tryDocker(['restart', primary.name]));
  await waitFor('the restart', () => primary.sql('SELECT 1'));
  const clone = `pg_basebackup -h ${primary.name} -D $PGDATA -R -c fast`;
  await must(shell(['--network=members', '--user=postgres', `--volume=${standby.name}:${data}`], clone));
  await standby.start('members');
  await primary.inside(`cd $PGDATA; mv postgresql.conf postgresql.base.conf
    printf '%s\\n' "include 'postgresql.base.conf'" "synchronous_standby_names = '*'" "work_mem = '7MB'" >postgresql.conf; pg_ctl reload`);
  await Promise.all([primary.saveBase(), standby.saveBase()]);
  await primary.sql('INSERT INTO rows DEFAULT VALUES');
  const beforeFailover = await primary.fetch();
  await waitFor('the heartbeat', async () => (await standby.fetch()) >= beforeFailover);
  await standby.sql('SELECT pg_promote(); INSERT INTO rows DEFAULT VALUES');
  const beforeDrop = await standby.now();
  await standby.sql('DROP TABLE rows');
  await standby.fetch();
  assert.deepEqual([await standby.query(beforeFailover, rows), await standby.query(beforeDrop, rows)], ['1', '2']);
  assert.partialDeepStrictEqual(await primary.tryFetch(), { code: 1, stdout: '' });
  // A single server has the parameters of its base backup, and does not wait for a standby.
  assert.equal(
    await primary.query(beforeFailover, `INSERT INTO rows DEFAULT VALUES; ${rows}; SHOW work_mem`),
    '2\n7MB',
  );
  await primary.stop();
  await standby.sql('CHECKPOINT');
  const rewind = `rm $PGDATA/postmaster.pid; pg_rewind -D $PGDATA --source-server='host=${standby.name} password=secret'; ls $PGDATA/pg_wal`;
  assert.doesNotMatch(
    await must(shell(['--network=members', '--user=postgres', `--volume=${primary.name}:${data}`], rewind)),
    /pgsql_tmp/,
  );
  await standby.stop();
});

test('one database is replaced while it has a session, runs no code as the administrator, and keeps its rights and the previous data', async () => {
  const server = await archived();
  await server.sql(`CREATE ROLE shop LOGIN; CREATE ROLE other LOGIN; CREATE DATABASE shop OWNER shop; REVOKE ALL ON DATABASE shop FROM PUBLIC;
    CREATE DATABASE photoncloud_restore;
    \\connect shop shop
    CREATE FUNCTION plain() RETURNS boolean LANGUAGE sql AS 'SELECT NOT rolsuper FROM pg_roles WHERE rolname = session_user';
    CREATE TABLE rows (id serial CHECK (public.plain())); INSERT INTO rows DEFAULT VALUES`);
  const at = await server.now();
  await server.sql('INSERT INTO rows DEFAULT VALUES', 'shop shop');
  await server.sql('INSERT INTO rows DEFAULT VALUES');
  await server.fetch();
  assert.match((await server.replay(at, { database: 'later' })).stderr, /database "later" does not exist/);
  const replace = await server.restore('shop', at);
  const session = assert.rejects(server.sql('SELECT pg_sleep(3600)', 'shop shop'), /terminating connection/);
  await waitFor('the session', () => server.sql("SELECT pid FROM pg_stat_activity WHERE datname = 'shop'"));
  await must(replace());
  await session;
  await server.sql('INSERT INTO rows SELECT FROM generate_series(1, 10)', 'shop shop');
  // As after a crash of the agent.
  await must(replace());
  const counts = await Promise.all(
    ['shop shop', 'before_shop', 'postgres'].map((database) => server.sql(rows, database)),
  );
  assert.deepEqual(counts, ['11', '2', '1']);
  await assert.rejects(server.sql('SELECT', 'shop other'), /permission denied for database/);
  assert.equal(
    await server.sql(
      "SELECT datname FROM pg_database WHERE datname ~ 'photon' UNION SELECT rolname FROM pg_roles WHERE rolname ~ 'photon'",
    ),
    '',
  );
  await server.stop();
});

test('while the superuser loads a part of a database, its app has no session there and cannot open one', async () => {
  const server = await archived();
  const isLoading = "current_database() = 'photoncloud_restore'";
  const hasSession = "EXISTS (SELECT FROM pg_stat_activity WHERE usename = 'shop' AND datname = current_database())";
  await server.sql(`CREATE ROLE shop LOGIN; CREATE DATABASE shop OWNER shop CONNECTION LIMIT 9;
    \\connect shop
    CREATE FUNCTION is_closed() RETURNS boolean LANGUAGE sql AS $$ SELECT NOT ${isLoading} OR NOT ${hasSession}
      AND datconnlimit = 0 AND datdba = 'postgres'::regrole FROM pg_database WHERE datname = current_database() $$;
    CREATE TABLE settings (n int CHECK (is_closed())); INSERT INTO settings VALUES (1);
    \\connect shop shop
    CREATE FUNCTION await_session() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
      WHILE ${isLoading} AND NOT ${hasSession} LOOP PERFORM pg_sleep(0.1), pg_stat_clear_snapshot(); END LOOP; RETURN true; END $$;
    CREATE TABLE rows (n int CHECK (await_session())); INSERT INTO rows VALUES (1)`);
  const at = await server.now();
  await server.fetch();
  const replaced = (await server.restore('shop', at))();
  await waitFor('the rows', () => server.sql("SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"));
  const session = assert.rejects(
    server.sql('SELECT pg_sleep(3600)', 'photoncloud_restore shop'),
    /terminating connection/,
  );
  await must(replaced);
  await session;
  const rights = "SELECT datdba::regrole, datconnlimit FROM pg_database WHERE datname = 'shop'";
  assert.equal(await server.sql(`${rows}; ${rights}`, 'shop shop'), '1\nshop|9');
  await server.stop();
});
