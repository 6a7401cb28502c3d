// Limits what each caller may use of the DNS server, so that one container cannot slow down the others.
import type { Clock } from '#platform/ports.ts';

/** What a caller may have open at the same time. */
interface Open {
  /** DNS queries that wait for the machine's resolvers. */
  forwarded: number;
  /** Connections to the DNS server. */
  dnsConnections: number;
}

export interface Allowance extends Open {
  /** DNS queries. */
  perSecond: number;
  burst: number;
}

interface Usage extends Open {
  /** Queries that the caller may still send at `at`, monotonic ms. */
  left: number;
  at: number;
}

export class Budget {
  readonly #allowance: Allowance;
  readonly #clock: Clock;
  readonly #usage = new Map<string, Usage>();

  constructor(allowance: Allowance, clock: Clock) {
    this.#allowance = allowance;
    this.#clock = clock;
  }

  /** Forgets all callers except these, and those with an open connection or forwarded query. */
  keep(callers: ReadonlySet<string>): void {
    for (const [caller, { forwarded, dnsConnections }] of this.#usage)
      if (!callers.has(caller) && forwarded + dnsConnections === 0) this.#usage.delete(caller);
  }

  /**
   * Returns whether the caller may send another query now, and counts it if so. The limit is a token bucket, which
   * holds `burst` queries and refills at `perSecond`.
   */
  takeQuery(caller: string): boolean {
    const usage = this.#usageOf(caller);
    const now = this.#clock.monotonic();
    const { perSecond, burst } = this.#allowance;
    usage.left = Math.min(burst, usage.left + ((now - usage.at) * perSecond) / 1000);
    usage.at = now;
    if (usage.left < 1) return false;
    usage.left--;
    return true;
  }

  /**
   * Calls `run`, and counts it against the caller's concurrency limit for this resource until it settles. At the limit,
   * it returns undefined without calling `run`.
   */
  during<T>(caller: string, resource: keyof Open, run: () => Promise<T>): Promise<T> | undefined {
    const usage = this.#usageOf(caller);
    if (usage[resource] >= this.#allowance[resource]) return undefined;
    usage[resource]++;
    return run().finally(() => usage[resource]--);
  }

  #usageOf(caller: string): Usage {
    const found = this.#usage.get(caller);
    if (found) return found;
    const fresh = { left: this.#allowance.burst, at: this.#clock.monotonic(), forwarded: 0, dnsConnections: 0 };
    this.#usage.set(caller, fresh);
    return fresh;
  }
}
