// Counts the recent calls of one mesh port, for the error rate of its instance.
// Guarantees: memory is constant, and a count allocates only when a new step begins.
import { type CallCount, callWindowMs, sumOfCalls } from '#plan/explain/usage/error-rates.ts';
import type { Clock } from '#platform/ports.ts';

const steps = 30;

export class CallWindow {
  readonly #clock: Clock;
  readonly #ring: (CallCount & { step: number })[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a call in the ring buffer's slot for the current time step, and resets the slot if it is outdated. */
  note(hasFailed: boolean): void {
    const step = this.#step();
    let counts = this.#ring[step % steps];
    if (counts?.step !== step) this.#ring[step % steps] = counts = { step, calls: 0, failed: 0 };
    counts.calls++;
    if (hasFailed) counts.failed++;
  }

  total(): CallCount {
    const now = this.#step();
    return sumOfCalls(this.#ring.filter(({ step }) => now - step < steps));
  }

  #step(): number {
    return Math.floor((this.#clock.monotonic() * steps) / callWindowMs);
  }
}
