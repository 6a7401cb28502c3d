import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { MessageChannel } from 'node:worker_threads';
import fc from '#model/testing/fast-check.ts';
import { PhotonError } from '#model/core/errors.ts';
import { systemClock } from './clock.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';

const aborted = (thrown: unknown): boolean => thrown instanceof PhotonError && thrown.code === 'aborted';

test('timers fire in the order of their time, then of their creation, and their effects run before the next timer', async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 0, max: 20 }), { maxLength: 20 }), async (delays) => {
      const clock = new SimulatedClock(0);
      const fired: { at: number; order: number; now: number }[] = [];
      for (const [order, at] of delays.entries())
        clock.after(at, () => fired.push({ at, order, now: clock.monotonic() }));
      await clock.advance(20);
      const expected = delays
        .map((at, order) => ({ at, order, now: at }))
        .sort((a, b) => a.at - b.at || a.order - b.order);
      assert.deepEqual(fired, expected);
    }),
    { numRuns: 30 },
  );
});

test("a timer created in another timer's promise fires within the same advance", async () => {
  const clock = new SimulatedClock();
  let done = false;
  const work = clock
    .sleep(100)
    .then(() => clock.sleep(50))
    .then(() => {
      done = true;
    });
  await clock.advance(149);
  assert.equal(done, false);
  await clock.advance(1);
  assert.equal(done, true);
  await work;
});

test('a cancelled timer does not fire and leaves the queue', async () => {
  const clock = new SimulatedClock();
  let fired = 0;
  const timer = clock.after(10, () => fired++);
  timer.cancel();
  await clock.advance(20);
  assert.equal(fired, 0);
  assert.equal(clock.pending, 0);
});

for (const [name, clock] of [
  ['simulated', new SimulatedClock()],
  ['system', systemClock],
] as const) {
  test(`a sleep on the ${name} clock ends with its signal`, async () => {
    const stop = new AbortController();
    const sleeping = clock.sleep(3_600_000, stop.signal);
    stop.abort();
    await assert.rejects(sleeping, aborted);
    await assert.rejects(clock.sleep(1, stop.signal), aborted);
  });
}

test('a jump of the wall clock moves no timer', async () => {
  const clock = new SimulatedClock(1000);
  let fired = false;
  clock.after(100, () => {
    fired = true;
  });
  clock.jumpWall(3_600_000);
  await clock.advance(99);
  assert.equal(fired, false);
  assert.equal(clock.now(), 1000 + 3_600_000 + 99);
});

test('until returns when the condition holds, and reports a timeout if it never does', async () => {
  const clock = new SimulatedClock();
  let ticks = 0;
  const tick = (): void => {
    ticks++;
    clock.after(1000, tick);
  };
  tick();
  await clock.until(() => ticks === 5);
  assert.equal(clock.monotonic(), 4000);
  await assert.rejects(
    clock.until(() => false, 5000, 'a miracle'),
    /a miracle did not hold/,
  );
});

test('the system clock accepts delays beyond the limit of a Node timer', () => {
  const timer = systemClock.after(2 ** 40, () => assert.fail('it fired at once'));
  timer.cancel();
});

/** A later timer fires after the earlier ones, and its immediate after theirs. */
async function pastDeadlinesOf(ms: number): Promise<void> {
  await systemClock.sleep(ms);
  await nextTurn();
}

test('a deadline fires once, and never after it was cancelled', async () => {
  const fired: string[] = [];
  systemClock.deadline(10, () => fired.push('kept'));
  systemClock.deadline(10, () => fired.push('cancelled'))();
  await pastDeadlinesOf(10);
  assert.deepEqual(fired, ['kept']);
});

test('data that arrived while the process was blocked counts as in time for a deadline', async (t) => {
  const { port1, port2 } = new MessageChannel();
  t.after(() => port1.close());
  const events: string[] = [];
  // Timers run next from here, before waiting data is read.
  await nextTurn();
  const cancel = systemClock.deadline(10, () => events.push('late'));
  port2.once('message', () => {
    events.push('read');
    cancel();
  });
  port1.postMessage('a response');
  for (const end = performance.now() + 20; performance.now() < end;);
  await pastDeadlinesOf(10);
  assert.deepEqual(events, ['read']);
});
