// Shows requests for a backup or a verification, and deletions of backups, as activities. Pure.
import { type Activity, type ActivityStatus, waitingForController } from '#model/activities/activity.ts';
import { bytesText } from '#model/core/bytes.ts';
import type { Backup, BackupRequest } from '#model/core/generated.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { isDeletion } from '#plan/backups/damage.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { recordsIn } from '#plan/databases/change.ts';

type Result = NonNullable<BackupRequest['results']>[number];

export function requestActivity(tables: ClusterTables, request: BackupRequest): Activity {
  const { service, slot, task } = request;
  const subject = slot === undefined ? service : `${service}/${slot}`;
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
function slotStatus({ orders }: ClusterTables, request: BackupRequest, { obstacle, running }: Backup): ActivityStatus {
  if (!running) return { state: request.results ? 'running' : 'queued', message: obstacle ?? waitingForController };
  if (!running.requests?.includes(request.request_id))
    return { state: 'running', message: 'waiting for an earlier backup or verification' };

  const order = orders.get(running.node_id)?.get(running.order_id)?.record;
  const status = order && statusOfStep(order);
  const { bytes, problem, total_bytes: total } = status?.state === 'running' ? status : {};
  const copied = bytes && total ? `${bytesText(bytes)} of ${bytesText(total)}` : undefined;
  const detail = problem ?? copied;

  const verb = request.task === 'backup' ? 'saving' : 'restoring and checking';
  const doing = `${verb} on ${running.node_id}${running.held_at ? ', stopped' : ''}`;
  return { state: 'running', message: detail ? `${doing}: ${detail}` : doing };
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
