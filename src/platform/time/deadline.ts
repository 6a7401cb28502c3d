// Deadlines for HTTP exchanges.
import type { ClientRequest } from 'node:http';
import { systemClock } from './clock.ts';

/** The error for an exchange that exceeded its deadline. */
export function timeoutError(ms: number): Error {
  return Object.assign(new Error(`timed out after ${ms / 1000} s`), { code: 'ETIMEDOUT' });
}

/** Limits the whole exchange, connecting included: an idle timeout would not end a slow trickle of data. */
export function endAfter(ms: number, request: ClientRequest): void {
  request.on(
    'close',
    systemClock.deadline(ms, () => request.destroy(timeoutError(ms))),
  );
}
