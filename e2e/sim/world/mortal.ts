// The clock and the store of a simulated program that can be killed. The time of day may be wrong, durations are right.
// Guarantees: after the end of a run none of its timers fires, no call returns and no event arrives. Transactions that
// were already sent still reach the store, as in reality.
import type { Life } from '#agent/testing/simulated/gate.ts';
import type { Clock, Operation, Store, Timer, TransactionResult } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import { TrustedTime } from '#platform/time/trusted-time.ts';

const never = <T>(): Promise<T> => new Promise<T>(() => undefined);

/** If one run has more timers at one instant, it is in a loop that never waits. */
const maxTimersAtOnce = 20_000;

/** Error of a machine's time of day; positive values are ahead. */
export interface Skew {
  ms: number;
  /** Time of the last change, in monotonic ms. */
  setAtMs: number;
  trusted?: TrustedTime;
}

export function mortalClock(clock: Clock, life: Life, skew: Skew): Clock {
  const timers = new Set<Timer>();
  let fired = { atMs: -1, times: 0 };
  const count = (): void => {
    const atMs = clock.monotonic();
    if (fired.atMs === atMs) fired.times++;
    else fired = { atMs, times: 1 };
    if (fired.times > maxTimersAtOnce)
      throw new Error(`${fired.times} timers of one program fired at ${atMs} ms: it is in a loop`);
  };
  life.onEnd(() => {
    for (const timer of timers) timer.cancel();
    timers.clear();
  });
  const after = (delayMs: number, run: () => void): Timer => {
    if (!life.alive) return { cancel: () => undefined };
    const timer = clock.after(delayMs, () => {
      timers.delete(timer);
      count();
      run();
    });
    timers.add(timer);
    return {
      cancel: () => {
        timers.delete(timer);
        timer.cancel();
      },
    };
  };
  const sleep = (delayMs: number, signal?: AbortSignal): Promise<void> =>
    new Promise((resolve, reject) => {
      const fail = (): void => reject(new PhotonError('aborted', 'stopped while waiting', { cause: signal?.reason }));
      if (signal?.aborted) return fail();
      const aborted = (): void => {
        timer.cancel();
        fail();
      };
      const timer = after(delayMs, () => {
        signal?.removeEventListener('abort', aborted);
        resolve();
      });
      signal?.addEventListener('abort', aborted, { once: true });
    });
  const deadline = (delayMs: number, onLate: () => void): (() => void) => {
    const timer = after(delayMs, onLate);
    return () => timer.cancel();
  };
  const times = { now: () => clock.now() + skew.ms, monotonic: () => clock.monotonic() };
  // As with its saved file, each run continues from the time of the previous one.
  const trusted = (skew.trusted ??= new TrustedTime(times));
  return { ...times, trustedNow: () => trusted.now(), after, deadline, sleep };
}

/** Whether a program is killed before its transaction is sent, or after that has taken effect. */
export type Kill = 'before' | 'after';

export function mortalStore(
  store: Store,
  life: Life,
  killAt?: (operations: readonly Operation[]) => Kill | undefined,
): Store {
  const watches = new Set<{ cancel(): void }>();
  life.onEnd(() => {
    for (const watch of watches) watch.cancel();
  });
  const answer = async <T>(call: () => Promise<T>): Promise<T> => {
    if (!life.alive) return never();
    try {
      const result = await call();
      return life.alive ? result : await never<T>();
    } catch (thrown) {
      if (life.alive) throw thrown;
      return never();
    }
  };
  return {
    get: (key) => answer(() => store.get(key)),
    list: (prefix, options) => answer(() => store.list(prefix, options)),
    transact: (guards, operations) =>
      answer(() => {
        const kill = killAt?.(operations);
        const result = kill === 'before' ? never<TransactionResult>() : store.transact(guards, operations);
        if (kill) life.end();
        return result;
      }),
    watch: (prefix, fromRevision, handlers) => {
      if (!life.alive) return { cancel: () => undefined };
      const watch = store.watch(prefix, fromRevision, handlers);
      watches.add(watch);
      return {
        cancel: () => {
          watches.delete(watch);
          watch.cancel();
        },
      };
    },
    leaseGrant: (ttlS) => answer(() => store.leaseGrant(ttlS)),
    leaseKeepAlive: (lease) => answer(() => store.leaseKeepAlive(lease)),
    leaseTimeToLive: (lease) => answer(() => store.leaseTimeToLive(lease)),
    leaseRevoke: (lease) => answer(() => store.leaseRevoke(lease)),
    compact: (revision) => answer(() => store.compact(revision)),
    close: () => answer(() => store.close()),
  };
}
