// Advances a running backup or verification, and records its end. Pure.
// Guarantees: each end deletes the order and releases the hold, in one transaction. A backup counts only if the agent
// has reported its id.
import { joinWarnings } from '#model/backups/backups.ts';
import { changingFilesAdvice } from '#model/backups/words.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Backup, VolumeOrder } from '#model/core/generated.ts';
import { type OrderStatus, statusOfStep } from '#model/volumes/orders.ts';
import { parseTimestamp, pastMs, timestamp } from '#model/core/time.ts';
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
import { isCompleteWithout } from './stack-backups.ts';
import { runsByWaitingSlot, slotSettingsOf } from './stack-schedule.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

const hourMs = 3_600_000;
const timeLimits = { attemptMs: 24 * hourMs, holdMs: hourMs };
/** Limits of the schemas. */
const maxCounts = { reported: 100, recorded: 1000 };

interface Attempt {
  context: PlanContext;
  entry: Entry<Backup>;
  running: NonNullable<Backup['running']>;
  order: Entry<VolumeOrder> | undefined;
}

/**
 * Takes the next step of a running backup or verification, by the status that the agent reports for its order. Fails it
 * after an error, a timeout or the loss of its node. Cancels it if the data or the cluster has changed under it.
 *
 * A backup that stops its app has three steps: `prepare` while the app runs, `final` while it is stopped (since
 * `held_at`), and `delete` for old backups.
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

  const readsFilesWithoutInstance =
    running.task === 'backup' && running.revision === undefined && !running.held_at && !running.snapshot;
  if (readsFilesWithoutInstance && assignmentOf(context, record))
    return cancel(attempt, 'an instance has started, and changes the files');
  if (order && status?.state === 'done' && step !== 'prepare') return succeed(attempt, order, status);

  const dataNode = tables.volumes.get(record.service)?.get(record.slot)?.record.node_id;
  if (isMoving(context, record) || dataNode !== running.node_id)
    return cancel(attempt, 'the data is moved, restored or released');
  if (delaysDeployment(attempt)) return cancel(attempt, 'a deployment waits for its backup');

  const hasTimedOut = (since: string | undefined, limitMs: number): boolean =>
    nowMs - (timeoutStartMs(context, since) ?? nowMs) > limitMs;
  if (['lost', 'failed'].includes(context.nodes.get(running.node_id).health))
    return fail(attempt, `the node ${running.node_id} is lost`);
  if (hasTimedOut(running.held_at, timeLimits.holdMs)) return fail(attempt, 'timed out after a stop of 1 hour');
  if (hasTimedOut(running.started_at, timeLimits.attemptMs)) return fail(attempt, 'timed out after 24 hours');
  if (!order) return fail(attempt, 'its order is deleted or invalid');

  // The step that is done here is `prepare`.
  if (status?.state === 'done') stopConsumers(attempt, order);
}

/** Checks whether an attempt is a scheduled verification, and a deployment of its stack waits for the slot. */
function delaysDeployment({ context, entry: { record }, running }: Attempt): boolean {
  if (running.task !== 'verify' || running.requests?.length || running === record.verifying) return false;
  const run = runsByWaitingSlot(context.snapshot.tables).get(`${record.service}/${record.slot}`);
  return run?.trigger === 'deployment' && run.stack === record.stack;
}

/** Plans one transaction: the attempt's backup record, unless `record` is undefined, and `otherWrites`. */
function write(
  { context, entry }: Attempt,
  reason: string,
  record: Backup | undefined,
  otherWrites: RecordWrite[] = [],
): void {
  const recordWrites = record ? [replace(entry, record)] : [];
  planAction(context, 'backup_advance', entry.key, reason, [...recordWrites, ...otherWrites]);
}

/**
 * Stops the instances that use the backup's volumes, by setting `held_at`. On a later call, once they have stopped, it
 * orders the last pass. Job tasks are never stopped, so the services keep running until no task uses the volumes.
 */
