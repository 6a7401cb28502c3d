// Schedules the runs of a stack whose only data is on servers of `db create`, as it has no slot that gets due. Pure.
// Guarantees: however many times were missed, one run follows. None is requested while a server cannot be saved.
import type { StackBackup } from '#model/core/generated.ts';
import { dayMs, isAhead, parseTimestamp, pastMs } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import type { ClusterSnapshot, Schedule } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { obstacleOfPart, pauseAfterMs } from './schedule.ts';
import { hasStackBackups, partsOf, runEntriesOf, servicesOf } from './stack-backups.ts';
import {
  consumerSettingsOf,
  isDeploying,
  maxIncompleteRetries,
  requestScheduled,
  sharedScheduleOf,
} from './stack-schedule.ts';

/** Requests a run for each such stack that is due. */
export function planStackTimers(context: PlanContext): void {
  const { tables } = context.snapshot;
  if (tables.backupTargets.size === 0 || !hasStackBackups(tables)) return;

  for (const stack of [...tables.stacks.keys()].sort())
    if (servicesOf(tables, stack).some(({ databases }) => databases?.length)) planTimer(context, stack);
}

function planTimer(context: PlanContext, stack: string): void {
  const { nowMs, tables } = context.snapshot;
  const parts = partsOf(tables, stack);
  const hasOwnSlot = parts.some(({ service }) => tables.services.get(service)?.record.stack === stack);
  if (parts.length === 0 || hasOwnSlot) return;

  const schedule = sharedScheduleOf(context, stack, consumerSettingsOf(tables, stack));
  const runs = runEntriesOf(tables, stack).map(({ record }) => record);
  if (!schedule || runs.some(({ ended_at: at }) => at === undefined)) return;
  // The databases of a new stack may not exist yet.
  if (runs.length === 0 && isDeploying(tables, stack)) return;

  const retryAt = dueMsOf(context.snapshot, schedule, runs);
  if (retryAt > nowMs) context.blocked.push({ key: context.key('stack', stack), ...explain('schedule'), retryAt });
  else if (!parts.some((part) => obstacleOfPart(context, { stack, trigger: 'schedule' }, part)))
    requestScheduled(context, stack);
}

/** Returns when the next run is due. A failed one is retried a few times before that. `runs`: the oldest first. */
function dueMsOf({ nowMs, schedules }: ClusterSnapshot, schedule: Schedule, runs: readonly StackBackup[]): number {
  const last = runs.at(-1);
  const lastMs = parseTimestamp(last?.started_at ?? '');
  if (!last || lastMs === undefined || isAhead(lastMs, nowMs)) return nowMs;

  const scheduledMs = schedules.nextRun(schedule, lastMs) ?? lastMs + dayMs;
  const failures = runs.length - 1 - runs.findLastIndex(({ problem }) => problem === undefined);
  if (failures === 0 || failures > maxIncompleteRetries) return scheduledMs;
  return Math.min(scheduledMs, pastMs(last.ended_at, nowMs) + pauseAfterMs(failures));
}
