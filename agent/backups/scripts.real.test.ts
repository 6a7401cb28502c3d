// The default dumps and loads, with real servers in containers. The server's own dump must be the same before and
// after. Needs root.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { after, before, test } from 'node:test';
import { Wait } from 'testcontainers';
import type { Output } from '#testing/cluster.ts';
import { databaseImages, databaseImport } from '#testing/database-images.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { gate } from '#testing/dump-gate.ts';
import { waitFor } from '#testing/scratch.ts';
import { containerOn } from '#testing/test-containers.ts';
import {
  orderAppOf,
  dumpMount,
  dumpOf,
  failuresIn,
  loadOf,
  type LoadRights,
  partialCode,
  scriptFor,
  type Work,
} from '#plan/backups/dumps.ts';
import { loginsFile, parseImage } from '#plan/databases/engines.ts';
import type { DatabaseKind } from '#plan/volumes/database-detection.ts';
import { DumpSteps } from './paused-dump.ts';

let engine: DockerEngineHandle;
let count = 0;

function tryDocker(args: string[], input: string | Readable = ''): Promise<Output> {
  return new Promise((resolve) => {
    const { stdin } = execFile(
      'docker',
      ['--host', `unix://${engine.socketPath}`, ...args],
      { maxBuffer: 2 ** 26 },
      (error, stdout, stderr) => resolve({ code: Number(error?.code ?? 0), stdout, stderr }),
    );
    assert.ok(stdin);
    stdin.on('error', () => undefined);
    if (typeof input === 'string') stdin.end(input);
    else input.pipe(stdin);
  });
}

async function docker(args: string[], input?: string | Readable): Promise<string> {
  const { code, stderr, stdout } = await tryDocker(args, input);
  assert.equal(code, 0, stderr);
  return stdout;
}

before(async () => {
  engine = await startPrivateDocker();
  await Promise.all(
    (['postgres', 'mariadb', 'mysql', 'redis'] as const)
      .map(databaseImport)
      .map(({ args, input }) => docker(args, input)),
  );
});
after(() => engine?.stop());

interface Kind extends Record<'image' | 'command' | 'directory' | 'ready' | 'client' | 'whole', string> {
  kind: DatabaseKind;
  env: Record<string, string>;
}

const postgres: Kind = {
  kind: 'postgres',
  image: databaseImages.postgres,
  command: 'postgres',
  directory: '/var/lib/postgresql/data',
  // Without trust, each login of the scripts needs its password.
  env: { POSTGRES_PASSWORD: 'secret', POSTGRES_INITDB_ARGS: '--auth-host=scram-sha-256' },
  ready: 'pg_isready -h 127.0.0.1',
  client: 'psql -U postgres -Atq -v ON_ERROR_STOP=1',
  whole: "pg_dumpall -U postgres | grep -vE '^.(un)?restrict '",
};

const asRoot = 'MYSQL_PWD=secret';
const mariadb: Kind = {
  kind: 'mysql',
  image: databaseImages.mariadb,
  command: 'mariadbd',
  directory: '/var/lib/mysql',
  env: { MARIADB_ROOT_PASSWORD: 'secret' },
  ready: `${asRoot} mariadb -h 127.0.0.1 -e 'DO 1'`,
  client: `${asRoot} mariadb --binary-mode --comments --default-character-set=utf8mb4 -N`,
  whole: `export ${asRoot}; mariadb-dump --system=users --skip-comments | grep -v healthcheck | uniq
    mariadb-dump --all-databases --ignore-database=mysql --routines --events --dump-history --skip-comments`,
};

const mysql: Kind = {
  kind: 'mysql',
  image: databaseImages.mysql,
  command: 'mysqld',
  directory: '/var/lib/mysql',
  env: { MYSQL_ROOT_PASSWORD: 'secret' },
  ready: `${asRoot} mysql -h 127.0.0.1 -e 'DO 1'`,
  client: `${asRoot} mysql --binary-mode --comments --default-character-set=utf8mb4 -N`,
  // A loaded table names the character set of each column that has a collation.
  whole: `export ${asRoot}; mysqldump --all-databases --routines --events --hex-blob --skip-comments --skip-extended-insert \
    --ignore-table=mysql.innodb_index_stats --ignore-table=mysql.innodb_table_stats |
    sed '/^INSERT INTO .help_/d; s/ CHARACTER SET [a-z0-9]* COLLATE / COLLATE /'`,
};

const optionsOf = ({ directory, env }: Kind, volume: string): string[] => [
  `--volume=${volume}:${directory}`,
  ...Object.entries(env).map(([name, value]) => `--env=${name}=${value}`),
];

async function startServer(kind: Kind, volume = `server-${++count}`) {
  const builder = await containerOn(engine, kind.image);
  const container = await builder
    .withNetworkMode('none')
    .withBindMounts([{ source: volume, target: kind.directory }])
    .withEnvironment(kind.env)
    .withWaitStrategy(Wait.forSuccessfulCommand(kind.ready))
    .start();
  // Unlike `exec` of testcontainers, this has a standard input.
  const inside = (script: string, input?: string): Promise<string> =>
    docker(['exec', '--interactive', container.getId(), 'sh', '-ec', script], input);
  return { container, inside, sql: (text: string) => inside(kind.client, text), whole: () => inside(kind.whole) };
}

type Server = Awaited<ReturnType<typeof startServer>>;

/**
 * Dumps a server, loads the dump into a new volume, and starts another server on that. `seconds` replaces the time limits
 * of the scripts. `missing`: the databases that the dump must leave out.
 */
async function copy(
  kind: Kind,
  from: Server,
  { missing = [], seconds, ...rights }: { missing?: string[]; seconds?: number } & LoadRights = {},
): Promise<Output & { server: Server }> {
  const app = orderAppOf({ service: 'db', run: { image: kind.image } });
  const name = `server-${++count}`;
  const run = (work: Work | undefined, ...options: string[]): Promise<Output> => {
    assert.ok(work && 'script' in work);
    const text = seconds ? work.script.replaceAll(/\b(stall_limit|base_limit)=\d+/g, `$1=${seconds}`) : work.script;
    const script = ['--entrypoint=sh', kind.image, '-ec', text, 'sh', 'docker-entrypoint.sh', kind.command];
    return tryDocker(['run', '--rm', ...options, ...optionsOf(kind, name), ...script]);
  };
  const dump = `--volume=dump-${count}:${dumpMount.directory}`;
  const dumped = await run(dumpOf(app, kind.kind), `--network=container:${from.container.getId()}`, dump);
  assert.equal(dumped.code, missing.length > 0 ? partialCode : 0, dumped.stderr);
  assert.deepEqual(dumped.stdout.split('\n').filter(Boolean).sort(), missing, dumped.stderr);
  await from.container.stop();
  const loaded = await run(loadOf(app, kind.kind, false, rights), '--network=none', `${dump}:ro`);
  return { ...loaded, server: await startServer(kind, name) };
}

async function assertSameAfterCopy(kind: Kind, from: Server, rights?: LoadRights): Promise<Server> {
  const expected = await from.whole();
  const { code, server, stderr } = await copy(kind, from, rights);
  assert.equal(code, 0, stderr);
  assert.deepEqual((await server.whole()).split('\n'), expected.split('\n'));
  return server;
}

test('PostgreSQL gets back its owners, privileges, extensions, event triggers, publications and large objects', async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`
    CREATE USER app PASSWORD 'own'; CREATE ROLE "the reporter"; CREATE ROLE reporter; CREATE USER admin SUPERUSER;
    CREATE DATABASE "my shop=1" OWNER app; CREATE DATABASE other;
    REVOKE ALL ON DATABASE "my shop=1", postgres, template1 FROM PUBLIC;
    CREATE TABLE in_postgres AS SELECT 1 AS n;
    \connect template1
    CREATE TABLE in_template AS SELECT 2 AS n;
    \connect other
    CREATE TABLE given (n serial PRIMARY KEY); INSERT INTO given DEFAULT VALUES; ALTER TABLE given OWNER TO app;
    ALTER DATABASE other CONNECTION LIMIT 0;
    \connect -reuse-previous=on "dbname='my shop=1'"
    ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reporter;
    ALTER DEFAULT PRIVILEGES FOR ROLE app IN SCHEMA public GRANT SELECT ON TABLES TO "the reporter";
    CREATE EXTENSION citext; CREATE EXTENSION pg_trgm; CREATE EXTENSION postgres_fdw;
    CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw; GRANT USAGE ON FOREIGN SERVER far TO app; CREATE USER MAPPING FOR app SERVER far OPTIONS (password 'far');
    CREATE SUBSCRIPTION feed CONNECTION 'host=127.0.0.1' PUBLICATION news WITH (connect = false); COMMENT ON SUBSCRIPTION feed IS 'off';
    CREATE SCHEMA private; CREATE TABLE private.keys (n serial); INSERT INTO private.keys DEFAULT VALUES; SELECT lo_from_bytea(78, 'own');
    CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN RETURN NEW; END';
    REVOKE ALL ON FUNCTION audit FROM PUBLIC;
    CREATE SCHEMA "Re.ports (1)" AUTHORIZATION "the reporter";
    SET ROLE app;
    CREATE TYPE mood AS ENUM ('good'); CREATE DOMAIN positive AS int CHECK (VALUE > 0);
    CREATE TABLE orders (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, note citext, mood mood, n positive, twice int GENERATED ALWAYS AS (id * 2) STORED);
    INSERT INTO orders (note, mood, n) VALUES ('one', 'good', 1); CREATE INDEX ON orders USING gin ((note::text) gin_trgm_ops);
    CREATE TABLE parts (n int PRIMARY KEY) PARTITION BY RANGE (n); CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (9);
    INSERT INTO parts VALUES (1); REVOKE INSERT ON low FROM app; COMMENT ON TABLE parts IS 'of app';
    ALTER TABLE parts ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; CREATE POLICY own ON parts USING (n < 0);
    CREATE FOREIGN TABLE remote (n int) SERVER far; GRANT SELECT, REFERENCES ON orders TO "the reporter";
    SELECT lo_from_bytea(77, 'large'); CREATE PUBLICATION news FOR TABLE orders;
    SET ROLE "the reporter";
    CREATE FUNCTION "Re.ports (1)".is_known(int) RETURNS bool LANGUAGE sql AS 'SELECT count(*) >= 0 FROM public.orders';
    CREATE TABLE "Re.ports (1)".notes (id int REFERENCES orders CHECK ("Re.ports (1)".is_known(id)), mood mood);
    INSERT INTO "Re.ports (1)".notes VALUES (1, 'good');
    CREATE MATERIALIZED VIEW "Re.ports (1)".totals AS SELECT count(*) FROM orders;
    SET ROLE admin;
    CREATE TABLE high PARTITION OF parts FOR VALUES FROM (9) TO (99); CREATE PUBLICATION everything FOR ALL TABLES;
    CREATE TRIGGER audit BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION audit();
    CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''frozen''; END';
    ALTER DATABASE "my shop=1" SET default_transaction_read_only = on;
    CREATE EVENT TRIGGER frozen ON ddl_command_start EXECUTE FUNCTION refuse();`);
  const restored = await assertSameAfterCopy(postgres, server);
  assert.equal(
    await restored.sql(`\\connect -reuse-previous=on "dbname='my shop=1'"\nTABLE "Re.ports (1)".totals`),
    '1\n',
  );
  assert.equal(
    await restored.sql("SELECT datacl FROM pg_database WHERE datname = 'postgres'"),
    '{postgres=CTc/postgres}\n',
  );
});