function stopConsumers(attempt: Attempt, order: Entry<VolumeOrder>): void {
  const { context, entry, running } = attempt;
  const { nowMs, tables } = context.snapshot;
  const hold = holdOfBackup(entry.record);
  if (running.held_at === undefined) {
    const tasks = [...tables.assignments.values()].flatMap((row) =>
      [...row.values()].filter(({ record }) => record.job),
    );
    const isUsedByTask = tasks.some(({ record }) => holdOn({ holds: [hold] }, record));
    if (!isUsedByTask)
      write(attempt, 'the first pass is done: stop the users of the data', {
        ...entry.record,
        running: { ...running, held_at: timestamp(nowMs) },
      });
  } else if (runningUsers(tables, hold).length === 0)
    write(attempt, 'the users have stopped: run the last pass', undefined, [
      replace(order, { ...order.record, step: 'final' }),
    ]);
}

/**
 * Records a backup or verification that the agent reports as done. It still fails if the agent has reported no new
 * backup, or an incomplete one.
 *
 * After the step `final` of a backup that has stopped its consumers, the attempt continues: they start again, and the
 * agent gets the step `delete`. This function then runs a second time, with `running.snapshot` set.
 */
function succeed(attempt: Attempt, order: Entry<VolumeOrder>, status: OrderStatus): void {
  const { context, entry, running } = attempt;
  const { nowMs, tables } = context.snapshot;
  const now = timestamp(nowMs);
  if (running.task === 'verify') {
    const verifiedId = order.record.snapshot;
    const check = { readable_at: now, ...(status.opened && { verified_at: now }) };
    const warning = status.opened ? undefined : (status.problem ?? 'it has files that no database has checked');
    return end(attempt, withCheck(entry.record, verifiedId, check), { snapshot: verifiedId, warning });
  }

  const savedId = running.snapshot ?? status.snapshot?.id;
  if (savedId === undefined) return fail(attempt, 'the agent reported no backup');
  const { repository } = order.record;
  const idsToDelete = backupsToDelete(entry.record, order.record, status);
  const isAlreadyRecorded = entry.record.snapshots.some(
    (snapshot) => snapshot.id === savedId && snapshot.target === repository?.target,
  );
  if (isAlreadyRecorded && running.snapshot === undefined)
    return fail(attempt, 'the agent reported an earlier backup as the new one');

  const target = repository?.target ?? '';
  const withNewBackup = {
    ...entry.record,
    saved_at: running.started_at,
    saved_sources: order.record.volumes.map(({ source }) => source),
    snapshots: snapshotsAfter(attempt, order.record, status),
  };
  const record = withRecheck(withInheritedListed(tables.meta?.record, withNewBackup, target, nowMs), target, nowMs);

  // If another cluster writes to the repository, nothing is deleted. A backup with a stop lists the repository in two
  // steps, so the earlier step may have seen that writer.
  const hasSecondWriter =
    pastMs(entry.record.second_writer_at, nowMs) > (parseTimestamp(running.started_at) ?? 0) ||
    (!hasMoved(entry.record, order.record) && hasForeignBackup(entry.record, status, savedId));
  if (hasSecondWriter) record.second_writer_at = now;
  delete record.was_cancelled;
  if (repository && isRemote(repository))
    record.prune = {
      target: repository.target,
      saved: savedId,
      forget: hasSecondWriter ? [] : idsToDelete,
      since: now,
    };
  if (record.verify && !slotSettingsOf(tables, record.service).isFrequent) {
    // The check of a new backup does not wait for the pause after an earlier failure. With frequent ones, it must.
    const { failures: _failures, ...verify } = record.verify;
    record.verify = verify;
  }

  const missing = entry.record.snapshots.filter((snapshot) => isMissing(snapshot, order.record, status));
  const problem = joinWarnings(
    hasMoved(entry.record, order.record) ? undefined : lossWarning(missing, idsToDelete),
    status.problem,
  );
  if (status.snapshot?.lacks !== undefined)
    return end(attempt, record, { problem: `the backup ${savedId} is incomplete: ${problem?.slice(0, 900)}` });
  const warning = problem ?? (status.snapshot?.content === 'files' ? changingFilesAdvice : undefined);
  if (order.record.step !== 'final') return end(attempt, record, { snapshot: savedId, warning }, problem);

  const { held_at: _heldAt, ...withoutHold } = running;
  const resumed = { ...record, running: { ...withoutHold, snapshot: savedId } };
  write(attempt, 'the backup is saved: start the users again', resumed, [
    replace(order, { ...order.record, step: 'delete', ...(hasSecondWriter && { forget: [] }) }),
  ]);
}

