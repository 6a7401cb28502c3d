import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { continueAfterExceptions } from '#platform/exceptions.ts';
import { silentLog } from '#platform/silent-log.ts';
import { keepRunning, repeat } from './periodic.ts';

test('periodic work continues after an exception, until it is cancelled', async () => {
  continueAfterExceptions(silentLog);
  const clock = new SimulatedClock();
  let turns = 0;
  const timer = repeat(clock, 100, 'test', () => {
    if (++turns === 2) throw new Error('oops');
  });
  await clock.advance(350);
  assert.equal(turns, 3);
  timer.cancel();
  await clock.advance(350);
  assert.equal(turns, 3);
  assert.equal(clock.pending, 0);
});

test('a loop starts again after an exception, and ends with its signal', async () => {
  continueAfterExceptions(silentLog);
  const clock = new SimulatedClock();
  const stop = new AbortController();
  let begun = 0;
  keepRunning(clock, stop.signal, 'test', async () => {
    begun++;
    await clock.sleep(100, stop.signal);
    throw new Error('oops');
  });
  await clock.advance(2500);
  assert.equal(begun, 3);
  stop.abort();
  await clock.advance(10_000);
  assert.equal(begun, 3);
});
