import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '#runtime/time/clock.ts';
import { Alarm } from './resettable-timeout.ts';

const owner = { destroy: assert.fail };

test('a deadline fires once, at the last time that was set', async () => {
  const clock = new SimulatedClock();
  const rungAt: number[] = [];
  const alarm = new Alarm(clock, 'test', owner, () => rungAt.push(clock.monotonic()));
  alarm.set(10);
  alarm.set(50);
  await clock.advance(100);
  alarm.set(60_000);
  alarm.set(10);
  await clock.advance(100_000);
  assert.deepEqual(rungAt, [50, 110]);
});

test('a cleared deadline does not fire, and a stopped one leaves no timer', async () => {
  const clock = new SimulatedClock();
  const alarm = new Alarm(clock, 'test', owner, () => assert.fail('it fired'));
  alarm.set(10);
  alarm.clear();
  await clock.advance(10);
  alarm.set(10);
  alarm.stop();
  assert.equal(clock.pending, 0);
});
