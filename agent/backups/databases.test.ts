import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { findDatabases } from './databases.ts';

const root = mkdtempSync(join(tmpdir(), 'photoncloud-databases-'));
after(() => rmSync(root, { recursive: true }));

function create(directory: string, names: string[]): void {
  for (const name of names) mkdirSync(join(root, directory, name), { recursive: true });
}

async function find(...sources: string[]): Promise<string[]> {
  const found = await findDatabases(
    { withDirectory: ({ source }, use) => use({ held: join(root, source), real: '' }) },
    sources.map((source) => ({ source, service: 'db' })),
    new AbortController().signal,
  );
  return [...found.servers, ...found.sqlite.map((file) => ({ ...file, kind: 'sqlite' }))].map(
    ({ below, kind, source }) => `${kind} ${source}${below}`,
  );
}

test('a database is found by its files at any depth, but not through a symlink', async () => {
  create('app/var/lib/mysql', ['mysql', 'ibdata1']);
  create('plain', ['mysql', 'global']);
  symlinkSync(join(root, 'app'), join(root, 'plain/link'));
  assert.deepEqual(await find('app', 'plain'), ['mysql app/var/lib/mysql']);
});

test('a stopped server counts only if no other database is found', async () => {
  create('pg/17/docker', ['PG_VERSION', 'global']);
  assert.deepEqual(await find('pg'), ['postgres pg/17/docker']);
  create('pg/18/docker', ['PG_VERSION', 'global', 'postmaster.pid']);
  assert.deepEqual(await find('pg'), ['postgres pg/18/docker']);
  create('maria/copy', ['mysql', 'ibdata1']);
  create('maria/live', ['mysql', 'ibdata1', 'ibtmp1']);
  assert.deepEqual(await find('maria'), ['mysql maria/live']);
});

test('SQLite is found by its header, whatever the file is called', async () => {
  create('notes', ['state']);
  writeFileSync(join(root, 'notes/state/index'), 'SQLite format 3\0'.padEnd(4096));
  writeFileSync(join(root, 'notes/other.sqlite'), Buffer.alloc(4096));
  symlinkSync('state/index', join(root, 'notes/link'));
  assert.deepEqual(await find('notes'), ['sqlite notes/state/index']);
});

test('MongoDB is found by its files, and a file with journals but without the header of SQLite is named once', async () => {
  create('all-in-one', ['db']);
  for (const name of ['db/WiredTiger', 'secret.db', 'secret.db-wal', 'secret.db-shm', 'lone-wal'])
    writeFileSync(join(root, 'all-in-one', name), 'x');
  const { doubtful, mongo } = await findDatabases(
    { withDirectory: ({ source }, use) => use({ held: join(root, source), real: '' }) },
    [{ source: 'all-in-one', service: 'app' }],
    new AbortController().signal,
  );
  assert.deepEqual(
    [mongo, doubtful].map((files) => files.map(({ below }) => below)),
    [['/db'], ['/secret.db']],
  );
});
