// A deadline that each request can reset without creating a new timer.
import { contain, type Owner } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';

export class Alarm {
  readonly #clock: Clock;
  readonly #fire: () => void;
  /** Monotonic; infinite while the alarm is not set. */
  #deadlineMs = Number.POSITIVE_INFINITY;
  #timerFiresAtMs = Number.POSITIVE_INFINITY;
  #cancelTimer: (() => void) | undefined;

  /**
   * Calls `ring` when the deadline passes without `clear` or a later `set`. An exception destroys the owner (see
   * src/platform/exceptions.ts).
   */
  constructor(clock: Clock, what: string, owner: Owner, ring: () => void) {
    this.#clock = clock;
    this.#fire = contain(what, owner, () => this.#onTimer(ring));
  }

  /** Sets the deadline to `ms` from now. A running timer is replaced only if it would fire too late. */
  set(ms: number): void {
    this.#deadlineMs = this.#clock.monotonic() + ms;
    if (this.#deadlineMs < this.#timerFiresAtMs) this.#fireAfter(ms);
  }

  /** Removes the deadline. The timer keeps running, so that the next `set` can reuse it. */
  clear(): void {
    this.#deadlineMs = Number.POSITIVE_INFINITY;
  }

  /** Stops the alarm permanently. */
  stop(): void {
    this.clear();
    this.#cancelTimer?.();
  }

  #fireAfter(ms: number): void {
    this.#cancelTimer?.();
    this.#timerFiresAtMs = this.#clock.monotonic() + ms;
    // Whole milliseconds, as node groups timers of the same length.
    this.#cancelTimer = this.#clock.deadline(Math.ceil(ms), this.#fire);
  }

  /** Calls `ring` if the deadline has passed, or restarts the timer if the deadline has moved meanwhile. */
  #onTimer(ring: () => void): void {
    this.#timerFiresAtMs = Number.POSITIVE_INFINITY;
    if (this.#deadlineMs === Number.POSITIVE_INFINITY) return;
    const leftMs = this.#deadlineMs - this.#clock.monotonic();
    if (leftMs > 0) return this.#fireAfter(leftMs);
    this.clear();
    ring();
  }
}
