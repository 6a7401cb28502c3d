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
  const turn = contain(what, undefined, work);
  const arm = (): Timer =>
    clock.after(everyMs, () => {
      timer = arm();
      turn();
    });
  let timer = arm();
  return { cancel: () => timer.cancel() };
}

const jitter = 0.2;

/** Repeats work that may fail, and spreads it over time. A run begins about `everyMs` after the end of the last one. */
export function repeatSpread(
  { clock, random }: { clock: Clock; random: Random },
  everyMs: number,
  work: () => Promise<unknown>,
  onFailure: (thrown: unknown) => void,
): Timer {
  let isCancelled = false;
  const arm = (): Timer =>
    clock.after(jittered(random, everyMs, jitter), () => void work().catch(onFailure).finally(again));
  const again = (): void => {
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

/** Runs a loop that only its signal may end: after an exception the loop starts again. */
export function keepRunning(clock: Clock, signal: AbortSignal, what: string, loop: () => Promise<unknown>): void {
  loop().catch((thrown: unknown) => {
    if (signal.aborted) return;
    noteException(what, thrown);
    clock.after(againMs, () => (signal.aborted ? undefined : keepRunning(clock, signal, what, loop)));
  });
}
