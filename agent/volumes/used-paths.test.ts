import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { pathsOf } from '#agent/config/config.ts';
import { findPreviousBindMounts } from './used-paths.ts';

test('a bind mount is reported once no instance has it, and only while it is a directory with files', async () => {
  using scratch = mkdtempDisposableSync(`${tmpdir()}/photoncloud-paths-`);
  const dataDir = `${scratch.path}/agent`;
  const paths = ['full', 'empty', 'missing', 'file'].map((name) => `${scratch.path}/${name}`);
  const [full = '', empty = '', , file = ''] = paths;
  for (const directory of [full, empty, `${dataDir}/state`]) mkdirSync(directory, { recursive: true });
  for (const path of [`${full}/photo`, file]) writeFileSync(path, 'data');
  writeFileSync(pathsOf(dataDir).usedPaths, 'damaged');

  assert.deepEqual(await findPreviousBindMounts(dataDir, paths), []);
  assert.deepEqual(await findPreviousBindMounts(dataDir, []), [full]);
  rmSync(`${full}/photo`);
  assert.deepEqual(await findPreviousBindMounts(dataDir, []), []);
});
