// Decides when a leader whose passes fail or stall leaves the lead to another controller.
// Guarantees: resigns only if another controller can lead, and only once until a pass as the leader has succeeded. So
// controllers that all fail do not pass the lead around, which would restart their alerts and grace periods.
import type { Clock, Timer } from '#platform/ports.ts';

export interface ResignationOptions {
  clock: Clock;
  hasSuccessor: () => boolean;
  resign: () => void;
}

/** Several times the longest plan, and time enough to find a slow record. */
const maxStallMs = 45_000;
/** The time that the other controllers get to take the lead. */
const pauseMs = 5000;

export class Resignation {
  readonly #options: ResignationOptions;
  #timer: Timer | undefined;
  #mayResign = true;
  #pausedUntilMs = -Infinity;

  constructor(options: ResignationOptions) {
    this.#options = options;
  }

  /** Whether this controller must stay out of the election. */
  get isPaused(): boolean {
    return this.#options.clock.monotonic() < this.#pausedUntilMs;
  }

  /** Starts the timer after which a stalled leader resigns. Call it when a term, or a pass of the leader, begins. */
  expectSuccess(): void {
    if (this.#mayResign) this.#timer ??= this.#options.clock.after(maxStallMs, () => this.#resignIfUseful());
  }

  /** Stops that timer after a successful pass of the leader, and allows a later resignation. */
  noteSuccess(): void {
    this.#mayResign = true;
    this.cancel();
  }

  /** Stops the timer after which a stalled leader resigns. */
  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #resignIfUseful(): void {
    const { clock, hasSuccessor, resign } = this.#options;
    this.#timer = undefined;
    if (!hasSuccessor()) return this.expectSuccess();

    this.#mayResign = false;
    this.#pausedUntilMs = clock.monotonic() + pauseMs;
    resign();
  }
}
