// Events of job runs: the start, failed attempts and their retries, and the end.
// Guarantees: pure; a subject has at most as many events as there are codes here.
import type { JobRun, ServiceStatus } from '#model/core/generated.ts';
import { keyOf, parseKey } from '#model/core/keys.ts';
import { explain, type Explained, reasonTextOf } from '#model/explain/reasons.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import { eventId, type EventNote } from '#plan/core/event.ts';
import { scheduledRunId } from './schedule.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/** Returns the events of an action on a run. `tables`: those that the action was planned with. */
export function runEvents({ action, tables }: { action: ClusterAction; tables: ClusterTables }): EventNote[] {
  const after = action.writes.find(({ key, record }) => record && parseKey(tables.clusterId, key)?.kind === 'job-run')
    ?.record as JobRun | undefined;
  if (!after) return [];
  const before = tables.jobRuns.get(after.service)?.get(after.run_id)?.record;
  const subject = {
    kind: 'job-run' as const,
    id: eventId('job-run', [after.service, after.run_id]),
    service: after.service,
  };
  const notes: EventNote[] = [];
  const add = (explained: Explained): void => void notes.push({ ...subject, ...explained });
  if (!before)
    notes.push({
      ...subject,
      ...explain('scheduled', { at: after.scheduled_at ?? after.created_at }),
      cause: action.reason,
    });
  if (after.started_at !== undefined && before?.started_at === undefined)
    add(explain('run_started', { tasks: after.tasks?.length ?? 0, revision: after.revision }));

  for (const task of after.tasks ?? []) {
    const wasRunning = before?.tasks?.find(({ index }) => index === task.index)?.state === 'running';
    const hasAttemptFailed = wasRunning && (task.state === 'pending' || task.state === 'failed');
    if (!hasAttemptFailed) continue;
    const { index, attempts, node_id: node, retry_at } = task;
    const problem = reasonTextOf(task) ?? 'the reason is unknown';
    add(explain('attempt_failed', { task: index, attempt: attempts, node, problem, retry_at }));
  }

  if (after.ending !== undefined && before?.ending === undefined)
    add(explain('run_ending', { problem: after.message ?? after.ending }));
  const endEvent = before?.state === after.state ? undefined : endOf(after);
  if (endEvent) add(endEvent);
  return notes;
}

/** Returns the event for the end of a run, or undefined if it has not ended. */
function endOf({ message: problem, state, tasks = [] }: JobRun): Explained | undefined {
  if (state === 'succeeded') return explain('run_succeeded');
  if (state === 'stopped') return explain('run_stopped', { problem });
  return state === 'failed'
    ? explain('run_failed', { started: tasks.filter(({ attempts }) => attempts > 0).length, problem })
    : undefined;
}

/**
 * Returns an event if a cron job has missed a run: between its statuses `before` and `after`, the time of its next run
 * has advanced, and no run exists for the earlier time.
 */
export function missedEvents(
  tables: ClusterTables,
  service: string,
  before: ServiceStatus | undefined,
  after: ServiceStatus,
): EventNote[] {
  const { next_run_at: missed, observed_mod_revision: observed } = before ?? {};
  const next = after.next_run_at;
  // After an edit of the service, its old schedule does not count.
  if (missed === undefined || next === undefined || observed !== after.observed_mod_revision) return [];

  const missedMs = parseTimestamp(missed) ?? 0;
  const nextMs = parseTimestamp(next) ?? 0;
  const runId = scheduledRunId(service, missedMs);
  const runs = tables.jobRuns.get(service);
  if (nextMs <= missedMs || runs?.has(runId) || tables.invalid.has(keyOf(tables.clusterId, 'job-run', service, runId)))
    return [];

  const laterRun = [...(runs?.values() ?? [])].find(
    ({ record: { scheduled_at: at } }) => at !== undefined && at > missed && at < next,
  );
  const waited = before?.blocked.some(({ reason }) => reason === 'run_under_way');
  const details = { at: missed, latest: laterRun?.record.run_id, concurrency: waited ? 'forbid' : undefined };
  return [{ kind: 'service', id: service, ...explain('run_missed', details) }];
}
