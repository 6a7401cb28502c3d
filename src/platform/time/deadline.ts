// The error of a missed deadline on the network.

/** Returns an error with the code `ETIMEDOUT`, like Node's own for a connection that timed out. */
export function timeoutError(ms: number): Error {
  return Object.assign(new Error(`timed out after ${ms / 1000} s`), { code: 'ETIMEDOUT' });
}
