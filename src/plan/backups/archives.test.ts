import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Archive } from '#model/core/generated.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { type Base, intactBasesOf, windowsOf } from './archives.ts';

const day = (number: number): string => timestamp(Date.UTC(2027, 0, 1) + number * dayMs);

/** Returns the times from which base backups count. Each is a range of days; the newest is first. */
function startsOf(...ranges: [from: number, until: number][]): string[] {
  const bases = ranges.map(([from, until]) => ({ at: day(from), wal: [{ id: 'a', until: day(until) }] }) as Base);
  return intactBasesOf({ bases } as Archive).map(({ at }) => at);
}

test('each base backup of a clock that was behind counts from the last WAL with the right time', () => {
  assert.deepEqual(startsOf([-364, 5], [-365, -364], [1, 2], [0, 1]), [2, 2, 1, 0].map(day));
});

test('a first base backup from a clock that was ahead changes the time of no other', () => {
  assert.deepEqual(startsOf([1, 9], [0, 1], [5, 6]), [1, 0, 5].map(day));
});

test('a base backup whose WAL ends before it begins offers no time to restore', () => {
  const bases = [{ at: day(5), target: 'nas', wal: [{ id: 'a', until: day(3) }] } as Base];
  const targets = { backupTargets: new Map([['nas', {}]]) } as unknown as Parameters<typeof windowsOf>[1];
  assert.deepEqual(windowsOf([{ bases } as Archive], targets), []);
});

test('an outage in which the next base backup begins ends no WAL that both have', () => {
  const wal = [{ id: 'a', until: day(5) }];
  const bases = [4, 1].map((from) => ({ at: day(from), wal }) as Base);
  assert.deepEqual(intactBasesOf({ bases } as Archive), bases);
});

test('base backups that a search has found keep their WAL, of which only the newest snapshot is known', () => {
  const bases = [
    { at: day(2), wal: [{ id: 'b', until: day(3) }] },
    { at: day(1), wal: [{ id: 'a', until: day(2.01) }] },
  ] as Base[];
  assert.deepEqual(intactBasesOf({ bases } as Archive), bases);
});
