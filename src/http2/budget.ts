// A token bucket: how often a peer may do something.
import type { Clock } from '#platform/ports.ts';

export class Budget {
  readonly #burst: number;
  readonly #perMs: number;
  readonly #clock: Clock;
  #left: number;
  #at: number;

  constructor({ burst, perS }: { burst: number; perS: number }, clock: Clock) {
    this.#burst = burst;
    this.#perMs = perS / 1000;
    this.#clock = clock;
    this.#left = burst;
    this.#at = clock.monotonic();
  }

  /** Takes tokens. False if too few are left. */
  spend(count = 1): boolean {
    if (this.#left < count) this.#refill();
    if (this.#left < count) return false;
    this.#left -= count;
    return true;
  }

  /** Returns tokens after useful work. */
  earn(count: number): void {
    if (this.#left < this.#burst) this.#left += count;
  }

  #refill(): void {
    const now = this.#clock.monotonic();
    this.#left = Math.min(this.#burst, this.#left + (now - this.#at) * this.#perMs);
    this.#at = now;
  }
}
