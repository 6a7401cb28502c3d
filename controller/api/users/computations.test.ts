// The steps here only claim their time, so that the tests need none.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Clock } from '#platform/ports.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { Computations } from './computations.ts';

/** Runs 20 steps of each user, all asked for at once, and beside them 20 short ones of another user. */
async function flood(principals: number, stepMs: number): Promise<{ blockedShare: number; otherWaitedMs: number }> {
  const simulated = new SimulatedClock();
  const time = { blockedMs: 0, claimedMs: 0 };
  const clock: Clock = {
    now: () => simulated.now(),
    trustedNow: () => simulated.now(),
    monotonic: () => simulated.monotonic() + time.blockedMs,
    after: (ms, run) => simulated.after(ms, run),
    deadline: (ms, run) => simulated.deadline(ms, run),
    sleep: (ms) => simulated.sleep(ms),
  };
  const runWithin = <T>(maxMs: number, work: () => T, onTimeout: () => T): T => {
    const result = work();
    time.blockedMs += Math.min(maxMs, time.claimedMs);
    return time.claimedMs > maxMs ? onTimeout() : result;
  };
  const computations = new Computations({ clock, runWithin });
  const { signal } = new AbortController();
  const step = (principal: string, ms: number) => computations.run(principal, signal, () => (time.claimedMs = ms));

  const beginMs = clock.monotonic();
  const steps = Array.from({ length: 20 * principals }, (_, at) => step(`eve-${at % principals}`, stepMs));
  const other = async (): Promise<number> => {
    for (let count = 0; count < 20; count++) await step('anna', 1);
    return clock.monotonic() - beginMs;
  };
  const waited = other();
  const end: { atMs?: number } = {};
  void Promise.allSettled([...steps, waited]).then(() => (end.atMs = clock.monotonic()));
  while (end.atMs === undefined) {
    // A step first waits for a turn of the event loop, in which no time passes.
    for (let turn = 0; turn < 25; turn++) await new Promise(setImmediate);
    await simulated.advance(100);
  }
  return { blockedShare: time.blockedMs / (end.atMs - beginMs), otherWaitedMs: await waited };
}

test('the slow steps of one user leave most of the thread to reconciling and to other users', async () => {
  for (const stepMs of [240, Infinity]) {
    const { blockedShare, otherWaitedMs } = await flood(1, stepMs);
    assert.ok(blockedShare < 0.45, `${stepMs}: ${blockedShare}`);
    assert.ok(otherWaitedMs < 5000, `${stepMs}: ${otherWaitedMs} claimed ms`);
  }
});

test('the slow steps of many principals leave a large part of the thread to reconciling', async () => {
  for (const stepMs of [240, Infinity]) {
    const { blockedShare } = await flood(5, stepMs);
    assert.ok(blockedShare < 0.6, `${stepMs}: ${blockedShare}`);
  }
});

test('an endless step is ended', async () => {
  const clock = new SimulatedClock();
  const endless = new Computations({ clock }, 300).run('eve', new AbortController().signal, () => {
    for (;;);
  });
  await assert.rejects(endless, { code: 'too_large' });
});
