import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RetentionPolicy } from './retention.ts';

test('revisions that were replaced before the retention time may be compacted', () => {
  const keeping = new RetentionPolicy({ ms: 1000 });
  const samples = [
    [0, 10],
    [600, 20],
    [1200, 30],
    [1700, 40],
    [5000, 40],
  ] as const;
  assert.deepEqual(
    samples.map(([atMs, revision]) => keeping.note(atMs, revision)),
    [0, 0, 10, 20, 40],
  );
});

test('the given number of revisions is kept', () => {
  const keeping = new RetentionPolicy({ revisions: 100 });
  assert.deepEqual([keeping.note(0, 50), keeping.note(1, 150)], [0, 50]);
});
