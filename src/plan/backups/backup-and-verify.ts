// Advances a running backup or verification, and records its end. Pure.
// Guarantees: each end deletes the order and releases the hold, in one transaction. A backup counts only if the agent
// has reported its id.
import { joinWarnings } from '#model/backups/backups.ts';
import { changingFilesAdvice } from '#model/backups/words.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Backup, VolumeOrder } from '#model/core/generated.ts';
import { type OrderStatus, statusOfStep } from '#model/volumes/orders.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { holdOfBackup, holdOn, runningUsers } from '#plan/volumes/holds.ts';
import { unchecked, withCheck, withRecheck, withReportedDamage } from './damage.ts';
import { isOwnAt, withInheritedListed } from './inherited.ts';
import { lossWarning } from './findings.ts';
import { hasRoomForFound, type Snapshot, sparingLastDumps, withLastOf } from './retention.ts';
import { isInherited, isRemote } from './repository.ts';
import { type RequestResult, resultWrites } from './requests.ts';
import { hasForeignBackup } from './second-writer.ts';
import { assignmentOf, isMoving } from './slot-data.ts';

const hourMs = 3_600_000;
const timeLimits = { attemptMs: 24 * hourMs, holdMs: hourMs };
/** Limits of the schemas. */
const maxCounts = { reported: 100, recorded: 300 };

interface Attempt {
  context: PlanContext;
  entry: Entry<Backup>;
  running: NonNullable<Backup['running']>;
  order: Entry<VolumeOrder> | undefined;
}

/**
 * Takes the next step of a running backup or verification, by the status of its order. Ends it after a failure or a
 * timeout.
 */
export function advanceAttempt(context: PlanContext, entry: Entry<Backup>, running: Attempt['running']): void {
  const { nowMs, tables } = context.snapshot;
  const { record } = entry;
  const order = tables.orders.get(running.node_id)?.get(running.order_id);
  const attempt = { context, entry, running, order };
  const status = order && statusOfStep(order.record);
  const step = order?.record.step;
  if (isInherited(tables.meta?.record, record.repository))
    return cancel(attempt, 'it is from before the restore of the cluster');
  if (status?.state === 'failed') return fail(attempt, status.problem ?? 'the agent reported no reason');
  if (
    running.task === 'backup' &&
    running.revision === undefined &&
    !running.held_at &&
    !running.snapshot &&
    assignmentOf(context, record)
  )
    return cancel(attempt, 'an instance has started, and changes the files');
  if (order && status?.state === 'done' && step !== 'prepare') return succeed(attempt, order, status);
  if (
    isMoving(context, record) ||
    tables.volumes.get(record.service)?.get(record.slot)?.record.node_id !== running.node_id
  )
    return cancel(attempt, 'the data is moved, restored or released');
  const isOver = (since: string | undefined, limitMs: number): boolean =>
    nowMs - (parseTimestamp(since ?? '') ?? nowMs) > limitMs;
  if (['lost', 'failed'].includes(context.nodes.get(running.node_id).health))
    return fail(attempt, `the node ${running.node_id} is lost`);
  if (isOver(running.held_at, timeLimits.holdMs)) return fail(attempt, 'timed out after a stop of 1 hour');
  if (isOver(running.started_at, timeLimits.attemptMs)) return fail(attempt, 'timed out after 24 hours');
  if (!order) return fail(attempt, 'its order is deleted or invalid');
  if (status?.state === 'done') stopUsers(attempt, order);
}

function write(
  { context, entry }: Attempt,
  reason: string,
  record: Backup | undefined,
  more: RecordWrite[] = [],
): void {
  planAction(context, 'backup_advance', entry.key, reason, [...(record ? [replace(entry, record)] : []), ...more]);
}

/**
 * Stops the consumers of the data, then orders the last pass. Job tasks are never stopped, so services run until those
 * have ended.
 */
function stopUsers(attempt: Attempt, order: Entry<VolumeOrder>): void {
  const { context, entry, running } = attempt;
  const { nowMs, tables } = context.snapshot;
  const hold = holdOfBackup(entry.record);
  if (running.held_at === undefined) {
    const tasks = [...tables.assignments.values()].flatMap((row) =>
      [...row.values()].filter(({ record }) => record.job),
    );
    if (!tasks.some(({ record }) => holdOn({ holds: [hold] }, record)))
      write(attempt, 'the first pass is done: stop the users of the data', {
        ...entry.record,
        running: { ...running, held_at: timestamp(nowMs) },
      });
  } else if (runningUsers(tables, hold).length === 0)
    write(attempt, 'the users have stopped: run the last pass', undefined, [
      replace(order, { ...order.record, step: 'final' }),
    ]);
}

