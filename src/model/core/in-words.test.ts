import assert from 'node:assert/strict';
import { test } from 'node:test';
import { linesOf } from './in-words.ts';

test('a record becomes lines, in which no value passes for another line or argument', () => {
  const run = {
    command: ['sh', '-c', 'a b'],
    args: [],
    env: { http_proxy: 'x\nuser: root', 'a\nb': '' },
    volumes: [{ source: 'a, target: /b', target: '/c', read_only: true }],
  };
  assert.deepEqual(linesOf(run), [
    "command: sh -c 'a b'",
    'args: (none)',
    String.raw`env http_proxy: "x\nuser: root"`,
    String.raw`env "a\nb": ''`,
    "volumes: source: 'a, target: /b', target: /c, read only: true",
  ]);
});
