import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { HeldStarts } from './held-starts.ts';

test('a held container starts for only one user, and never without one', async () => {
  const clock = new SimulatedClock();
  const held = new HeldStarts(clock);
  const started: string[] = [];
  const hold = (id: string): Promise<void> => held.hold(id, () => Promise.resolve(void started.push(id)));
  const taken = hold('taken');
  const left = assert.rejects(hold('left'), /no operator connected/);
  const start = held.take('taken');
  assert.throws(() => held.take('taken'), { code: 'conflict' });
  await Promise.all([start(), taken]);
  await clock.advance(30_000);
  await left;
  assert.deepEqual([started, held.has('left')], [['taken'], false]);
});
