// The error of a missed deadline on the network.

/** Has the code `ETIMEDOUT`, like Node's own error for a connection that timed out. */
export function timeoutError(ms: number): Error {
  return Object.assign(new Error(`timed out after ${ms / 1000} s`), { code: 'ETIMEDOUT' });
}
