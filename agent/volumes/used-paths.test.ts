import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { pathsOf } from '#agent/config/config.ts';
import { previousBindMountFinder } from './used-paths.ts';

test('a bind mount is reported once no instance has it, and only while it is a directory with files', async () => {
  using scratch = mkdtempDisposableSync(`${tmpdir()}/photoncloud-paths-`);
  const dataDir = `${scratch.path}/agent`;
  const paths = ['full', 'empty', 'missing', 'file'].map((name) => `${scratch.path}/${name}`);
  const [full = '', empty = '', , file = ''] = paths;
  for (const directory of [full, empty, `${dataDir}/state`]) mkdirSync(directory, { recursive: true });
  for (const path of [`${full}/photo`, file]) writeFileSync(path, 'data');
  writeFileSync(pathsOf(dataDir).usedPaths, 'damaged');

  let nowMs = 0;
  const find = previousBindMountFinder(dataDir, { monotonic: () => nowMs });
  assert.deepEqual(await find(paths), []);
  assert.deepEqual(await find([]), [full]);

  rmSync(`${full}/photo`);
  assert.deepEqual(await find([]), [full], 'the disk may sleep until the next look');
  nowMs += 3_600_000;
  assert.deepEqual(await find([]), []);

  await find([empty]);
  writeFileSync(`${empty}/photo`, 'data');
  assert.deepEqual(await find([]), [empty], 'a path that was used again gets a look at once');
});

test('a bind mount is reported as soon as its disk is mounted', async () => {
  using scratch = mkdtempDisposableSync(`${tmpdir()}/photoncloud-paths-`);
  const path = `${scratch.path}/disk/photos`;
  let mounts = '/dev/sda / ext4 rw 0 0\n';
  const readMounts = async (): Promise<string> => mounts;
  const find = previousBindMountFinder(scratch.path, { monotonic: () => 0 }, readMounts);
  await find([path]);
  assert.deepEqual(await find([]), []);

  mkdirSync(`${path}/2026`, { recursive: true });
  mounts += '/dev/sdc /mnt/other ext4 rw 0 0\n';
  assert.deepEqual(await find([]), []);
  mounts += `/dev/sdb ${scratch.path}/disk ext4 rw 0 0\n`;
  assert.deepEqual(await find([]), [path]);
});
