import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { outputBytes } from '#plan/jobs/kept-output.ts';
import { outputOfFile } from './output.ts';

test('the last output is read from the current and the previous file, and is empty without them', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-output-'));
  await writeFile(join(dir, 'log'), 'line\n'.repeat(50_000));
  const { text, cut } = await outputOfFile(join(dir, 'log'), join(dir, 'missing'));
  assert.deepEqual([text.startsWith('line\n'), cut, text.length > outputBytes - 10], [true, true, true]);
  assert.deepEqual(await outputOfFile(join(dir, 'missing'), join(dir, 'missing')), { text: '', cut: false });
  await writeFile(join(dir, 'new'), 'last\n');
  const over = await outputOfFile(join(dir, 'new'), join(dir, 'log'));
  assert.deepEqual(
    [over.text.endsWith('line\nlast\n'), over.cut, over.text.length > outputBytes - 10],
    [true, true, true],
  );
  await rm(dir, { recursive: true });
});