/**
 * Returns the ids of the old backups to delete after the new one in `status`: the order's `forget` list, without those
 * that are the last backup with some database.
 */
function backupsToDelete(
  { snapshots }: Backup,
  { forget = [], repository }: VolumeOrder,
  status: OrderStatus,
): string[] {
  const recorded = snapshots.filter(
    (snapshot) => isOwnAt(snapshot, repository?.target) && snapshot.found_at === undefined,
  );
  return status.snapshot ? sparingLastDumps(forget, [status.snapshot, ...recorded]) : forget;
}

/**
 * Checks whether a recorded backup is missing from the order's repository. Returns false if the agent's list of that
 * repository is absent, or so long that it may be truncated.
 */
function isMissing(snapshot: Snapshot, { repository }: VolumeOrder, { snapshots: listed }: OrderStatus): boolean {
  return (
    isOwnAt(snapshot, repository?.target) &&
    !!listed &&
    listed.length < maxCounts.reported &&
    !listed.some(({ id }) => id === snapshot.id)
  );
}

/**
 * Checks whether the slot has changed its node since its last backup to a directory target, so that the earlier backups
 * may be on the previous node. The scheduler marks that with an empty `saved_sources`.
 */
function hasMoved({ saved_sources: saved }: Backup, { repository }: VolumeOrder): boolean {
  return saved?.length === 0 && !!repository && !isRemote(repository);
}

/**
 * Returns the backups to record after an attempt, newest first: the recorded ones, the new one, and others that the
 * agent has listed in the repository (a restored store may lack those). Only those others are placed by their times,
 * because a clock may have been wrong.
 *
 * The agent's list is trusted only for a directory target, where deleted and missing backups leave the record. At a
 * remote target, a node could forge snapshots and their times: a missing backup only loses its verification results,
 * and an unknown one is marked with `found_at`.
 */
function snapshotsAfter({ context, entry, running }: Attempt, order: VolumeOrder, status: OrderStatus): Snapshot[] {
  const target = order.repository?.target ?? '';
  const { nowMs, tables } = context.snapshot;
  const { snapshot: newBackup, snapshots: listed, total_bytes: bytes } = status;
  const isListTrusted = !order.repository || !isRemote(order.repository);

  const idsToDelete = backupsToDelete(entry.record, order, status);
  const wasDeleted = (id: string): boolean =>
    order.step !== 'final' && status.problem === undefined && idsToDelete.includes(id);
  // The step after `final` reports the loss, so it must still find these backups in the record.
  const dropsMissing = isListTrusted && (order.step !== 'final' || hasMoved(entry.record, order));
  const snapshots = withLastOf(entry.record, order.volumes).flatMap((snapshot): Snapshot[] => {
    if (isListTrusted && snapshot.target === target && wasDeleted(snapshot.id)) return [];
    if (!isMissing(snapshot, order, status)) return [snapshot];
    return dropsMissing ? [] : [unchecked(snapshot)];
  });

  const startedMs = Math.min(timeoutStartMs(context, running.started_at) ?? nowMs, nowMs);
  if (newBackup && running.snapshot === undefined) {
    // The reported time is clamped to the duration of the attempt.
    const at = timestamp(Math.min(Math.max(parseTimestamp(newBackup.at) ?? 0, startedMs), nowMs));
    // A node must not choose the backup of a stack that it is a part of.
    const { run: _reported, ...saved } = newBackup;
    const servesRun =
      saved.lacks !== undefined && isCompleteWithout(tables, running.run, entry.record, status.missing_databases);
    snapshots.unshift({
      ...saved,
      ...(running.run !== undefined && { run: running.run }),
      ...(servesRun && { serves_run: true }),
      target,
      at,
      ...(bytes !== undefined && { bytes }),
      ...(running.revision && { revision: running.revision }),
    });
  }

  for (const found of listed ?? []) {
    const isRecorded = snapshots.some((snapshot) => snapshot.id === found.id && snapshot.target === target);
    if (isRecorded || !hasRoomForFound(snapshots)) continue;
    const atMs = Math.min(parseTimestamp(found.at) ?? 0, startedMs);
    const firstOlder = snapshots.findIndex(({ at }) => (parseTimestamp(at) ?? 0) < atMs);
    const added = { ...found, target, at: timestamp(atMs), ...(!isListTrusted && { found_at: timestamp(nowMs) }) };
    snapshots.splice(firstOlder === -1 ? snapshots.length : firstOlder, 0, added);
  }
  return snapshots.slice(0, maxCounts.recorded);
}

