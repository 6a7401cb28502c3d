import assert from 'node:assert/strict';
import files, { mkdir, readdir, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import { createScratch } from '#testing/scratch.ts';
import { moveEntries } from './fill.ts';

test('the files of an image are moved without a list of them all, even if a name is not UTF-8', async (t) => {
  const scratch = await createScratch('fill-move');
  t.after(() => scratch.close());
  const from = join(scratch.dir, 'from');
  const to = join(scratch.dir, 'to');
  for (const directory of [from, to]) await mkdir(directory);
  for (let at = 0; at < 2000; at++) await writeFile(join(from, `file-${at}`), '');
  await writeFile(Buffer.from(`${from}/\xff`, 'latin1'), '');

  const listing = t.mock.method(files, 'readdir');
  syncBuiltinESMExports();
  await moveEntries(from, to);
  assert.equal(listing.mock.callCount(), 0);
  assert.deepEqual(await readdir(from), []);
  const moved = await readdir(to, 'latin1');
  assert.deepEqual([moved.length, moved.includes('\xff')], [2001, true]);
});
