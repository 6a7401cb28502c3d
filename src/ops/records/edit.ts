// Reads a record for an editor, and writes the edited text back.
// Guarantees: writes only the edited fields, and keeps concurrent changes to all others.
import { encodeRecord, validateRecord } from '#model/validation/validate.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta, Service } from '#model/core/generated.ts';
import { isObject, parseJson, sameJson } from '#model/core/json.ts';
import { idFields, keyOf } from '#model/core/keys.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import type { OpContext } from '#ops/core/context.ts';
import { parse } from '#ops/write/parsers.ts';
import { scaledDatabaseNote } from '#ops/write/database-guards.ts';
import { refuseNewDatabases } from '#ops/databases/provide.ts';
import { type Consent, GrantNeeded } from '#ops/write/grant-requests.ts';
import { writeWithGrant } from '#ops/write/with-grant.ts';
import type { Changed } from '#ops/store/change.ts';
import { describeDifference, type Difference, differences } from '#ops/store/differences.ts';
import { nameOf, parseWholeIds, writableKind } from '#ops/store/kinds.ts';
import { documentOf, readExisting } from '#ops/store/read.ts';
import { testWrite } from '#ops/store/write-access.ts';
import { pinVersions, readVersions } from '#ops/write/secret-versions.ts';
import { updateRecord } from '#store/update.ts';
import { deleteEndedLoginsBefore } from '#ops/write/ended-logins.ts';
import { completed } from '#ops/write/field-ownership.ts';
import type { Source } from '#ops/write/manifest.ts';
import { dashboardWarningOf } from '#plan/ingress/floating-address.ts';
import type { Revocation } from '#model/access/revocation.ts';
import { revocationIn } from '#plan/access/revocations.ts';
import { keyAndRevisionOf, entryIn } from '#plan/core/entries.ts';

/** The record to edit. */
export interface EditTarget {
  kind: string;
  /** Absent for a kind of which a cluster has one record. */
  id?: string | undefined;
  /** Also accepts the kinds of controllers and agents. */
  force?: boolean;
}

/** A record before its edit. */
export interface Editable extends Omit<Changed, 'changed'> {
  /** For `writeEdit`; absent if the record is invalid. */
  base?: AnyRecord;
  /** What the operator edits; absent if the record is not even JSON. */
  document?: unknown;
  /** The text of a record that is not JSON. */
  text?: string;
}

/** An edited record. */
export interface Edited extends Changed {
  /** A warning about the change. */
  note?: string;
  /** Set if the change takes access away: pass it to `waitEnforced`. */
  revocation?: Revocation;
}

function parseTarget({ force, id, kind: name }: EditTarget): { kind: Kind; ids: string[] } {
  const kind = writableKind(name, force, 'edit');
  return { kind, ids: !id && idFields(kind).length === 0 ? [] : parseWholeIds(kind, id ?? '') };
}

/**
 * Reads a record, also an invalid one. Throws `not_found`, `unsupported`, and `store_denied` if the operator may not
 * write it back.
 * @role viewer for stacks
 */
export async function readForEdit(context: OpContext, target: EditTarget): Promise<Editable> {
  const { kind, ids } = parseTarget(target);
  const found = await readExisting(context, kind, ids);
  const { key, modRevision } = keyAndRevisionOf(found);
  await testWrite(context.store, [key]);
  const common = { kind, id: ids.join('/'), mod_revision: modRevision };
  const entry = entryIn(found);
  if (entry) {
    const { mod_revision: _revision, ...document } = documentOf(kind, entry);
    return { ...common, base: entry.record, document };
  }
  // An invalid record has only the start of a long text.
  const { value = '' } = (await context.store.get(key)).kv ?? {};
  const document = parseJson(value);
  return document === undefined ? { ...common, text: value } : { ...common, document };
}

/**
 * Writes the fields in which `source` differs from `base`, the record of `readForEdit`; without `base`, all of them.
 * Throws `invalid_record`, and `conflict` if the record was deleted, or changed in the same fields; `GrantNeeded`, and
 * as `pinVersions`.
 * @role deployer for stacks, changes
 */
