// A record that a command is about to write, compared with the store.
import type { AnyRecord } from '#model/kinds.ts';
import type { Difference } from '#ops/records/differences.ts';
import type { WriteFacts } from './field-ownership.ts';
import type { Manifest } from './manifest.ts';

export type Verdict = 'create' | 'update' | 'unchanged';

/** The difference between a manifest and the store at the time of the read. */
export interface Change {
  manifest: Manifest;
  /** The mod_revision of the read; 0 if the record does not exist. */
  readAt: number;
  base: AnyRecord | undefined;
  record: AnyRecord;
  verdict: Verdict;
  differences: Difference[];
  /** Notes for the operator, such as fields of the document that are ignored. */
  notes: string[];
  facts: WriteFacts;
  /** Replaces the whole record, including the fields of controllers and agents. */
  whole: boolean;
}
