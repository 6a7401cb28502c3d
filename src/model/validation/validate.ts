// Validates records: the schema, then rules across fields, then values that can't work. All input and stored records
// pass through here.
// Guarantees: never throws for a JSON value; never changes the value; reports at most `maxProblems` problems, all in
// one pass.
import { canonicalJson } from '#model/core/digest.ts';
import { specIdOf } from '#model/apps/revision.ts';
import type { Assignment, Service } from '#model/core/generated.ts';
import { type AnyRecord, type Kind, kinds, type RecordByKind } from '#model/core/kinds.ts';
import { schemaProblemOf, unknownFieldProblem, unknownFieldOf } from './schema-problems.ts';
import { maxPartBytes, type Problem, type UnknownField } from '#model/core/problem.ts';
import { checkRules } from './rules.ts';
import { checkSchema, schemaOf } from './schema.ts';
import { checkStartable } from '#model/apps/startable.ts';
import { isDeeperThan } from '#model/core/json.ts';

/** The largest record that is written. The store accepts requests of 1.5 MiB, and the transaction needs some of it. */
export const maxRecordBytes = Math.floor(1.4 * 1024 * 1024);

/** Limits the report for a record with very many problems. */
const maxProblems = 50;

export interface ValidateOptions {
  /** 'refuse' for new input: typos and values that can't work are refused. 'keep' for stored records. */
  unknownFields: 'refuse' | 'keep';
  /** Size of the record's text in bytes, if the caller knows it; otherwise it is measured. */
  bytes?: number;
}

export type Validated<R> = { ok: true; record: R; unknown: UnknownField[] } | { ok: false; problems: Problem[] };

/** Returns the value as a record of its kind, or its problems. */
export function validateRecord<K extends Kind>(
  kind: K,
  value: unknown,
  options: ValidateOptions,
): Validated<RecordByKind[K]> {
  const tooLarge = checkSize(value, options.bytes);
  if (tooLarge) return { ok: false, problems: [tooLarge] };
  const { faults, unknown: unknownFieldErrors } = checkSchema(kind, value);
  const unknown = unknownFieldErrors.slice(0, maxProblems).map((error) => unknownFieldOf(error, value, schemaOf(kind)));
  const problems = faults.slice(0, maxProblems).flatMap((error) => schemaProblemOf(error, value) ?? []);
  // With `bytes`, `checkSize` has not measured the value, so it has not noticed unknown fields that nest too deeply.
  if (unknown.length > 0 && options.bytes !== undefined && sizeOf(value) === undefined) problems.push(tooDeep);
  if (options.unknownFields === 'refuse')
    problems.push(...unknown.map((field) => unknownFieldProblem(field, kinds[kind].title)));
  if (faults.length === 0) {
    problems.push(...checkRules(kind, value as AnyRecord));
    if (options.unknownFields === 'refuse' && kind === 'service') problems.push(...checkStartable(value as Service));
  }
  if (problems.length > 0) return { ok: false, problems: distinct(problems).slice(0, maxProblems) };
  return { ok: true, record: value as RecordByKind[K], unknown };
}

/** Drops duplicates, because the pattern and the format of a field can give the same message. */
function distinct(problems: readonly Problem[]): Problem[] {
  return [...new Map(problems.map((problem) => [`${problem.path} ${problem.message}`, problem])).values()];
}

/** Returns the problem of a value that is too large or too deeply nested for the store. `knownBytes`: its size in bytes. */
function checkSize(value: unknown, knownBytes: number | undefined): Problem | undefined {
  const bytes = knownBytes ?? sizeOf(value);
  if (bytes === undefined) return tooDeep;
  if (bytes <= maxRecordBytes) return undefined;
  const largestPart = sizeOf(value) === undefined ? '$' : maxPartBytes(value);
  const where = largestPart === '$' ? '' : `; most of it is ${largestPart}`;
  const message = `is too large for the store: ${bytes} bytes as JSON; at most ${maxRecordBytes} bytes (1.4 MiB) are allowed${where}`;
  return { path: '$', found: `${bytes} bytes`, rule: 'too_large', message };
}

/** Levels of objects and lists. Only unknown fields can have more, which could overflow the stack of a comparison. */
const maxDepth = 512;

const tooDeep: Problem = {
  path: '$',
  found: 'a value too deep to show',
  rule: 'too_deep',
  message: `is nested too deeply: at most ${maxDepth} levels are allowed`,
};

/** Returns the size of a value as JSON, in bytes; undefined if it is nested too deeply. */
function sizeOf(value: unknown): number | undefined {
  return isDeeperThan(maxDepth, value) ? undefined : Buffer.byteLength(JSON.stringify(value) ?? '');
}

/** Encodes a record for the store. Keys are sorted, so that equal records have equal text. */
export function encodeRecord(record: AnyRecord): string {
  return canonicalJson('managed' in record && 'spec_id' in record ? storedAssignment(record) : record);
}

/**
 * Returns an assignment as it is stored: with either `spec_id`, which refers to a shared run spec, or its own `run`.
 * The reference is used if it is the id of this very `run`.
 */
function storedAssignment(assignment: Assignment): Assignment {
  const { run, spec_id: id, ...rest } = assignment;
  if (!run) return assignment;
  return specIdOf(run) === id ? { ...rest, spec_id: id } : { ...rest, run };
}
