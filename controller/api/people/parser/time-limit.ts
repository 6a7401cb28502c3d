// Ends a pure computation that takes too long.
import { createContext, runInContext } from 'node:vm';
import { PhotonError } from '#model/core/errors.ts';
import { processorMs } from '#platform/time/clock.ts';

/** Returns the error for an input that exceeds a limit. */
export function tooCostly(limit: 'in time' | 'within its limit of memory'): PhotonError {
  return new PhotonError('too_large', `the controller could not process this input ${limit}; nothing was written`, {
    next: 'Split it into smaller files or stacks, or use direct access to the store',
  });
}

/** Only a script has a timeout. One context for all: each takes a millisecond and much memory. */
let scope: { work?: () => unknown } | undefined;

/**
 * Runs `work`, which may be ended anywhere, and repeated. Throws `too_large` after about `mostMs` of processor time.
 */
export function runWithin<T>(mostMs: number, work: () => T): T {
  scope ??= createContext();
  // The timeout counts the time of other programs too, so a step that got little of it runs again.
  const beginMs = processorMs();
  for (let timeout = mostMs; ; timeout *= 2) {
    try {
      scope.work = work;
      return runInContext('work()', scope, { timeout, displayErrors: false }) as T;
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw thrown;
    } finally {
      delete scope.work;
    }
    if (processorMs() - beginMs >= mostMs / 2) throw tooCostly('in time');
  }
}
