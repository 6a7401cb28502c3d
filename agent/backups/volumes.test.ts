// Which volumes a backup saves, and which ones a restore may replace.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Copies } from '#agent/volumes/orders/copies.ts';
import type { Mark, Marks } from '#agent/volumes/orders/marks.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import type { Unit } from '#platform/ports.ts';
import { volumesToSave } from './backup.ts';
import { checkReplaceable } from './restore.ts';

const order: VolumeOrder = {
  node_id: 'n1',
  order_id: 'backup-1',
  owner: 'backup/db/0',
  task: 'backup',
  volumes: ['data', 'uploads'].map((source) => ({ source, service: 'db' })),
  app: { service: 'db', slot: 0, run: { image: 'db:1' } },
};

/** `directories`: those of the volumes that exist. */
function nodeWith(
  directories: Record<string, string>,
  { hasData = false, isRunning = false, mark = undefined as Mark | undefined } = {},
) {
  const copies: Pick<Copies, 'hasData' | 'withDirectory'> = {
    hasData: async () => hasData,
    withDirectory: async ({ source }, use) => {
      const real = directories[source];
      return real === undefined ? undefined : use({ real, held: real });
    },
  };
  const marks: Pick<Marks, 'get'> = { get: () => mark };
  return { copies: copies as Copies, marks: marks as Marks, unitOf: () => (isRunning ? ({} as Unit) : undefined) };
}

const data = import.meta.dirname;
const snapshotOf = (...names: string[]) => ({
  id: '4bba301e',
  atMs: 0,
  tags: [],
  paths: names.map((name) => `/volumes/${name}`),
});

test('a missing volume fails the backup if a snapshot has it, or if the app runs', async () => {
  const gone = /uploads no longer exists on n1/;
  await assert.rejects(
    volumesToSave(nodeWith({ data }), order, [snapshotOf('data'), snapshotOf('data', 'uploads')]),
    gone,
  );
  await assert.rejects(volumesToSave(nodeWith({ data }, { isRunning: true }), order, []), gone);
});

test('a volume that has never existed is left out', async () => {
  assert.deepEqual(await volumesToSave(nodeWith({ data }), order, [snapshotOf('data')]), [
    { source: 'data', service: 'db' },
  ]);
});

test('a mount inside a volume fails the backup', async () => {
  await assert.rejects(
    volumesToSave(nodeWith({ data, uploads: '/' }), order, []),
    /uploads: another file system is mounted at \/\w/,
  );
});

test('on another machine, a restore replaces a directory only if it is empty or a marked copy', async () => {
  const volume = { source: '/srv/db', service: 'db', must_be_empty: true };
  await assert.rejects(checkReplaceable(nodeWith({}, { hasData: true }), volume, 'n1'), /\/srv\/db on n1 is not empty/);
  await checkReplaceable(nodeWith({}), volume, 'n1');
  await checkReplaceable(
    nodeWith({}, { hasData: true, mark: { source: volume.source, state: 'outdated', order: 'm' } }),
    volume,
    'n1',
  );
  await checkReplaceable(nodeWith({}, { hasData: true }), { ...volume, must_be_empty: false }, 'n1');
});
