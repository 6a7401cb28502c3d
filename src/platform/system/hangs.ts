// Finds out whether another process of this machine hangs.
// Guarantees: a process hangs only if it has responded to no check for 20 seconds, and has done no other work in that
// time. So an overloaded proxy that still completes requests does not hang, nor does one that waits for a processor or
// for its memory. Without a free file descriptor it takes no new clients, so neither responses nor work count then. A
// pause of this process counts as one check.
import type { Clock, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { type Activity, activityOf } from './procfs.ts';

const checkEveryMs = 5000;
const maxMissedChecks = 4;
/** A response to any of the missed checks still counts. */
export const hangsAfterMs = maxMissedChecks * checkEveryMs;
/** A proxy writes for each request. The threads of a stuck one may still wake each other a few times. */
export const busyWriteCalls = 10;
/** A process that has had this much processor time without a response is in an endless loop. */
const spinsAfterCpuS = 5;
/** The processor time between two checks from which a process counts as computing. */
const computingCpuS = 1;

export interface Watched {
  pid: number;
  /** Resolves with true for a response. It may take any time, and must not reject. */
  responds: () => Promise<boolean>;
  /** How long it may stay silent while it computes; default: as long as while it is idle. */
  maxComputingMs?: number | undefined;
  /** Called once, and ends the watch. */
  onHang: () => void;
}

/** Checks whether a silent process waits for a processor, or for a disk, as it does while the machine swaps. */
function waitsForMachine(before: Activity, now: Activity): boolean {
  if (now.states.includes('D')) return true;
  return now.states.includes('R') && now.cpuS - before.cpuS < spinsAfterCpuS;
}

/** Checks whether a process has used a processor since the previous check, or is ready to. */
function isComputing(before: Activity, now: Activity): boolean {
  return now.states.includes('R') || now.cpuS - before.cpuS >= computingCpuS;
}

/**
 * Checks a process periodically until the result is cancelled, and calls `onHang` once if it has been silent for too
 * long. Many writes count as a response, and a process that waits for a processor or a disk does not hang.
 */
export function watchForHang(clock: Clock, watched: Watched, observe = activityOf): Timer {
  const { maxComputingMs = hangsAfterMs, onHang, pid, responds } = watched;
  let missedChecks = 0;
  let atLastResponse = observe(pid);
  let atLastCheck = atLastResponse;
  const noteLife = (): void => {
    const activity = observe(pid);
    if (activity.isOutOfDescriptors) return;
    missedChecks = 0;
    atLastResponse = activity;
  };

  const timer = repeat(clock, checkEveryMs, 'probe', async () => {
    const activity = observe(pid);
    if (activity.writeCalls - atLastResponse.writeCalls >= busyWriteCalls) noteLife();
    const maxSilenceMs = isComputing(atLastCheck, activity) ? maxComputingMs : hangsAfterMs;
    atLastCheck = activity;

    if (missedChecks * checkEveryMs >= maxSilenceMs && !waitsForMachine(atLastResponse, activity)) {
      timer.cancel();
      return onHang();
    }
    missedChecks++;
    if (await responds()) noteLife();
  });
  return timer;
}
