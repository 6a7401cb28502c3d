// Runs thousands of processor-bound tasks in slices of a few milliseconds.
// Guarantees: tasks run in the order of the calls; other events are served between two slices.

/** A slice starts no further task after this. */
const sliceMs = 2;

/** A queue of synchronous tasks. A single long task still blocks the event loop. */
export class Slices {
  #waiting: (() => void)[] = [];
  #isScheduled = false;

  /** Queues work for a time slice, and resolves to its result. */
  run<T>(work: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#waiting.push(() => {
        try {
          resolve(work());
        } catch (thrown) {
          reject(thrown);
        }
      });
      this.#scheduleSlice();
    });
  }

  #scheduleSlice(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#runSlice());
  }

  /** Runs queued tasks in order for `sliceMs`, and schedules another slice if any are left. */
  #runSlice(): void {
    const begin = performance.now();
    let doneCount = 0;
    while (doneCount < this.#waiting.length && performance.now() - begin < sliceMs) {
      this.#waiting[doneCount]?.();
      doneCount++;
    }
    this.#waiting = this.#waiting.slice(doneCount);
    this.#isScheduled = false;
    if (this.#waiting.length > 0) this.#scheduleSlice();
  }
}

/**
 * Shares the event loop between long loops, which await `giveWay` after each step. One of them runs in each turn, for a
 * slice.
 */
export class Turns {
  readonly #waiting: (() => void)[] = [];
  #sliceStartMs: number | undefined;

  /** Lets other work run if the current slice is used up, and otherwise resolves at once. */
  readonly giveWay = (): Promise<void> =>
    new Promise((resolve) => {
      const nowMs = performance.now();
      const startMs = this.#sliceStartMs ?? this.#startSlice();
      if (nowMs - startMs < sliceMs) resolve();
      else this.#waiting.push(resolve);
    });

  /**
   * Starts a slice, and returns its start time. It ends in the next turn of the event loop, where the loop that has
   * waited longest gets a new one.
   */
  #startSlice(): number {
    setImmediate(() => {
      this.#sliceStartMs = undefined;
      if (this.#waiting.length > 0) this.#startSlice();
      this.#waiting.shift()?.();
    });
    this.#sliceStartMs = performance.now();
    return this.#sliceStartMs;
  }
}
