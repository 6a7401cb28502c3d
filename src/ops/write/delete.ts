// Deletes records, unless the cluster still needs them.
// Guarantees: deletes a record only if it has not changed since the read.
import { type Advice, advise, commandFor, commandLine, noteFields, textOf } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { idFields } from '#model/core/keys.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { dataOf, toStartWithout } from './warnings.ts';
import { changeOf, commitActs } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { refuseServerInUse } from './database-guards.ts';
import { GrantRecords } from './grant-records.ts';
import type { Outcome } from '#store/commit.ts';
import { isOperatorKind, kindOf, nameOf, parseWholeIds, idsFormat, refuseSecrets, writerOf } from '#ops/store/kinds.ts';
import { refuseNodeInUse, refuseStoreMember } from './node-in-use.ts';
import { type Found, readExisting, readOne } from '#ops/store/read.ts';
import type { Written } from '#ops/store/written.ts';
import { revocationIn } from '#plan/access/revocations.ts';
import { keyAndRevisionOf, keyIdsOf, entryKindOf } from '#plan/core/entries.ts';

/** The input of `deleteRecords`. */
export interface DeleteInput {
  kind: string;
  /** Whole ids, such as `web` or `web/web-0-k3f9x2`; none for the cluster's record. */
  ids: readonly string[];
  /** Also deletes records of controllers and agents, and records that the cluster still needs. */
  force?: boolean;
}

/**
 * Deletes records of one kind; `notes` in the result name data that remains. Looks up all of them first, and deletes
 * none if it throws: `not_found`, `invalid_argument`, or `unsupported` for a volume and for a record that the cluster
 * needs.
 * @role deployer for stacks, changes
 */
export async function deleteRecords(
  context: OpContext,
  { force, ids: args, ...input }: DeleteInput,
): Promise<Written[]> {
  const kind = kindOf(input.kind);
  refuseSecrets(kind);
  if (kind === 'volume')
    throw new PhotonError('unsupported', 'there are two commands for volumes; nothing was deleted', {
      where: 'delete volume',
      next: advise`To keep the data and let the next instance start on another node: ${commandFor('releaseVolumes', { slots: ['SERVICE/SLOT'] })}. To destroy the data: ${commandFor('deleteVolume', { name: 'NAME' })}`,
    });
  if (kind === 'stack')
    throw new PhotonError(
      'unsupported',
      'this record has the history and the variables of a stack, but not its services; nothing was deleted',
      {
        where: 'delete stack',
        next: advise`To delete the stack: ${commandFor('deleteStack', { stack: args[0] ?? 'STACK' })}`,
      },
    );
  if (!isOperatorKind(kind) && force !== true) {
    throw new PhotonError(
      'unsupported',
      `${kinds[kind].title} is written by ${textOf(writerOf(kind))}, which may need it or write it again`,
      {
        where: kind,
        next: 'Delete the record that it results from, or use --force',
      },
    );
  }
  const isSingleton = idFields(kind).length === 0;
  if (args.length === 0 && !isSingleton)
    throw new PhotonError('invalid_argument', `the id of the ${kind} is missing`, {
      expected: `${commandLine('deleteRecords', { kind, ids: [idsFormat(kind)] })}, with one or more ids`,
    });
  const idsOfRecords = args.length === 0 ? [[]] : [...new Set(args)].map((argument) => parseWholeIds(kind, argument));
  const deletions: [Found, string | Advice | undefined][] = [];
  for (const ids of idsOfRecords) {
    const found = await readExisting(context, kind, ids);
    // Without its node's record, no command could remove the member.
    if (kind === 'node') await refuseStoreMember(context, found);
    if (force !== true) await refuseIfNeeded(context, kind, ids, found);
    deletions.push([found, kind === 'service' ? await describeData(context, ids[0] ?? '') : undefined]);
  }
  if (kind === 'service' && force !== true) await refuseServerInUse(context, idsOfRecords.flat());
  return Promise.all(deletions.map(([found, note]) => deleteFound(context, found, note)));
}

/** Describes the data that remains of a service; undefined if it has none. */
async function describeData(context: OpContext, service: string): Promise<string | Advice | undefined> {
  const places = await dataOf(context, service);
  return places && advise`its data is kept, and used if the service is applied again: ${places}; ${toStartWithout}`;
}

