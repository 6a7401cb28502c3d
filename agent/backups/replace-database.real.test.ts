// The scripts that replace one database of a running server by one of a dump, with real servers in containers.
// Directories take the place of restic's snapshots. Needs root.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { appendFile, copyFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { after, before, test } from 'node:test';
import { dumpMount, dumpOf, orderAppOf, replacementOf, unloadedCode, type Work } from '#plan/backups/dumps.ts';
import { loginsFile, parseImage } from '#plan/databases/engines.ts';
import type { Output } from '#testing/cluster.ts';
import { databaseImages, databaseImport } from '#testing/database-images.ts';
import { type DockerEngineHandle, startPrivateDocker } from '#testing/dockerd.ts';
import { waitFor } from '#testing/scratch.ts';
import { findPart } from './replace-database.ts';

const kinds = { postgres: 'postgres', mariadb: 'mysql', redis: 'redis' } as const;
type Image = keyof typeof kinds;

let docker: DockerEngineHandle;
let root: string;
let count = 0;

function tryDocker(args: string[], input: string | Readable = ''): Promise<Output> {
  return new Promise((resolve) => {
    const { stdin } = execFile('docker', ['--host', `unix://${docker.socketPath}`, ...args], (error, stdout, stderr) =>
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
  docker = await startPrivateDocker();
  root = await mkdtemp(join(tmpdir(), 'replace-database-'));
  for (const { args, input } of (['postgres', 'mariadb', 'redis'] as const).map(databaseImport))
    await must(tryDocker(args, input));
});
after(async () => {
  await docker?.stop();
  await rm(root, { recursive: true, force: true });
});

function scriptOf(work: Work | undefined): string {
  assert.ok(work && 'script' in work);
  return work.script;
}

/** A server as `db create` runs it. */
class Server {
  readonly #name = `server-${++count}`;
  readonly #image: Image;
  readonly #engine;

  constructor(image: Image) {
    this.#image = image;
    this.#engine = parseImage(databaseImages[image])?.engine ?? assert.fail();
  }

  #run(options: string[], script: string, volume = this.#name): Promise<Output> {
    const { adminVariable, dataPath } = this.#engine;
    const common = [`--env=${adminVariable}=secret`, `--volume=${volume}:${dataPath(15)}`, '--entrypoint=sh'];
    const command = ['-ec', script, 'sh', 'sh', '-ec', this.#engine.start];
    return tryDocker(['run', '--rm', ...options, ...common, databaseImages[this.#image], ...command]);
  }

  #beside(script: string, ...options: string[]): Promise<Output> {
    return this.#run([`--network=container:${this.#name}`, ...options], script);
  }

  async start(): Promise<this> {
    const script = `${writeLogin('app')}\n${this.#engine.start}`;
    await must(this.#run(['--detach', `--name=${this.#name}`, '--network=none'], script));
    await waitFor('the server responds', async () => (await this.#beside(this.#engine.check)).code === 0);
    return this;
  }

  async crash(): Promise<void> {
    await must(tryDocker(['rm', '--force', this.#name]));
  }

  /** Creates a database as its job does. */
  async provide(database: string): Promise<void> {
    const login = writeLogin(this.#engine.hasTwoUsers ? `${database}.a` : database);
    await this.shell(`${login}\nSERVER=127.0.0.1 DATABASE=${database}\n${this.#engine.provide}`);
  }

  shell(script: string): Promise<string> {
    return must(this.#beside(script));
  }

  /** Runs statements as the app of a database, or as the administrator. */
  query(database: string, statements: string, user: 'app' | 'admin' = 'app'): Promise<string> {
    const isApp = user === 'app';
    const password = isApp ? 'abc' : 'secret';
    const client = {
      postgres: `PGPASSWORD=${password} psql -h 127.0.0.1 -Atq -v ON_ERROR_STOP=1 -U ${isApp ? `${database}.a` : 'postgres'} ${database}`,
      mariadb: `MYSQL_PWD=${password} mariadb -h 127.0.0.1 -N -u ${isApp ? database : 'root'} ${database}`,
      redis: `REDISCLI_AUTH=${password} redis-cli --user ${isApp ? 'app' : 'default'} -n ${database}`,
    }[this.#image];
    return this.shell(`${client} <<'END'\n${statements}\nEND`);
  }

  /** Returns the directory of a new dump. */
  async dump(): Promise<string> {
    const directory = await mkdtemp(join(root, 'dump-'));
    const app = orderAppOf({ service: 'db', run: { image: databaseImages[this.#image] } });
    const script = scriptOf(dumpOf(app, kinds[this.#image]));
    await must(this.#beside(script, `--volume=${directory}:${dumpMount.directory}`));
    return directory;
  }

  /** Does what the task `replace` does. */
  async replace(dump: string, original: string, name: string, kept = `before_${name}`): Promise<Output> {
    const kind = kinds[this.#image];
    const part = (await findPart(kind, original, (file) => readFile(join(dump, file), 'utf8'))) ?? assert.fail();
    const directory = await mkdtemp(join(root, 'part-'));
    for (const file of part.files) await copyFile(join(dump, file), join(directory, file)).catch(() => undefined);
    for (const [file, text] of Object.entries(part.texts)) await writeFile(join(directory, file), text);

    const mount = `--volume=${directory}:${dumpMount.directory}`;
    const scripts = replacementOf(kind, {}, { name, original, kept_as: kept }, { entry: part.entry });
    if (scripts?.extract) {
      const extracted = await this.#run(['--network=none', mount], scriptOf(scripts.extract), `scratch-${++count}`);
      if (extracted.code !== 0) return extracted;
    }
    return this.#beside(scriptOf(scripts?.replace), mount);
  }
}

const writeLogin = (user: string): string => `mkdir -p /run/secrets; echo '${user} abc' >${loginsFile}`;

const definitions = {
  postgres: `CREATE TABLE orders (id serial PRIMARY KEY, item text); CREATE TABLE log (id int REFERENCES orders);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO log VALUES (NEW.id); RETURN NEW; END';
    CREATE TRIGGER noted AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION note();
    CREATE FUNCTION shout(text) RETURNS text LANGUAGE sql AS 'SELECT upper($1)';`,
  mariadb: `CREATE SEQUENCE ids NOCACHE; CREATE TABLE orders (id int PRIMARY KEY DEFAULT nextval(ids), item text);
    CREATE TABLE log (id int, CONSTRAINT logged FOREIGN KEY (id) REFERENCES orders (id));
    CREATE TRIGGER noted AFTER INSERT ON orders FOR EACH ROW INSERT INTO log VALUES (NEW.id);
    CREATE FUNCTION shout(word text) RETURNS text DETERMINISTIC RETURN upper(word);`,
};
const views = `CREATE VIEW z_logged AS SELECT id, item FROM orders JOIN log USING (id);
  CREATE VIEW a_items AS SELECT concat(id, shout(item)) AS line FROM z_logged;`;
const order = (item: string): string => `INSERT INTO orders (item) VALUES ('${item}');`;
const items = 'SELECT line FROM a_items ORDER BY line;';

for (const image of ['postgres', 'mariadb'] as const)
  test(`${image}: one database of a dump replaces one of a running server`, async (t) => {
    const server = await new Server(image).start();
    t.after(() => server.crash());
    for (const database of ['app_shop_db', 'app_wiki_db']) await server.provide(database);
    await server.query('app_shop_db', `${definitions[image]} ${views} ${order('tea')}`);
    await server.query('app_wiki_db', "CREATE TABLE pages (title text); INSERT INTO pages VALUES ('old');");
    const dump = await server.dump();
    await server.query('app_shop_db', `${order('milk')} CREATE TABLE later (id int);`);
    await server.query('app_wiki_db', "INSERT INTO pages VALUES ('new');");

    await t.test('a dump that does not load changes nothing', async () => {
      const broken = await server.dump();
      const read = (file: string): Promise<string> => readFile(join(broken, file), 'utf8');
      const file = join(broken, (await findPart(kinds[image], 'app_shop_db', read))?.files[0] ?? assert.fail());
      if (image === 'mariadb') await appendFile(file, 'DELETE FROM app_wiki_db.pages;\n');
      else await writeFile(file, 'no archive');

      const { code, stderr } = await server.replace(broken, 'app_shop_db', 'app_shop_db', 'before_broken');
      // PostgreSQL's dump already fails on the scratch server.
      assert.equal(code, image === 'mariadb' ? unloadedCode : 1);
      assert.match(stderr, image === 'mariadb' ? /DELETE command denied/ : /valid archive/);
      assert.equal(/--trust/.test(stderr), image === 'postgres');
      assert.equal(await server.query('app_shop_db', items), '1TEA\n2MILK');
    });

    if (image === 'mariadb')
      await t.test('a hostile dump reads no file, and leaves nothing that runs with more rights', async () => {
        for (const [statement, refusal] of [
          ["LOAD DATA LOCAL INFILE '/proc/self/environ' INTO TABLE orders (item)", /ERROR 4166/],
          ["CREATE TABLE before_hostile.photoncloud_definitions SELECT 'DO 1' statements", /CREATE command denied/],
          ['CREATE EVENT later ON SCHEDULE EVERY 1 SECOND DO DO 1', /Access denied/],
        ] as const) {
          const hostile = await server.dump();
          const part = await findPart('mysql', 'app_shop_db', (file) => readFile(join(hostile, file), 'utf8'));
          await appendFile(join(hostile, part?.files[0] ?? assert.fail()), `${statement};\n`);
          assert.match((await server.replace(hostile, 'app_shop_db', 'app_shop_db', 'before_hostile')).stderr, refusal);
        }
        assert.doesNotMatch(await server.query('app_shop_db', 'SHOW DATABASES', 'admin'), /before_/);
      });

    await t.test('in place, the previous data and the other databases stay, even after a repetition', async () => {
      for (let run = 0; run < 2; run++) await must(server.replace(dump, 'app_shop_db', 'app_shop_db'));
      const statements = `${order('rice')} CREATE TABLE later (id int); ${items}`;
      assert.equal(await server.query('app_shop_db', statements), '1TEA\n2RICE');
      assert.equal(
        await server.query('before_app_shop_db', 'SELECT item FROM orders ORDER BY id', 'admin'),
        'tea\nmilk',
      );
      assert.equal(await server.query('app_wiki_db', 'SELECT title FROM pages ORDER BY title'), 'new\nold');
      if (image === 'mariadb')
        assert.match(
          await server.query('before_app_shop_db', 'SELECT * FROM photoncloud_definitions', 'admin'),
          /TRIGGER/,
        );
    });

    await t.test('in another server and under another name, its own app owns it', async (copying) => {
      const copy = await new Server(image).start();
      copying.after(() => copy.crash());
      await copy.provide('app_copy_db');
      await must(copy.replace(dump, 'app_shop_db', 'app_copy_db'));
      const statements = `${order('salt')} ALTER TABLE orders ADD note text; ${items}`;
      assert.equal(await copy.query('app_copy_db', statements), '1TEA\n2SALT');
      const list =
        image === 'mariadb' ? 'SHOW DATABASES; SELECT user FROM mysql.user' : 'TABLE pg_database; TABLE pg_roles';
      assert.doesNotMatch(await copy.query('app_copy_db', list, 'admin'), /shop|wiki|photoncloud/);
    });
  });

test('redis: a dump replaces the data of a running server, which keeps it through a crash', async () => {
  const server = await new Server('redis').start();
  await server.query('0', 'SET item tea\nSELECT 3\nSET page old');
  const dump = await server.dump();
  await server.query('0', 'SET item milk\nSET later yes');

  for (let run = 0; run < 2; run++) await must(server.replace(dump, 'app_cache', 'app_cache'));
  assert.equal(await server.query('0', 'GET item\nEXISTS later\nSET next rice'), 'tea\n0\nOK');
  assert.match(await server.shell('strings /data/before_app_cache.rdb'), /milk/);

  await server.crash();
  await server.start();
  assert.equal(await server.query('0', 'GET item\nEXISTS later\nSELECT 3\nGET page'), 'tea\n0\nOK\nold');
});

test('redis: a dump that does not load leaves the data unchanged, and the exit code says so', async () => {
  const server = await new Server('redis').start();
  await server.query('0', 'SET item tea');
  const directory = await mkdtemp(join(root, 'dump-'));
  await writeFile(join(directory, dumpMount.file), 'damaged');

  assert.equal((await server.replace(directory, 'app_cache', 'app_cache')).code, unloadedCode);
  assert.equal(await server.query('0', 'GET item'), 'tea');
  assert.doesNotMatch(await server.shell('ls /data'), /before_/);
});
