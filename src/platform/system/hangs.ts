// Finds out whether another process of this machine hangs.
// Guarantees: a process hangs only if it has responded to no check for 20 seconds, and has done no other work in that
// time. So an overloaded proxy that still completes requests does not hang. A pause of this process does not count.
import type { Clock, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { writeCallsOf } from './procfs.ts';

const checkEveryMs = 5000;
const maxMissedChecks = 4;
/** A response to any of the missed checks still counts. */
export const hangsAfterMs = maxMissedChecks * checkEveryMs;
/** A proxy writes for each request. The threads of a stuck one may still wake each other a few times. */
export const busyWriteCalls = 10;

export interface Watched {
  pid: number;
  /** Resolves with true for a response. It may take any time, and must not reject. */
  responds: () => Promise<boolean>;
  /** Called once, and ends the watch. */
  onHang: () => void;
}

/** Checks a process until the result is cancelled. */
export function watchForHang(clock: Clock, { onHang, pid, responds }: Watched): Timer {
  let missedChecks = 0;
  let writeCalls = writeCallsOf(pid);
  const noteLife = (): void => {
    missedChecks = 0;
    writeCalls = writeCallsOf(pid);
  };

  const timer = repeat(clock, checkEveryMs, 'probe', async () => {
    if (writeCallsOf(pid) - writeCalls >= busyWriteCalls) noteLife();
    if (missedChecks === maxMissedChecks) {
      timer.cancel();
      return onHang();
    }
    missedChecks++;
    if (await responds()) noteLife();
  });
  return timer;
}
