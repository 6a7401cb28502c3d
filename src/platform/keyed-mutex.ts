// Runs calls with the same key one after another, as simultaneous writers of one record would only cause conflicts.
import { succeeds } from './promises.ts';

/** A failed call does not affect the next one. Not reentrant: a call that takes its own key again waits forever. */
export class KeyedMutex {
  readonly #last = new Map<string, Promise<unknown>>();

  /** Checks whether a call with this key runs or waits. */
  isTaken(key: string): boolean {
    return this.#last.has(key);
  }

  /** Calls `run` after all earlier calls with this key have settled, and returns its result. */
  async take<T>(key: string, run: () => Promise<T>): Promise<T> {
    const previous = this.#last.get(key);
    const result = (previous ?? Promise.resolve()).then(run);
    const settled = succeeds(result);
    this.#last.set(key, settled);
    try {
      return await result;
    } finally {
      // Otherwise a later call waits, and still needs the key.
      if (this.#last.get(key) === settled) this.#last.delete(key);
    }
  }
}
