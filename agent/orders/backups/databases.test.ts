import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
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
  );
  return found.map(({ below, kind, source }) => `${kind} ${source}${below}`);
}

test('a database is found by its files at any depth, but not through a symlink', async () => {
  create('app/var/lib/mysql', ['mysql', 'ibdata1']);
  create('plain', ['mysql', 'global']);
  symlinkSync(join(root, 'app'), join(root, 'plain/link'));
  assert.deepEqual(await find('app', 'plain'), ['mysql app/var/lib/mysql']);
});

test('a stopped PostgreSQL counts only if no other database is found', async () => {
  create('pg/17/docker', ['PG_VERSION', 'global']);
  assert.deepEqual(await find('pg'), ['postgres pg/17/docker']);
  create('pg/18/docker', ['PG_VERSION', 'global', 'postmaster.pid']);
  assert.deepEqual(await find('pg'), ['postgres pg/18/docker']);
});
