// Decides when the runs of a job start by schedule.
// Guarantees: each time of a schedule starts at most one run, even if controllers fail: the run's id is derived from
// the time, and `next_run_at` of the status changes only after the run is created. Of several missed times, only the
// latest starts a run, if it is recent enough. Times before the last edit or resumption of the schedule do not count.
// After the clock is set back, a time starts no second run while its first is stored, or if the step was small.
import { scheduleOf } from '#model/jobs/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { JobRun, Service } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { isAhead, parseTimestamp, timestamp } from '#model/core/time.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { Schedule, Schedules } from '#plan/core/cluster/snapshot.ts';
import type { ServiceReport } from '#plan/core/cluster/status.ts';

/** Minimum time window for a start, as a run never starts exactly on time. */
const minWindowMs = 10_000;

/**
 * Returns `{job}-{YYYYMMDD}-{HHMM}` in UTC: unique for each time of a schedule, even if daylight saving time repeats an
 * hour.
 */
export function scheduledRunId(service: string, atMs: number): string {
  const tail = `-${timestamp(atMs).replaceAll(/[-:]/g, '').replace('T', '-').slice(0, 13)}`;
  return `${service.slice(0, 63 - tail.length).replace(/(?<!-)-+$/, '')}${tail}`;
}

/**
 * Returns the latest time of the schedule after `fromMs` and up to `toMs`, or undefined. A schedule can only be
 * computed forwards, so it scans growing windows that end at `toMs`, which needs few calls.
 */
function latestWithin(schedules: Schedules, schedule: Schedule, fromMs: number, toMs: number): number | undefined {
  for (let stepMs = 60_000; ; stepMs *= 8) {
    const startMs = Math.max(fromMs, toMs - stepMs);
    let found: number | undefined;
    for (
      let at = schedules.nextRun(schedule, startMs);
      at !== undefined && at <= toMs;
      at = schedules.nextRun(schedule, at)
    )
      found = at;
    if (found !== undefined || startMs <= fromMs) return found;
  }
}

/**
 * Creates the run of a cron job that is due, or else reports the time of the next one. A run is due once the
 * `next_run_at` of the stored status has passed. An invalid schedule is reported as a condition.
 */
export function planSchedule(
  context: PlanContext,
  entry: Entry<Service>,
  active: readonly Entry<JobRun>[],
  report: ServiceReport,
): void {
  const schedule = scheduleOf(entry.record);
  if (!schedule || schedule.paused) return;
  const { nowMs, schedules, tables } = context.snapshot;
  const problem = schedules.problem(schedule);
  if (problem) {
    const reason = explain('invalid_schedule', { path: problem.path, problem: problem.message });
    report.conditions.push({ type: 'invalid_schedule', ...reason, key: entry.key, path: problem.path });
    return;
  }

  const reportNextRun = (atMs: number): void => {
    report.nextRunAt = timestamp(atMs);
    if (atMs > nowMs) context.blocked.push({ key: entry.key, ...explain('schedule'), retryAt: atMs });
  };
  const { name } = entry.record;
  const status = tables.statuses.get(name)?.record;
  const due = status?.next_run_at === undefined ? undefined : dueTime(schedules, schedule, status.next_run_at, nowMs);
  const runId = due && scheduledRunId(name, due.atMs);
  const key = runId === undefined ? '' : context.key('job-run', name, runId);
  if (due && runId !== undefined && !tables.jobRuns.get(name)?.has(runId) && !tables.invalid.has(key)) {
    // The status keeps this time until the run is created.
    reportNextRun(due.recordedMs);
    createRun(context, entry, { due: due.atMs, untilMs: due.untilMs, runId, key }, active, report);
    return;
  }

  const next = schedules.nextRun(schedule, nowMs);
  if (next === undefined) return;
  const recordedNextRun = status?.observed_mod_revision === entry.modRevision ? status.next_run_at : undefined;
  reportNextRun(nextAfterClockSetBack(schedules, schedule, { nowMs, next, recordedNextRun }) ?? next);
}

