// Reads the records of a wait's mirror.
import type { Entry, ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import type { KeyValue } from '#platform/ports.ts';

const known = new WeakMap<KeyValue, ParsedEntry | undefined>();

/** Returns the valid record in `kv`, or none. Each is parsed once: a wait evaluates its rows after every change. */
export function validIn<K extends Kind>(clusterId: string, kind: K, kv: KeyValue | undefined): Entry<RecordByKind[K]>[] {
  if (kv && !known.has(kv)) known.set(kv, parseEntry(clusterId, kv));
  const parsed = kv && known.get(kv);
  return parsed?.ok && parsed.kind === kind ? [parsed.entry as unknown as Entry<RecordByKind[K]>] : [];
}
