import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { MessageChannel } from 'node:worker_threads';
import { systemClock } from '#platform/time/clock.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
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

test('data that arrived while the process was blocked counts as in time', async (t) => {
  let rung = 0;
  const alarm = new Alarm(systemClock, 'test', owner, () => rung++);
  const { port1, port2 } = new MessageChannel();
  t.after(() => port1.close());
  // Timers run next from here, before waiting data is read.
  await nextTurn();
  alarm.set(10);
  port1.postMessage('a response');
  for (const end = performance.now() + 20; performance.now() < end;);
  await new Promise((resolve) => port2.once('message', resolve));
  alarm.clear();
  await nextTurn();
  assert.equal(rung, 0);
});
