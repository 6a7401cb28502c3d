import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { test, type TestContext } from 'node:test';
import { waitFor } from '#testing/scratch.ts';
import { SimulatedClock } from '#platform/testing/simulated-clock.ts';
import { busyWriteCalls, hangsAfterMs, watchForHang } from './hangs.ts';
import { type Activity, activityOf } from './procfs.ts';

const never = (): Promise<boolean> => new Promise(() => undefined);

/** Watches a real process, which completes a request for each call of `work`. */
async function watch(t: TestContext, responds: (clock: SimulatedClock) => Promise<boolean>) {
  const clock = new SimulatedClock();
  const child = spawn('cat');
  const seen = { hangs: 0 };
  t.after(() => child.kill());
  await once(child, 'spawn');
  const sleeps = (): Promise<unknown> => waitFor('its sleep', () => activityOf(child.pid ?? 0).states.join() === 'S');
  await sleeps();
  watchForHang(clock, { pid: child.pid ?? 0, responds: () => responds(clock), onHang: () => seen.hangs++ });
  const work = async (): Promise<void> => {
    child.stdin.write('request');
    await once(child.stdout, 'data');
  };
  return { clock, pid: child.pid ?? 0, seen, sleeps, work };
}

test('a process that neither responds nor works hangs, and is reported once', async (t) => {
  const { clock, seen } = await watch(t, never);
  await clock.advance(hangsAfterMs);
  assert.equal(seen.hangs, 0);
  await clock.advance(10 * hangsAfterMs);
  assert.equal(seen.hangs, 1);
});

test('a process that responds late does not hang', async (t) => {
  const { clock, seen } = await watch(t, (time) => time.sleep(hangsAfterMs - 1).then(() => true));
  await clock.advance(10 * hangsAfterMs);
  assert.equal(seen.hangs, 0);
});

test('an overloaded process that misses each check does not hang while it completes requests', async (t) => {
  const { clock, seen, sleeps, work } = await watch(t, never);
  for (let round = 0; round < 5; round++) {
    for (let request = 0; request <= busyWriteCalls; request++) await work();
    await clock.advance(hangsAfterMs);
  }
  assert.equal(seen.hangs, 0);
  await sleeps();
  await clock.advance(2 * hangsAfterMs);
  assert.equal(seen.hangs, 1);
});

test('a process without a free file descriptor hangs, although it responds and works', async (t) => {
  const { clock, pid, seen, sleeps, work } = await watch(t, () => Promise.resolve(true));
  const workWith = async (maxDescriptors: number): Promise<void> => {
    execFileSync('prlimit', [`--pid=${pid}`, `--nofile=${maxDescriptors}`]);
    for (let round = 0; round < 2; round++) {
      for (let request = 0; request <= busyWriteCalls; request++) await work();
      await sleeps();
      await clock.advance(hangsAfterMs);
    }
  };

  await workWith(4);
  assert.equal(seen.hangs, 0);
  await workWith(3);
  assert.equal(seen.hangs, 1);
});

test('a process that gets no processor time does not hang, unless it is stopped', async (t) => {
  // In simulated time, it hardly runs.
  const clock = new SimulatedClock();
  const child = spawn('sh', ['-c', 'echo; while :; do :; done']);
  const seen = { hangs: 0 };
  t.after(() => child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  const pid = child.pid ?? 0;
  watchForHang(clock, { pid, responds: never, onHang: () => seen.hangs++ });
  await clock.advance(3 * hangsAfterMs);
  assert.equal(seen.hangs, 0);

  child.kill('SIGSTOP');
  await waitFor('the stop', () => activityOf(pid).states.join() === 'T');
  await clock.advance(hangsAfterMs);
  assert.equal(seen.hangs, 1);
});

test('a process that swaps does not hang, and one in an endless loop does', async () => {
  const hangsWith = async (states: string[]): Promise<boolean> => {
    const clock = new SimulatedClock();
    const observe = (): Activity => ({
      writeCalls: 0,
      cpuS: clock.monotonic() / 2000,
      states,
      isOutOfDescriptors: false,
    });
    let hangs = false;
    watchForHang(clock, { pid: 0, responds: never, onHang: () => (hangs = true) }, observe);
    await clock.advance(10 * hangsAfterMs);
    return hangs;
  };
  assert.equal(await hangsWith(['S', 'D']), false);
  assert.equal(await hangsWith(['R', 'S']), true);
});

test('a process that may compute for long hangs only after that time, or once it is idle', async () => {
  const maxComputingMs = 10 * hangsAfterMs;
  const hangsAtMs = async (activityAt: (ms: number) => Pick<Activity, 'cpuS' | 'states'>): Promise<number> => {
    const clock = new SimulatedClock();
    const startMs = clock.monotonic();
    const elapsedMs = (): number => clock.monotonic() - startMs;
    const observe = (): Activity => ({ writeCalls: 0, isOutOfDescriptors: false, ...activityAt(elapsedMs()) });
    let atMs = Number.NaN;
    watchForHang(clock, { pid: 0, responds: never, maxComputingMs, onHang: () => (atMs = elapsedMs()) }, observe);
    await clock.advance(2 * maxComputingMs);
    return atMs;
  };

  const withLittleProcessor = await hangsAtMs((ms) => ({ cpuS: ms / 10_000, states: ['R', 'S'] }));
  const asleepAtEachCheck = await hangsAtMs((ms) => ({ cpuS: ms / 1000, states: ['S'] }));
  const idleAfterAMinute = await hangsAtMs((ms) => ({ cpuS: Math.min(ms / 1000, 60), states: ['S'] }));
  const idle = await hangsAtMs(() => ({ cpuS: 0, states: ['S'] }));
  assert.deepEqual(
    [withLittleProcessor, asleepAtEachCheck, idleAfterAMinute, idle],
    [205_000, 205_000, 65_000, 25_000],
  );
});
