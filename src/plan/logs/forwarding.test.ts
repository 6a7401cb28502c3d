import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deliveryOf, halvesOf, type LogStream } from './forwarding.ts';

test('only a response that names skipped lines means that the others were kept', () => {
  for (const body of ['has timestamp too old', 'has timestamp too new', 'Max entry size', 'total ignored: 2 out of 9'])
    assert.equal(deliveryOf(400, body).refused, 'some');
  assert.deepEqual([deliveryOf(400, 'Bad Request').refused, deliveryOf(413).refused], ['all', 'all']);
  for (const status of [260, 302, 401, 429, 500])
    assert.deepEqual(deliveryOf(status, 'total ignored: 2 out of 9'), {
      problem: `the receiver responded with ${status}`,
    });
  assert.deepEqual([deliveryOf(200), deliveryOf(204)], [{}, {}]);
});

test('the halves of a batch have each line once, in order, and divide only a single stream', () => {
  const halves = (...texts: string[]): string => {
    const streams = texts.map(
      (text): LogStream => ({ stream: {}, values: text.split('').map((character) => ['1', character]) }),
    );
    const textOf = (half: LogStream[]): string =>
      half.map(({ values }) => values.map(([, text]) => text).join('')).join();
    return halvesOf(streams).map(textOf).join('|');
  };
  assert.deepEqual(
    [halves('ab'), halves('a', 'b'), halves('a', 'bcd', 'e'), halves('abcd', 'e')],
    ['a|b', 'a|b', 'a|bcd,e', 'abcd|e'],
  );
});
