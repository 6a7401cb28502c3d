// A map of keys with ordered reads below a prefix.
// Guarantees: get, set and delete take constant time; the first ordered read after a change of keys costs one merge. A
// running read returns the keys from its start, each once.
import { compareTexts } from '#model/core/compare.ts';
import type { KeyValue } from '#platform/ports.ts';
import { covers } from '#model/core/keys.ts';

/** The keys and values that a mirror or the simulated store holds in memory. */
export class KeyMap {
  readonly #values = new Map<string, KeyValue>();
  /** In order. Replaced, never modified, so that running reads keep their version. May contain deleted keys. */
  #sorted: string[] = [];
  readonly #added = new Set<string>();
  #removed = 0;

  get size(): number {
    return this.#values.size;
  }

  get(key: string): KeyValue | undefined {
    return this.#values.get(key);
  }

  set(kv: KeyValue): void {
    if (!this.#values.has(kv.key)) this.#added.add(kv.key);
    this.#values.set(kv.key, kv);
  }

  delete(key: string): void {
    if (!this.#values.delete(key)) return;
    this.#added.delete(key);
    this.#removed++;
  }

  *below(prefix: string): Generator<KeyValue> {
    const sorted = this.#order();
    for (let at = firstAtLeast(sorted, prefix); at < sorted.length; at++) {
      const key = sorted[at];
      if (key === undefined || !covers(prefix, key)) return;
      const kv = this.#values.get(key);
      if (kv) yield kv;
    }
  }

  /** Returns the sorted keys, after merging in those that were added or removed since the last call. */
  #order(): readonly string[] {
    if (this.#added.size === 0 && this.#removed === 0) return this.#sorted;
    const added = [...this.#added].sort(compareTexts);
    const merged: string[] = [];
    let next = 0;
    for (const key of this.#sorted) {
      // A key that was deleted and added again is among the added.
      if (!this.#values.has(key) || this.#added.has(key)) continue;
      for (let addedKey = added[next]; addedKey !== undefined && addedKey < key; addedKey = added[++next])
        merged.push(addedKey);
      merged.push(key);
    }
    while (next < added.length) merged.push(added[next++] as string);
    this.#sorted = merged;
    this.#added.clear();
    this.#removed = 0;
    return merged;
  }
}

function firstAtLeast(sorted: readonly string[], key: string): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