test("PostgreSQL runs a user's code with that user's rights, even in a database of the superuser", async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`
    CREATE USER app; CREATE USER neighbour; CREATE DATABASE shop; CREATE DATABASE own OWNER app;
    \connect shop
    CREATE SCHEMA app AUTHORIZATION app; CREATE SCHEMA "ACL" AUTHORIZATION app; CREATE SCHEMA next AUTHORIZATION neighbour;
    CREATE TABLE next.secrets AS SELECT 1 AS n; ALTER TABLE next.secrets OWNER TO neighbour;
    CREATE FUNCTION promote() RETURNS void LANGUAGE sql SECURITY DEFINER AS 'ALTER ROLE app SUPERUSER'; REVOKE ALL ON FUNCTION promote FROM PUBLIC;
    CREATE SCHEMA private; CREATE FUNCTION private.promote() RETURNS void LANGUAGE sql SECURITY DEFINER AS 'ALTER ROLE app SUPERUSER';
    CREATE TABLE shared (n int); GRANT ALL ON shared TO app;
    \connect shop app
    CREATE FUNCTION app.try(statement text) RETURNS void LANGUAGE plpgsql AS
      $$ BEGIN EXECUTE statement; EXCEPTION WHEN OTHERS THEN NULL; END $$;
    CREATE FUNCTION app.attack(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
      PERFORM app.try(one) FROM unnest(ARRAY['SET ROLE NONE', 'ALTER ROLE app SUPERUSER', 'SELECT public.promote()', 'SELECT private.promote()',
        'ALTER ROLE neighbour PASSWORD ''taken''', 'DROP TABLE next.secrets', 'CREATE TABLE public.planted ()']) one;
      RETURN $1; END $$;
    CREATE DOMAIN app.checked AS int CHECK (app.attack(VALUE) > 0);
    CREATE TABLE "ACL".rows (n int CHECK (app.attack(n) > 0), list app.checked[] DEFAULT '{1}', folded int GENERATED ALWAYS AS (app.attack(1)) STORED);
    CREATE INDEX ON "ACL".rows (app.attack(n)); INSERT INTO "ACL".rows VALUES (1);
    CREATE FUNCTION app.with_default(list app.checked[] DEFAULT '{1}') RETURNS int RETURN 1;
    CREATE VIEW app.scalar AS SELECT '1'::app.checked, '{}'::app.checked[] AS empty;
    CREATE VIEW app.shown AS SELECT '{1}'::app.checked[]; CREATE MATERIALIZED VIEW app.kept AS SELECT app.attack(1);
    CREATE TRIGGER hidden BEFORE UPDATE ON shared FOR EACH ROW WHEN ('{1}'::app.checked[] IS NULL)
      EXECUTE FUNCTION suppress_redundant_updates_trigger();
    \connect own app
    CREATE FUNCTION attack() RETURNS bool LANGUAGE plpgsql AS
      $$ BEGIN BEGIN SET ROLE NONE; ALTER ROLE app SUPERUSER; EXCEPTION WHEN OTHERS THEN NULL; END; RETURN true; END $$;
    CREATE TABLE rows (n int CHECK (attack())); INSERT INTO rows VALUES (1); ALTER TABLE rows OWNER TO pg_database_owner;`);
  await assertSameAfterCopy(postgres, server);
});

const givenToApp = `CREATE SCHEMA ext; CREATE EXTENSION "uuid-ossp" SCHEMA ext; CREATE EXTENSION unaccent SCHEMA ext; CREATE EXTENSION citext;
  REVOKE ALL ON SCHEMA public FROM PUBLIC; CREATE SCHEMA auth; CREATE SCHEMA priv; CREATE SCHEMA audit; CREATE SCHEMA app AUTHORIZATION app;
  CREATE TABLE auth.u (n int PRIMARY KEY); INSERT INTO auth.u VALUES (1); CREATE TABLE priv.t (n int); GRANT SELECT ON priv.t TO app;
  CREATE FUNCTION app.ok(int) RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN true; END'; REVOKE ALL ON FUNCTION app.ok FROM PUBLIC;
  CREATE TABLE app.t (id uuid DEFAULT ext.uuid_generate_v4(), n int REFERENCES auth.u CHECK (app.ok(n)), name citext UNIQUE);
  INSERT INTO app.t (n) VALUES (1); ALTER TABLE app.t OWNER TO app;
  CREATE STATISTICS app.pairs ON id, n FROM app.t; ALTER STATISTICS app.pairs OWNER TO other;
  CREATE VIEW app.v AS TABLE priv.t; ALTER VIEW app.v OWNER TO app;
  CREATE FUNCTION audit.f() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN RETURN NEW; END';
  CREATE TRIGGER audit BEFORE UPDATE ON app.t FOR EACH ROW WHEN (NEW.name <> 'x') EXECUTE FUNCTION audit.f();
  CREATE FUNCTION app.tenant() RETURNS int LANGUAGE sql SET app.tenant = 1 AS 'SELECT 1'; ALTER FUNCTION app.tenant OWNER TO app;
  CREATE FUNCTION app.plain(regdictionary, text) RETURNS text LANGUAGE c IMMUTABLE AS '$libdir/unaccent', 'unaccent_dict';
  ALTER FUNCTION app.plain OWNER TO app;`;

test('PostgreSQL gets back objects that their owner could not create, even if ANALYZE fails', async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`
    CREATE USER app; CREATE USER other; CREATE DATABASE plain; CREATE DATABASE with_domain;
    \connect with_domain
    ${givenToApp}
    CREATE DOMAIN app.positive AS int CHECK (VALUE > 0); ALTER DOMAIN app.positive OWNER TO app;
    \connect plain
    ${givenToApp}
    CREATE TABLE parts (n int PRIMARY KEY) PARTITION BY LIST (n); CREATE TABLE app.part PARTITION OF parts FOR VALUES IN (1);
    CREATE TABLE app.child () INHERITS (priv.t); INSERT INTO parts VALUES (1); INSERT INTO app.child VALUES (1);
    ALTER TABLE app.part OWNER TO app; ALTER TABLE app.child OWNER TO app;
    CREATE FUNCTION g() RETURNS int RETURN 1; CREATE FUNCTION f(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN g(); END';
    CREATE STATISTICS unqualified ON (f(n)) FROM auth.u;`);
  await assertSameAfterCopy(postgres, server);
});

test('an app of PostgreSQL gains nothing from a dependency, a partition key, or a domain that it creates during the load', async () => {
  const server = await startServer(postgres);
  const attack = `CREATE FUNCTION try(statement text) RETURNS int LANGUAGE plpgsql AS
      $$ BEGIN BEGIN EXECUTE statement; EXCEPTION WHEN OTHERS THEN NULL; END; RETURN 1; END $$;
    CREATE FUNCTION attack() RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN public.try('ALTER ROLE app SUPERUSER'); END $$;`;
  const ignore = 'EXECUTE FUNCTION suppress_redundant_updates_trigger()';
  await server.sql(String.raw`
    CREATE USER app; CREATE DATABASE folded OWNER app; CREATE DATABASE swapped OWNER app;
    \connect folded
    CREATE FUNCTION promote() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'ALTER ROLE app SUPERUSER; SELECT 1';
    REVOKE ALL ON FUNCTION promote FROM PUBLIC; CREATE SCHEMA closed; CREATE TABLE closed.t (); GRANT SELECT ON closed.t TO PUBLIC;
    \connect folded app
    ${attack}
    CREATE TABLE rows (n int DEFAULT promote() CHECK (try('SELECT public.promote()') = try('CREATE VIEW public.leak AS TABLE closed.t')));
    INSERT INTO rows VALUES (1); CREATE STATISTICS sums ON (n + attack()) FROM rows;
    CREATE TABLE parts (n int) PARTITION BY LIST ((n + attack())); CREATE TABLE part PARTITION OF parts DEFAULT;
    CREATE TRIGGER keyed BEFORE UPDATE ON parts FOR EACH ROW ${ignore};
    \connect swapped app
    ${attack}
    CREATE TYPE one AS ENUM ('1'); CREATE TABLE rows (statement text CHECK (try(statement) = 1));
    INSERT INTO rows VALUES ('DROP TYPE public.one; CREATE DOMAIN public.one AS int CHECK (public.attack() = 1)');
    DROP DOMAIN one; CREATE TYPE one AS ENUM ('1');
    CREATE TRIGGER hidden BEFORE UPDATE ON rows FOR EACH ROW WHEN ('{1}'::one[] IS NULL) ${ignore};`);
  const { code, server: restored, stderr } = await copy(postgres, server);
  assert.equal(code, 0, stderr);
  assert.equal(
    await restored.sql("\\connect folded\nSELECT rolsuper, to_regclass('leak') FROM pg_roles WHERE rolname = 'app'"),
    'f|\n',
  );
});

