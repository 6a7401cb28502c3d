// Reads one assignment together with its run spec.
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { specKeyOf, withRunSpec } from '#model/apps/run-specs.ts';
import type { Store } from '#platform/ports.ts';

/** Reads the record under a key, an assignment with its `run`; undefined if there is none. */
export async function readJoined(
  { clusterId, store }: { store: Store; clusterId: string },
  key: string,
): Promise<ParsedEntry | undefined> {
  const { kv, revision } = await store.get(key);
  const parsed = kv && parseEntry(clusterId, kv);
  const specKey = specKeyOf(clusterId, parsed);
  if (!parsed || specKey === undefined) return parsed;
  // At the same revision, because the controller may have replaced both since.
  const [spec] = (await store.list(specKey, { revision })).kvs;
  return withRunSpec(clusterId, parsed, () => spec && parseEntry(clusterId, spec));
}
