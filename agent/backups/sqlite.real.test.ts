// The scripts for SQLite in their sandbox, with this machine's sqlite3. e2e/machines/backups/dumps.real.test.ts has a
// whole backup.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { isUncheckable, sqlite, sqlitePath } from '#plan/backups/scripts/sqlite.ts';
import { runOnEach, type Shown } from './sandbox.ts';
import { copyTogether, type SqliteCopies } from './sqlite.ts';

const root = mkdtempSync(join(tmpdir(), 'photoncloud-sqlite-'));
const sh = (script: string): string => execFileSync('sh', ['-ec', script], { cwd: root, encoding: 'utf8' });
const sql = (file: string, text: string): string =>
  execFileSync('sqlite3', [join(root, file), text], { encoding: 'utf8' }).trim();

function shownAt(path: string, name: string): Shown {
  const real = join(root, name);
  return { path, open: (use) => use({ real, held: real }) };
}

const pathsOf = (files: string[]): string[] => files.map((file) => `/volumes/data/${file}`);

const sandboxOf = (volume: string, signal = new AbortController().signal) => ({
  shown: [shownAt('/volumes/data', volume), shownAt(sqlitePath, 'copies')],
  signal,
});

async function run(script: string, volume: string, files: string[], signal?: AbortSignal): Promise<string[]> {
  return (await runOnEach(script, pathsOf(files), sandboxOf(volume, signal))).map(({ error }) => error);
}

const copy = (volume: string, files: string[]): Promise<SqliteCopies> =>
  copyTogether(pathsOf(files), sandboxOf(volume));

const whole: SqliteCopies = { failures: [], whyApart: undefined };

before(() => {
  for (const name of ['live', 'copies', 'restored', 'stored']) mkdirSync(join(root, name));
  sql('live/resting', 'CREATE TABLE rows (n)');
  sql('stored/upload', 'PRAGMA journal_mode = WAL; CREATE TABLE rows (n)');
});
after(() => rmSync(root, { recursive: true }));

for (const mode of ['wal', 'delete'])
  test(`a copy under writes in the mode ${mode} has each acknowledged transaction, and replaces a torn original`, async (t) => {
    const name = `it's ${mode}`;
    sql(
      `live/${name}`,
      `PRAGMA journal_mode = ${mode}; CREATE TABLE log (n);
      CREATE TABLE accounts AS SELECT 0 AS balance, randomblob(500) AS filler FROM generate_series(1, 50000)`,
    );
    const transfer = `BEGIN; UPDATE accounts SET balance = balance + 1 WHERE rowid = 1; INSERT INTO log VALUES (1);
      UPDATE accounts SET balance = balance - 1 WHERE rowid = 50000; COMMIT; SELECT count(*) FROM log;\n`;
    const writer = spawn('sqlite3', ['-bail', '-cmd', '.timeout 600000', join(root, 'live', name)]);
    t.after(() => writer.kill());
    let written = 0;
    writer.stdout.on('data', () => (written += 1) && setTimeout(() => writer.stdin.write(transfer), 2));
    writer.stdin.on('error', () => undefined).write(transfer);
    const acknowledged = await waitFor('writes', async () => written > 20 && written);
    assert.deepEqual(await copy('live', [name]), whole);
    await once(writer.stdout, 'data');

    sh(
      `cd restored; for file in "${name}" "${name}-wal"; do echo torn >"$file"; done; chown 12:34 "${name}"; chmod 640 "${name}"`,
    );
    assert.deepEqual(await run(sqlite.restore, 'restored', [name]), []);
    assert.equal(sh(`stat -c '%u:%g %a' "restored/${name}"*`), '12:34 640\n');
    assert.deepEqual(await run(sqlite.check, 'restored', [name]), []);
    const invariant = `SELECT sum(balance), max(balance) = (SELECT count(*) FROM log), max(balance) >= ${acknowledged} FROM accounts`;
    assert.equal(sql(`restored/${name}`, `${invariant}; PRAGMA journal_mode`), `0|1|1\n${mode}`);
  });

for (const modes of [
  ['wal', 'wal', 'wal'],
  ['delete', 'delete', 'delete'],
  ['wal', 'delete', 'truncate'],
])
  test(`copies of files in the modes ${modes.join(', ')} have all of a transaction or nothing of it`, async (t) => {
    const names = modes.map((_mode, at) => `${modes.join('-')}?${at}%`);
    const attach = names.map(
      (name, at) => `ATTACH '${join(root, 'live', name)}' AS file${at}; PRAGMA file${at}.journal_mode = ${modes[at]};
        CREATE TABLE file${at}.rows (n);`,
    );
    const transaction = `BEGIN; ${names.map((_name, at) => `INSERT INTO file${at}.rows VALUES (1);`).join(' ')} COMMIT; SELECT 1;\n`;
    const writer = spawn('sqlite3', ['-bail', '-cmd', '.timeout 600000', '-cmd', attach.join(' ')]);
    t.after(() => writer.kill());
    let written = 0;
    writer.stdout.on('data', () => (written += 1) && setTimeout(() => writer.stdin.write(transaction), 1));
    writer.stdin.on('error', () => undefined);
    await waitFor('writes', async () => written > 20);

    for (const order of [names, names.toReversed(), names, names.toReversed()]) {
      assert.deepEqual(await copy('live', order), whole);
      const counts = names.map((name) => sql(`copies/volumes/data/${name}`, 'SELECT count(*) FROM rows'));
      assert.equal(new Set(counts).size, 1, counts.join());
      await once(writer.stdout, 'data');
    }
  });

