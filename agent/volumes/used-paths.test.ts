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