/**
 * Returns the recorded time of the next run, if the clock was set back: that time is later than `next`, which follows
 * from the clock, so the runs before it have already started. Returns undefined if `next` applies, as it also does
 * if the last run is further ahead than clocks may differ: a wrong clock must not delay the schedule.
 */
function nextAfterClockSetBack(
  schedules: Schedules,
  schedule: Schedule,
  { nowMs, next, recordedNextRun }: { nowMs: number; next: number; recordedNextRun: string | undefined },
): number | undefined {
  const recordedMs = recordedNextRun === undefined ? undefined : parseTimestamp(recordedNextRun);
  if (recordedMs === undefined || recordedMs <= next) return undefined;
  const isOnSchedule = schedules.nextRun(schedule, recordedMs - 1) === recordedMs;
  if (!isOnSchedule) return undefined;

  const lastStartedMs = latestWithin(schedules, schedule, nowMs, recordedMs - 1) ?? next;
  return isAhead(lastStartedMs, nowMs) ? undefined : recordedMs;
}

/**
 * Returns the scheduled time whose run is due (`atMs`): the latest one from the recorded next run up to now. `untilMs`
 * is the last moment for its start, by `start_within_s`. Returns undefined if no time is due, or if it is too late for
 * that.
 */
function dueTime(
  schedules: Schedules,
  schedule: NonNullable<ReturnType<typeof scheduleOf>>,
  recordedNextRun: string,
  nowMs: number,
): { atMs: number; recordedMs: number; untilMs: number } | undefined {
  const recordedMs = parseTimestamp(recordedNextRun);
  if (recordedMs === undefined || recordedMs > nowMs) return undefined;
  // If the schedule has changed, the recorded time belongs to the old one.
  const isOnSchedule = schedules.nextRun(schedule, recordedMs - 1) === recordedMs;
  if (!isOnSchedule) return undefined;

  const windowMs = Math.max(minWindowMs, 1000 * schedule.start_within_s);
  const atMs = latestWithin(schedules, schedule, Math.max(recordedMs - 1, nowMs - windowMs - 1), nowMs);
  return atMs === undefined ? undefined : { atMs, recordedMs, untilMs: atMs + windowMs };
}

interface Due {
  due: number;
  untilMs: number;
  runId: string;
  key: string;
}

/**
 * Plans the run of a job that is due. The schedule's concurrency decides whether an active run blocks it or is
 * replaced.
 */
function createRun(
  context: PlanContext,
  entry: Entry<Service>,
  due: Due,
  active: readonly Entry<JobRun>[],
  report: ServiceReport,
): void {
  const { nowMs } = context.snapshot;
  const { name } = entry.record;
  const concurrency = scheduleOf(entry.record)?.concurrency;
  const [previous] = active;
  if (previous && concurrency === 'forbid') {
    const reason = explain('run_under_way', {
      run: previous.record.run_id,
      due: timestamp(due.due),
      until: timestamp(due.untilMs),
    });
    report.blocked.push(reason);
    context.blocked.push({ key: entry.key, ...reason, retryAt: Math.max(due.untilMs, nowMs) + 1 });
    return;
  }

  const run: JobRun = {
    service: name,
    run_id: due.runId,
    trigger: 'schedule',
    scheduled_at: timestamp(due.due),
    created_at: timestamp(nowMs),
    state: 'pending',
  };
  const writes: RecordWrite[] = [{ key: due.key, record: run, expect: 0 }];
  if (concurrency === 'replace') {
    for (const activeRun of active.slice(0, 100)) {
      if (activeRun.record.ending === undefined)
        writes.push(
          replace(activeRun, { ...activeRun.record, ending: 'replaced', message: `${due.runId} replaces it` }),
        );
    }
  }
  planAction(context, 'job_schedule', due.key, `it is due at ${timestamp(due.due)}`, writes);
}
