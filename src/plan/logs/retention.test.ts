import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ArchiveLimits, filesToDelete } from './retention.ts';

const files = [1, 2, 3, 4].map((at) => ({
  path: `${at}`,
  service: 'web',
  instanceId: `web-${at}`,
  startedMs: 0,
  endedMs: at * 1000,
  bytes: 100,
}));
const deleted = (limits: Partial<ArchiveLimits>): string[] =>
  filesToDelete(files, {
    nowMs: 5000,
    keepMs: 10_000,
    keepBytes: 1000,
    disk: { bytes: 10_000, freeBytes: 5000 },
    ...limits,
  })
    .map(({ path }) => path)
    .sort();

test('output is deleted if it is too old, or more than allowed: the oldest first', () => {
  assert.deepEqual(deleted({}), []);
  assert.deepEqual(deleted({ keepMs: 2500 }), ['1', '2']);
  assert.deepEqual(deleted({ keepBytes: 300 }), ['1']);
  assert.deepEqual(deleted({ keepBytes: 99 }), ['1', '2', '3', '4']);
});

test('on a disk with little space, output is deleted until a tenth is free', () => {
  assert.deepEqual(deleted({ disk: { bytes: 10_000, freeBytes: 850 } }), ['1', '2']);
  assert.deepEqual(deleted({ disk: { bytes: 10_000, freeBytes: 0 } }), ['1', '2', '3', '4']);
});
