// Selects among all parsed entries of a cluster. Pure.
import type { ParsedEntry } from '#model/store/entry.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';

/** Returns the kind of a valid or invalid record. */
export function entryKindOf(parsed: ParsedEntry): Kind {
  return parsed.ok ? parsed.kind : parsed.invalid.kind;
}

/** Returns the ids in a record's key. */
export function keyIdsOf(parsed: ParsedEntry): string[] {
  return Object.values(parsed.ok ? parsed.ids : parsed.invalid.ids);
}

/** Returns the records of a kind by id. An invalid record has an id but no value. */
export function byId<K extends Kind>(all: readonly ParsedEntry[], kind: K): Map<string, RecordByKind[K] | undefined> {
  const some = all.filter((one) => entryKindOf(one) === kind);
  return new Map(some.map((one) => [keyIdsOf(one).join('/'), one.ok ? (one.entry.record as RecordByKind[K]) : undefined]));
}

/** Returns the valid records of a kind. */
export function validRecordsOf<K extends Kind>(all: readonly ParsedEntry[], kind: K): RecordByKind[K][] {
  return [...byId(all, kind).values()].filter((record) => record !== undefined);
}
