import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dayMs, timestamp } from '#model/core/time.ts';
import { surplusOfArchive } from './second-writer.ts';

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
