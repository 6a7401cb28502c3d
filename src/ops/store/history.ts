// Reads earlier versions of a record, as far as the store still has them.
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { OpContext } from '#ops/core/context.ts';

/** Limit of invalid versions to skip in the search for a valid one. */
const looksBack = 16;

/** Returns the last valid version of a record before `modRevision`. */
export async function lastReadable(
  context: OpContext,
  key: string,
  modRevision: number,
): Promise<Extract<ParsedEntry, { ok: true }> | undefined> {
  let before = modRevision;
  for (let look = 0; look < looksBack; look++) {
    const previous = await previousRecord(context, key, before - 1);
    if (!previous || previous.ok) return previous;
    before = previous.invalid.modRevision;
  }
  return undefined;
}

/** Returns the record at an earlier revision; undefined if it did not exist or the store has compacted it. */
export async function previousRecord(
  { store, clusterId }: OpContext,
  key: string,
  revision: number,
): Promise<ParsedEntry | undefined> {
  try {
    const { kvs } = await store.list(key, { revision });
    const kv = kvs.find((kv) => kv.key === key);
    return kv && parseEntry(clusterId, kv);
  } catch (thrown) {
    // Compacted, or not a revision of this store. Without the earlier version the caller reports a conflict.
    if (thrown instanceof PhotonError && thrown.class !== 'retryable') return undefined;
    if (thrown instanceof PhotonError && thrown.code === 'store_compacted') return undefined;
    throw thrown;
  }
}
