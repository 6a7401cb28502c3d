// Lets passes in quick succession share a list of the engine. A deployment takes dozens of passes, and on a full node
// the lists are most of the time of each.
// Guarantees: no list is used after a change that was noted since its request began, or for longer than `maxAgeMs`.
import type { Clock } from '#platform/ports.ts';

/** Not every change has an event, and an event may be lost. */
const maxAgeMs = 1000;

export class RecentList<T> {
  readonly #clock: Clock;
  readonly #isLive: () => boolean;
  #last: { items: readonly T[]; askedAtMs: number } | undefined;
  #changes = 0;

  /** `isLive`: whether the engine's event stream is connected. Without it, each call asks the engine. */
  constructor(clock: Clock, isLive: () => boolean) {
    this.#clock = clock;
    this.#isLive = isLive;
  }

  /** Returns the last list, or calls `ask` for a new one. */
  async get(ask: () => Promise<readonly T[]>): Promise<readonly T[]> {
    const askedAtMs = this.#clock.monotonic();
    if (this.#last && this.#isLive() && askedAtMs - this.#last.askedAtMs < maxAgeMs) return this.#last.items;

    const changes = this.#changes;
    const items = await ask();
    if (changes === this.#changes) this.#last = { items, askedAtMs };
    return items;
  }

  /** Notes that the list may have changed. */
  forget(): void {
    this.#changes++;
    this.#last = undefined;
  }
}