export async function writeEdit(
  context: OpContext,
  input: EditTarget & Consent & { base?: AnyRecord | undefined; source: Source },
): Promise<Edited> {
  const { base, source } = input;
  const { kind, ids } = parseTarget(input);
  if (base !== undefined && !isObject(base))
    throw new PhotonError('invalid_argument', 'the base of the edit is not a record');
  const options = { clusterId: context.clusterId, expected: { kind, ids }, anyKind: true };
  const [manifest] = await parse(context, 'manifests', [source], options);
  if (!manifest) throw new PhotonError('invalid_record', 'contains no document', { where: source.file });
  const service = kind === 'service' ? (manifest.record as Service) : undefined;
  if (service) refuseNewDatabases(service);
  const edited = service ? pinVersions(service, await readVersions(context, [service])) : manifest.record;
  const note =
    kind === 'cluster'
      ? dashboardWarningOf(base as ClusterMeta | undefined, edited as ClusterMeta)
      : service && (await scaledDatabaseNote(context, base as Service | undefined, service));
  const name = nameOf(kind, ids);
  const withDefaults = (record: AnyRecord): AnyRecord =>
    completed(kind, record as unknown as Fields, context.clock.now()) as unknown as AnyRecord;
  const key = keyOf(context.clusterId, kind, ...ids);
  await deleteEndedLoginsBefore(context, kind);
  let includesOtherChanges = false;
  const { before, changed, revision } = await updateRecord(
    context.store,
    key,
    (kv) => {
      if (!kv) throw new PhotonError('conflict', `${name} was deleted meanwhile`);
      const parsed = parseEntry(context.clusterId, kv);
      const current = parsed?.ok ? parsed.entry.record : undefined;
      const merged = withDefaults(base && current ? mergeEdit(name, base, edited, current) : edited);
      includesOtherChanges = kind === 'service' && !sameJson(merged, withDefaults(edited));
      if (current && sameJson(current, merged)) return { keep: true };
      const checked = validateRecord(kind, merged, { unknownFields: 'keep' });
      if (!checked.ok)
        throw new PhotonError(
          'invalid_record',
          `the record was changed meanwhile, and together with your edit ${checked.problems[0]?.path} ${checked.problems[0]?.message}`,
          { where: name, next: 'Edit it again' },
        );
      return { put: encodeRecord(merged), ...(kv.lease !== '0' && { lease: kv.lease }) };
    },
    // The user's consent to a grant does not cover fields that another writer has changed meanwhile.
    { write: (write, text) => writeWithGrant(context, includesOtherChanges ? {} : input)(write, text) },
  ).catch((thrown: unknown) => {
    if (!includesOtherChanges || !(thrown instanceof GrantNeeded)) throw thrown;
    throw new PhotonError('conflict', `${name} was changed meanwhile, and needs a grant`, { next: 'Edit it again' });
  });
  return {
    kind,
    id: ids.join('/'),
    changed,
    mod_revision: changed ? revision : (before?.modRevision ?? revision),
    ...(note !== undefined && { note }),
    ...(changed && revocationIn({ kind, key, before: base, after: edited })),
  };
}

type Fields = Record<string, unknown>;

/**
 * Applies the edited fields to the current record. Throws `conflict` if both versions changed a field to different
 * values.
 */
export function mergeEdit(name: string, base: AnyRecord, edited: AnyRecord, current: AnyRecord): AnyRecord {
  const [was, mine, theirs] = [base, edited, current] as unknown as [Fields, Fields, Fields];
  const merged: Fields = { ...theirs };
  const conflicts: Difference[] = [];
  for (const field of new Set([...Object.keys(was), ...Object.keys(mine)])) {
    if (sameJson(was[field], mine[field])) continue;
    if (!sameJson(was[field], theirs[field]) && !sameJson(mine[field], theirs[field]))
      conflicts.push(...differences(was[field], theirs[field], `$.${field}`));
    if (Object.hasOwn(mine, field)) merged[field] = mine[field];
    else delete merged[field];
  }
  if (conflicts.length > 0) {
    throw new PhotonError(
      'conflict',
      `${name} was changed meanwhile in the same fields: ${conflicts.map(describeDifference).join('; ')}`,
      {
        next: 'Edit it again',
      },
    );
  }
  return merged as unknown as AnyRecord;
}