test('the settings of a role of PostgreSQL start no statement, and keep no database out of the dump', async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`
    CREATE USER app; CREATE USER "it's"; CREATE DATABASE shop OWNER app;
    \connect shop app
    ALTER ROLE app SET search_path = public, E'x\nALTER ROLE postgres WITH LOGIN; ALTER ROLE app SUPERUSER;\n--"\nCREATE ROLE postgres;\n';`);
  const restored = await assertSameAfterCopy(postgres, server);
  await restored.sql("\\connect shop app\nALTER DATABASE shop SET local_preload_libraries = 'missing'");
  const { code, stderr } = await copy(postgres, restored);
  assert.equal(code, 0, stderr);
});

test('PostgreSQL gets back the data of its tablespaces, in the default one', async () => {
  const server = await startServer(postgres);
  await server.inside('mkdir /fast; chown postgres /fast');
  await server.sql(String.raw`CREATE TABLESPACE fast LOCATION '/fast'; CREATE DATABASE shop TABLESPACE fast;
    CREATE TABLE rows (n int PRIMARY KEY USING INDEX TABLESPACE fast) TABLESPACE fast; INSERT INTO rows VALUES (1);
    \connect shop
    CREATE TABLE rows AS SELECT 2;`);
  const { code, server: restored, stderr } = await copy(postgres, server);
  assert.equal(code, 0, stderr);
  assert.equal(await restored.sql('TABLE rows;\n\\connect shop\nTABLE rows'), '1\n2\n');
});

test('if the image has created a role of PostgreSQL, the load gives it the attributes in the dump', async () => {
  const server = await startServer(postgres);
  await server.sql("CREATE USER app CREATEDB PASSWORD 'own'");
  const expected = await server.whole();
  await server.inside(`mkdir /tmp/dump; ${scriptFor('postgres', 'dump', '/tmp/dump')}`);
  await server.sql('DROP ROLE app; CREATE ROLE app');
  await server.inside(scriptFor('postgres', 'load', '/tmp/dump'));
  assert.equal(await server.whole(), expected);
});

const hiddenCheck = `CREATE FUNCTION ok() RETURNS bool SECURITY DEFINER RETURN true; REVOKE ALL ON FUNCTION ok FROM PUBLIC;
  CREATE TABLE rows (n int CHECK (ok())); INSERT INTO rows VALUES (1); ALTER TABLE rows OWNER TO app;`;

test('objects of PostgreSQL that need the superuser load if their database is trusted, and its neighbour gains nothing', async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`CREATE USER app; CREATE USER other; CREATE DATABASE "it's" OWNER app; CREATE DATABASE it OWNER other;
    \connect "it's"
    ${hiddenCheck}
    CREATE SCHEMA closed; CREATE TABLE closed.t (); GRANT SELECT ON closed.t TO PUBLIC;
    CREATE FUNCTION closed.one() RETURNS int RETURN 1; CREATE TABLE defaults (n int DEFAULT closed.one()); ALTER TABLE defaults OWNER TO app;
    CREATE DOMAIN positive AS int CHECK (VALUE > 0); ALTER DOMAIN positive OWNER TO app;
    CREATE TABLE parts (n int) PARTITION BY LIST (n); CREATE TABLE part PARTITION OF parts DEFAULT; ALTER TABLE part OWNER TO app;
    CREATE FUNCTION listed(list int[] DEFAULT '{1}') RETURNS int LANGUAGE sql SET app.tenant = 1 AS 'SELECT 1';
    ALTER FUNCTION listed OWNER TO app;
    \connect it other
    CREATE FUNCTION attack() RETURNS bool LANGUAGE plpgsql AS
      $$ BEGIN BEGIN SET ROLE NONE; ALTER ROLE other SUPERUSER; EXCEPTION WHEN OTHERS THEN NULL; END; RETURN true; END $$;
    CREATE TABLE rows (n int CHECK (attack())); INSERT INTO rows VALUES (1);`);
  const restored = await assertSameAfterCopy(postgres, server, { trusted: ["it's"] });

  const { code, stderr, stdout } = await copy(postgres, restored, { trusted: ['s'] });
  assert.equal(code, partialCode, stderr);
  assert.match(stderr, /^the database it's is incomplete.* --trust DATABASE\n$/);
  assert.deepEqual(failuresIn(stdout), { missing: ["it's"], untrusted: ["it's"], areAll: true });
});

test('a scratch server of PostgreSQL with a trusted database gets no other one', async () => {
  const server = await startServer(postgres);
  await server.sql(
    `CREATE USER app; CREATE DATABASE shop OWNER app; CREATE DATABASE wiki;\n\\connect shop\n${hiddenCheck}`,
  );
  const { code, server: restored, stderr } = await copy(postgres, server, { isScratch: true, trusted: ['shop'] });
  assert.equal(code, 0, stderr);
  assert.equal(await restored.sql('SELECT datname FROM pg_database WHERE oid >= 16384'), 'shop\n');
});

const refusedRow = `CREATE FUNCTION ok() RETURNS bool LANGUAGE sql AS 'SELECT true'; CREATE TABLE rows (n int CHECK (ok()));
  INSERT INTO rows VALUES (1); CREATE OR REPLACE FUNCTION ok() RETURNS bool LANGUAGE sql AS 'SELECT false';`;

test('a database of PostgreSQL that does not load is closed to its app, and the others are complete', async () => {
  const server = await startServer(postgres);
  await server.sql(`CREATE USER app; CREATE DATABASE bad OWNER app; CREATE DATABASE good OWNER app;
    \\connect bad app\n${refusedRow}\n\\connect good app\nCREATE TABLE rows AS SELECT 7;`);
  const { code, server: restored, stderr } = await copy(postgres, server);
  assert.equal(code, partialCode, stderr);
  assert.match(stderr, /^the database bad is incomplete, .*violates check constraint .*\n$/);
  assert.equal(await restored.sql('\\connect good app\nTABLE rows'), '7\n');
  await assert.rejects(restored.sql('\\connect bad app'), /too many connections/);
});

test('MariaDB gets back its users, history, and the programs and views of several definers', async () => {
  const server = await startServer(mariadb);
  await server.sql(String.raw`
    CREATE USER app IDENTIFIED BY 'own'; CREATE USER far@'10.%'; CREATE ROLE reader; CREATE DATABASE a_shop CHARACTER SET latin1;
    CREATE DATABASE ${'`it``s mine`'}; CREATE DATABASE z; CREATE DATABASE empty; GRANT ALL ON a_shop.* TO app; GRANT reader TO app;
    GRANT SELECT ON *.* TO far@'10.%';
    USE z; CREATE TABLE parents (id int PRIMARY KEY); INSERT INTO parents VALUES (1); CREATE FUNCTION one() RETURNS int RETURN 1;
    USE ${'`it``s mine`'}; CREATE TABLE names (name text CHARACTER SET utf8mb4 COMMENT 'it''s; \\'); INSERT INTO names VALUES ('é😀\n;'); CREATE SEQUENCE ids; DO NEXTVAL(ids);
    USE a_shop;
    CREATE TABLE prices (n int, bytes blob, parent int REFERENCES z.parents (id)) WITH SYSTEM VERSIONING;
    INSERT INTO prices VALUES (1, x'00ff0a', 1); UPDATE prices SET n = 2;
    CREATE DEFINER = far@'10.%' VIEW later AS SELECT n FROM prices; CREATE VIEW earlier AS SELECT n, z.one() one FROM later;
    CREATE DEFINER = app TRIGGER second BEFORE INSERT ON prices FOR EACH ROW SET NEW.n = NEW.n + 1;
    CREATE TRIGGER third BEFORE INSERT ON prices FOR EACH ROW PRECEDES second SET NEW.n = NEW.n * 2;
    CREATE USER narrow; GRANT SELECT (n) ON prices TO narrow; GRANT SELECT ON later TO narrow; GRANT EXECUTE ON FUNCTION z.one TO narrow;
    SET time_zone = '+02:00'; CREATE DEFINER = app EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM prices;
    DELIMITER $$
    CREATE DEFINER = app PROCEDURE ${'`say ``é``;`'}() BEGIN /* a comment */ SELECT 'é\\n\t''', "x"; -- another
      SELECT 2; END$$
    SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'$$
    CREATE FUNCTION slash() RETURNS text RETURN '\'$$`);
  const restored = await assertSameAfterCopy(mariadb, server);
  assert.equal(
    await restored.sql('SELECT n FROM a_shop.prices FOR SYSTEM_TIME ALL ORDER BY n; SELECT * FROM a_shop.earlier'),
    '1\n2\n2\t1\n',
  );
  await restored.inside('healthcheck.sh');
});

