import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Backlog } from './backlog.ts';

test('over the limit, the connection that holds much and reads nothing ends', () => {
  const clock = new SimulatedClock();
  const ended: string[] = [];
  const holder = (name: string, keptBytes: number, stoodForMs: number) => ({
    keptBytes,
    movedAt: clock.monotonic() - stoodForMs,
    tooSlow: () => void ended.push(name),
  });
  const all = [
    holder('slow reader, much data', 600, 10),
    holder('stopped reader, less data', 300, 60_000),
    holder('idle for an hour', 1, 3_600_000),
    holder('new', 100, 0),
  ];
  const backlog = new Backlog(1000, clock);
  for (const entry of all) backlog.change(entry, entry.keptBytes);
  assert.deepEqual(ended, ['stopped reader, less data']);
});
