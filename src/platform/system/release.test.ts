import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { installPaths } from '#model/install/installation.ts';
import { runProgram } from './exec.ts';
import { keepScript } from './release.ts';

test('no other user can take the lock of the releases', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-releases-'));
  t.after(() => rm(dir, { recursive: true }));
  await mkdir(join(dir, '1.0.0'));
  const script = `${keepScript('1.0.0').replaceAll(installPaths.releases, dir)}; readlink /proc/$$/fd/9`;
  const lock = (await runProgram('sh', ['-c', script])).trim();
  assert.equal((await stat(lock)).mode & 0o777, 0o600);
});
