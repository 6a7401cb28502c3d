import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseTime } from './time-options.ts';

test('a duration before now may be in words', () => {
  const times = ['10 minutes ago', '1 hour 30 minutes ago', '2 days ago', '1 second ago', '10m'].map(
    (text) => -parseTime(text, 0) / 1000,
  );
  assert.deepEqual(times, [600, 5400, 172_800, 1, 600]);
});
