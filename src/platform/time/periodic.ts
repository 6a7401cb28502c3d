// Periodic work.
// Guarantees: an exception ends neither the program nor the work: it is logged, and the next run follows.
import { contain, noteException } from '#platform/exceptions.ts';
import type { Clock, Random, Timer } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';

/**
 * Calls `work` at an interval until the timer is cancelled, even after an exception. `what` names the work in the log
 * (see src/platform/exceptions.ts).
 */
export function repeat(clock: Clock, everyMs: number, what: string, work: () => unknown): Timer {
  const containedWork = contain(what, undefined, work);
  const arm = (): Timer =>
    clock.after(everyMs, () => {
      timer = arm();
      containedWork();
    });
  let timer = arm();
  return { cancel: () => timer.cancel() };
}

const jitter = 0.2;

/**
 * Repeats async work until the timer is cancelled, with a pause of `everyMs` ± 20% before each run, so that many
 * machines do not run it at once. Runs never overlap. A rejection goes to `onFailure`, and the next run follows.
 */
export function repeatSpread(
  { clock, random }: { clock: Clock; random: Random },
  everyMs: number,
  work: () => Promise<unknown>,
  onFailure: (thrown: unknown) => void,
): Timer {
  let isCancelled = false;
  const arm = (): Timer =>
    clock.after(jittered(random, everyMs, jitter), () => void work().catch(onFailure).finally(scheduleNext));
  const scheduleNext = (): void => {
    if (!isCancelled) timer = arm();
  };
  let timer = arm();
  return {
    cancel: () => {
      isCancelled = true;
      timer.cancel();
    },
  };
}

const againMs = 1000;

/** Starts an endless async loop. If it rejects, logs that and restarts it after `againMs`, until the signal aborts. */
export function keepRunning(clock: Clock, signal: AbortSignal, what: string, loop: () => Promise<unknown>): void {
  loop().catch((thrown: unknown) => {
    if (signal.aborted) return;
    noteException(what, thrown);
    clock.after(againMs, () => (signal.aborted ? undefined : keepRunning(clock, signal, what, loop)));
  });
}
