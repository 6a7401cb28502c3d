import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runWithin } from './time-limit.ts';

const timedOut = (): unknown => 'timed out';

test('an endless loop and an exponential pattern are interrupted, and errors pass', () => {
  const endless = (): never => {
    for (;;);
  };
  assert.equal(runWithin(20, endless, timedOut), 'timed out');
  const pattern = (): boolean => /^(a+)+$/.test(`${'a'.repeat(100)}!`);
  assert.equal(runWithin(20, pattern, timedOut), 'timed out');
  assert.throws(() => runWithin(1000, () => assert.fail('its own error'), timedOut), /its own error/);
});

test('work that waits for a processor is repeated with more time', () => {
  const waiting = (): string => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
    return 'done';
  };
  assert.equal(runWithin(100, waiting, timedOut), 'done');
});
