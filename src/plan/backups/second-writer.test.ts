import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Backup } from '#model/core/generated.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { hasForeignBackup, postdatedSnapshots, surplusOfArchive } from './second-writer.ts';

/** Returns snapshots of one day, of which each continues the one before. */
const chainOf = (day: number, ...ids: string[]) =>
  ids.map((id, at) => ({ id, atMs: day * dayMs + at, parent: ids[at - 1] }));
const onDay = (day: number) => ({ keep: ['b'], since: timestamp(day * dayMs + 1000) });

test('the WAL of a base backup that has expired is deleted, and is no sign of a second writer', () => {
  const all = [...chainOf(1, 'x', 'y'), ...chainOf(3, 'a', 'b')];
  assert.deepEqual(surplusOfArchive(all, onDay(3)), { surplus: ['x', 'y', 'a'], hasSecondWriter: false });
});

test('once a second writer is silent, only later WAL is deleted, and after 90 days the rest', () => {
  const all = [...chainOf(3, 'x', 'y'), ...chainOf(4, 'a', 'b')];
  const seen = { second_writer_at: onDay(3).since };
  assert.deepEqual(surplusOfArchive(all, { ...onDay(3), ...seen }), { surplus: [], hasSecondWriter: false });
  assert.deepEqual(surplusOfArchive(all, { ...onDay(92), ...seen }).surplus, ['a']);
  assert.deepEqual(surplusOfArchive(all, { ...onDay(93), ...seen }).surplus, ['x', 'y', 'a']);
});

test('the uploads of an idle standby, which are not recorded, are deleted after an hour', () => {
  const idle = [2.5, 2.6, 3].map((day) => ({ id: String(day), atMs: day * dayMs, parent: 'b' }));
  assert.deepEqual(surplusOfArchive([...chainOf(2, 'b'), ...idle], onDay(3)), {
    surplus: ['2.5', '2.6'],
    hasSecondWriter: false,
  });
});

test('snapshots with a time far ahead do not stop the retention of an archive', () => {
  const all = [...chainOf(3, 'a', 'b'), ...chainOf(9000, 'x', 'y')];
  assert.deepEqual(surplusOfArchive(all, onDay(3)), { surplus: ['a'], hasSecondWriter: false });
});

test('a snapshot far ahead counts as forged only if a backup of the cluster confirms the clock', () => {
  const all = [...chainOf(3, 'a'), ...chainOf(90, 'near'), ...chainOf(120, 'far', 'b')];
  const postdated = (clusterBackupMs: number | undefined): string[] =>
    postdatedSnapshots(all, ['b'], { since: onDay(3).since, clusterBackupMs });
  assert.deepEqual([2 * dayMs, 119 * dayMs, undefined].map(postdated), [['far'], [], []]);
});

const savedAt = (id: string, day: number) => ({ id, at: timestamp(day * dayMs), content: 'files' }) as const;

/** Returns a record with this many backups, the last of them from day 3. */
function recordWith(length: number): Backup {
  const snapshots = Array.from({ length }, (_, at) => ({ ...savedAt(String(at), 3), target: 'far' }));
  return { saved_at: timestamp(3 * dayMs), snapshots } as Backup;
}

test('the first snapshot of an order that its agent has repeated is no sign of a second writer', () => {
  const status = { state: 'done' as const, snapshots: [savedAt('new', 4), savedAt('first', 4)] };
  assert.equal(hasForeignBackup(recordWith(1), status, 'new'), true);
  assert.equal(hasForeignBackup(recordWith(1), { ...status, was_repeated: true }, 'new'), false);
});

test('the snapshot of a failed attempt, for which the record had no room, is no sign of a second writer', () => {
  const listing = (day: number) => ({ state: 'done' as const, snapshots: [savedAt('new', 4), savedAt('other', day)] });
  assert.equal(hasForeignBackup(recordWith(250), listing(2.9), 'new'), false);
  assert.equal(hasForeignBackup(recordWith(250), listing(3.1), 'new'), true);
});