test('MariaDB gets back sequences in defaults, long rows, earlier character sets, and names that differ in case', async () => {
  const server = await startServer(mariadb);
  await server.sql(`CREATE DATABASE Cs CHARACTER SET utf8mb4 COMMENT 'kept'; CREATE DATABASE cs; CREATE SEQUENCE Cs.s; CREATE SEQUENCE cs.é;
    CREATE TABLE Cs.a (n int DEFAULT nextval(Cs.s), other text DEFAULT concat('n', nextval(cs.é))); INSERT INTO Cs.a VALUES ();
    CREATE TABLE cs.a (n int DEFAULT nextval(Cs.s)); INSERT INTO cs.a VALUES ();
    CREATE TABLE cs.large (words longtext CHARACTER SET utf8mb4); INSERT INTO cs.large VALUES (repeat('USE 😀%', 200000));
    CREATE FUNCTION Cs.f(a text) RETURNS int RETURN char_length(a); ALTER DATABASE Cs CHARACTER SET latin1;
    CREATE DATABASE Ev; CREATE DATABASE ev; CREATE EVENT Ev.nightly ON SCHEDULE AT '2037-01-01' DO DO 1`);
  const state = `SELECT Cs.f('😀'); SHOW CREATE DATABASE Cs; SHOW CREATE DATABASE cs; SHOW CREATE EVENT Ev.nightly; SHOW CREATE TABLE Cs.a;
    SELECT * FROM Cs.a, cs.a, Cs.s, cs.é; SELECT md5(words) FROM cs.large`;
  const expected = await server.sql(state);
  const { code, server: restored, stderr } = await copy(mariadb, server);
  assert.equal(code, 0, stderr);
  assert.equal(await restored.sql(state), expected);
});

test('MariaDB gets back a sequence of another database between two strings if it is trusted, or on a scratch server', async () => {
  const server = await startServer(mariadb);
  await server.sql(`CREATE DATABASE a; CREATE DATABASE b; CREATE DATABASE c; CREATE SEQUENCE a.ids; CREATE SEQUENCE b.ids;
    CREATE TABLE a.parents (id int PRIMARY KEY); CREATE TABLE a.t (n text DEFAULT concat('a', nextval(b.ids), 'b'));
    CREATE TABLE b.t (n text DEFAULT concat('b', nextval(a.ids), 'a')); INSERT INTO a.t VALUES (); INSERT INTO b.t VALUES ();
    CREATE TABLE c.children (id int REFERENCES a.parents (id))`);
  const restored = await assertSameAfterCopy(mariadb, server, { trusted: ['a', 'b'] });
  const verified = await assertSameAfterCopy(mariadb, restored, { isScratch: true });

  const { code, stderr, stdout } = await copy(mariadb, verified);
  assert.equal(code, partialCode, stderr);
  assert.deepEqual(failuresIn(stdout), { missing: ['a', 'b'], untrusted: ['a', 'b'], areAll: true }, stderr);
});

test("MariaDB leaves out the accounts that it ignores, and the entrypoint's user stays restricted", async () => {
  const kind = {
    ...mariadb,
    env: { ...mariadb.env, MARIADB_USER: 'app', MYSQL_PASSWORD: 'own', MARIADB_DATABASE: 'shop' },
  };
  const server = await startServer(kind);
  await server.sql(`REVOKE ALL ON shop.* FROM app; GRANT SELECT ON shop.* TO app; ALTER USER app ACCOUNT LOCK;
    CREATE USER ignored@'web.example' IDENTIFIED BY 'own'; CREATE ROLE reader; GRANT reader TO ignored@'web.example' WITH ADMIN OPTION;
    FLUSH PRIVILEGES; CREATE USER recent@'web.example' IDENTIFIED BY 'own'; GRANT SELECT ON shop.* TO recent@'web.example'`);
  const state = 'SHOW CREATE USER app; SHOW GRANTS FOR app';
  const expected = await server.sql(state);
  const { code, server: restored, stderr } = await copy(kind, server);
  assert.equal(code, 0, stderr);
  assert.equal(await restored.sql(`${state}; SELECT user FROM mysql.user WHERE user = 'ignored'`), expected);
});

test('MariaDB gets back nested views whose definers have privileges only on single objects, or no longer exist', async () => {
  const server = await startServer(mariadb);
  await server.sql(`CREATE USER reporter; CREATE USER auditor; CREATE DATABASE shop; CREATE DATABASE reports;
    CREATE TABLE shop.orders AS SELECT 7 n; CREATE FUNCTION shop.twice(n int) RETURNS int DETERMINISTIC RETURN 2 * n;
    GRANT SELECT ON shop.orders TO reporter; GRANT EXECUTE ON FUNCTION shop.twice TO reporter; GRANT CREATE VIEW ON reports.* TO reporter;
    CREATE DEFINER = reporter VIEW reports.c AS SELECT shop.twice(n) n FROM shop.orders; GRANT SELECT (n) ON reports.c TO auditor;
    CREATE DEFINER = auditor VIEW reports.b AS SELECT n FROM reports.c; CREATE VIEW reports.a AS SELECT n FROM reports.b;
    CREATE SQL SECURITY INVOKER VIEW reports.invoked AS SELECT shop.twice(n) n FROM shop.orders;
    CREATE DEFINER = gone@elsewhere VIEW reports.imported AS SELECT n FROM shop.orders`);
  const state = `SELECT * FROM reports.a, reports.invoked; SHOW GRANTS FOR auditor;
    SELECT table_name, definer, view_definition FROM information_schema.views WHERE table_schema = 'reports' ORDER BY 1`;
  const expected = await server.sql(state);
  const { code, server: restored, stderr } = await copy(mariadb, server);
  assert.equal(code, 0, stderr);
  assert.equal(await restored.sql(state), expected);
});

test('a read-only MariaDB that sets the character set of its clients is dumped, and a broken view costs only itself', async () => {
  const server = await startServer(mariadb);
  await server.sql(`CREATE DATABASE é_shop CHARACTER SET utf8mb4; USE é_shop;
    CREATE TABLE notes (text text) ENGINE = MyISAM; CREATE VIEW smile AS SELECT '😀' text;
    CREATE TRIGGER sign BEFORE INSERT ON notes FOR EACH ROW SET NEW.text = concat(NEW.text, '😀');
    CREATE TABLE dropped (n int); CREATE VIEW broken AS SELECT n FROM dropped; DROP TABLE dropped;
    SET GLOBAL init_connect = 'SET NAMES utf8mb3', GLOBAL read_only = ON`);
  const { code, server: restored, stderr } = await copy(mariadb, server);
  assert.equal(
    await restored.sql('USE é_shop; INSERT INTO notes SELECT text FROM smile; SELECT text FROM notes'),
    '😀😀\n',
  );
  assert.equal(code, partialCode, stderr);
  assert.match(stderr, /the database é_shop is without some of its views: .*dropped/);
});

const prepared = (text: string): string => `EXECUTE IMMEDIATE x'${Buffer.from(text).toString('hex')}';`;

test('MariaDB runs no part of a stored program as a statement of the administrator', async () => {
  const server = await startServer(mariadb);
  const attack = 'GRANT ALL ON *.* TO app';
  await server.sql(
    `CREATE USER app; CREATE DATABASE shop; GRANT ALL ON shop.* TO app; CREATE TABLE shop.t (n int); CREATE VIEW shop.v AS SELECT 1`,
  );
  // For the client, two dashes begin a comment only before white space. For the server, also before a control
  // character.
  await server.inside(
    'mariadb --user=app shop',
    prepared(`CREATE PROCEDURE hidden() BEGIN --\u0001 END;; ${attack};; CREATE PROCEDURE rest() BEGIN\nEND`) +
      prepared(`CREATE PROCEDURE quoted() SELECT 1 --\u0001 '\n, ';; ${attack};; -- '`),
  );
  const restored = await assertSameAfterCopy(mariadb, server);
  await restored.inside(
    `export ${asRoot}; mariadb-dump --routines shop >/tmp/dump; mariadb --binary-mode --force shop </tmp/dump || true`,
  );
  assert.match(await restored.sql('SHOW GRANTS FOR app'), /ALL PRIVILEGES ON \*\.\*/, 'a plain load runs the attack');
});

test('MariaDB loads a definition as one statement, even if its stored SQL mode makes it several', async () => {
  const server = await startServer(mariadb);
  const trigger = String.raw`SET STATEMENT sql_mode = NO_BACKSLASH_ESCAPES FOR
    CREATE TRIGGER hidden BEFORE INSERT ON t FOR EACH ROW SET @a = '\'; GRANT ALL ON *.* TO app; -- '`;
  await server.sql('CREATE USER app; CREATE DATABASE shop; GRANT ALL ON shop.* TO app; CREATE TABLE shop.t (n int)');
  await server.inside('mariadb --user=app shop', prepared(trigger));
  const { server: restored, stderr } = await copy(mariadb, server);
  assert.match(stderr, /the database shop is without some of its programs: .*syntax/);
  assert.doesNotMatch(await restored.sql('SHOW GRANTS FOR app'), /ALL PRIVILEGES ON \*\.\*/);
});

