import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from '#model/testing/fast-check.ts';
import { LineSplitter, maxLineLength } from './lines.ts';

test('the lines are the same however the output is cut into pieces', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.stringMatching(/^[a-zäöü\u{1F600} ]{0,9}$/u)),
      fc.array(fc.integer({ min: 1, max: 9 })),
      (lines, sizes) => {
        const bytes = Buffer.from(lines.map((line) => `${line}\n`).join(''));
        const splitter = new LineSplitter(7, false);
        const found = [];
        for (let [at, turn] = [0, 0]; at < bytes.length; turn++) {
          const size = sizes[turn % Math.max(1, sizes.length)] ?? 5;
          found.push(...splitter.push(bytes.subarray(at, at + size)));
          at += size;
        }
        assert.deepEqual(
          found.map(({ text }) => text),
          lines,
        );
        assert.equal(found.at(-1)?.end ?? 7, 7 + bytes.length);
        assert.deepEqual(splitter.end(), []);
      },
    ),
  );
});

test('of an endless line, the beginning is returned as soon as it is long enough, and the next line is whole again', () => {
  const splitter = new LineSplitter(0, false);
  const found = [];
  for (let at = 0; at < 100; at++) found.push(...splitter.push(Buffer.alloc(10_000, 'x')));
  assert.deepEqual(
    found.map(({ cut, end, text }) => [text.length, end, cut]),
    [[maxLineLength, maxLineLength, true]],
  );
  assert.deepEqual(splitter.push(Buffer.from('x\nnext\nla')), [{ text: 'next', end: 1_000_007 }]);
  assert.deepEqual(splitter.end(), [{ text: 'la', end: 1_000_009 }]);
});

test('a splitter that begins within a line leaves out its rest', () => {
  assert.deepEqual(new LineSplitter(5, true).push(Buffer.from('rest\r\none\r\n')), [{ text: 'one', end: 16 }]);
  assert.deepEqual(new LineSplitter(5, true).push(Buffer.from('\none\n')), [{ text: 'one', end: 10 }]);
});