/** Records a successful backup or verification. If the backup has stopped its consumers, it lets them start again. */
function succeed(attempt: Attempt, order: Entry<VolumeOrder>, status: OrderStatus): void {
  const { context, entry, running } = attempt;
  const now = timestamp(context.snapshot.nowMs);
  if (running.task === 'verify')
    return end(
      attempt,
      withCheck(entry.record, order.record.snapshot, { readable_at: now, ...(status.opened && { verified_at: now }) }),
      {
        snapshot: order.record.snapshot,
        warning: status.opened ? undefined : (status.problem ?? 'it has files that no database has checked'),
      },
    );
  const snapshot = running.snapshot ?? status.snapshot?.id;
  if (snapshot === undefined) return fail(attempt, 'the agent reported no backup');
  const { repository } = order.record;
  const forget = forgottenBy(entry.record, order.record, status);
  const isKnown = entry.record.snapshots.some(
    (candidate) => candidate.id === snapshot && candidate.target === repository?.target,
  );
  if (isKnown && running.snapshot === undefined)
    return fail(attempt, 'the agent reported an earlier backup as the new one');
  const saved = { saved_at: running.started_at, saved_sources: order.record.volumes.map(({ source }) => source) };
  const { nowMs } = context.snapshot;
  const target = repository?.target ?? '';
  const listed = { ...entry.record, ...saved, snapshots: snapshotsAfter(attempt, order.record, status) };
  const record = withRecheck(
    withInheritedListed(context.snapshot.tables.meta?.record, listed, target, nowMs),
    target,
    nowMs,
  );
  // A backup with a stop lists the repository in two steps.
  const isShared =
    (entry.record.second_writer_at ?? '') > running.started_at ||
    (!hasMoved(entry.record, order.record) && hasForeignBackup(entry.record, status, snapshot));
  if (isShared) record.second_writer_at = now;
  delete record.was_cancelled;
  if (repository && isRemote(repository))
    record.prune = { target: repository.target, saved: snapshot, forget: isShared ? [] : forget, since: now };
  if (record.verify) {
    // The check of a new backup does not wait for the pause after an earlier failure.
    const { failures: _failures, ...verify } = record.verify;
    record.verify = verify;
  }
  const missing = entry.record.snapshots.filter((snapshot) => isMissing(snapshot, order.record, status));
  const problem = joinWarnings(
    hasMoved(entry.record, order.record) ? undefined : lossWarning(missing, forget),
    status.problem,
  );
  if (status.snapshot?.lacks !== undefined)
    return end(attempt, record, { problem: `the backup ${snapshot} is incomplete: ${problem?.slice(0, 900)}` });
  const warning = problem ?? (status.snapshot?.content === 'files' ? changingFilesAdvice : undefined);
  if (order.record.step !== 'final') return end(attempt, record, { snapshot, warning }, problem);
  const { held_at: _held, ...rest } = running;
  write(attempt, 'the backup is saved: start the users again', { ...record, running: { ...rest, snapshot } }, [
    replace(order, { ...order.record, step: 'delete', ...(isShared && { forget: [] }) }),
  ]);
}

/** Returns the ids of the backups that are deleted after the one in `status`. */
function forgottenBy({ snapshots }: Backup, { forget = [], repository }: VolumeOrder, status: OrderStatus): string[] {
  const recorded = snapshots.filter(
    (snapshot) => isOwnAt(snapshot, repository?.target) && snapshot.found_at === undefined,
  );
  return status.snapshot ? sparingLastDumps(forget, [status.snapshot, ...recorded]) : forget;
}

/** Returns whether the agent has listed the whole repository of a backup, without finding it. */
function isMissing(snapshot: Snapshot, { repository }: VolumeOrder, { snapshots: listed }: OrderStatus): boolean {
  return (
    isOwnAt(snapshot, repository?.target) &&
    !!listed &&
    listed.length < maxCounts.reported &&
    !listed.some(({ id }) => id === snapshot.id)
  );
}

/** Returns whether the earlier backups may be in the directory of the slot's previous node. */
function hasMoved({ saved_sources: saved }: Backup, { repository }: VolumeOrder): boolean {
  return saved?.length === 0 && !!repository && !isRemote(repository);
}

