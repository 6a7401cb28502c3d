// The progress and the output of a job's run, and whether a cron job can start its next one. Pure.
import { type Advice, adviceFields, advise, commandFor } from '#model/core/advice.ts';
import type { JobOutput, JobRun, Service, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { Entry } from '#model/store/entry.ts';
import { obstaclesOf, type Progress } from '#plan/apps/rollouts/progress.ts';
import { isImageId } from '#plan/images/reference.ts';

type Task = NonNullable<JobRun['tasks']>[number];

/** Checks whether the run has ended, in any way. */
export function isOver(run: JobRun): boolean {
  return run.state === 'succeeded' || run.state === 'failed' || run.state === 'stopped';
}

/** Describes the states of a run's tasks: `1/3 succeeded, 2 running`. */
export function tasksText({ tasks = [] }: JobRun): string {
  const count = (state: Task['state']): number => tasks.filter((task) => task.state === state).length;
  const parts = [`${count('succeeded')}/${tasks.length} succeeded`];
  for (const state of ['running', 'pending', 'failed', 'stopped'] as const)
    if (count(state) > 0) parts.push(`${count(state)} ${state}`);
  const attempts = Math.max(0, ...tasks.map((task) => task.attempts));
  return `${parts.join(', ')}${attempts > 1 ? `, ${attempts} attempts` : ''}`;
}

/** Returns the progress of a run, for a caller that waits for it. `run`: undefined if its record is deleted. */
export function runProgress(run: JobRun | undefined): Progress {
  if (!run) return { state: 'failed', text: 'its record was deleted' };
  const counts = (run.tasks ?? []).length === 0 ? '' : `: ${tasksText(run)}`;
  const why = run.message === undefined ? '' : `: ${run.message}`;
  if (run.state === 'succeeded') return { state: 'done', text: `succeeded${counts}` };
  if (isOver(run)) return { state: 'failed', text: `${run.state}${counts}${why}` };
  if (run.state === undefined) return { state: 'waiting', text: 'waiting for a controller' };
  return { state: 'waiting', text: `${run.ending === undefined ? run.state : 'ending'}${counts}${why}` };
}

/** Returns what to do after a failed run. */
export function failedRunAdvice({ run_id: id, service, tasks = [] }: JobRun): Advice {
  return adviceOn('run_failed', { service, run: `${service}/${id}` }, { started: tasks.length });
}

/**
 * The reasons for which a cron job fails instead of waiting. A missing grant or login is not among them: the status may
 * be older than the record that adds it.
 */
const failures: ReadonlySet<string> = new Set(['image_not_found', 'invalid_schedule']);

/**
 * Returns the progress of a cron job, for a caller that waits for its deployment. It is done if nothing is known that
 * keeps its next run from starting. It fails for a missing image or an invalid schedule, and waits for any other
 * obstacle.
 */
export function scheduleProgress(
  { modRevision, record: { name, run, schedule, stopped } }: Entry<Service>,
  status: ServiceStatus | undefined,
  instances: readonly ServiceInstance[],
): Progress {
  if (!status || status.observed_mod_revision < modRevision)
    return { state: 'waiting', text: 'waiting for a controller' };
  if (stopped || schedule?.paused) return { state: 'done', text: 'its schedule is paused' };

  const blocked = status.blocked.filter(({ reason }) => reason !== 'run_under_way');
  const conditions = status.conditions.filter(({ type }) => type === 'invalid_schedule');
  const starting = instances.filter(({ reason, state }) => state === 'starting' && reason !== undefined);
  const [obstacle] = obstaclesOf(name, { ...status, blocked, conditions }, starting);
  if (!obstacle) {
    const isUnchecked = run?.image !== undefined && !isImageId(run.image) && status.image_digest === undefined;
    return {
      state: 'done',
      text: `next run at ${status.next_run_at ?? 'no time'}${isUnchecked ? '; its image is not checked' : ''}`,
    };
  }

  const { about, details, message, reason, what } = obstacle;
  // A run keeps its revision, so no change of the job helps it.
  const outdatedRunId = starting.find(({ revision }) => revision !== status.revision)?.job?.run_id;
  return {
    state: failures.has(reason) ? 'failed' : 'waiting',
    text: `${what}${reason}: ${message}`,
    ...adviceFields(
      outdatedRunId === undefined
        ? adviceOn(reason, about, details)
        : advise`stop the run of the previous revision: ${commandFor('stopRun', { run: outdatedRunId })}`,
    ),
  };
}

/**
 * Returns the part of a task's output `now` that follows the earlier reading `before`. If they do not overlap, it
 * returns all of `now`, with `missed`: output between the two is lost.
 */
export function newOutput(before: string, now: string): { text: string; missed: boolean } {
  if (now.startsWith(before)) return { text: now.slice(before.length), missed: false };
  // The record has only the end of the output: searches it for the last printed part.
  const mark = before.slice(-1024);
  const at = now.lastIndexOf(mark);
  return at < 0 ? { text: now, missed: true } : { text: now.slice(at + mark.length), missed: false };
}

/** Checks whether an output record is of this run and `task`, and from the node of the task's last attempt. */
export function isOutputOf(
  { run_id: id, service, tasks = [] }: JobRun,
  task: number | undefined,
  output: JobOutput,
): boolean {
  if (task !== undefined && output.task !== String(task)) return false;
  const node = tasks.find(({ index }) => String(index) === output.task)?.node_id;
  return output.service === service && output.run_id === id && output.node_id === node;
}
