import assert from 'node:assert/strict';
import { copyFile, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { installedProgram } from './installed-build.ts';

test('a replaced program or script file counts as another build', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-installed-'));
  t.after(() => rm(dir, { recursive: true }));
  const script = join(dir, 'sidecar');
  await writeFile(script, 'one');
  const look = () => Promise.all([installedProgram([script]), installedProgram(['node', script, '--flag'])]);
  const before = await look();
  assert.deepEqual(await look(), before);
  await copyFile(script, `${script}.new`);
  await rename(`${script}.new`, script);
  const after = await look();
  assert.ok(before.every((text, at) => text !== after[at]));
  assert.match(await installedProgram(['/no/such/program']), /missing/);
});
