// Collects facts for doctor, or the reason why this user can't read them.
import { advise, commandFor } from '#model/core/advice.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { Known, Unknown } from '#plan/core/finding.ts';

/** Returns the result of `ask`, or why it failed. Throws internal errors. */
export async function known<T>(ask: () => Promise<T> | T): Promise<Known<T>> {
  try {
    return { value: await ask() };
  } catch (thrown) {
    return unknownFrom(thrown);
  }
}

/** Converts an error to the reason why a fact is unknown, with advice. Throws a bug of the program again. */
function unknownFrom(thrown: unknown): Unknown {
  const { code = '', path } = thrown as NodeJS.ErrnoException;
  if (code === 'EACCES' || code === 'EPERM')
    return { unknown: `this user can't read ${path ?? 'it'}`, next: 'run the command as root' };
  const error = asPhotonError(thrown);
  if ((error.cause as NodeJS.ErrnoException | undefined)?.code === 'EACCES') return unknownFrom(error.cause);
  if (error.code === 'internal' && code === '') throw thrown;
  const { advice: next, expected, message, where } = error;
  if (error.code === 'store_denied')
    return {
      unknown: `no access: ${message}`,
      next: advise`run the command with the credentials of an operator; to create them: ${commandFor('storeCredentials')}`,
    };
  const place = where === undefined || message.includes(where) ? '' : `${where}: `;
  return {
    unknown: `${place}${message}`,
    next: next ?? (expected === undefined ? 'fix the cause, then run the command again' : `expected: ${expected}`),
    ...((error.code === 'store_timeout' || error.code === 'store_unreachable') && { isOutage: true }),
  };
}
