import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { linkSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

const search = `
  const [module, held] = process.argv.slice(1);
  const { findDatabases } = await import(module);
  const copies = { withDirectory: (_volume, use) => use({ held }) };
  const { sqlite } = await findDatabases(copies, [{ source: 'data' }], new AbortController().signal);
  console.log(sqlite.length);
`;

test('a directory whose names do not fit into the memory of the agent is searched', () => {
  using root = mkdtempDisposableSync(join(tmpdir(), 'photoncloud-databases-'));
  writeFileSync(join(root.path, 'app.db'), 'SQLite format 3\0'.padEnd(4096));
  // Hard links need no inodes. With one wide character, a name takes two bytes for each.
  const pathOf = (at: number): string => join(root.path, `€${at}`.padEnd(250, 'x'));
  symlinkSync('nothing', pathOf(0));
  for (let at = 1; at < 60_000; at++) linkSync(pathOf(0), pathOf(at));

  const flags = ['--max-old-space-size=24', '--max-semi-space-size=1', '--input-type=module'];
  const args = [...flags, '-e', search, join(import.meta.dirname, 'databases.ts'), root.path];
  const { stderr, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  assert.equal(stdout, '1\n', stderr);
});
