import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import type { DatabaseFiles } from '#plan/backups/one-shots.ts';
import { maxLevels } from './databases.ts';
import { digestOfOtherFiles } from './other-files.ts';

const root = mkdtempSync(join(tmpdir(), 'photoncloud-other-files-'));
after(() => rmSync(root, { recursive: true }));

/** Creates a file, or makes it longer. */
function write(path: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), 'x', { flag: 'a' });
}

async function isNoticed(change: () => void, sources: string[], configured?: DatabaseFiles): Promise<boolean> {
  const digest = (): Promise<string> =>
    digestOfOtherFiles(
      { withDirectory: ({ source }, use) => use({ held: join(root, source), real: '' }) },
      sources.map((source) => ({ source, service: 'db' })),
      { kind: configured?.kind ?? 'postgres', configured, replicated: 'member' },
      new AbortController().signal,
    );
  const before = await digest();
  change();
  return (await digest()) !== before;
}

test('a change beside the data directory or in another volume is noticed, and one inside it or behind a symlink is not', async () => {
  for (const name of ['PG_VERSION', 'global/1', 'postmaster.pid']) write(`pg/18/docker/${name}`);
  for (const path of ['pg/notes', 'extra/a/b', 'outside/file']) write(path);
  symlinkSync(join(root, 'outside'), join(root, 'extra/link'));
  const volumes = ['pg', 'extra'];

  for (const path of ['pg/18/docker/new', 'pg/18/docker/global/1', 'outside/file'])
    assert.equal(await isNoticed(() => write(path), volumes), false, path);
  for (const path of ['pg/notes', 'extra/a/b', 'extra/a/new'])
    assert.equal(await isNoticed(() => write(path), volumes), true, path);
  assert.equal(await isNoticed(() => rmSync(join(root, 'extra/a/b')), volumes), true);
});

test('in the data directory of Redis, only the files that a load does not create count', async () => {
  write('redis/users.acl');
  const configured = { kind: 'redis', source: 'redis', below: '' } as const;

  for (const path of ['redis/temp-7.rdb', 'redis/appendonlydir/1.incr'])
    assert.equal(await isNoticed(() => write(path), ['redis'], configured), false, path);
  assert.equal(await isNoticed(() => write('redis/users.acl'), ['redis'], configured), true);
});

test('a change below a name that is not UTF-8 is noticed, and the name alone is no change', async () => {
  const inVolume = (path: string): Buffer => Buffer.concat([Buffer.from(root), Buffer.from(`/old/${path}`, 'latin1')]);
  mkdirSync(inVolume('caf\xe9'), { recursive: true });
  const append = (): void => writeFileSync(inVolume('caf\xe9/men\xfc'), 'x', { flag: 'a' });
  append();

  assert.equal(await isNoticed(() => undefined, ['old']), false);
  assert.equal(await isNoticed(append, ['old']), true);
});

test('files that are too deep to compare count as changed', async () => {
  const path = `deep/${'d/'.repeat(maxLevels + 1)}file`;
  write(path);
  assert.equal(await isNoticed(() => write(path), ['deep']), true);
});

test('a change in the data directory of another kind of server is noticed', async () => {
  for (const name of ['mysql/user', 'ibdata1', 'ibtmp1']) write(`shared/mariadb/${name}`);
  assert.equal(await isNoticed(() => write('shared/mariadb/ibdata1'), ['shared']), true);
});

test('the etcd of a replicated server is not compared, unlike its other files and an etcd in another volume', async () => {
  const ownEtcd = ['member/etcd/wal', 'member/18/etcd/wal'];
  for (const path of [...ownEtcd, 'member/seed', 'plain/etcd/wal']) write(path);
  const volumes = ['member', 'plain'];

  for (const path of ownEtcd) assert.equal(await isNoticed(() => write(path), volumes), false, path);
  for (const path of ['member/seed', 'plain/etcd/wal'])
    assert.equal(await isNoticed(() => write(path), volumes), true, path);
});
