import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { copyFile, mkdtemp, open, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { silentLog } from '#platform/silent-log.ts';
import { SqliteFile } from './sqlite.ts';

const maxBytes = 4 * 2 ** 20;

async function setUp(t: TestContext) {
  const directory = await mkdtemp(join(tmpdir(), 'sqlite-'));
  const files: SqliteFile[] = [];
  t.after(async () => {
    for (const file of files) await file.close();
    await rm(directory, { recursive: true });
  });
  const fileAt = (path: string): SqliteFile => {
    const file = new SqliteFile({ path, schema: 'CREATE TABLE IF NOT EXISTS notes (text)', maxBytes, log: silentLog });
    files.push(file);
    return file;
  };
  return { path: join(directory, 'notes.db'), fileAt };
}

const add = (file: SqliteFile, bytes = 10) =>
  file.write((database) => database.exec(`INSERT INTO notes VALUES (randomblob(${bytes}))`));
const countIn = (file: SqliteFile) =>
  file.read((database) => database.prepare('SELECT count(length(text)) AS n FROM notes').get()?.['n']);

test('a write is in the files without a close, and only the owner can read them', async (t) => {
  const { path, fileAt } = await setUp(t);
  await add(fileAt(path));
  for (const end of ['', '-wal']) {
    assert.equal((await stat(path + end)).mode & 0o777, 0o600);
    await copyFile(path + end, `${path}2${end}`);
  }
  assert.equal(countIn(fileAt(`${path}2`)), 1);
});

test('a full file refuses a write as a whole, keeps its size, and takes writes again after a deletion', async (t) => {
  const { path, fileAt } = await setUp(t);
  const file = fileAt(path);
  for (let at = 0; at < 10; at++) await add(file, 400_000);
  await assert.rejects(add(file, 400_000), /full/);
  assert.equal(countIn(file), 10);
  assert.ok(file.fullness() > 0.9);
  assert.ok((await stat(path)).size <= maxBytes && (await stat(`${path}-wal`)).size <= 2 ** 20);
  await file.write((database) => database.exec('DELETE FROM notes'));
  assert.ok(file.fullness() < 0.1);
  await add(file, 400_000);
});

test('another program cannot open the file, even after a checkpoint, until it is closed', async (t) => {
  const { path, fileAt } = await setUp(t);
  const file = fileAt(path);
  const script = "new (require('node:sqlite').DatabaseSync)(process.argv[1]).exec('SELECT count(*) FROM notes')";
  const readOutside = () => spawnSync(process.execPath, ['-e', script, path], { encoding: 'utf8' });
  await add(file, 2 ** 21);
  assert.equal((await stat(`${path}-wal`)).size, 0);
  assert.match(readOutside().stderr, /database is locked/);
  await file.close();
  assert.equal(readOutside().status, 0);
});

test('a file that is no database, or has a damaged page, is replaced and kept', async (t) => {
  const { path, fileAt } = await setUp(t);
  await writeFile(path, 'x'.repeat(5000));
  const file = fileAt(path);
  await add(file);
  assert.equal((await stat(`${path}.damaged`)).size, 5000);
  await file.close();
  const handle = await open(path, 'r+');
  await handle.write('x'.repeat(100), 4096);
  await handle.close();
  assert.equal(countIn(file), 0);
  await add(file);
  assert.equal(countIn(file), 1);
});
