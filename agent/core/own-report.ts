// One record below the node's reports that only this agent writes.
// Guarantees: writes only with the own session, and reads the record again after each write that did not succeed.
import { encodeRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { keyOf } from '#model/core/keys.ts';
import type { RecordByKind } from '#model/core/kinds.ts';
import type { ClusterStore, Guard } from '#platform/ports.ts';
import { commitOne } from '#store/commit.ts';

export interface OwnReportOptions extends ClusterStore {
  nodeId: string;
  /** The own session, while the store is trusted. */
  guard: () => Guard | undefined;
}

export class OwnReport<K extends 'calls' | 'order-report' | 'tls-report'> {
  readonly #options: OwnReportOptions;
  readonly #key: string;
  /** The record in the store; undefined if it must be read. */
  #reported: { record: RecordByKind[K] | undefined; modRevision: number } | undefined;

  constructor(options: OwnReportOptions, kind: K, ...ids: string[]) {
    this.#options = options;
    this.#key = keyOf(options.clusterId, kind, options.nodeId, ...ids);
  }

  /**
   * Passes the stored record to `next`, undefined if it is missing or unreadable, and writes the result. Writes nothing
   * if that is undefined, or if the agent has no session. Returns the record that the store now has; undefined after a
   * conflict.
   */
  async update(
    next: (before: RecordByKind[K] | undefined) => Promise<RecordByKind[K] | undefined>,
  ): Promise<RecordByKind[K] | undefined> {
    const { clusterId, guard, store } = this.#options;
    const key = this.#key;
    if (!this.#reported) {
      const { kv } = await store.get(key);
      const parsed = kv && parseEntry(clusterId, kv);
      this.#reported = {
        record: parsed?.ok ? (parsed.entry.record as RecordByKind[K]) : undefined,
        modRevision: kv?.modRevision ?? 0,
      };
    }
    const { record: before, modRevision: expect } = this.#reported;
    const record = await next(before);
    const fence = guard();
    if (!record || !fence) return before;
    this.#reported = undefined;
    const outcome = await commitOne(store, { writes: [{ key, value: encodeRecord(record), expect }] }, fence);
    if (outcome.status === 'failed') throw outcome.error;
    if (outcome.status !== 'done') return undefined;
    this.#reported = { record, modRevision: outcome.revision };
    return record;
  }

  /** Forgets the cached record, so that the next update reads it again. */
  forget(): void {
    this.#reported = undefined;
  }
}
