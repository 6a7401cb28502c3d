// A record that an operation is about to write, compared with the store.
import { type Advice, noteFields } from '#model/core/advice.ts';
import type { Service } from '#model/core/generated.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { type Difference, shownDifferences } from '#ops/store/differences.ts';
import type { Subject } from './grants.ts';
import type { Written } from '#ops/store/written.ts';
import type { WriteFacts } from './field-ownership.ts';
import type { Manifest } from './manifest.ts';
import type { Author } from '#plan/grants/authors.ts';
import type { ComposeDifference } from '#plan/stacks/compose-differences.ts';
import { databaseTitleOf, describeDatabases, followsFromDatabases } from '#plan/databases/summary.ts';

/** What a write does to its record. */
export type Verdict = 'create' | 'update' | 'unchanged';

/** The difference between a manifest and the store at the time of the read. */
export interface Change {
  manifest: Manifest;
  /** The mod_revision of the read; 0 if the record does not exist. */
  readAt: number;
  base: AnyRecord | undefined;
  /** Whether `base` is the stored record, and not only its valid fields. */
  isValid: boolean;
  record: AnyRecord;
  verdict: Verdict;
  differences: Difference[];
  /** Notes for the operator, such as fields of the document that are ignored. */
  notes: (string | Advice)[];
  /** The volumes whose data the service no longer uses, as far as the notes name them. */
  unusedVolumes?: string[];
  facts: WriteFacts & { author: Author; getsStrictSandbox?: boolean };
  /** Replaces the whole record, including the fields of controllers and agents. */
  whole: boolean;
}

/** A change as the operator sees it before the write. */
export interface PlannedChange extends Pick<Written, 'kind' | 'id' | 'key' | 'notes' | 'advice_actions'> {
  action: Verdict;
  differences: Difference[];
  /** A job, policy or secret that the cluster generates for a managed database. */
  is_internal?: true;
  /** An internal record in plain words: `database app_web on the server main`. */
  title?: string;
  /** The databases that a service gets or loses, in sentences. */
  summary?: string[];
  /** The paths of the differences that only follow from `summary`. */
  internal_paths?: string[];
  /** For a service that is deployed with its stack: its name and its differences in the terms of the compose file. */
  compose?: { service: string; differences: ComposeDifference[] };
}

/** Returns a change as the planning of grants reads it. */
export function grantSubject({
  base,
  isValid,
  manifest: { deployerInput, isUnreviewed = false, key, kind, supplied = [] },
  record,
}: Change): Subject {
  return { kind, key, record, before: isValid ? base : undefined, deployerInput, isUnreviewed, supplied };
}

/** Returns the plain data of a change. */
export function plannedOf(change: Change): PlannedChange {
  const { manifest, verdict, differences, notes } = change;
  const { kind, ids, key } = manifest;
  return {
    kind,
    id: ids.join('/'),
    key,
    action: verdict,
    differences: shownDifferences(differences),
    ...noteFields(notes),
    ...inPlainWords(change),
  };
}

/** Describes a change that concerns databases in a user's words, and marks its internal records and fields. */
function inPlainWords({
  base,
  differences,
  isValid,
  manifest: { isInternal, kind },
  record,
}: Change): Partial<PlannedChange> {
  if (isInternal)
    return { is_internal: true, ...(kind === 'service' && { title: databaseTitleOf(record as Service) }) };
  if (kind !== 'service' || (base && !isValid)) return {};
  const before = base as Service | undefined;
  const after = record as Service;
  const summary = describeDatabases(before, after);
  return summary.length === 0
    ? {}
    : { summary, internal_paths: differences.map(({ path }) => path).filter(followsFromDatabases(before, after)) };
}

/** Returns the key of the first changed record of each kind, which is enough to test the permission to write. */
export function firstKeysOf(changes: readonly Change[]): string[] {
  const changed = changes.filter(({ verdict }) => verdict !== 'unchanged');
  return [...new Map(changed.toReversed().map(({ manifest: { key, kind } }) => [kind, key])).values()];
}

/** Checks whether a change is that of a service or a job. */
export const isService = ({ manifest }: Change): boolean => manifest.kind === 'service';
