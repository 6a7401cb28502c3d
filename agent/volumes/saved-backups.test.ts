import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { findLostBackups, noteBackup } from './saved-backups.ts';

test("a repository's newest backup is lost while its file is missing, but not while the directory is unreadable", async () => {
  using scratch = mkdtempDisposableSync(`${tmpdir()}/photoncloud-saved-`);
  const dataDir = `${scratch.path}/agent`;
  const location = `${scratch.path}/backups`;
  const repository = { target: 'local', path: 'demo/_/db/0', storage: { type: 'directory', location } } as const;
  const snapshots = `${location}/${repository.path}/snapshots`;
  mkdirSync(snapshots, { recursive: true });
  writeFileSync(`${snapshots}/${'b'.repeat(64)}`, '');

  await noteBackup(dataDir, repository, 'aaaaaaaa');
  assert.deepEqual(await findLostBackups(dataDir), ['aaaaaaaa']);
  await noteBackup(dataDir, repository, 'bbbbbbbb');
  assert.deepEqual(await findLostBackups(dataDir), []);

  renameSync(location, `${location}.unmounted`);
  assert.deepEqual(await findLostBackups(dataDir), ['bbbbbbbb']);
  symlinkSync(location, location);
  assert.deepEqual(await findLostBackups(dataDir), []);
});
