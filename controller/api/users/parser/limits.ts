// The refusal of an input that needs too much time or memory.
import { PhotonError } from '#model/core/errors.ts';

/** Returns the error for an input that exceeds a limit. */
export function tooCostly(limit: 'in time' | 'within its limit of memory'): PhotonError {
  return new PhotonError('too_large', `the controller could not process this input ${limit}; nothing was written`, {
    next: 'Split it into smaller files or stacks, or use direct access to the store',
  });
}
