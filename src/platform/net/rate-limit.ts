// Counts failures by address: the first ones are answered and logged one by one, the rest are limited until time has
// passed.
// Guarantees: limited memory; an address without failures is never limited.
import type { Clock } from '#platform/ports.ts';

/** The size and refill rate of each address's budget of failures. */
export interface FailureLimitOptions {
  clock: Clock;
  /** Failures that are handled one by one. */
  burst: number;
  /** Milliseconds until one more failure is handled. */
  refillMs: number;
  /** Number of stored addresses; the one with the oldest failure is removed first. */
  maxAddresses: number;
}

interface Failures {
  left: number;
  /** Monotonic time up to which `left` is refilled. */
  at: number;
}

/** A token bucket for each address. It only counts: the caller refuses the request. */
export class FailureLimit {
  readonly #options: FailureLimitOptions;
  /** Oldest failure first. */
  readonly #byAddress = new Map<string, Failures>();

  constructor(options: FailureLimitOptions) {
    this.#options = options;
  }

  /**
   * Counts one failure. 'count': handle it by itself; 'last': the same, but the next one will be limited; 'limited':
   * refuse it briefly.
   */
  fail(address: string): 'count' | 'last' | 'limited' {
    const { clock, burst, refillMs, maxAddresses } = this.#options;
    const now = clock.monotonic();
    const known = this.#byAddress.get(address);
    const refilled = known ? Math.floor((now - known.at) / refillMs) : 0;
    const tokens = known ? Math.min(burst, known.left + refilled) : burst;
    this.#byAddress.delete(address);
    this.#byAddress.set(address, { left: Math.max(0, tokens - 1), at: known ? known.at + refilled * refillMs : now });
    const oldest = this.#byAddress.keys().next().value;
    if (this.#byAddress.size > maxAddresses && oldest !== undefined) this.#byAddress.delete(oldest);
    if (tokens === 0) return 'limited';
    return tokens === 1 ? 'last' : 'count';
  }
}