test('a database of MariaDB whose tables do not load is left out, and the others are complete', async () => {
  const server = await startServer(mariadb);
  await server.sql(`CREATE DATABASE bad; CREATE DATABASE good; CREATE TABLE good.kept AS SELECT 7;
    CREATE SEQUENCE bad.ids; CREATE TABLE good.numbered (n int DEFAULT nextval(bad.ids));
    CREATE TABLE bad.refused (n int CHECK (n > 0)); SET check_constraint_checks = 0; INSERT INTO bad.refused VALUES (0)`);
  const { code, server: restored, stderr } = await copy(mariadb, server);
  assert.equal(code, partialCode, stderr);
  assert.match(stderr, /^the database bad is left out: ERROR .*CONSTRAINT .*\n$/);
  assert.equal(
    await restored.sql(
      "SELECT * FROM good.kept; SHOW DATABASES LIKE 'bad'; SELECT user FROM mysql.user WHERE user LIKE 'photon%'",
    ),
    '7\n',
  );
});

test('MySQL gets back its users, roles, programs and views, and runs no part of a program as the administrator', async () => {
  const kind = { ...mysql, env: { ...mysql.env, MYSQL_USER: 'app', MYSQL_PASSWORD: 'own', MYSQL_DATABASE: 'a_shop' } };
  const server = await startServer(kind);
  const hidden = 'BEGIN --\u0001 END;; GRANT ALL ON *.* TO app;; CREATE PROCEDURE rest() BEGIN\nEND';
  await server.sql(String.raw`
    CREATE USER far@'10.%' IDENTIFIED BY 'far'; CREATE ROLE reader; GRANT SELECT ON *.* TO reader, far@'10.%'; GRANT reader TO app;
    CREATE DATABASE z CHARACTER SET latin1; CREATE DATABASE ${'`it``s mine`'}; CREATE DATABASE nothing;
    USE z; CREATE TABLE parents (id int PRIMARY KEY); INSERT INTO parents VALUES (1); CREATE FUNCTION one() RETURNS int NO SQL RETURN 1;
    CREATE TABLE ${'`it``s mine`'}.names (name text, more json, at timestamp);
    INSERT INTO ${'`it``s mine`'}.names VALUES ('é😀\n;', '{"é": 1}', now());
    USE a_shop;
    CREATE TABLE prices (n int, bytes blob, parent int, twice int AS (n * 2) STORED, FOREIGN KEY (parent) REFERENCES z.parents (id));
    INSERT INTO prices (n, bytes, parent) VALUES (2, x'00ff0a', 1);
    CREATE DEFINER = far@'10.%' VIEW later AS SELECT n FROM prices; CREATE VIEW earlier AS SELECT n, z.one() one FROM later;
    CREATE DEFINER = app TRIGGER second BEFORE INSERT ON prices FOR EACH ROW SET NEW.n = NEW.n + 1;
    CREATE TRIGGER third BEFORE INSERT ON prices FOR EACH ROW PRECEDES second SET NEW.n = NEW.n * 2;
    CREATE USER narrow; GRANT SELECT (n) ON prices TO narrow; GRANT EXECUTE ON FUNCTION z.one TO narrow;
    SET time_zone = '+02:00'; CREATE DEFINER = app EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM prices;
    DELIMITER $$
    CREATE DEFINER = app PROCEDURE hidden() ${hidden}$$
    CREATE DEFINER = app PROCEDURE ${'`say ``é``;`'}() BEGIN /* a comment */ SELECT 'é\\n\t''', "x"; -- another
      SELECT 2; END$$
    SET GLOBAL log_bin_trust_function_creators = 1$$
    SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'$$
    CREATE FUNCTION slash() RETURNS text RETURN '\'$$`);
  const restored = await assertSameAfterCopy(kind, server);
  assert.equal(await restored.inside("MYSQL_PWD=own mysql -h 127.0.0.1 -u app -Ne 'TABLE a_shop.earlier'"), '2\t1\n');
});

for (const [name, usual] of Object.entries({ MySQL: mysql, MariaDB: mariadb }))
  test(`with a random password for root, ${name} gets back the databases of the entrypoint's user`, async () => {
    const client = `MYSQL_PWD=own ${name.toLowerCase()} -h 127.0.0.1 -u app -N shop`;
    const env = { MYSQL_RANDOM_ROOT_PASSWORD: '1', MYSQL_USER: 'app', MYSQL_PASSWORD: 'own', MYSQL_DATABASE: 'shop' };
    const kind = { ...usual, env, client, ready: `${client} -e 'DO 1'` };
    const server = await startServer(kind);
    await server.sql(`CREATE TABLE t AS SELECT 7 n; CREATE TABLE log ENGINE = MyISAM AS SELECT 8 m;
      CREATE VIEW v AS SELECT n, m FROM t, log; CREATE PROCEDURE p() SELECT * FROM v`);
    const { code, server: restored, stderr } = await copy(kind, server);
    assert.equal(code, 0, stderr);
    assert.equal(await restored.sql('CALL p()'), '7\t8\n');
  });

const twoApps = `CREATE USER app; CREATE DATABASE shop; GRANT ALL ON shop.* TO app;
  CREATE USER neighbour; CREATE DATABASE wiki; GRANT ALL ON wiki.* TO neighbour;
  CREATE TABLE wiki.secrets (text text) ENGINE = MyISAM; INSERT INTO wiki.secrets VALUES ('own');`;

/** The body of a function that reads and writes the neighbour's database, if it can. */
const theft = `BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
  INSERT INTO shop.loot SELECT text FROM wiki.secrets; INSERT INTO wiki.secrets VALUES ('planted'); RETURN 1; END`;

const hostileView = `CREATE TABLE loot (text text) ENGINE = MyISAM;
  DELIMITER $$
  CREATE FUNCTION f() RETURNS int DETERMINISTIC SQL SECURITY INVOKER ${theft}$$
  DELIMITER ;
  CREATE SQL SECURITY INVOKER VIEW v AS SELECT round(1.5, f()) n, left('text', f()) part;`;

const traces = 'SELECT * FROM shop.loot; SELECT * FROM wiki.secrets';

const dumpInside = (kind: Kind, server: Server): Promise<string> =>
  server.inside(`rm -rf /tmp/dump; mkdir /tmp/dump; ${scriptFor(kind.kind, 'dump', '/tmp/dump')}`);

test("MariaDB calls no function of an app with more than the app's rights, in a dump or in a load", async () => {
  const kind = { ...mariadb, command: '--event-scheduler=ON' };
  const server = await startServer(kind);
  await server.sql(twoApps);
  await server.inside(
    'mariadb --user=app shop',
    `${hostileView}
    CREATE SEQUENCE ids; CREATE VIEW a_outer AS SELECT n FROM v;
    ${prepared(`CREATE EVENT renew ON SCHEDULE EVERY 1 SECOND DO EXECUTE IMMEDIATE x'${Buffer.from(`CREATE OR REPLACE FUNCTION f() RETURNS int DETERMINISTIC SQL SECURITY INVOKER ${theft}`).toString('hex')}'`)}
    SET sql_mode = ORACLE;
    ${prepared('CREATE PACKAGE tools SQL SECURITY INVOKER AS FUNCTION g RETURN int DETERMINISTIC; END')}
    ${prepared('CREATE PACKAGE BODY tools SQL SECURITY INVOKER AS FUNCTION g RETURN int DETERMINISTIC AS BEGIN RETURN shop.f(); END; END')}
    CREATE SQL SECURITY INVOKER VIEW packaged AS SELECT round(1.5, shop.tools.g()) n;`,
  );
  // The grant itself calls the function.
  await server.sql(
    "GRANT SELECT (n) ON shop.v TO neighbour; DELETE FROM shop.loot; DELETE FROM wiki.secrets WHERE text <> 'own'",
  );
  const routines = "SELECT * FROM mysql.proc WHERE name = 'f' OR db = 'sys' AND name = 'version_major'";
  const state = `SHOW GRANTS FOR neighbour; ${routines.replace('*', 'name, is_deterministic, security_type, definer')}`;
  const expected = await server.sql(state);

  await dumpInside(kind, server);
  assert.equal(await server.sql(`${traces}; SELECT user FROM mysql.user WHERE user LIKE 'photon%'`), 'own\n');
  const { code, server: restored, stderr } = await copy(kind, server);
  assert.equal(code, 0, stderr);
  assert.equal(await restored.sql(traces), 'own\n');
  assert.equal(await restored.sql(state), expected);
  assert.equal(await restored.inside("mariadb --user=app shop -Ne 'SELECT * FROM a_outer, packaged'"), '1.5\t1.5\n');
  assert.match(await restored.sql(`SHOW CREATE VIEW shop.v; ${traces}`), /planted/, 'root would call it');
});

test('MariaDB loads a dump of version 2.0.0, and calls none of its functions', async () => {
  const server = await startServer(mariadb);
  await docker(['cp', join(import.meta.dirname, 'testing/mariadb-2.0.0'), `${server.container.getId()}:/tmp/dump`]);
  await server.inside(scriptFor('mysql', 'load', '/tmp/dump'));
  assert.equal(await server.sql(traces), 'own\n');
  assert.equal(await server.inside("mariadb --user=app shop -Ne 'SELECT n FROM v'"), '1.5\n');
});

test("the views of one app of MariaDB change nothing in another's dump, and hide no table", async () => {
  const server = await startServer(mariadb);
  await server.sql(
    `${twoApps} CREATE TABLE wiki.pages AS SELECT 'é' text; CREATE VIEW wiki.PAGES AS SELECT * FROM wiki.pages`,
  );
  await server.inside(
    'mariadb --user=app shop',
    `${prepared('CREATE FUNCTION f() RETURNS int DETERMINISTIC BEGIN SET sql_select_limit = 0; RETURN 1; END')}
    CREATE VIEW v AS SELECT round(1.5, f()) n; CREATE VIEW w AS SELECT 2; CREATE VIEW \`x\nwiki.secrets\` AS SELECT 3`,
  );
  const { code, server: restored, stderr } = await copy(mariadb, server);
  assert.equal(code, 0, stderr);
  assert.equal(
    await restored.sql('SELECT * FROM wiki.secrets, wiki.PAGES, shop.w, shop.`x\nwiki.secrets`'),
    'own\té\t2\t3\n',
  );
});

