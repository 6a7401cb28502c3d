// A record as it was read from the store: the value with its key and revisions, or what is wrong with it.
import { idFields } from '#model/core/keys.ts';
import { type AnyRecord, type Kind, kinds, type RecordByKind } from '#model/core/kinds.ts';
import type { Problem, UnknownField } from '#model/core/problem.ts';

/** The fields of a stored key-value pair that records need. */
export interface StoredValue {
  key: string;
  value: string;
  createRevision: number;
  modRevision: number;
  /** Lease id in decimal, '0' without one. */
  lease: string;
}

/** A valid record with its key and the revisions of its writes. */
export interface Entry<R> extends Omit<StoredValue, 'value'> {
  record: R;
  /** Fields that this version does not know. They are kept when the record is written back. */
  unknown: UnknownField[];
}

/** An invalid value under a record's key. The record counts as unknown, never as absent. */
export interface InvalidRecord {
  key: string;
  kind: Kind;
  /** Ids by field name, as in the key. */
  ids: Record<string, string>;
  modRevision: number;
  createRevision: number;
  problems: Problem[];
  /** The stored text, truncated. */
  text?: string;
  /** Of a meta record: the format that it names, if that is newer than this version's. */
  unsupportedFormat?: number;
  /** Of a service: its record, if only an expression is invalid. */
  service?: RecordByKind['service'];
  /** Of a frozen record. */
  stack?: string;
}

export type ValidEntry<K extends Kind = Kind> = {
  [P in K]: { ok: true; kind: P; ids: Record<string, string>; entry: Entry<RecordByKind[P]> };
}[K];
export type ParsedEntry<K extends Kind = Kind> = ValidEntry<K> | { ok: false; invalid: InvalidRecord };

/** Returns the ids in a record, in the order of its key. Throws if the record does not contain all of them. */
export function idsOf(kind: Kind, record: AnyRecord): string[] {
  const fields = record as unknown as Record<string, unknown>;
  return idFields(kind).map((field) => {
    const id = fields[field];
    if (typeof id !== 'string' && typeof id !== 'number')
      throw new TypeError(`${kinds[kind].title} has no field ${field}`);
    return String(id);
  });
}
