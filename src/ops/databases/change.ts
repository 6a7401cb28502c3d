// Requests, follows and cancels the upgrade, rotation or restore of a database server. The controller carries it out.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { DatabaseChange, Service } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { changeOf, commitAudited } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import { changeRecord, validated } from '#ops/store/change.ts';
import { readOne } from '#ops/store/read.ts';
import { mirroredEntry } from '#ops/store/mirrored-records.ts';
import { type Row, type WaitEvent, type WaitResult, waitRows } from '#ops/store/wait-rows.ts';
import { explainChange } from '#plan/databases/change.ts';
import type { Write } from '#store/commit.ts';
import { readServer } from './servers.ts';
import { recordIn, modRevisionOf } from '#plan/core/entries.ts';

/** A change that the controller carries out. */
export interface RequestedChange {
  /** For `waitDatabaseChange`. */
  request_id: string;
  /** The same change was requested before, and nothing was written. */
  under_way: boolean;
}

/** The last change of a server. `modRevision`: of its record, even if that is invalid. */
export interface LastChange {
  change: DatabaseChange | undefined;
  modRevision: number;
}

/** Reads the last change of a server. Throws `conflict` if it is open, unless `isSame` holds for it. */
export async function readLastChange(
  context: OpContext,
  server: string,
  isSame: (open: DatabaseChange) => boolean,
): Promise<LastChange> {
  const found = await readOne(context, 'database-change', [server]);
  const change = recordIn(found);
  if (change && change.outcome === undefined && (change.cancelled || !isSame(change)))
    throw new PhotonError('conflict', `${explainChange(change).message}; nothing was written`, {
      next: advise`Wait for its end, or cancel it: ${commandFor('cancelDatabaseChange', { server })}`,
    });
  return { change, modRevision: modRevisionOf(found) };
}

/**
 * Writes the record of a change in place of the last one, in one transaction with the new records of `more`. Throws
 * `conflict` if that has changed.
 */
export async function requestChange(
  context: OpContext,
  { name, stack }: Service,
  { modRevision }: LastChange,
  request: Pick<DatabaseChange, 'request_id' | 'upgrade' | 'rotation' | 'restore'>,
  more: readonly Write[] = [],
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
    ...more,
  ];
  const acts = writes.map((write) => changeOf(context, write, undefined));
  await commitAudited(context, { writes }, acts);
  return { request_id: record.request_id, under_way: false };
}

/** The end of a wait for a change. */
export interface ChangeWaitResult extends WaitResult {
  /** Its latest record; absent if that was deleted or replaced. */
  change?: DatabaseChange;
}

/** Waits until a change has ended; without `timeoutMs`, for any time. Throws nothing. @role viewer for stacks */
export async function* waitDatabaseChange(
  context: OpContext,
  {
    request_id: id,
    server,
    timeoutMs = forEverMs,
  }: { server: string; request_id: string; timeoutMs?: number | undefined },
): AsyncGenerator<WaitEvent, ChangeWaitResult> {
  const { clusterId } = context;
  const key = keyOf(clusterId, 'database-change', server);
  const last: { change?: DatabaseChange } = {};
  const evaluate: Row['evaluate'] = (mirror) => {
    const change = mirroredEntry(clusterId, mirror, 'database-change', server)?.record;
    if (change?.request_id !== id) return { state: 'failed', text: 'the record of its change was deleted or replaced' };
    last.change = change;
    const { message = 'waiting for a controller', outcome, problem = 'done' } = change;
    return outcome === undefined ? { state: 'waiting', text: message } : { state: outcome, text: problem };
  };
  return {
    ...(yield* waitRows(context, { rows: [{ name: server, about: server, evaluate }], watched: [key] }, timeoutMs)),
    ...last,
  };
}

/**
 * Cancels the open change of a server, or acknowledges its failure. `changed` is false if there is neither. Throws as
 * `readServer`.
 * @role deployer for stacks, changes
 */
export async function cancelDatabaseChange(
  context: OpContext,
  { server }: { server: string },
): Promise<{ changed: boolean }> {
  await readServer(context, server);
  if (!(await readOne(context, 'database-change', [server]))) return { changed: false };
  const cancel = (change: DatabaseChange): DatabaseChange =>
    change.outcome === 'done' ? change : { ...change, cancelled: true };
  return { changed: (await changeRecord(context, 'database-change', [server], cancel)).changed };
}