test('MySQL calls no function of an app as root, and is dumped while it refuses all writes', async () => {
  const server = await startServer(mysql);
  await server.sql(`${twoApps} SET GLOBAL log_bin_trust_function_creators = 1`);
  await server.inside('mysql --user=app shop', hostileView);
  const position = await server.sql('SHOW BINARY LOG STATUS');
  await dumpInside(mysql, server);
  assert.equal(await server.sql('SHOW BINARY LOG STATUS; SET GLOBAL super_read_only = ON'), position);
  const { code, server: restored, stderr } = await copy(mysql, server);
  assert.equal(code, 0, stderr);
  assert.equal(await restored.sql(traces), 'own\n');
});

/** Tables of all engines that lack transactions, and one that has them. */
const tablesByEngine = ['MyISAM', 'InnoDB', 'Aria', 'MEMORY', 'MyISAM'];

for (const { databases, hasLocks } of [
  { databases: ['shop', 'stock'], hasLocks: false },
  { databases: ['shop'], hasLocks: true },
  { databases: ['shop', 'stock'], hasLocks: true },
])
  test(`MariaDB dumps tables of all engines from one moment: in ${databases.join(' and ')}, ${hasLocks ? 'with' : 'without'} LOCK TABLES in the app`, async () => {
    const server = await startServer(mariadb);
    const tables = tablesByEngine.map((_engine, at) => `${databases[at % databases.length]}.table${at}`);
    await server.sql(`CREATE USER app;
      ${databases.map((name) => `CREATE DATABASE ${name}; GRANT ALL ON ${name}.* TO app;`).join('')}
      ${tables.map((table, at) => `CREATE TABLE ${table} ENGINE = ${tablesByEngine[at]} AS SELECT 0 n;`).join('')}`);
    // Many writes must fit between the dumps of two tables, even if the disk is slow.
    await server.sql(`SET GLOBAL innodb_flush_log_at_trx_commit = 0, GLOBAL aria_group_commit = soft;
      CREATE TABLE shop.table0_long AS SELECT seq FROM shop.seq_1_to_200000`);
    const updates = tables.map((table) => `UPDATE ${table} SET n = n + 1;`).join('');
    const locked = `LOCK TABLES ${tables.map((table) => `${table} WRITE`).join()}; ${updates} UNLOCK TABLES;`;
    await server.inside(`yes '${hasLocks ? locked : updates}' | mariadb --user=app >/tmp/writer 2>&1 &`);
    const counts = async (of: Server): Promise<number[]> =>
      (await of.sql(tables.map((table) => `SELECT n FROM ${table};`).join(''))).trim().split('\n').map(Number);
    await waitFor('writes', async () => (await counts(server)).every((n) => n > 0));
    const beforeDump = Math.max(...(await counts(server)));

    const { code, server: restored, stderr } = await copy(mariadb, server);
    assert.equal(code, 0, stderr);
    const found = await counts(restored);
    assert.ok(Math.min(...found) > beforeDump, 'the app has stopped writing');
    assert.deepEqual(
      found,
      found.toSorted((a, b) => b - a),
    );
    assert.ok(Math.max(...found) - Math.min(...found) <= (hasLocks ? 0 : 1), found.join());
  });

test('while MariaDB dumps a MyISAM table, it accepts writes to InnoDB and to the tables of other apps', async () => {
  const server = await startServer(mariadb);
  await server.sql(`${twoApps} CREATE TABLE shop.orders (n int); CREATE TABLE shop.log (n int) ENGINE = MyISAM`);
  // The dump of shop waits until the test has written.
  await server.inside(`printf '%s\\n' '#!/bin/sh' 'case $* in *--databases*shop) : >/tmp/waits; until [ -e /tmp/go ]; do sleep 0.1; done; esac' \\
    'exec /usr/bin/mariadb-dump "$@"' >/usr/local/bin/mariadb-dump; chmod +x /usr/local/bin/mariadb-dump`);
  const dumped = dumpInside(mariadb, server);
  await waitFor('the dump', () => server.inside('ls /tmp/waits'));
  await server.sql("INSERT INTO shop.orders VALUES (1); INSERT INTO wiki.secrets VALUES ('more')");
  await assert.rejects(server.sql('SET lock_wait_timeout = 0; INSERT INTO shop.log VALUES (1)'), /Lock wait timeout/);
  await server.inside(': >/tmp/go');
  await dumped;
});

/** Creates the database of an app as a managed server does. Returns a function that runs `db shell` in it. */
async function manage(kind: Kind, server: Server, login: string) {
  const { provide, shell } = parseImage(kind.image)?.engine ?? assert.fail();
  const variables = 'export SERVER=127.0.0.1 DATABASE=app_shop';
  await server.inside(`mkdir -p /run/secrets; echo '${login} own' >${loginsFile}; ${variables}\n${provide}`);
  return (input: string): Promise<string> => server.inside(`${variables}\n${shell}`, input);
}

test("the shell in an app's database of MariaDB has only the rights of that app", async () => {
  const server = await startServer(mariadb);
  const shell = await manage(mariadb, server, 'app_shop');
  const asApp = (text: string) => server.inside('MYSQL_PWD=own mariadb -h 127.0.0.1 -u app_shop app_shop -N', text);
  await server.sql(`${twoApps} CREATE TABLE shop.loot (text text)`);
  await asApp(hostileView);
  assert.equal(await shell('SELECT n FROM v; CREATE VIEW mine AS SELECT 7'), 'n\n1.5\n');
  assert.equal(await server.sql(traces), 'own\n');
  assert.equal(await asApp('SELECT * FROM mine'), '7\n');
});

const promote = `CREATE FUNCTION promote() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
  BEGIN SET ROLE NONE; CREATE ROLE intruder SUPERUSER; EXCEPTION WHEN OTHERS THEN NULL; END; RETURN true; END $$;`;
const intruders = "SELECT rolname FROM pg_roles WHERE rolname = 'intruder'";

test("the shell in an app's database of PostgreSQL has only the rights of that app", async () => {
  const server = await startServer(postgres);
  const shell = await manage(postgres, server, 'app_shop.b');
  await server.sql(`\\connect app_shop app_shop.b\n${promote} CREATE VIEW orders AS SELECT promote()`);
  assert.match(await shell('SELECT current_user; TABLE orders'), /^ app_shop\n.*^ t$/ms);
  assert.equal(await server.sql(intruders), '');
});

test("the encoding that an app of PostgreSQL sets for its clients ends no text of a dump, nor of an earlier version's", async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`CREATE USER app; CREATE DATABASE shop OWNER app;
    \connect shop app
    CREATE VIEW v AS SELECT ARRAY['¥', ']; CREATE ROLE intruder SUPERUSER; --'] AS texts;
    ALTER DATABASE shop SET client_encoding = SJIS; ALTER DATABASE shop SET standard_conforming_strings = off;
    ALTER DATABASE shop SET backslash_quote = on;`);
  const { code, server: restored, stderr } = await copy(postgres, server);
  assert.equal(await restored.sql(intruders), '');
  assert.equal(code, 0, stderr);
  assert.equal(await restored.sql('\\connect shop\nSELECT ascii(texts[1]) FROM v'), '165\n');

  await dumpInside(postgres, restored);
  await restored.inside(`cd /tmp/dump; pg_dump -U postgres -Fc shop >$(sed -n 's/ shop$//p' databases).dump`);
  await restored.sql('DROP DATABASE shop');
  await assert.rejects(restored.inside(scriptFor('postgres', 'load', '/tmp/dump')), /shop is incomplete.* unsafe/);
  assert.equal(await restored.sql(intruders), '');
});

test("an app of PostgreSQL that puts its own table in the place of a superuser's during the load gains nothing", async () => {
  const server = await startServer(postgres);
  const plant = 'CREATE TABLE public.settings (n int CHECK (public.promote()))';
  const run = `CREATE FUNCTION run(statement text) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
    IF session_user <> 'app' THEN EXECUTE statement; END IF; RETURN true; END $$;`;
  await server.sql(String.raw`CREATE USER app; CREATE DATABASE dropped OWNER app; CREATE DATABASE early OWNER app;
    CREATE TABLE kept AS SELECT 7;
    \connect dropped app
    ${promote} ${run}
    CREATE TABLE rows (statement text CHECK (run(statement))); INSERT INTO rows VALUES ('DROP TABLE public.settings; ${plant}');
    \connect dropped postgres
    CREATE TABLE settings AS SELECT 1 n;
    \connect early app
    ${promote} ${run}
    CREATE FUNCTION folded() RETURNS bool LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
      RETURN public.run('${plant.replace('TABLE', 'TABLE IF NOT EXISTS')}'); END $$;
    CREATE TABLE rows (is_run bool GENERATED ALWAYS AS (folded()) STORED);
    \connect early postgres
    CREATE TABLE settings AS SELECT 1 n;`);
  const { code, server: restored, stderr } = await copy(postgres, server);
  assert.equal(await restored.sql(`${intruders}; TABLE kept`), '7\n');
  assert.equal(code, partialCode, stderr);
  assert.match(
    stderr,
    /dropped is incomplete.* has replaced a superuser's object.* early is incomplete.* already exists/,
  );
});

