// Time as a port: `systemClock` is the machine's.
// Callers must: cancel unneeded timers, as a pending one keeps a real process alive.
import { PhotonError } from '#model/core/errors.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import { TrustedTime } from './trusted-time.ts';

/** The longest delay of a Node timer; longer ones are chained. */
const maxDelayMs = 2_147_483_647;

/** Waits on a clock. Rejects with `aborted` if the signal aborts. */
export function sleepOn(clock: Clock, delayMs: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new PhotonError('aborted', 'aborted while waiting', { cause: signal?.reason }));
    if (signal?.aborted) return fail();
    const timer = clock.after(delayMs, () => {
      signal?.removeEventListener('abort', aborted);
      resolve();
    });
    const aborted = (): void => {
      timer.cancel();
      fail();
    };
    signal?.addEventListener('abort', aborted, { once: true });
  });
}

/** Calls `run` after a delay of any length, by chaining timers beyond Node's limit. */
function systemAfter(delayMs: number, run: () => void): Timer {
  let handle: NodeJS.Timeout;
  const arm = (leftMs: number): void => {
    handle =
      leftMs > maxDelayMs
        ? setTimeout(() => arm(leftMs - maxDelayMs), maxDelayMs)
        : setTimeout(run, Math.max(0, leftMs));
  };
  arm(delayMs);
  return { cancel: () => clearTimeout(handle) };
}

/**
 * Calls `onLate` after a delay, and returns a function that cancels that. It waits for one more turn: after a pause of
 * the process, timers fire before waiting data is read.
 */
function systemDeadline(delayMs: number, onLate: () => void): () => void {
  let immediate: NodeJS.Immediate | undefined;
  const timer = setTimeout(() => (immediate = setImmediate(onLate)), delayMs).unref();
  return () => {
    clearTimeout(timer);
    clearImmediate(immediate);
  };
}

const systemTimes = { now: () => Date.now(), monotonic: () => performance.now() };

/** Behind `systemClock.trustedNow`. A daemon passes it to `keepTrustedTime`. */
export const systemTrustedTime = new TrustedTime(systemTimes);

export const systemClock: Clock = {
  ...systemTimes,
  trustedNow: () => systemTrustedTime.now(),
  after: systemAfter,
  deadline: systemDeadline,
  sleep: (delayMs, signal) => sleepOn(systemClock, delayMs, signal),
};

/**
 * Returns this thread's CPU time in user mode, in ms. Kernel time is left out: on a machine that is short of memory,
 * the kernel charges any thread for its search for free pages.
 */
export function processorMs(): number {
  return process.threadCpuUsage().user / 1000;
}
