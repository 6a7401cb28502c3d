// The refusal of an input that needs too much time or memory.
import { PhotonError } from '#model/core/errors.ts';
import { runWithin } from '#platform/time/time-limit.ts';

/** Returns the error for an input that exceeds a limit. */
export function tooCostly(limit: 'in time' | 'within its limit of memory'): PhotonError {
  return new PhotonError('too_large', `the controller could not process this input ${limit}; nothing was written`, {
    next: 'Split it into smaller files or stacks, or use direct access to the store',
  });
}

/** Runs pure `work` as `runWithin` does. Throws `too_large` if it takes too long. */
export function runOrRefuse<T>(maxMs: number, work: () => T): T {
  return runWithin(maxMs, work, () => {
    throw tooCostly('in time');
  });
}
