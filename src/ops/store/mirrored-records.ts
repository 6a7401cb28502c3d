// Reads the records of a wait's mirror.
import type { Entry, ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { type KeptDeployment, withStatuses } from '#model/stacks/deployments.ts';
import type { KeyValue } from '#platform/ports.ts';
import type { Mirror } from '#store/mirror.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';

const known = new WeakMap<KeyValue, ParsedEntry | undefined>();

/**
 * Returns the record in `kv`; undefined if it is invalid. Each is parsed once: a wait evaluates its rows after every
 * change.
 */
function validIn<K extends Kind>(
  clusterId: string,
  kind: K,
  kv: KeyValue | undefined,
): Entry<RecordByKind[K]> | undefined {
  if (kv && !known.has(kv)) known.set(kv, parseEntry(clusterId, kv));
  const parsed = kv && known.get(kv);
  return parsed?.ok && parsed.kind === kind ? (parsed.entry as Entry<RecordByKind[K]>) : undefined;
}

/** Returns one record of a mirror; undefined if it is absent or invalid. */
export function mirroredEntry<K extends Kind>(
  clusterId: string,
  mirror: Pick<Mirror, 'get'>,
  kind: K,
  ...ids: string[]
) {
  return validIn(clusterId, kind, mirror.get(keyOf(clusterId, kind, ...ids)));
}

/** Returns the valid records of a kind in a mirror, or those below the given ids. */
export function mirroredEntries<K extends Kind>(
  clusterId: string,
  mirror: Pick<Mirror, 'entries'>,
  kind: K,
  ...ids: string[]
) {
  return [...mirror.entries(prefixOf(clusterId, kind, ...ids))].flatMap((kv) => validIn(clusterId, kind, kv) ?? []);
}

/** Returns the deployments of a stack in a mirror, with their statuses, newest first. */
export function mirroredHistory(clusterId: string, mirror: Pick<Mirror, 'entries'>, stack: string): KeptDeployment[] {
  return withStatuses(
    mirroredEntries(clusterId, mirror, 'deployment', stack).map(({ record }) => record),
    mirroredEntries(clusterId, mirror, 'deployment-status', stack).map(({ record }) => record),
  );
}
