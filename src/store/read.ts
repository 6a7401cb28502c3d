// Reads valid records from the store itself. For these functions, an invalid record is absent.
import type { ClusterStore } from '#platform/ports.ts';
import { parseRecord, parseRecords } from '#model/validation/parse-entry.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';

/** Returns the record of a kind with these ids; undefined if it is missing or invalid. Throws `store_*`. */
export async function getRecord<K extends Kind>(
  from: ClusterStore,
  kind: K,
  ...ids: string[]
): Promise<RecordByKind[K] | undefined> {
  const { kv } = await from.store.get(keyOf(from.clusterId, kind, ...ids));
  return parseRecord(from.clusterId, kind, kv);
}

/** Returns the valid records of a kind, or those below these ids. Throws `store_*`. */
export async function getRecords<K extends Kind>(
  from: ClusterStore,
  kind: K,
  ...ids: string[]
): Promise<RecordByKind[K][]> {
  const { kvs } = await from.store.list(prefixOf(from.clusterId, kind, ...ids));
  return parseRecords(from.clusterId, kind, kvs);
}
