// Runs long work in steps.
// Guarantees: the event loop runs one step per turn for all such work, and answers requests in between.

/** Work that yields after each step of a few milliseconds. */
export type Steps<T> = Generator<void, T, void>;

const waiting: (() => void)[] = [];
let isDue = false;

/** Resolves when the next step may run. */
export function turn(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    schedule();
  });
}

function schedule(): void {
  if (isDue || waiting.length === 0) return;
  isDue = true;
  setImmediate(() => {
    isDue = false;
    waiting.shift()?.();
    schedule();
  });
}

/** Runs all steps in this turn. */
export function runNow<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Measures the work of one request. Guarantees: its steps stay short, and it keeps little in memory. */
export class Pace {
  #left = stepBytes;
  #toGather = maxGatheredBytes;

  /** Charges keys and bytes to the budget of the current step. Returns whether the step should end. */
  spend(keys: number, bytes = 0): boolean {
    this.#left -= keys * keyBytes + bytes;
    if (this.#left > 0) return false;
    this.#left = stepBytes;
    return true;
  }

  /** Returns whether the response may keep this many more bytes in memory. */
  gather(bytes: number): boolean {
    this.#toGather -= bytes;
    return this.#toGather >= 0;
  }
}

const stepBytes = 1_048_576;
const keyBytes = 500;
const maxGatheredBytes = 4_194_304;
