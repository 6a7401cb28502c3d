// Shows requests for a backup or a verification, backups of stacks, and deletions of backups, as activities. Pure.
import { type Activity, type ActivityStatus, waitingForController } from '#model/activities/activity.ts';
import { bytesText } from '#model/core/bytes.ts';
import type { Backup, BackupRequest, StackBackup } from '#model/core/generated.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { isDeletion } from '#plan/backups/damage.ts';
import { describeInstant } from '#model/backups/words.ts';
import {
  runOf,
  spreadOf,
  stateOfPart,
  type WholeBackup,
  wholeBackupOf,
  whyIncomplete,
} from '#plan/backups/stack-backups.ts';
import { slotName } from '#plan/volumes/move-record.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { recordsIn } from '#plan/databases/change.ts';

type Result = NonNullable<BackupRequest['results']>[number];

export function requestActivity(tables: ClusterTables, request: BackupRequest): Activity {
  const { service, server = service, slot, task } = request;
  const subject = slot === undefined ? server : `${server}/${slot}`;
  return {
    kind: 'backup-request',
    name: `${service}/${request.request_id}`,
    description: task === 'backup' ? `backup of ${subject}` : `verification of a backup of ${subject}`,
    service,
    since: request.ended_at ?? request.created_at,
    is_cancellable: false,
    ...requestStatus(tables, request),
  };
}

/** Returns the status of a request for a backup: its results, or that of the first slot without one. */
function requestStatus(tables: ClusterTables, request: BackupRequest): ActivityStatus {
  const { ended_at: endedAt, results = [], service, slot: requestedSlot } = request;
  if (endedAt !== undefined && results.length > 0) {
    const hasFailed = results.some((result) => result.problem !== undefined);
    return { state: hasFailed ? 'failed' : 'succeeded', message: describeResults(request) };
  }
  if (request.server !== undefined) return { state: 'running', message: `waiting for ${request.server}` };

  const openSlot = recordsIn(tables.backups.get(service)).find(
    ({ slot }) => (requestedSlot ?? slot) === slot && !results.some((result) => result.slot === slot),
  );
  if (openSlot) return slotStatus(tables, request, openSlot);
  if (results.length > 0) return { state: 'running', message: describeResults(request) };
  return { state: 'queued', message: waitingForController };
}

function describeResults({ results = [], task }: BackupRequest): string {
  const texts = results.map((result) => {
    const text = describeResult(task, result);
    return results.length > 1 ? `slot ${result.slot}: ${text}` : text;
  });
  return texts.join('; ');
}

function describeResult(task: BackupRequest['task'], { problem, snapshot: id, warning }: Result): string {
  if (problem !== undefined) return `failed: ${problem}`;
  if (task === 'backup') return warning === undefined ? `saved ${id}` : `saved ${id}, but ${warning}`;
  return warning === undefined ? `verified ${id}` : `${id} is readable, but not verified: ${warning}`;
}

/** Returns the status of a request while it waits for the result of this slot. */
function slotStatus(tables: ClusterTables, request: BackupRequest, { obstacle, running }: Backup): ActivityStatus {
  if (!running) return { state: request.results ? 'running' : 'queued', message: obstacle ?? waitingForController };
  if (!running.requests?.includes(request.request_id))
    return { state: 'running', message: 'waiting for an earlier backup or verification' };
  return { state: 'running', message: describeAttempt(tables, running) };
}

function describeAttempt({ orders }: ClusterTables, running: NonNullable<Backup['running']>): string {
  const order = orders.get(running.node_id)?.get(running.order_id)?.record;
  const status = order && statusOfStep(order);
  const { bytes, problem, total_bytes: total } = status?.state === 'running' ? status : {};
  const copied = bytes && total ? `${bytesText(bytes)} of ${bytesText(total)}` : undefined;
  const detail = problem ?? copied;

  const verb = running.task === 'backup' ? 'saving' : 'restoring and checking';
  const doing = `${verb} on ${running.node_id}${running.held_at ? ', stopped' : ''}`;
  return detail ? `${doing}: ${detail}` : doing;
}

export function stackBackupActivity(tables: ClusterTables, record: StackBackup): Activity {
  return {
    kind: 'stack-backup',
    name: runOf(record),
    description: `backup of the stack ${record.stack}`,
    stack: record.stack,
    since: record.ended_at ?? record.created_at,
    is_cancellable: false,
    ...stackBackupStatus(tables, record),
  };
}

/** Returns the status of a stack's backup: its result, or the progress of each part that has not ended. */
function stackBackupStatus(tables: ClusterTables, record: StackBackup): ActivityStatus {
  if (record.ended_at !== undefined) return resultOf(tables, wholeBackupOf(tables, record));
  if (!record.parts) {
    const isBehind = recordsIn(tables.stackBackups.get(record.stack)).some(({ ended_at: at, parts }) => parts && !at);
    return {
      state: 'queued',
      message: isBehind
        ? 'waiting for an earlier backup of the stack'
        : `${waitingForController}, or for another backup of its database server`,
    };
  }

  const open = record.parts.flatMap((part) => {
    const state = stateOfPart(tables, record, part);
    const { obstacle, running } = tables.backups.get(part.service)?.get(String(part.slot))?.record ?? {};
    if (state === 'runs' && running) return `${slotName(part)}: ${describeAttempt(tables, running)}`;
    return state === 'waits' ? `${slotName(part)}: ${obstacle ?? 'waiting'}` : [];
  });
  const isPaused = record.phase === 'pausing' || record.phase === 'saving';
  const message = isPaused ? 'the stack is paused for the last pass' : open.join('; ') || 'finishing';
  return { state: 'running', message, share: 1 - open.length / record.parts.length };
}

function resultOf({ backups }: ClusterTables, backup: WholeBackup): ActivityStatus {
  const { isComplete, parts, record } = backup;
  if (!isComplete) return { state: 'failed', message: `incomplete: ${whyIncomplete(backup)}` };

  const warnings = parts.flatMap((part) => {
    const { run, warning } = backups.get(part.service)?.get(String(part.slot))?.record.backup ?? {};
    return run === runOf(record) && warning !== undefined ? `${slotName(part)}: ${warning}` : [];
  });
  const saved = `saved ${record.backup_id} with ${parts.map(slotName).join(', ')}`;
  const instant = describeInstant({ ...record, spread_s: spreadOf(backup) });
  return { state: 'succeeded', message: [saved, instant, ...warnings].join('; ') };
}

/** Returns the deletions that are open or have failed. The controller removes one that has succeeded. */
export function deletionsOf({ archives, backups }: ClusterTables) {
  const catalogs = [...entriesOf(backups), ...entriesOf(archives)];
  return catalogs.flatMap(({ record }) => record.maintenance?.filter(isDeletion) ?? []);
}

export function deletionActivity(tables: ClusterTables, repository: string): Activity {
  return {
    kind: 'backup-deletion',
    name: repository,
    description: `deletion of backups in ${repository}`,
    is_cancellable: false,
    ...deletionStatus(tables, repository),
  };
}

function deletionStatus(tables: ClusterTables, repository: string): ActivityStatus {
  const deletions = deletionsOf(tables).filter((deletion) => deletion.repository === repository);
  const problems = deletions.flatMap((deletion) => deletion.problem ?? []);
  if (problems.length < deletions.length) return { state: 'running', message: 'deleting' };
  if (problems.length > 0) return { state: 'failed', message: problems.join('; ') };
  return { state: 'succeeded', message: 'deleted' };
}