/**
 * Ends an attempt as failed. A verification that has found a fault also marks its backup as failed. If the new backup
 * is already saved (`running.snapshot`), the attempt succeeds, and `problem` becomes a warning.
 */
function fail(attempt: Attempt, problem: string): void {
  const { context, entry, order, running } = attempt;
  if (running.snapshot !== undefined) return end(attempt, entry.record, { snapshot: running.snapshot }, problem);
  if (!hasFoundFault(attempt)) return end(attempt, entry.record, { problem });

  const { nowMs, tables } = context.snapshot;
  const { snapshot: id, status } = order?.record ?? {};
  const run = entry.record.snapshots.find((snapshot) => snapshot.id === id)?.run;
  const servesRun = isCompleteWithout(tables, run, entry.record, status?.missing_databases);
  const check = { failed_at: timestamp(nowMs), ...(servesRun && { serves_run: true }) };
  end(attempt, withCheck(entry.record, id, check), { problem });
}

/** Checks whether a verification has found a fault of its backup. */
function hasFoundFault({ order, running }: Attempt): boolean {
  const status = order?.record.status;
  return running.task === 'verify' && status?.state === 'failed' && !status.inconclusive;
}

/**
 * Cancels an attempt without counting a failure: it stays due, and its requests stay open. If the new backup is already
 * saved (`running.snapshot`), the attempt ends as a success instead.
 */
function cancel(attempt: Attempt, reason: string): void {
  const { entry, running } = attempt;
  if (running.snapshot !== undefined) return end(attempt, entry.record, { snapshot: running.snapshot });

  const record = withoutAttempt(entry.record, attempt);
  if (running.task === 'backup') record.was_cancelled = true;
  write(attempt, reason, record, attempt.order ? [remove(attempt.order)] : []);
}

function withoutAttempt(record: Backup, { entry, running }: Attempt): Backup {
  const next = { ...record };
  if (running === entry.record.verifying) delete next.verifying;
  else delete next.running;
  return next;
}

/**
 * Ends an attempt in one transaction: records its outcome, adds `result` to its requests, and deletes its order. It has
 * failed if `result` has a problem. `warning` is for the backup record, `result.warning` for the requests.
 *
 * Plans nothing if this plan already writes one of the requests; a later plan then ends the attempt.
 */
function end(attempt: Attempt, withAttempt: Backup, result: RequestResult, warning?: string): void {
  const { context, order, running } = attempt;
  const { problem, snapshot } = result;
  const record = withoutAttempt(withAttempt, attempt);

  // An interrupted retry does not undo a finding.
  const hadFoundFault = record.verify?.failures !== undefined && !record.verify.inconclusive;
  const isInconclusive =
    problem !== undefined && running.task === 'verify' && !hasFoundFault(attempt) && !hadFoundFault;
  const outcome = {
    ended_at: timestamp(context.snapshot.nowMs),
    ...(problem !== undefined && { problem, failures: (record[running.task]?.failures ?? 0) + 1 }),
    ...(isInconclusive && { inconclusive: true }),
    ...(order && statusOfStep(order.record)?.has_no_volumes && { has_no_volumes: true }),
    ...(warning !== undefined && { warning }),
    ...(running.run !== undefined && { run: running.run }),
  };

  const requestWrites = resultWrites(context, record, running.requests ?? [], result);
  if (!requestWrites) return;

  const reason = problem ?? `${running.task === 'backup' ? 'saved' : 'checked'} ${snapshot ?? ''}`;
  const next = withReportedDamage({ ...record, [running.task]: outcome }, order?.record, context.snapshot.nowMs);
  write(attempt, reason, next, [...(order ? [remove(order)] : []), ...requestWrites]);
}
