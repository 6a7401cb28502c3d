// Writes the operator's changes together with their audit records.
import { PhotonError } from '#model/errors.ts';
import type { Act } from '#store/audit/chain.ts';
import { parseKey } from '#model/keys.ts';
import { auditedChanges } from '#plan/security/record-changes.ts';
import type { Outcome, Write, WriteGroup } from '#store/commit.ts';
import { differences } from '#ops/records/differences.ts';
import type { OpContext } from '#ops/context.ts';
import { nameOf } from '#ops/records/kinds.ts';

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

/** The act of writing a record. `before`: its current text; undefined if it does not exist. */
export function changeOf({ clusterId }: OpContext, { key, value }: Write, before: string | undefined): OwnAct {
  const parsed = parseKey(clusterId, key);
  return {
    action: value === undefined ? 'record_deleted' : before === undefined ? 'record_created' : 'record_updated',
    subject: parsed ? nameOf(parsed.kind, Object.values(parsed.ids)) : key,
    changed: auditedChanges(differences(fieldsIn(before), fieldsIn(value))),
  };
}

/** An invalid record may have any text. */
function fieldsIn(text = '{}'): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return {};
  }
}

/** Writes or deletes one record, together with its audit record. Never rejects. */
export function commitChange(context: OpContext, write: Write, before: string | undefined): Promise<Outcome> {
  return commitActs(context, { writes: [write] }, [changeOf(context, write, before)]);
}

/** Writes the group together with its audit records. Never rejects. */
export function commitActs({ audit, operator }: OpContext, group: WriteGroup, acts: readonly OwnAct[]): Promise<Outcome> {
  return audit.commit(
    group,
    acts.map((act) => ({ ...act, actor: operator, result: 'done' })),
  );
}

/** Writes the group together with its audit records. Throws if the write fails: `conflict` if a record has changed since the read. */
export async function commitAudited(context: OpContext, group: WriteGroup, acts: readonly OwnAct[]): Promise<number> {
  const outcome = await commitActs(context, group, acts);
  if (outcome.status === 'done') return outcome.revision;
  if (outcome.status === 'failed') throw outcome.error;
  throw new PhotonError('conflict', 'was changed by another client; nothing was written', {
    where: acts[0]?.subject ?? '',
    next: 'Check it, then run the command again',
  });
}
