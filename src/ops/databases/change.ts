// Requests the upgrade, rotation or restore of a database server. The controller carries it out.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DatabaseChange, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { changeOf, commitAudited } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { validated } from '#ops/store/change.ts';
import { readOne } from '#ops/store/read.ts';
import { explainChange } from '#plan/databases/change.ts';
import type { Write } from '#store/commit.ts';
import { recordIn, modRevisionOf } from '#plan/core/entries.ts';

/** A change that the controller carries out. */
export interface RequestedChange {
  /** Its activity has the name `SERVER/REQUEST_ID`. */
  request_id: string;
  /** The same change was requested before, and nothing was written. */
  under_way: boolean;
}

/** The last change of a server. `modRevision`: of its record, even if that is invalid. */
export interface LastChange {
  change: DatabaseChange | undefined;
  modRevision: number;
}

/**
 * Reads the last upgrade, rotation or restore of a server. Throws `conflict` if it is still under way, unless `isSame`
 * recognizes it as the caller's own request and it is not cancelled.
 */
export async function readLastChange(
  context: OpContext,
  server: string,
  isSame: (open: DatabaseChange) => boolean,
): Promise<LastChange> {
  const found = await readOne(context, 'database-change', [server]);
  const change = recordIn(found);
  if (change && change.outcome === undefined && (change.cancelled || !isSame(change)))
    throw new PhotonError('conflict', `${explainChange(change).message}; nothing was written`, {
      next: advise`Wait for its end, or cancel it: ${commandFor('cancelActivity', { kind: 'database-change', name: server })}`,
    });
  return { change, modRevision: modRevisionOf(found) };
}

/**
 * Writes the record of a change in place of the last one, in one transaction with the new records of `otherWrites`. Throws
 * `conflict` if that has changed.
 */
export async function requestChange(
  context: OpContext,
  { name, stack }: Service,
  { modRevision }: LastChange,
  request: Pick<DatabaseChange, 'request_id' | 'upgrade' | 'rotation' | 'restore'>,
  otherWrites: readonly Write[] = [],
): Promise<RequestedChange> {
  const since = timestamp(context.clock.now());
  const record = validated('database-change', {
    service: name,
    ...(stack !== undefined && { stack }),
    ...request,
    since,
  });
  const writes = [
    { key: keyOf(context.clusterId, 'database-change', name), expect: modRevision, value: encodeRecord(record) },
    ...otherWrites,
  ];
  const auditEntries = writes.map((write) => changeOf(context, write, undefined));
  await commitAudited(context, { writes }, auditEntries);
  return { request_id: record.request_id, under_way: false };
}
