import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isFull } from './disk-space.ts';

test('a disk is full below 64 MiB, a small one below a hundredth, and any without inodes', () => {
  const disk = (mebibytes: number, free: number, ffree = 1, files = 9): boolean =>
    isFull({ bsize: 1024 * 1024, blocks: mebibytes, bavail: free, files, ffree });
  assert.deepEqual([disk(1e6, 63), disk(1e6, 64), disk(200, 1), disk(200, 2)], [true, false, true, false]);
  assert.deepEqual([disk(200, 100, 0), disk(200, 100, 0, 0)], [true, false]);
});
