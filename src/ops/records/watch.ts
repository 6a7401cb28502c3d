// Follows the changes of records.
import { parseEntry } from '#model/validation/parse-entry.ts';
import { idFields, keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type StoreEvent, stream, withMirror } from '#ops/core/stream.ts';
import type { Change } from '#store/follow.ts';
import type { Mirror } from '#store/mirror.ts';
import { listed, type ListedRecord, parseSelection, type Selection } from './get.ts';
import { documentKind, kindOf } from '#ops/store/kinds.ts';

/** Turns the first content of a mirror, and then each set of changes, into events. */
interface EventSource<E> {
  first(mirror: Mirror): E[];
  next(mirror: Mirror, changes: readonly Change[]): E[];
}

/**
 * Watches at least the keys below the prefixes until the context's signal fires, and yields the events that `source`
 * derives from their first state and from each change. Throws at once if the store is unreachable at the start.
 */
export function followKeys<E>(
  context: OpContext,
  prefixes: string[],
  source: EventSource<E>,
): AsyncGenerator<E | StoreEvent, void> {
  return stream<E | StoreEvent, void>(context.signal, async (emit, signal) => {
    await context.store.get(keyOf(context.clusterId, 'cluster'));
    if (signal.aborted) return;
    const ended = new Promise<false>((resolve) =>
      signal.addEventListener('abort', () => resolve(false), { once: true }),
    );
    await withMirror(context, prefixes, emit, async (mirror) => {
      if (!(await Promise.race([mirror.ready.then(() => true), ended]))) return;
      for (const event of source.first(mirror)) emit(event);
      const handler = mirror.onChange(({ changes }) => {
        for (const event of source.next(mirror, changes)) emit(event);
      });
      await ended;
      handler.cancel();
    });
  });
}

/** A record after a change. A deleted one has only `type`, `kind`, `id` and `key`. */
export interface RecordChange extends Partial<Omit<ListedRecord, 'kind'>> {
  type: 'present' | 'created' | 'changed' | 'deleted';
  /** As in the record's document. */
  kind: string;
  id: string;
  key: string;
  /** Only `withStatus`: the status of the service, or the liveness of the node. */
  status?: ListedRecord;
}

const statusKinds: Partial<Record<Kind, Kind>> = { service: 'service-status', node: 'liveness' };

/**
 * Yields the selected records as `present`, then each change. `withStatus`: a change of a service's status or a node's
 * liveness counts as a change of its record. Throws `invalid_argument` for an unknown kind or a malformed id.
 * @role viewer for stacks
 */
export async function* watchRecords(
  context: OpContext,
  { kind: name, ids = [], withStatus = false }: Selection & { withStatus?: boolean },
): AsyncGenerator<RecordChange | StoreEvent, void> {
  const { clusterId } = context;
  const kind = kindOf(name);
  const statusKind = withStatus ? statusKinds[kind] : undefined;
  const selected = await parseSelection(context, kind, ids);
  const prefixesOf = (watchedKind: Kind): string[] => [
    ...new Set(
      selected.map((idParts) =>
        (idParts.length === idFields(watchedKind).length ? keyOf : prefixOf)(clusterId, watchedKind, ...idParts),
      ),
    ),
  ];
  const selectedIds = new Set(selected.map((idParts) => idParts.join('/')));
  const isSelected = (recordIds: readonly string[]): boolean =>
    ids.length === 0 || recordIds.some((_id, at) => selectedIds.has(recordIds.slice(0, at + 1).join('/')));
  const read = (mirror: Mirror, key: string): ListedRecord | undefined => {
    const kv = mirror.get(key);
    const found = kv && parseEntry(clusterId, kv);
    return found && listed(found);
  };
  const changeOf = (mirror: Mirror, key: string, type: RecordChange['type']): RecordChange[] => {
    const parsed = parseKey(clusterId, key);
    if (!parsed) return [];
    const recordIds = Object.values(parsed.ids);
    if (!isSelected(recordIds)) return [];
    // A change of a status is reported as a change of the record that it belongs to.
    if (parsed.kind === statusKind) {
      const ownerKey = keyOf(clusterId, kind, ...recordIds);
      return mirror.get(ownerKey) ? changeOf(mirror, ownerKey, 'changed') : [];
    }
    if (parsed.kind !== kind) return [];
    const record = read(mirror, key);
    const status = record && statusKind && read(mirror, keyOf(clusterId, statusKind, ...recordIds));
    return [{ type, ...record, kind: documentKind(kind), id: recordIds.join('/'), key, ...(status && { status }) }];
  };
  yield* followKeys(context, [...prefixesOf(kind), ...(statusKind ? prefixesOf(statusKind) : [])], {
    first: (mirror) => {
      const present = new Set(prefixesOf(kind).flatMap((prefix) => [...mirror.entries(prefix)]));
      return [...present].flatMap(({ key }) => changeOf(mirror, key, 'present'));
    },
    next: (mirror, changes) =>
      changes.flatMap(({ key, before, after }) =>
        changeOf(mirror, key, after ? (before ? 'changed' : 'created') : 'deleted'),
      ),
  });
}
