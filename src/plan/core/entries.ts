// Selects among all parsed entries of a cluster. Pure.
import type { Entry, ParsedEntry } from '#model/store/entry.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';

/** Returns the kind of a valid or invalid record. */
export function entryKindOf<K extends Kind>(parsed: ParsedEntry<K>): Kind {
  return parsed.ok ? parsed.kind : parsed.invalid.kind;
}

/** Returns the ids in a record's key. */
export function keyIdsOf<K extends Kind>(parsed: ParsedEntry<K>): string[] {
  return Object.values(parsed.ok ? parsed.ids : parsed.invalid.ids);
}

/** Returns the key of a valid or invalid record, and the revision of its last write. */
export function keyAndRevisionOf(parsed: ParsedEntry): { key: string; modRevision: number } {
  return parsed.ok ? parsed.entry : parsed.invalid;
}

/** Returns the revision that a write of this record expects: 0 if it does not exist. */
export function modRevisionOf(parsed: ParsedEntry | undefined): number {
  return parsed ? keyAndRevisionOf(parsed).modRevision : 0;
}

/** Returns the entry of a record; undefined if it is absent or invalid. */
export function entryIn<K extends Kind>(parsed: ParsedEntry<K> | undefined): Entry<RecordByKind[K]> | undefined {
  return parsed?.ok ? parsed.entry : undefined;
}

/** Returns a record; undefined if it is absent or invalid. */
export function recordIn<K extends Kind>(parsed: ParsedEntry<K> | undefined): RecordByKind[K] | undefined {
  return entryIn(parsed)?.record;
}

/** Returns those of the records that are valid. */
export function recordsIn<K extends Kind>(all: readonly ParsedEntry<K>[]): RecordByKind[K][] {
  return all.map(recordIn).filter((record) => record !== undefined);
}

/** Returns records in the order in which the store has created them. Their own times may be from a wrong clock. */
export function oldestFirst<R>(entries: Iterable<Entry<R>> = []): R[] {
  const sorted = [...entries].sort((a, b) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1));
  return sorted.map(({ record }) => record);
}

/** Returns the records of a kind by the ids in their key, joined by `/`. An invalid record maps to undefined. */
export function byId<K extends Kind>(all: readonly ParsedEntry[], kind: K): Map<string, RecordByKind[K] | undefined> {
  const sameKind = all.filter((entry) => entryKindOf(entry) === kind);
  return new Map(
    sameKind.map((entry) => [
      keyIdsOf(entry).join('/'),
      entry.ok ? (entry.entry.record as RecordByKind[K]) : undefined,
    ]),
  );
}

/** Returns the valid records of a kind. */
export function validRecordsOf<K extends Kind>(all: readonly ParsedEntry[], kind: K): RecordByKind[K][] {
  return [...byId(all, kind).values()].filter((record) => record !== undefined);
}
