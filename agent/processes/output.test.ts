import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { outputBytes, outputOf, outputOfFile } from './output.ts';

test('short output is kept whole, long output is cut to its end, starting at a whole line', () => {
  assert.deepEqual(outputOf(Buffer.from('one\ntwo'), false), { text: 'one\ntwo', cut: false });
  const long = outputOf(Buffer.from(`${'x'.repeat(99)}\n`.repeat(1000)), false);
  assert.ok(long.cut && long.text.length <= outputBytes && long.text.length > outputBytes - 100);
  assert.match(long.text, /^x{99}\n/);
  const line = outputOf(Buffer.from('y'.repeat(100_000)), false);
  assert.deepEqual([line.text.length, line.cut], [outputBytes, true]);
});

test('invalid UTF-8 is replaced, and the result never exceeds the size limit', () => {
  assert.equal(outputOf(Buffer.from([0x61, 0xff, 0x62]), false).text, 'a\uFFFDb');
  assert.ok(outputOf(Buffer.alloc(200_000, 0xff), false).text.length <= outputBytes);
});

test('the last output is read from the current and the previous file, and is empty without them', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'photoncloud-output-'));
  await writeFile(join(dir, 'log'), 'line\n'.repeat(50_000));
  const { text, cut } = await outputOfFile(join(dir, 'log'), join(dir, 'missing'));
  assert.deepEqual([text.startsWith('line\n'), cut, text.length > outputBytes - 10], [true, true, true]);
  assert.deepEqual(await outputOfFile(join(dir, 'missing'), join(dir, 'missing')), { text: '', cut: false });
  await writeFile(join(dir, 'new'), 'last\n');
  const over = await outputOfFile(join(dir, 'new'), join(dir, 'log'));
  assert.deepEqual([over.text.endsWith('line\nlast\n'), over.cut, over.text.length > outputBytes - 10], [true, true, true]);
  await rm(dir, { recursive: true });
});
