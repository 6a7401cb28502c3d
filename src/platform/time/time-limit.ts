// Interrupts a pure computation that takes too long, even within a regular expression (ADR 49).
// Guarantees: `runWithin` counts only processor time, so a busy or paused machine delays a computation, but does not
// fail it.
import { Script } from 'node:vm';
import { processorMs } from './clock.ts';

/** Only a script has a timeout, and it can reach its work only through a global. */
const workName = 'photoncloudLimitedWork';
const script = new Script(`${workName}()`);

/** Runs `work` once, and interrupts it anywhere after `timeoutMs` on the wall clock. Returns undefined then. */
export function tryWithin<T>(timeoutMs: number, work: () => T): { result: T } | undefined {
  const { stackTraceLimit } = Error;
  try {
    Reflect.set(globalThis, workName, work);
    return { result: script.runInThisContext({ timeout: timeoutMs, displayErrors: false }) as T };
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw thrown;
    return undefined;
  } finally {
    Reflect.set(globalThis, workName, undefined);
    // An interruption skips the `finally` blocks of the work, and the evaluation of CEL restores this in one.
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/**
 * Runs synchronous work with a limit on its CPU time, and returns its result. If it is interrupted after using at least
 * half of `maxMs`, returns the result of `onTimeout` instead. Otherwise it runs again with twice the time, so the work
 * must be safe to interrupt anywhere and to repeat.
 */
export function runWithin<T>(maxMs: number, work: () => T, onTimeout: () => T): T {
  // The timeout counts the time of other programs too, so work that got little of it runs again.
  for (let timeoutMs = Math.ceil(maxMs); ; timeoutMs *= 2) {
    const beginMs = processorMs();
    const done = tryWithin(timeoutMs, work);
    if (done) return done.result;
    if (processorMs() - beginMs >= maxMs / 2) return onTimeout();
  }
}