test('if a file keeps its write lock, the files are copied one by one, and the result says so', async (t) => {
  for (const name of ['busy', 'idle']) sql(`live/${name}`, 'PRAGMA journal_mode = WAL; CREATE TABLE rows AS SELECT 7');
  const writer = spawn('sqlite3', [join(root, 'live/busy')]);
  t.after(() => writer.kill());
  writer.stdin.write('BEGIN; INSERT INTO rows VALUES (8); SELECT 1;\n');
  await once(writer.stdout, 'data');

  const { failures, whyApart } = await copy('live', ['idle', 'busy']);
  assert.deepEqual(failures, []);
  assert.match(whyApart ?? '', /^\/volumes\/data\/busy: database is locked/);
  for (const name of ['busy', 'idle']) assert.equal(sql(`copies/volumes/data/${name}`, 'SELECT * FROM rows'), '7');
});

test('the check distinguishes a damaged database from one that needs an extension of its app', async () => {
  const rows =
    'CREATE TABLE rows AS SELECT hex(value) AS n FROM generate_series(1, 5000); CREATE INDEX by_n ON rows (n COLLATE nocase);';
  for (const name of ['good', 'damaged', 'extended']) sql(`live/${name}`, rows);
  sh(
    'dd if=/dev/zero of=live/damaged bs=4096 seek=5 count=1 conv=notrunc status=none; sed -i s/nocase/custom/ live/extended',
  );
  const errors = await run(sqlite.check, 'live', ['damaged', 'good', 'extended']);
  assert.deepEqual(errors.map(isUncheckable), [false, true], errors.join('\n'));
});

test('an index that the app computes differently is no damage, but a wrong ordinary index is', async () => {
  const rows = "CREATE TABLE rows AS SELECT 'Aa' AS one, 'b' AS two; CREATE INDEX by_text ON rows";
  sql('live/computed', `${rows} (lower(one))`);
  sql('live/wrong', `${rows} (one)`);
  sh("sed -i s/lower/upper/ live/computed; sed -i 's/rows (one)/rows (two)/' live/wrong");
  assert.deepEqual((await run(sqlite.check, 'live', ['computed', 'wrong'])).map(isUncheckable), [true, false]);
});

test('a hard link without the WAL does not replace the restored database, and odd names block nothing', async () => {
  const names = ['first', 'second', 'x'.repeat(250)];
  sh(`cd live; sqlite3 first 'PRAGMA journal_mode = WAL; CREATE TABLE rows (n)'; ln first second; cp good ${names[2]}; cp good piped
    sqlite3 first '.dbconfig no_ckpt_on_close on' 'INSERT INTO rows VALUES (7)'; mkfifo piped-journal; chown 12 first`);
  assert.deepEqual((await copy('live', [...names, 'piped'])).failures, [
    { path: '/volumes/data/piped', error: 'its journal is no regular file' },
  ]);
  assert.deepEqual(await run(sqlite.restore, 'live', names), []);
  assert.deepEqual([sql('live/first', 'SELECT * FROM rows'), sh('stat -c %u live/first')], ['7', '12\n']);
});

test('a symlink leads neither a copy nor a restore to a file of the machine, and a script reaches no network or process', async () => {
  sql('outside', 'CREATE TABLE secret (n)');
  symlinkSync(join(root, 'outside'), join(root, 'live/link'));
  await copy('live', ['link']);
  writeFileSync(join(root, 'copies/volumes/data/link'), 'forged', { flag: 'wx' });
  await run(sqlite.restore, 'live', ['link']);
  assert.equal(sql('outside', '.tables'), 'secret');
  const errors = await run(`kill -0 ${process.pid} || bash -c ': >/dev/tcp/127.0.0.1/1'`, 'live', ['link']);
  assert.match(errors.join(), /No such process.*Network is unreachable/);
});

test('an aborted script ends with its children', async () => {
  const abort = new AbortController();
  const running = run('flock "$1" sh -c \': >"$0.held"; sleep 600\' "$1"', 'live', ['lock'], abort.signal);
  await waitFor('the lock', async () => sh('ls live/lock.held 2>&1'));
  abort.abort();
  await assert.rejects(running, { code: 'aborted' });
  await waitFor('its release', async () => sh('flock --nonblock live/lock echo'));
});

test('a database at rest keeps its bytes, and gets no files beside it', async () => {
  sh('until find stored/upload -cmin +1 | grep .; do sleep 1; done');
  assert.deepEqual(await copy('stored', ['upload']), whole);
  assert.deepEqual(readdirSync(join(root, 'stored')), ['upload']);
  assert.deepEqual(readFileSync(join(root, 'copies/volumes/data/upload')), readFileSync(join(root, 'stored/upload')));
});

test('a file at rest that a transaction changes during the copy is copied again, with the others', async (t) => {
  sh('until find live/resting -cmin +1 | grep .; do sleep 1; done');
  const writer = spawn('sqlite3', ['-cmd', '.timeout 600000', join(root, 'live/active')]);
  t.after(() => writer.kill());
  writer.stdin.write(
    'CREATE TABLE rows (n); PRAGMA locking_mode = EXCLUSIVE; INSERT INTO rows VALUES (1); SELECT 1;\n',
  );
  await once(writer.stdout, 'data');

  const copied = copy('live', ['resting', 'active']);
  await waitFor('the first copy', async () => sh('ls copies/volumes/data/resting 2>&1'));
  writer.stdin.end(`ATTACH '${join(root, 'live/resting')}' AS other;
    BEGIN; UPDATE main.rows SET n = 2; INSERT INTO other.rows VALUES (2); COMMIT;`);
  assert.deepEqual(await copied, whole);
  for (const name of ['resting', 'active']) assert.equal(sql(`copies/volumes/data/${name}`, 'SELECT * FROM rows'), '2');
});
