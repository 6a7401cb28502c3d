import assert from 'node:assert/strict';
import { test } from 'node:test';
import { outputBytes, outputOf } from './kept-output.ts';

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
