// One record below the node's reports that only this agent writes.
// Guarantees: writes only with the own session, and reads the record again after each write that did not succeed.
import { encodeRecord, parseEntry } from '#model/entry.ts';
import { keyOf } from '#model/keys.ts';
import type { RecordByKind } from '#model/kinds.ts';
import type { Guard, Store } from '#platform/ports.ts';
import { commit } from '#store/commit.ts';

export interface OwnReportOptions {
  store: Store;
  clusterId: string;
  nodeId: string;
  /** The own session, while the store is trusted. */
  guard: () => Guard | undefined;
}

export class OwnReport<K extends 'calls' | 'tls-report'> {
  readonly #options: OwnReportOptions;
  readonly #kind: K;
  /** The record in the store; undefined if it must be read. */
  #reported: { record: RecordByKind[K] | undefined; modRevision: number } | undefined;

  constructor(options: OwnReportOptions, kind: K) {
    this.#options = options;
    this.#kind = kind;
  }

  /** `next` gets the record, unless it is missing or unreadable, and returns undefined to keep it. */
  async update(next: (before: RecordByKind[K] | undefined) => Promise<RecordByKind[K] | undefined>): Promise<void> {
    const { clusterId, guard, nodeId, store } = this.#options;
    const key = keyOf(clusterId, this.#kind, nodeId);
    if (!this.#reported) {
      const { kv } = await store.get(key);
      const parsed = kv && parseEntry(clusterId, kv);
      this.#reported = { record: parsed?.ok ? (parsed.entry.record as RecordByKind[K]) : undefined, modRevision: kv?.modRevision ?? 0 };
    }
    const { record: before, modRevision: expect } = this.#reported;
    const record = await next(before);
    const fence = guard();
    if (!record || !fence) return;
    this.#reported = undefined;
    const [outcome] = await commit(store, [{ writes: [{ key, value: encodeRecord(record), expect }] }], { fence: [fence] });
    if (outcome?.status === 'failed') throw outcome.error;
    if (outcome?.status === 'done') this.#reported = { record, modRevision: outcome.revision };
  }

  /** The next update reads the record again. */
  forget(): void {
    this.#reported = undefined;
  }
}
