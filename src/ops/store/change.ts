// Changes one record for operations such as `rollout pause` and `node drain`.
// Guarantees: writes only if the record has not changed since the read, keeps all other fields, and never writes an
// invalid record.
import { advise, commandFor } from '#model/core/advice.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import type { AnyRecord, Kind, RecordByKind } from '#model/core/kinds.ts';
import { describeProblem } from '#model/core/problem.ts';
import { validateInput } from '#model/validation/input.ts';
import { type ServiceRequest, requestIn } from '#plan/apps/rollouts/replaced-change.ts';
import { type UpdateOptions, updateRecord } from '#store/update.ts';
import type { OpContext } from '#ops/core/context.ts';
import { commitChange, commitWrite, retryOnConflict } from './audited-commit.ts';
import { sameJson } from '#model/core/json.ts';
import { nameOf } from './kinds.ts';
import { type Found, listKind, notFound, readExisting, readOne } from './read.ts';
import { type SecretsContext, withSecrets } from '#ops/core/secret-values.ts';
import type { SecretId } from '#model/secrets/secrets.ts';

/** The result of an operation that changes one record. */
export interface Changed {
  kind: Kind;
  id: string;
  /** False if the record already had the desired state. */
  changed: boolean;
  /** The mod_revision that has the desired state. */
  mod_revision: number;
  /** Only of a service: a wait fails if a later change replaces this. */
  request?: ServiceRequest;
}

/** Reads a record. If the record is missing or invalid, throws an error that names the next step. */
export async function readValid<K extends Kind>(
  context: OpContext,
  kind: K,
  ids: readonly string[],
): Promise<Entry<RecordByKind[K]>> {
  return validOf(await readExisting(context, kind, ids), kind, ids);
}

/** Returns the entry of a record, or throws `invalid_record`. */
export function validOf<K extends Kind>(found: Found<K>, kind: K, ids: readonly string[]): Entry<RecordByKind[K]> {
  if (found.ok) return found.entry;
  const [problem] = found.invalid.problems;
  throw new PhotonError('invalid_record', `is invalid: ${problem?.path ?? '$'} ${problem?.message ?? ''}`, {
    where: nameOf(kind, ids),
    next: advise`Fix it first: ${commandFor('readForEdit', { kind, id: ids.join('/') })}`,
  });
}

/** Validates a record that is made from the input of an operation. Throws `invalid_argument`. */
export function validated<K extends Kind>(kind: K, record: RecordByKind[K]): RecordByKind[K] {
  const result = validateInput(kind, record);
  if (result.ok) return result.record;
  throw new PhotonError(
    'invalid_argument',
    `the options give an invalid record: ${result.problems.map(describeProblem).join('; ')}`,
  );
}

/** Validates the record of a new cluster. Throws `invalid_argument`; `where`: the flags that it is made from. */
export function checkedMeta(meta: object, where: string): ClusterMeta {
  const checked = validateRecord('cluster', meta, { unknownFields: 'refuse' });
  if (checked.ok) return checked.record;
  throw new PhotonError('invalid_argument', checked.problems.map(describeProblem).join('; '), { where });
}

/** Throws `invalid_record` if a changed record is invalid. */
export function checkChange(kind: Kind, ids: readonly string[], next: AnyRecord): void {
  const checked = validateRecord(kind, next, { unknownFields: 'keep' });
  if (checked.ok) return;
  const problems = checked.problems.map(({ path, message }) => `${path} ${message}`).join('; ');
  throw new PhotonError('invalid_record', `this change would make the record invalid: ${problems}`, {
    where: nameOf(kind, ids),
  });
}

/**
 * Reads a record, applies `change`, and writes the result with its audit record, unless it is the same. After a
 * concurrent write, it calls `change` again. Throws `not_found`, `invalid_record`, and as `write`.
 */
export async function changeRecord<K extends Kind>(
  context: OpContext,
  kind: K,
  ids: readonly string[],
  change: (record: RecordByKind[K]) => RecordByKind[K],
  write: UpdateOptions['write'] = (write, text) => commitChange(context, write, text),
): Promise<Changed> {
  const recordsForSuggestion = await listKind(context, kind);
  const key = keyOf(context.clusterId, kind, ...ids);
  let next!: AnyRecord;
  const { before, changed, revision } = await updateRecord(
    context.store,
    key,
    (kv) => {
      const parsed = kv && parseEntry(context.clusterId, kv);
      if (!kv || !parsed) throw notFound(context, kind, ids, recordsForSuggestion);
      const current = validOf(parsed as Found<K>, kind, ids).record;
      next = change(current);
      if (sameJson(current, next)) return { keep: true };
      checkChange(kind, ids, next);
      return { put: encodeRecord(next), ...(kv.lease !== '0' && { lease: kv.lease }) };
    },
    { write },
  );
  const request = kind === 'service' && { request: requestIn(next as Service) };
  return {
    kind,
    id: ids.join('/'),
    changed,
    mod_revision: changed ? revision : (before?.modRevision ?? revision),
    ...request,
  };
}

/** Deletes a record and the secret that belongs to it. Throws `not_found` if neither exists. */
export async function deleteWithSecret(
  context: SecretsContext,
  kind: Kind,
  name: string,
  secret: SecretId,
): Promise<void> {
  const existed = await writeNamed(context, kind, name);
  if (await hasSecret(context, secret)) await withSecrets(context, (secrets) => secrets.delete(secret));
  else if (!existed) throw notFound(context, kind, [name], await listKind(context, kind));
}

export async function hasSecret(context: OpContext, { name, scope }: SecretId): Promise<boolean> {
  return (await readOne(context, 'secret', [scope, name])) !== undefined;
}

/** Creates or replaces a record; without `value` it deletes the record. Returns whether there was one. */
export function writeNamed(context: OpContext, kind: Kind, name: string, value?: string): Promise<boolean> {
  const key = keyOf(context.clusterId, kind, name);
  return retryOnConflict(async () => {
    const { kv } = await context.store.get(key);
    const write = { key, expect: kv?.modRevision ?? 0, ...(value !== undefined && { value }) };
    if (kv || value !== undefined) await commitWrite(context, write, kv?.value);
    return kv !== undefined;
  });
}