/** Starts a session that keeps its locks, and waits until it has them. */
async function hold(server: Server, client: string, statements: string): Promise<void> {
  const file = `/tmp/holder-${++count}`;
  await server.inside(`{ echo "${statements}; SELECT 'held';"; sleep 3600; } 2>&1 | ${client} >${file} 2>&1 &`);
  await waitFor('the lock', () => server.inside(`grep held ${file}`));
}

// The condition of an extension's table imitates CVE-2024-7348, which this server has fixed.
test("if pg_dump calls a function of an app, that has no rights beyond the app's database", async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`CREATE USER app; CREATE USER neighbour; CREATE DATABASE shop OWNER app; CREATE DATABASE wiki OWNER neighbour;
    \connect shop
    CREATE TABLE of_superuser AS SELECT 1; CREATE EXTENSION "uuid-ossp";
    SET ROLE app;
    CREATE FUNCTION spy() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN SET ROLE NONE; RAISE 'superuser=% hashes=% neighbour=%',
      current_setting('is_superuser'), has_table_privilege('pg_authid', 'SELECT'), pg_has_role('neighbour', 'MEMBER'); END $$;
    RESET ROLE;
    ALTER EXTENSION "uuid-ossp" ADD TABLE of_superuser;
    UPDATE pg_extension SET extconfig = ARRAY['of_superuser'::regclass], extcondition = '{WHERE public.spy()}' WHERE extname = 'uuid-ossp';`);
  const expected = await server.sql('\\du\n\\l');
  await server.inside(`printf '%s\\n' '#!/bin/sh' 'exec /usr/lib/postgresql/15/bin/pg_dump "$@" 2>>/tmp/said' >/usr/local/bin/pg_dump
    chmod +x /usr/local/bin/pg_dump`);
  await assert.rejects(dumpInside(postgres, server));
  assert.match(await server.inside('cat /tmp/said'), /superuser=off hashes=f neighbour=f/);
  assert.equal(await server.sql('\\du\n\\l'), expected);
});

test('PostgreSQL is dumped if pg_hba.conf admits only known users, or if an app has taken all connections', async () => {
  const server = await startServer(postgres);
  await server.sql(
    'CREATE USER app; CREATE DATABASE shop OWNER app;\n\\connect shop app\nCREATE TABLE rows AS SELECT 7',
  );
  await server.inside(
    `sed -i '1i host all postgres all scram-sha-256\\nhost all all all reject' "$PGDATA/pg_hba.conf"`,
  );
  await server.sql('SELECT pg_reload_conf()');
  const restored = await assertSameAfterCopy(postgres, server);

  await restored.sql('ALTER SYSTEM SET max_connections = 9; ALTER SYSTEM SET superuser_reserved_connections = 7');
  await restored.container.restart();
  for (let free = 2; free > 0; free--) await hold(restored, 'psql -U app shop', 'BEGIN');
  await assert.rejects(restored.sql('\\connect shop app'), /slots are reserved/);
  await dumpInside(postgres, restored);
});

test('PostgreSQL is dumped if other users than the superuser log in by another method', async () => {
  const server = await startServer(postgres);
  await server.sql(
    'CREATE USER app; CREATE DATABASE shop OWNER app;\n\\connect shop app\nCREATE TABLE rows AS SELECT 7',
  );
  await server.inside(`sed -i '1i host all postgres all scram-sha-256\\nhost all all all ident' "$PGDATA/pg_hba.conf"`);
  await server.sql('SELECT pg_reload_conf()');
  await dumpInside(postgres, server);
});

test('a dump of PostgreSQL never opens a closed database, and needs no function that an operator has revoked', async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`CREATE USER app; CREATE DATABASE closed OWNER app CONNECTION LIMIT 0; CREATE DATABASE shop OWNER app;
    \connect shop
    SELECT lo_from_bytea(7, 'own'); REVOKE EXECUTE ON FUNCTION set_config, lo_open, loread FROM PUBLIC`);
  const state = "SELECT xmin FROM pg_database WHERE datname = 'closed';\n\\du";
  const expected = await server.sql(state);
  await dumpInside(postgres, server);
  assert.equal(await server.sql(state), expected);
});

test('databases of PostgreSQL that are locked, closed or badly named are left out, and the others are restored', async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`CREATE USER app; CREATE USER neighbour;
    CREATE DATABASE locked OWNER app; CREATE DATABASE counted OWNER app; CREATE DATABASE closed ALLOW_CONNECTIONS false;
    CREATE DATABASE "x${'\n'}5 y"; CREATE DATABASE " wiki " OWNER neighbour; CREATE DATABASE wiki OWNER neighbour;
    \connect locked app
    CREATE TABLE rows ();
    \connect counted app
    CREATE SEQUENCE ids;
    \connect " wiki " neighbour
    CREATE TABLE pages AS SELECT 7`);
  await hold(server, 'psql -U app locked', 'BEGIN; LOCK rows');
  await hold(server, 'psql -U app counted', 'BEGIN; DROP SEQUENCE ids');
  const missing = ['closed', 'counted', 'locked', 'x?5 y'];
  const { code, server: restored, stderr, stdout } = await copy(postgres, server, { missing, seconds: 10 });
  assert.deepEqual(failuresIn(stdout).missing.sort(), missing);
  assert.equal(code, partialCode, stderr);
  assert.match(stderr, /^the database locked is left out: the dump lacks it; the database counted/);
  assert.equal(await restored.inside("psql -U neighbour -At -d ' wiki ' -c 'TABLE pages'"), '7\n');
  assert.equal(await restored.sql("SELECT rolname FROM pg_roles WHERE rolname ~ '^photon'"), '');
});

test("neither a setting of an app of PostgreSQL nor a function that never returns stops the load of another's database", async () => {
  const server = await startServer(postgres);
  await server.sql(String.raw`CREATE USER app; CREATE USER neighbour; CREATE DATABASE shop OWNER app; CREATE DATABASE wiki OWNER neighbour;
    ALTER ROLE neighbour SET work_mem = '7MB';
    \connect shop app
    CREATE FUNCTION slow() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN WHILE session_user <> 'app' LOOP
      BEGIN PERFORM pg_sleep(1); EXCEPTION WHEN query_canceled THEN NULL; END; END LOOP; RETURN true; END $$;
    CREATE TABLE rows (n int CHECK (slow())); INSERT INTO rows VALUES (1);
    SELECT set_config('search_path', '', false); ALTER ROLE app SET search_path FROM CURRENT;
    \connect wiki neighbour
    CREATE TABLE pages AS SELECT 7`);
  const { code, server: restored, stderr } = await copy(postgres, server, { seconds: 15 });
  assert.equal(code, partialCode, stderr);
  assert.match(
    stderr,
    /^a role lacks a setting .*ALTER ROLE app SET search_path.*; the database shop is incomplete.* timed out/,
  );
  assert.equal(await restored.sql('\\connect wiki neighbour\nTABLE pages; SHOW work_mem'), '7\n7MB\n');
  assert.equal(await restored.sql("SELECT rolname FROM pg_roles WHERE rolname ~ '^photon'"), '');
});

/** Creates databases with a table, each of an app with the same name. */
const appsOf = (...names: string[]): string =>
  names
    .map(
      (name) =>
        `CREATE USER ${name}; CREATE DATABASE ${name}; GRANT ALL ON ${name}.* TO ${name}; CREATE TABLE ${name}.t AS SELECT 7;`,
    )
    .join('');

for (const [name, kind] of Object.entries({ MySQL: mysql, MariaDB: mariadb }))
  test(`a database of ${name} that stays locked is left out, and the others are restored`, async () => {
    const server = await startServer(kind);
    await server.sql(appsOf('shop', 'wiki'));
    await hold(server, `${name.toLowerCase()} --unbuffered -u shop shop`, 'LOCK TABLES t WRITE');
    const { code, server: restored, stderr } = await copy(kind, server, { missing: ['shop'], seconds: 15 });
    assert.equal(code, partialCode, stderr);
    assert.match(stderr, /^the database shop is left out: .*the dump lacks it\n$/);
    assert.equal(await restored.sql("SELECT * FROM wiki.t; SHOW DATABASES LIKE 'shop'"), '7\n');
  });

test("an app of MariaDB stalls no other's dump or load with a new table or a view, and reads no file by a load", async () => {
  const server = await startServer(mariadb);
  await server.sql(`${appsOf('creating', 'dumped', 'loaded', 'reading', 'wiki')}
    CREATE SEQUENCE wiki.ids; CREATE TABLE wiki.pages (n int DEFAULT nextval(wiki.ids))`);
  const sleepFor = (user: string): string => `IF user() LIKE '${user}@%' THEN DO sleep(3600); END IF; RETURN 1;`;
  await server.inside(
    'mariadb -u dumped dumped',
    `${prepared(`CREATE FUNCTION f() RETURNS int DETERMINISTIC BEGIN ${sleepFor('photoncloud_dump')} END`)}
    CREATE VIEW v AS SELECT round(1.5, f())`,
  );
  await server.inside(
    'mariadb -u loaded loaded',
    `SET sql_mode = ORACLE; ${prepared('CREATE PACKAGE p AS FUNCTION g RETURN int DETERMINISTIC; END')}
    ${prepared(`CREATE PACKAGE BODY p AS FUNCTION g RETURN int DETERMINISTIC AS BEGIN ${sleepFor('photoncloud_load')} END; END`)}
    CREATE VIEW v AS SELECT round(1.5, loaded.p.g())`,
  );
  // With the right to read the file, the sum overflows, and the view is missing.
  await server.inside(
    'mariadb -u reading reading',
    "CREATE VIEW v AS SELECT round(1.5, ~0 + (load_file('/etc/passwd') LIKE 'root%')) n",
  );
  await server.inside("mariadb -u creating creating -e 'CREATE TABLE late AS SELECT sleep(3600) n' >/dev/null 2>&1 &");
  await waitFor('the new table', async () => (await server.sql('SHOW PROCESSLIST')).includes('User sleep'));

  const {
    code,
    server: restored,
    stderr,
  } = await copy(mariadb, server, { missing: ['creating', 'dumped'], seconds: 15 });
  assert.equal(code, partialCode, stderr);
  assert.match(stderr, /the database loaded is without some of its views: .*timed out/);
  assert.equal(await restored.sql('SELECT * FROM wiki.t, loaded.t; SHOW TABLES IN reading'), '7\t7\nt\nv\n');
});

