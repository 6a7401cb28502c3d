// Writes the operator's changes together with their audit records.
import { PhotonError } from '#model/core/errors.ts';
import type { Act } from '#plan/core/cluster/actions.ts';
import { isObject, parseJson } from '#model/core/json.ts';
import { parseKey } from '#model/core/keys.ts';
import { auditedChanges } from '#plan/access/audit/record-changes.ts';
import type { Outcome, Write, WriteGroup } from '#store/commit.ts';
import { differences } from './differences.ts';
import type { OpContext } from '#ops/core/context.ts';
import { nameOf } from './kinds.ts';

const attempts = 8;

/** Runs an operation that reads and then writes; retries it after a conflict. */
export async function retryOnConflict<T>(act: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await act();
    } catch (thrown) {
      if (attempt === attempts || !(thrown instanceof PhotonError) || thrown.code !== 'conflict') throw thrown;
    }
  }
}

/** An act for the audit log; `commitAudited` adds the operator as the actor. */
export type OwnAct = Omit<Act, 'actor' | 'result'>;

/**
 * Returns the audit entry for a write; one without a value is a deletion. `before`: the record's current text;
 * undefined if it does not exist.
 */
export function changeOf({ clusterId }: OpContext, { key, value }: Write, before: string | undefined): OwnAct {
  const parsed = parseKey(clusterId, key);
  if (parsed?.kind === 'grant') return grantAct(nameOf('grant', Object.values(parsed.ids)), fieldsIn(before), value);
  return {
    action: value === undefined ? 'record_deleted' : before === undefined ? 'record_created' : 'record_updated',
    subject: parsed ? nameOf(parsed.kind, Object.values(parsed.ids)) : key,
    changed: auditedChanges(differences(fieldsIn(before), fieldsIn(value))),
  };
}

/**
 * Returns the audit entry for a grant. It names each access by itself, even at a renewal: the text of a whole list
 * would be cut.
 */
function grantAct(subject: string, before: unknown, value: string | undefined): OwnAct {
  const [oldGrant, newGrant] = [before, fieldsIn(value)].map((fields) => {
    const { access, granted_at: _at, granted_by: _by, service: _service, ...terms } = isObject(fields) ? fields : {};
    return { access: Array.isArray(access) ? (access as unknown[]) : [], terms };
  });
  const granted = newGrant?.access ?? [];
  const previous = oldGrant?.access ?? [];
  const changed = auditedChanges([
    ...granted.map((after) => ({ path: '$.access', after })),
    ...previous.filter((access) => !granted.includes(access)).map((access) => ({ path: '$.access', before: access })),
    ...differences(oldGrant?.terms, newGrant?.terms),
  ]);
  return { action: value === undefined ? 'host_access_revoked' : 'host_access_granted', subject, changed };
}

function fieldsIn(text = '{}'): unknown {
  const value = parseJson(text);
  return value === undefined ? {} : value;
}

/** Writes or deletes one record, together with its audit record. Never rejects. */
export function commitChange(context: OpContext, write: Write, before: string | undefined): Promise<Outcome> {
  return commitActs(context, { writes: [write] }, [changeOf(context, write, before)]);
}

/**
 * Writes or deletes one record, together with its audit record, and returns the revision. Throws as `commitAudited`.
 */
export function commitWrite(context: OpContext, write: Write, before?: string): Promise<number> {
  return commitAudited(context, { writes: [write] }, [changeOf(context, write, before)]);
}

/** Writes the group together with its audit records. Never rejects. */
export function commitActs(
  { audit, operator }: OpContext,
  group: WriteGroup,
  acts: readonly OwnAct[],
): Promise<Outcome> {
  return audit.commit(
    group,
    acts.map((act) => ({ ...act, actor: operator, result: 'done' })),
  );
}

/**
 * Writes the group together with its audit records. Throws if the write fails: `conflict` if a record has changed since
 * the read.
 */
export async function commitAudited(context: OpContext, group: WriteGroup, acts: readonly OwnAct[]): Promise<number> {
  const outcome = await commitActs(context, group, acts);
  if (outcome.status === 'done') return outcome.revision;
  if (outcome.status === 'failed') throw outcome.error;
  throw new PhotonError('conflict', 'was changed by another client; nothing was written', {
    where: acts[0]?.subject ?? '',
    next: 'Check it, then run the command again',
  });
}
