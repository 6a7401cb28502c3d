// Runs calls with the same key one after another, as simultaneous writers of one record would only cause conflicts.
import { succeeds } from './promises.ts';

/** A failed call does not affect the next one. Not reentrant: a call that takes its own key again waits forever. */
export class KeyedMutex {
  readonly #last = new Map<string, Promise<unknown>>();

  /** Checks whether a call with this key runs or waits. */
  isTaken(key: string): boolean {
    return this.#last.has(key);
  }

  async take<T>(key: string, run: () => Promise<T>): Promise<T> {
    const before = this.#last.get(key);
    const result = (before ?? Promise.resolve()).then(run);
    const done = succeeds(result);
    this.#last.set(key, done);
    try {
      return await result;
    } finally {
      if (this.#last.get(key) === done) this.#last.delete(key);
    }
  }
}
