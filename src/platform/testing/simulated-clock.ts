// A clock for tests and simulations.
// Guarantees: timers fire in the order of their due time, then of their creation; everything that a timer starts
// (microtasks and immediates) runs before the next timer fires.
import { PhotonError } from '#model/core/errors.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import { sleepOn } from '#platform/time/clock.ts';
import { TrustedTime } from '#platform/time/trusted-time.ts';

interface Pending {
  due: number;
  order: number;
  run: () => void;
}

/** Lets promise callbacks run, and everything that they queue. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await new Promise<void>((resolve) => setImmediate(resolve));
}

/** A clock that moves only through `advance`. `jumpWall` and `skip` move the wall clock alone. */
export class SimulatedClock implements Clock {
  #wallOffsetMs: number;
  #elapsedMs = 0;
  #order = 0;
  #queue: Pending[] = [];
  readonly #trusted: TrustedTime;

  constructor(startMs = Date.UTC(2026, 0, 1)) {
    this.#wallOffsetMs = startMs;
    this.#trusted = new TrustedTime(this);
  }

  now(): number {
    return this.#wallOffsetMs + this.#elapsedMs;
  }

  trustedNow(): number {
    return this.#trusted.now();
  }

  monotonic(): number {
    return this.#elapsedMs;
  }

  after(delayMs: number, run: () => void): Timer {
    const entry: Pending = { due: this.#elapsedMs + Math.max(0, delayMs), order: this.#order++, run };
    this.#push(entry);
    return {
      cancel: () => {
        const at = this.#queue.indexOf(entry);
        if (at >= 0) this.#queue.splice(at, 1);
      },
    };
  }

  deadline(delayMs: number, onLate: () => void): () => void {
    const timer = this.after(delayMs, onLate);
    return () => timer.cancel();
  }

  sleep(delayMs: number, signal?: AbortSignal): Promise<void> {
    return sleepOn(this, delayMs, signal);
  }

  /** Number of pending timers. */
  get pending(): number {
    return this.#queue.length;
  }

  /** Milliseconds until the next timer is due, or undefined if there is none. */
  untilNext(): number | undefined {
    const next = this.#queue[0];
    return next && Math.max(0, next.due - this.#elapsedMs);
  }

  /** Moves the wall clock forward or back, without effect on monotonic time and timers. */
  jumpWall(byMs: number): void {
    this.#wallOffsetMs += byMs;
    // A daemon notices a jump within seconds.
    this.#trusted.state();
  }

  /** Moves the wall clock forward as if that time had passed, so it is trusted. Fires no timer. */
  skip(byMs: number): void {
    this.jumpWall(byMs);
    this.#trusted.resume({ countedMs: this.now() });
  }

  /** Advances time and fires due timers in order; the effects of each run before the next. */
  async advance(byMs: number): Promise<void> {
    const end = this.#elapsedMs + byMs;
    await settle();
    for (let next = this.#queue[0]; next && next.due <= end; next = this.#queue[0]) {
      this.#queue.shift();
      this.#elapsedMs = Math.max(this.#elapsedMs, next.due);
      next.run();
      await settle();
    }
    this.#elapsedMs = end;
    await settle();
  }

  /**
   * Advances from timer to timer until the condition holds; throws PhotonError `timeout` after `limitMs` of simulated
   * time.
   */
  async until(condition: () => boolean | Promise<boolean>, limitMs = 600_000, what = 'the condition'): Promise<void> {
    const end = this.#elapsedMs + limitMs;
    await settle();
    while (!(await condition())) {
      if (this.#elapsedMs >= end)
        throw new PhotonError('timeout', `${what} did not hold within ${limitMs} ms of simulated time`);
      await this.advance(Math.min(this.untilNext() ?? 100, end - this.#elapsedMs, 1000));
    }
  }

  #push(entry: Pending): void {
    let low = 0;
    let high = this.#queue.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      const other = this.#queue[middle];
      if (other && (other.due < entry.due || (other.due === entry.due && other.order < entry.order))) low = middle + 1;
      else high = middle;
    }
    this.#queue.splice(low, 0, entry);
  }
}
