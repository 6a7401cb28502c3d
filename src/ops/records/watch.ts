// Follows the changes of records.
import { parseEntry } from '#model/validation/parse-entry.ts';
import { idFields, keyOf, parseKey, prefixOf } from '#model/core/keys.ts';
import type { Kind } from '#model/core/kinds.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type StoreEvent, stream, withMirror } from '#ops/core/stream.ts';
import type { Change } from '#store/follow.ts';
import type { Mirror } from '#store/mirror.ts';
import { listed, type ListedRecord, type Selection } from './get.ts';
import { documentKind, kindOf, parseIds } from '#ops/store/kinds.ts';

/** Turns the first content of a mirror, and then each set of changes, into events. */
interface EventSource<E> {
  first(mirror: Mirror): E[];
  next(mirror: Mirror, changes: readonly Change[]): E[];
}

/**
 * Follows at least the keys below the prefixes until the context's signal fires. Throws at once if the store is unreachable at
 * the start.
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
  const selected = ids.length === 0 ? [[]] : ids.map((id) => parseIds(kind, id));
  const below = (watchedKind: Kind): string[] => [
    ...new Set(
      selected.map((idParts) =>
        (idParts.length === idFields(watchedKind).length ? keyOf : prefixOf)(clusterId, watchedKind, ...idParts),
      ),
    ),
  ];
  const selectedIds = new Set(selected.map((idParts) => idParts.join('/')));
  const isSelected = (own: readonly string[]): boolean =>
    ids.length === 0 || own.some((_id, at) => selectedIds.has(own.slice(0, at + 1).join('/')));
  const read = (mirror: Mirror, key: string): ListedRecord | undefined => {
    const kv = mirror.get(key);
    const found = kv && parseEntry(clusterId, kv);
    return found && listed(found);
  };
  const changeOf = (mirror: Mirror, key: string, type: RecordChange['type']): RecordChange[] => {
    const parsed = parseKey(clusterId, key);
    if (!parsed) return [];
    const own = Object.values(parsed.ids);
    if (!isSelected(own)) return [];
    if (parsed.kind === statusKind) {
      const owner = keyOf(clusterId, kind, ...own);
      return mirror.get(owner) ? changeOf(mirror, owner, 'changed') : [];
    }
    if (parsed.kind !== kind) return [];
    const record = read(mirror, key);
    const status = record && statusKind && read(mirror, keyOf(clusterId, statusKind, ...own));
    return [{ type, ...record, kind: documentKind(kind), id: own.join('/'), key, ...(status && { status }) }];
  };
  yield* followKeys(context, [...below(kind), ...(statusKind ? below(statusKind) : [])], {
    first: (mirror) => {
      const present = new Set(below(kind).flatMap((prefix) => [...mirror.entries(prefix)]));
      return [...present].flatMap(({ key }) => changeOf(mirror, key, 'present'));
    },
    next: (mirror, changes) =>
      changes.flatMap(({ key, before, after }) =>
        changeOf(mirror, key, after ? (before ? 'changed' : 'created') : 'deleted'),
      ),
  });
}