/**
 * Returns the snapshots to record after an attempt. The record may be from a restored store, so the agent lists the
 * repository. At a remote target that list removes nothing, and what it adds is only found: a node can forge snapshots
 * and their times. A backup that it lacks loses its check.
 */
function snapshotsAfter({ context, entry, running }: Attempt, order: VolumeOrder, status: OrderStatus): Snapshot[] {
  const target = order.repository?.target ?? '';
  const { nowMs } = context.snapshot;
  const { snapshot: saved, snapshots: listed, total_bytes: bytes } = status;
  const isTrusted = !order.repository || !isRemote(order.repository);
  const forget = forgottenBy(entry.record, order, status);
  const isForgotten = (id: string): boolean =>
    order.step !== 'final' && status.problem === undefined && forget.includes(id);
  // The step after `final` reports the loss, so it must still find these backups in the record.
  const dropsMissing = isTrusted && (order.step !== 'final' || hasMoved(entry.record, order));
  const known = withLastOf(entry.record, order.volumes).flatMap((snapshot): Snapshot[] => {
    if (isTrusted && snapshot.target === target && isForgotten(snapshot.id)) return [];
    if (!isMissing(snapshot, order, status)) return [snapshot];
    return dropsMissing ? [] : [unchecked(snapshot)];
  });
  const startedMs = parseTimestamp(running.started_at) ?? nowMs;
  if (saved && running.snapshot === undefined) {
    const at = timestamp(Math.min(Math.max(parseTimestamp(saved.at) ?? 0, startedMs), nowMs));
    known.unshift({
      ...saved,
      target,
      at,
      ...(bytes !== undefined && { bytes }),
      ...(running.revision && { revision: running.revision }),
    });
  }
  for (const other of listed ?? []) {
    if (!hasRoomForFound(known) || known.some((snapshot) => snapshot.id === other.id && snapshot.target === target))
      continue;
    const at = timestamp(Math.min(parseTimestamp(other.at) ?? 0, startedMs));
    known.push({ ...other, target, at, ...(!isTrusted && { found_at: timestamp(nowMs) }) });
  }
  return known.sort((a, b) => (parseTimestamp(b.at) ?? 0) - (parseTimestamp(a.at) ?? 0)).slice(0, maxCounts.recorded);
}

function fail(attempt: Attempt, problem: string): void {
  const { context, entry, order, running } = attempt;
  if (running.snapshot !== undefined) return end(attempt, entry.record, { snapshot: running.snapshot }, problem);
  const check = { failed_at: timestamp(context.snapshot.nowMs) };
  end(attempt, isRefuted(attempt) ? withCheck(entry.record, order?.record.snapshot, check) : entry.record, { problem });
}

/** Checks whether a verification has found a fault of its backup. */
function isRefuted({ order, running }: Attempt): boolean {
  const status = order?.record.status;
  return running.task === 'verify' && status?.state === 'failed' && !status.inconclusive;
}

/** Cancels an attempt without counting a failure: it stays due, and its requests stay open. */
function cancel(attempt: Attempt, reason: string): void {
  const { running, ...record } = attempt.entry.record;
  if (running?.snapshot !== undefined) return end(attempt, record, { snapshot: running.snapshot });
  if (running?.task === 'backup') record.was_cancelled = true;
  write(attempt, reason, record, attempt.order ? [remove(attempt.order)] : []);
}

/** Ends an attempt: records its outcome, answers its requests, and deletes its order. */
function end(
  attempt: Attempt,
  { running: _running, ...record }: Backup,
  result: RequestResult,
  warning?: string,
): void {
  const { context, order, running } = attempt;
  const { problem, snapshot } = result;
  // An interrupted retry does not undo a finding.
  const wasRefuted = record.verify?.failures !== undefined && !record.verify.inconclusive;
  const outcome = {
    ended_at: timestamp(context.snapshot.nowMs),
    ...(problem !== undefined && { problem, failures: (record[running.task]?.failures ?? 0) + 1 }),
    ...(problem !== undefined &&
      running.task === 'verify' &&
      !isRefuted(attempt) &&
      !wasRefuted && { inconclusive: true }),
    ...(warning !== undefined && { warning }),
  };
  const results = resultWrites(context, record, running.requests ?? [], result);
  if (results)
    write(
      attempt,
      problem ?? `${running.task === 'backup' ? 'saved' : 'checked'} ${snapshot ?? ''}`,
      withReportedDamage({ ...record, [running.task]: outcome }, order?.record, context.snapshot.nowMs),
      [...(order ? [remove(order)] : []), ...results],
    );
}
