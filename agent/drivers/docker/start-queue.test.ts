import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { StartQueue } from './start-queue.ts';

test('two containers start at once for each CPU, and a start that hangs delays the others for ten seconds', async () => {
  const clock = new SimulatedClock();
  const queue = new StartQueue(clock);
  queue.cpus = 1;
  const begun: number[] = [];
  const start = (number: number) => () => {
    begun.push(number);
    return new Promise<void>(() => undefined);
  };
  for (const number of [1, 2, 3]) void queue.run(start(number));
  await clock.advance(9_000);
  assert.deepEqual(begun, [1, 2]);
  await clock.advance(1_000);
  assert.deepEqual(begun, [1, 2, 3]);
});

test('a failed start fails only its own caller', async () => {
  const queue = new StartQueue(new SimulatedClock());
  await assert.rejects(
    queue.run(() => Promise.reject(new Error('no such image'))),
    /no such image/,
  );
  assert.equal(await queue.run(() => Promise.resolve('started')), 'started');
});
