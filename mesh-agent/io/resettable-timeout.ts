// A deadline that each request can reset without creating a new timer.
import { contain, type Owner } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';

export class Alarm {
  readonly #clock: Clock;
  readonly #fire: () => void;
  /** Monotonic, ms. */
  #at = Number.POSITIVE_INFINITY;
  #firesAt = Number.POSITIVE_INFINITY;
  #giveUp: (() => void) | undefined;

  /**
   * Calls `ring` when the deadline passes without `clear` or a later `set`. An exception destroys the owner (see
   * src/platform/exceptions.ts).
   */
  constructor(clock: Clock, what: string, owner: Owner, ring: () => void) {
    this.#clock = clock;
    this.#fire = contain(what, owner, () => this.#look(ring));
  }

  set(ms: number): void {
    this.#at = this.#clock.monotonic() + ms;
    if (this.#at < this.#firesAt) this.#fireAfter(ms);
  }

  clear(): void {
    this.#at = Number.POSITIVE_INFINITY;
  }

  /** Stops the alarm permanently. */
  stop(): void {
    this.clear();
    this.#giveUp?.();
  }

  #fireAfter(ms: number): void {
    this.#giveUp?.();
    this.#firesAt = this.#clock.monotonic() + ms;
    // Whole milliseconds, as node groups timers of the same length.
    this.#giveUp = this.#clock.deadline(Math.ceil(ms), this.#fire);
  }

  #look(ring: () => void): void {
    this.#firesAt = Number.POSITIVE_INFINITY;
    if (this.#at === Number.POSITIVE_INFINITY) return;
    const leftMs = this.#at - this.#clock.monotonic();
    if (leftMs > 0) return this.#fireAfter(leftMs);
    this.clear();
    ring();
  }
}