/**
 * Throws `unsupported` if the cluster still needs a record: its meta record, a grant, the WireGuard peer of a node, or
 * a node that has instances or data. The caller skips this check for `force`.
 */
async function refuseIfNeeded(context: OpContext, kind: Kind, ids: readonly string[], found: Found): Promise<void> {
  if (kind === 'cluster') {
    throw new PhotonError('unsupported', 'without this record, agents and controllers freeze', {
      where: nameOf(kind, ids),
      next: 'To delete it anyway, use --force',
    });
  }
  if (kind === 'grant') {
    throw new PhotonError('unsupported', 'without this record, the instances that use it stop', {
      where: nameOf(kind, ids),
      next: advise`To see them and revoke it: ${commandFor('revokeGrant', { service: ids.join('/') })}`,
    });
  }
  if (found.ok && found.kind === 'peer' && found.entry.record.type === 'node') {
    throw new PhotonError(
      'unsupported',
      'without this record, the node is cut off from the WireGuard mesh, and may have to join again',
      {
        where: nameOf(kind, ids),
        next: advise`To remove the node from the cluster: ${commandFor('leaveNode', { node: found.entry.record.name })}`,
      },
    );
  }
  if (kind === 'node') await refuseNodeInUse(context, ids[0] ?? '', found);
}

/** Deletes the records in one audited transaction. */
function commitDeletions(context: OpContext, all: readonly Found[]): Promise<Outcome> {
  const deletions = all.map((found) => ({
    write: { key: keyAndRevisionOf(found).key, expect: keyAndRevisionOf(found).modRevision },
    before: found.ok ? encodeRecord(found.entry.record) : found.invalid.text,
  }));
  const acts = deletions.map(({ before, write }) => changeOf(context, write, before));
  return commitActs(context, { writes: deletions.map(({ write }) => write) }, acts);
}

/**
 * Deletes a record; a service together with its grant, if this user may write grants. Adds to `notes` what became of
 * the grant.
 */
async function deleteWithGrant(context: OpContext, found: Found, notes: (string | Advice)[]): Promise<Outcome> {
  const ids = keyIdsOf(found);
  const grant = entryKindOf(found) === 'service' ? await readOne(context, 'grant', ids) : undefined;
  const deletesGrant = grant !== undefined && (await new GrantRecords(context).mayGrant());
  const outcome = await commitDeletions(context, deletesGrant ? [found, grant] : [found]);
  const { key, modRevision } = keyAndRevisionOf(found);
  // Retry if only the grant has changed meanwhile. The controller adds the image to a grant once.
  if (deletesGrant && outcome.status === 'conflict' && outcome.current.get(key)?.modRevision === modRevision)
    return deleteWithGrant(context, found, notes);
  if (grant && outcome.status === 'done')
    notes.push(
      deletesGrant
        ? 'its grant is deleted too'
        : advise`its grant stays until an operator runs: ${commandFor('revokeGrant', { service: ids.join('/') })}`,
    );
  return outcome;
}

/** Deletes a record if it has not changed since the read. `note` describes what remains of it. Never rejects. */
export async function deleteFound(context: OpContext, found: Found, note?: string | Advice): Promise<Written> {
  const { key, modRevision } = keyAndRevisionOf(found);
  const notes = note === undefined ? [] : [note];
  const outcome = await deleteWithGrant(context, found, notes).catch(
    (thrown: unknown): Outcome => ({ status: 'failed', error: asPhotonError(thrown) }),
  );
  const record = { kind: entryKindOf(found), id: keyIdsOf(found).join('/'), key };
  if (outcome.status === 'failed')
    return { ...record, action: 'failed', error: { code: outcome.error.code, message: outcome.error.explain() } };
  if (outcome.status === 'fenced')
    return { ...record, action: 'failed', error: { code: 'internal', message: 'was not deleted' } };
  const changedMeanwhile = outcome.status === 'conflict' ? outcome.current.get(key) : undefined;
  const revoked = revocationIn({ ...record, before: found.ok ? found.entry.record : undefined, after: undefined });
  if (!changedMeanwhile) return { ...record, action: 'deleted', ...revoked, ...noteFields(notes) };
  const message = `was changed meanwhile (mod_revision ${modRevision} → ${changedMeanwhile.modRevision}) and was not deleted`;
  return { ...record, action: 'conflict', error: { code: 'conflict', message } };
}
