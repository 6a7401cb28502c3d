// Remembers which services called the instances of this node, for suggested policies, and which ones tried, for `why`.
// Guarantees: memory is bounded, whatever callers do: the longest unseen pair is forgotten first, and each after a day.
import type { CallView } from '#model/network/sidecar-view.ts';
import { dayMs, maxCalls } from '#plan/network/policies/seen-calls.ts';

export class RecentCalls {
  /** The latest last. */
  readonly #calls = new Map<string, CallView>();

  note(source: string, target: string, now: number, denied = false): void {
    const key = `${source}|${target}|${denied}`;
    this.#calls.delete(key);
    this.#calls.set(key, { source, target, last_seen: now, ...(denied && { denied }) });
    const [oldest] = this.#calls.keys();
    if (this.#calls.size > maxCalls && oldest !== undefined) this.#calls.delete(oldest);
  }

  all(now: number): CallView[] {
    return [...this.#calls.values()].filter((call) => now - call.last_seen < dayMs);
  }
}
