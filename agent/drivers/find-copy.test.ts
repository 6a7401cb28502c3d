// Identities of copies on a real disk.
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { test, type TestContext } from 'node:test';
import { isSameCopy } from '#plan/shared/copy-ids.ts';
import { copyFinder, identityBeside, replaceIfMissing } from './find-copy.ts';

/** /tmp may be in memory. */
function scratch(t: TestContext): string {
  const root = mkdtempSync('/var/tmp/photoncloud-copies-');
  t.after(() => rmSync(root, { recursive: true }));
  return root;
}

test('a named volume stays empty, keeps its identity on another disk, and loses it with its directory', async (t) => {
  const root = scratch(t);
  const directory = `${root}/db/_data`;
  mkdirSync(directory, { recursive: true });
  const id = await identityBeside(directory, true);
  assert.deepEqual([readdirSync(directory), await identityBeside(directory, true)], [[], id]);
  cpSync(`${root}/db`, `${root}/moved`, { recursive: true });
  assert.equal(await identityBeside(`${root}/moved/_data`, false), id);
  rmSync(directory, { recursive: true });
  assert.equal(await identityBeside(directory, false), undefined);
  await replaceIfMissing(directory);
  assert.equal(await identityBeside(directory, false), 'new');
});

test('a directory of the machine is found even if it is empty; another one only with files, on the same machine', async (t) => {
  const path = `${scratch(t)}/data`;
  mkdirSync(path);
  const { id } = (await copyFinder(undefined, 'one')(path, true)) ?? assert.fail();
  const isFound = async (machine = 'one') => isSameCopy(id, await copyFinder(undefined, machine)(path, false));
  assert.deepEqual([await isFound(), await isFound('reinstalled')], [true, true]);
  renameSync(path, `${path}.old`);
  assert.equal(await isFound(), false);
  mkdirSync(`${path}/sub`, { recursive: true });
  writeFileSync(`${path}/.gitignore`, '*');
  assert.equal(await isFound(), false);
  writeFileSync(`${path}/sub/row`, 'row');
  assert.deepEqual([await isFound(), await isFound('reinstalled')], [true, false]);
});
