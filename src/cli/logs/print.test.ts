import assert from 'node:assert/strict';
import { test } from 'node:test';
import { safe } from './print.ts';

test('of the sequences for terminals in a line, only colours are kept', () => {
  const line =
    'a\u001b[31mred\u001b[0m\u001b[2J\u001b[?25l\u001b]8;;http://x\u0007link\u001b]8;;\u001b\\\u001b]0;title\u0007\tb\u009b2J\u001b7';
  assert.equal(safe(line, true), 'a\u001b[31mred\u001b[0mlink\tb\\u009b2J\\u001b7\u001b[0m');
  assert.equal(safe(line, false), 'aredlink\tb\\u009b2J\\u001b7');
});

test('incomplete sequences are escaped', () => {
  for (const part of [']', '[1;', ']8;'])
    assert.equal(safe(`\u001b${part}`.repeat(3), true), `\\u001b${part}`.repeat(3));
});
