// Runs thousands of processor-bound tasks in slices of a few milliseconds.
// Guarantees: tasks run in the order of the calls; other events are served between two slices.

/** A slice starts no further task after this. */
const sliceMs = 2;

/** A queue of synchronous tasks. A single long task still blocks the event loop. */
export class Slices {
  #waiting: (() => void)[] = [];
  #armed = false;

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
      this.#arm();
    });
  }

  #arm(): void {
    if (this.#armed) return;
    this.#armed = true;
    setImmediate(() => this.#slice());
  }

  #slice(): void {
    const begin = performance.now();
    let done = 0;
    while (done < this.#waiting.length && performance.now() - begin < sliceMs) this.#waiting[done++]?.();
    this.#waiting = this.#waiting.slice(done);
    this.#armed = false;
    if (this.#waiting.length > 0) this.#arm();
  }
}

/**
 * Shares the event loop between long loops, which await `giveWay` after each step. One of them runs in each turn, for a
 * slice.
 */
export class Turns {
  readonly #waiting: (() => void)[] = [];
  #begin: number | undefined;

  /** Lets other work run if the current slice is used up, and otherwise resolves at once. */
  readonly giveWay = (): Promise<void> =>
    new Promise((resolve) => {
      if (performance.now() - (this.#begin ?? this.#start()) < sliceMs) resolve();
      else this.#waiting.push(resolve);
    });

  #start(): number {
    setImmediate(() => {
      this.#begin = undefined;
      if (this.#waiting.length > 0) this.#start();
      this.#waiting.shift()?.();
    });
    return (this.#begin = performance.now());
  }
}