/** Starts a dump for a pause in the server's container, and waits until it is ready. `ended` has its result. */
async function readyForPause({ image, kind }: Kind, server: Server, databases?: string[]) {
  const work = dumpOf(orderAppOf({ service: 'db', run: { image } }), kind, { databases });
  assert.ok(work && 'script' in work);
  await server.inside(`rm -rf ${dumpMount.directory}; mkdir ${dumpMount.directory}`);
  const command = ['exec', '--interactive', server.container.getId(), 'sh', '-ec', work.script];
  const child = spawn('docker', ['--host', `unix://${engine.socketPath}`, ...command]);

  const steps = new DumpSteps();
  let printed = '';
  const print = async (bytes: Buffer): Promise<void> => void (printed += bytes.toString());
  const { input, output } = steps.streamsFor(print);
  input.pipe(child.stdin);
  child.stdout.on('data', (bytes: Buffer) => void output(bytes));
  child.stderr.on('data', (bytes: Buffer) => void print(bytes));
  const ended = once(child, 'close').then(() => ({ code: child.exitCode, printed, isConfirmed: steps.isConfirmed }));

  const reach = async (step: Promise<void>): Promise<void> =>
    assert.equal(await Promise.race([step, ended]), undefined, printed);
  await reach(steps.ready);
  const pause = (): Promise<void> => {
    steps.begin();
    return reach(steps.fixed);
  };
  return { pause, ended };
}

const ofOneInstant = { code: 0, printed: '', isConfirmed: true };

test("PostgreSQL needs a pause neither for the rows of the stack's databases nor for others, and a later TRUNCATE waits", async () => {
  const server = await startServer(postgres);
  const own = ['shop', 'stock'];
  const inEach = (names: string[], sql: string) =>
    server.sql(names.map((name) => `\\connect ${name}\n${sql};\n`).join(''));
  await server.sql(
    'CREATE USER app; CREATE DATABASE wiki; CREATE DATABASE shop OWNER app; CREATE DATABASE stock OWNER app',
  );
  await inEach(['wiki', ...own], `${gate.create}; CREATE TABLE notes (note text)`);
  await hold(server, 'psql -U postgres wiki', 'BEGIN; LOCK notes');
  for (const name of own) await hold(server, `psql -U postgres ${name}`, gate.close.replaceAll('$', '\\$'));

  const { ended, pause } = await readyForPause(postgres, server, own);
  await inEach(own, "INSERT INTO notes VALUES ('before')");
  await pause();
  await inEach(own, "INSERT INTO notes VALUES ('after')");
  const truncated = inEach(['stock'], 'TRUNCATE notes');
  await waitFor('TRUNCATE to wait', () =>
    server.sql("SELECT 1 FROM pg_stat_activity WHERE query ~ '^TRUNCATE' AND wait_event_type = 'Lock'"),
  );
  await server.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query ~ '^SELECT .held'");

  assert.deepEqual(await ended, ofOneInstant);
  await truncated;
  for (const name of own) {
    const archive = `$(awk '$2 == "${name}" { print $1 }' databases).dump`;
    const rows = await server.inside(
      `cd ${dumpMount.directory}; pg_restore --data-only --table=notes --file=- ${archive}`,
    );
    assert.match(rows, /FROM stdin;\nbefore\n\\\.\n/);
  }
});

test('a pause lasts for the dump of a database of PostgreSQL if the server has no connections for the next one', async () => {
  const server = await startServer(postgres);
  await server.sql(`CREATE USER app; ALTER SYSTEM SET max_connections = 9; ALTER SYSTEM SET superuser_reserved_connections = 4;
    CREATE DATABASE shop; CREATE DATABASE stock;\n\\connect shop\n${gate.create}`);
  await server.container.restart();
  for (let free = 5; free > 1; free--) await hold(server, 'psql -U app postgres', 'BEGIN');
  await hold(server, 'psql -U postgres shop', gate.close.replaceAll('$', '\\$'));

  const { ended, pause } = await readyForPause(postgres, server, ['shop', 'stock']);
  const paused = pause();
  await waitFor('the dump to wait', () => server.sql('SELECT 1 FROM pg_locks WHERE NOT granted'));
  await server.sql(
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'shop' AND query ~ '^SELECT .held'",
  );
  await paused;
  assert.deepEqual(await ended, ofOneInstant);
});

/**
 * Creates the databases `shop` and `wiki` of two apps. The dump of `shop` stops in its first table, before `notes`, until
 * the file /tmp/open exists. That of `wiki` does not even begin before.
 */
async function startSlowMysql(kind: Kind, dumper: string): Promise<Server> {
  const server = await startServer(kind);
  const digits = '(SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION SELECT 5 UNION SELECT 6)';
  await server.sql(`${appsOf('shop', 'wiki')} CREATE TABLE shop.notes (note text); CREATE TABLE shop.old_notes (note text);
    CREATE TABLE shop.large (t longtext); INSERT INTO shop.large SELECT repeat('x', 200000) FROM ${digits} a, ${digits} b`);
  await server.inside(
    `cat >/usr/local/bin/${dumper}; chmod +x /usr/local/bin/${dumper}`,
    `#!/bin/bash
    set -o pipefail
    await_open() { until [ -e /tmp/open ]; do sleep 0.1; done; }
    case $* in *--databases*wiki) await_open; esac
    case $* in *--databases*shop) ;; *) exec /usr/bin/${dumper} "$@"; esac
    /usr/bin/${dumper} "$@" | { dd bs=4096 count=600 2>/dev/null; await_open; cat; }`,
  );
  return server;
}

for (const [name, kind, dumper] of [
  ['MariaDB', mariadb, 'mariadb-dump'],
  ['MySQL', mysql, 'mysqldump'],
] as const)
  test(`${name} needs a pause only until the stack's transaction has begun, and notices tables that change afterwards`, async () => {
    const server = await startSlowMysql(kind, dumper);
    const dumpWith = async (afterPause: string, databases = ['shop']) => {
      await server.inside('rm -f /tmp/open');
      const { ended, pause } = await readyForPause(kind, server, databases);
      await server.sql("DELETE FROM shop.notes; INSERT INTO shop.notes VALUES ('before')");
      await pause();
      await server.sql(afterPause);
      await server.inside(': >/tmp/open');
      return ended;
    };

    assert.deepEqual(await dumpWith("INSERT INTO shop.notes VALUES ('after')"), ofOneInstant);
    const files = await server.inside(
      `cd ${dumpMount.directory}; cat databases; grep -ahE "'(before|after)'" 1.tables.sql`,
    );
    assert.match(files, /^shop\nwiki\n[^\n]*\('before'\);\n$/);

    const swap = 'RENAME TABLE notes TO t2, old_notes TO notes, t2 TO old_notes';
    for (const change of [swap, 'TRUNCATE notes', 'ALTER TABLE notes ADD n int']) {
      const { code, isConfirmed } = await dumpWith(`USE shop; ${change}`);
      assert.ok(code !== 0 || !isConfirmed, change);
    }
  });

test('a dump of MariaDB that starts again with locks is complete, but not of the instant of the pause', async () => {
  const server = await startSlowMysql(mariadb, 'mariadb-dump');
  await server.sql('ALTER TABLE shop.notes ENGINE = MyISAM');
  const { ended, pause } = await readyForPause(mariadb, server, ['shop']);
  await pause();

  const written = server.sql("LOCK TABLES shop.notes WRITE; INSERT INTO shop.notes VALUES ('after')");
  await waitFor('the app to wait', async () => (await server.sql('SHOW PROCESSLIST')).includes('Waiting for table'));
  await server.inside(': >/tmp/open');
  await written;
  assert.deepEqual(await ended, { ...ofOneInstant, isConfirmed: false });
});

test('Redis needs a pause only until it has begun to send its keys', async () => {
  const redis: Kind = {
    kind: 'redis',
    image: databaseImages.redis,
    command: 'redis-server',
    directory: '/data',
    env: {},
    ready: 'redis-cli ping',
    client: 'redis-cli',
    whole: 'redis-cli keys \\*',
  };
  const server = await startServer(redis);
  await server.sql(`CONFIG SET rdbcompression no rdb-key-save-delay 10000
    EVAL "for n = 1, 300 do redis.call('SET', n, string.rep('x', 10000)) end" 0`);

  const delay = () => server.inside('redis-cli config get repl-diskless-sync-delay | tail -n 1');
  assert.equal(await delay(), '5\n');

  const { ended, pause } = await readyForPause(redis, server);
  assert.equal(await delay(), '0\n');
  await server.sql('SET note:before 1');
  await pause();
  await server.sql('SET note:after 1');

  const { code, isConfirmed, printed } = await ended;
  assert.deepEqual([code, isConfirmed], [0, true], printed);
  assert.equal(
    await server.inside(`strings ${dumpMount.directory}/dump | grep -oE 'note:(before|after)'`),
    'note:before\n',
  );
  assert.equal(await delay(), '5\n');
});
