// One run of a job: starts its tasks, retries failed ones, and ends when all tasks have ended.
// Guarantees: each pass over a run is one transaction. The reason for an early end is recorded before any task stops,
// so that a clock change can't reverse the decision. An ended run never changes.
import { jobSettingsOf } from '#model/jobs/defaults.ts';
import { revisionOfStored } from '#model/apps/revision.ts';
import type { Entry } from '#model/store/entry.ts';
import type { JobRun } from '#model/core/generated.ts';
import { type Explained, explain, reasonTextOf } from '#model/explain/reasons.ts';
import { isAhead, parseTimestamp, timestamp, toleratedMs } from '#model/core/time.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import { revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import { dependencyWait } from '#plan/apps/services/dependencies.ts';
import { imageOfRevision, loginWait } from '#plan/apps/rollouts/revision-image.ts';
import { endInstance } from '#plan/apps/services/ending.ts';
import { secretWait } from '#plan/apps/services/secrets.ts';
import { sameJson } from '#model/core/json.ts';
import { advanceAttempt } from './attempt.ts';
import { beginStep, type JobPass, type Step, type Task, wake } from './run-transaction.ts';
import { startTasks } from './task.ts';
import { lastJumpMs } from '#plan/core/cluster/timers.ts';

type Ending = NonNullable<JobRun['ending']>;

/** Checks whether a run has reached a final state. */
export function hasEnded({ state }: Pick<JobRun, 'state'>): boolean {
  return state === 'succeeded' || state === 'failed' || state === 'stopped';
}

/**
 * Advances an active run of a job as far as possible now: begins it, records the attempts that have ended, and starts
 * or stops tasks. The steps change a copy of the run, which is then written in one transaction.
 */
export function advanceRun(pass: JobPass, entry: Entry<JobRun>): void {
  const step = beginStep(pass, entry);
  const { run } = step;
  const deadline = run.deadline === undefined ? deadlineOf(step) : correctedDeadline(step, run.deadline);
  if (deadline !== undefined) run.deadline = deadline;

  const ending = run.ending ?? whyEnding(step);
  if (ending !== undefined) run.ending = ending;
  else if (run.revision === undefined || step.tasks.length === 0) begin(step);

  for (const task of step.tasks) if (task.state === 'running') advanceAttempt(step, task);
  noteFailure(step);

  if (run.ending === undefined) startTasks(step);
  // Tasks stop only after the reason is in the store.
  else if (entry.record.ending !== undefined) stopTasks(step, run.ending);

  conclude(step);
  write(step);
}

/** Returns the recorded deadline of a run, or a new one if the clock has jumped since it was set. */
function correctedDeadline({ pass, run }: Step, deadline: string): string {
  const { snapshot } = pass.context;
  const { deadline_s: deadlineS } = jobSettingsOf(pass.service);
  if (deadlineS === undefined || run.ending !== undefined) return deadline;

  const setMs = (parseTimestamp(deadline) ?? 0) - 1000 * deadlineS;
  // Otherwise the job's limit has been lowered, which does not apply to this run.
  const beganAhead = isAhead(parseTimestamp(run.started_at ?? run.created_at) ?? 0, snapshot.nowMs);
  const isMisdated = setMs < lastJumpMs(snapshot) - toleratedMs || (beganAhead && isAhead(setMs, snapshot.nowMs));
  return isMisdated ? timestamp(snapshot.nowMs + 1000 * deadlineS) : deadline;
}

// ---------------------------------------------------------------- start

/**
 * Returns the deadline for a run that has not begun: `job.deadline_s` from now. The caller records it in the first
 * plan, so that it also ends a run that only waits. Returns undefined without that setting, or once the run has a
 * revision.
 */
function deadlineOf({ pass, run }: Step): string | undefined {
  const { deadline_s: deadlineS } = jobSettingsOf(pass.service);
  return run.revision === undefined && deadlineS !== undefined
    ? timestamp(pass.context.snapshot.nowMs + 1000 * deadlineS)
    : undefined;
}

/**
 * Begins a run: fixes its revision, and creates its pending tasks. If that revision has no record yet, it creates one.
 * While the run must wait for a grant, a secret, another run, a dependency or its image, it only notes why.
 */
function begin(step: Step): void {
  const { pass, run } = step;
  const { context, service } = pass;
  const wait = pass.ungranted ?? secretWait(context, service) ?? waitsForRun(step) ?? dependencyWait(context, service);
  if (wait) step.waits.push(wait);
  const revision = revisionOfStored(service);
  const spec = revisionSpecOf(service);
  if (wait || revision === undefined || !spec) return;

  const image = imageOfRevision(context, service, revision);
  if (!image) {
    const login = loginWait(context, service, revision);
    if (login) step.waits.push(login);
    else context.blocked.push({ key: step.entry.key, ...explain('image_pending', { image: spec.run.image ?? '' }) });
    return;
  }

  const recorded = context.snapshot.tables.revisions.get(service.name);
  const key = context.key('revision', service.name, revision);
  if (!recorded?.has(revision) && !context.snapshot.tables.invalid.has(key)) {
    const number = 1 + Math.max(0, ...[...(recorded?.values() ?? [])].map(({ record }) => record.number ?? 0));
    const created_at = timestamp(context.snapshot.nowMs);
    step.writes.push({
      key,
      record: { service: service.name, revision, number, created_at, ...image, spec },
      expect: 0,
    });
  }

  run.revision = revision;
  step.tasks = Array.from(
    { length: jobSettingsOf(service).parallelism },
    (_, index): Task => ({ index, state: 'pending', attempts: 0 }),
  );
}

/** Returns why a run must wait, if another run of its job was replaced and has not ended yet. */
function waitsForRun({ entry, pass }: Step): Explained | undefined {
  const replaced = pass.active.find((other) => other.record.ending === 'replaced' && other !== entry);
  return (
    replaced &&
    explain('job_waits', { problem: `waits for the end of run ${replaced.record.run_id}, which it replaces` })
  );
}

// ---------------------------------------------------------------- end

/** Returns why a run must end early: it was stopped or replaced, its job was deleted, or its deadline has passed. */
function whyEnding({ entry, pass, run }: Step): Ending | undefined {
  const { nowMs, tables } = pass.context.snapshot;
  if (run.desired === 'stopped' || (pass.service.stopped && run.trigger === 'schedule')) return 'stopped';
  // The run belongs to a deleted job of the same name.
  if (entry.createRevision < (tables.services.get(run.service)?.createRevision ?? 0)) return 'job_deleted';
  // With `job.stops`, a run keeps another service stopped. If it hangs, or lacks its image, it would do so even after
  // the job is corrected. So a newer run replaces one of an old revision.
  const isOutdated =
    pass.service.job?.stops !== undefined &&
    run.revision !== undefined &&
    run.revision !== revisionOfStored(pass.service);
  if (isOutdated && pass.active.some((other) => other.createRevision > entry.createRevision)) return 'replaced';
  const deadlineMs = run.deadline === undefined ? undefined : parseTimestamp(run.deadline);
  return deadlineMs !== undefined && nowMs >= deadlineMs ? 'deadline' : undefined;
}

/** Marks a run as ending, with the task's exit code, if one of its tasks has failed its last attempt. */
function noteFailure({ run, tasks }: Step): void {
  const failed = tasks.find(({ state }) => state === 'failed');
  if (!failed || run.ending !== undefined) return;
  run.ending = 'task_failed';
  if (failed.exit_code !== undefined) run.exit_code = failed.exit_code;
}

/** Ends the instances of the running tasks of a run that ends early. */
function stopTasks({ pass, run, tasks }: Step, ending: Ending): void {
  for (const task of tasks) {
    const view = task.state === 'running' ? pass.views.get(task.instance_id ?? '') : undefined;
    // For a task on a failed node, the transaction that deletes its records also records its end.
    if (view && !view.failedWithNode) endInstance(pass.context, view, `run ${run.run_id} ends: ${endings[ending]}`);
  }
}

const endings: Readonly<Record<Ending, string>> = {
  stopped: 'stopped by the operator',
  deadline: 'it did not end before its deadline',
  task_failed: 'a task failed',
  replaced: 'the next run replaces it',
  job_deleted: 'its job was deleted, or became a service',
};

/** The early ends after which a run counts as stopped, and not as failed. */
const stoppedEndings: ReadonlySet<JobRun['ending']> = new Set(['stopped', 'replaced', 'job_deleted']);

/**
 * Sets the state and the message of a run from its tasks. It has succeeded if all tasks have. A run that ends early
 * (`ending`) stops its pending tasks, and has failed or is stopped once no task runs.
 */
function conclude(step: Step): void {
  const { pass, run, tasks } = step;
  const isSuccess = tasks.length > 0 && tasks.every(({ state }) => state === 'succeeded');
  const running = tasks.filter(({ state }) => state === 'running').length;
  if (run.ending !== undefined) stopPending(tasks);

  const message = isSuccess ? '' : messageOf(step, running);
  if (message === '') delete run.message;
  else run.message = message;

  if (isSuccess || (run.ending !== undefined && running === 0)) {
    run.ended_at = timestamp(pass.context.snapshot.nowMs);
    if (isSuccess) Object.assign(run, { state: 'succeeded', exit_code: 0 });
    else run.state = stoppedEndings.has(run.ending) ? 'stopped' : 'failed';
  } else run.state = run.started_at === undefined ? 'pending' : 'running';
  if (tasks.length > 0) run.tasks = tasks;
}

function stopPending(tasks: readonly Task[]): void {
  for (const task of tasks) {
    if (task.state !== 'pending') continue;
    task.state = 'stopped';
    delete task.retry_at;
  }
}

/** Returns the message of a run: what it waits for, or why it ends. Empty if there is nothing to say. */
function messageOf({ run, tasks, waits }: Step, running: number): string {
  if (run.ending === undefined) {
    const [wait] = waits;
    if (!wait) return '';
    const prefix = wait.task === undefined ? '' : `task ${wait.task}: `;
    return `${prefix}${wait.message}`.slice(0, 1000);
  }

  // The message names the run that replaces this one.
  if (run.ending === 'replaced' && run.message !== undefined) return run.message;
  const failed = tasks.find(({ state }) => state === 'failed');
  const why = failed
    ? `task ${failed.index} failed: ${reasonTextOf(failed) ?? 'the reason is unknown'}`
    : endings[run.ending];
  const message = running > 0 ? `${why}; waits for ${running} ${running === 1 ? 'task' : 'tasks'} to stop` : why;
  return message.slice(0, 1000);
}

// ---------------------------------------------------------------- transaction

/**
 * Plans one transaction with the run, if it has changed, and the writes of its tasks. Also reports what the run waits
 * for, and asks for another plan at its deadline.
 */
function write(step: Step): void {
  const { entry, guards, pass, run, waits, writes } = step;
  const deadlineMs = run.deadline === undefined ? undefined : parseTimestamp(run.deadline);
  if (deadlineMs !== undefined && run.ending === undefined && !hasEnded(run))
    wake(step, deadlineMs, 'its deadline passes');
  const [wait] = waits;
  if (wait) {
    const { task: _task, ...reason } = wait;
    pass.context.blocked.push({ key: entry.key, ...reason });
  }

  const isChanged = !sameJson(run, entry.record);
  if (!isChanged && writes.length === 0) return;
  planAction(
    pass.context,
    'job_advance',
    entry.key,
    whyWritten(entry.record, run),
    [...(isChanged ? [replace(entry, run)] : []), ...writes],
    guards,
  );
}

function whyWritten(before: JobRun, { ending, started_at: startedAt, state }: JobRun): string {
  if (state === 'stopped') return 'it has been stopped';
  if (state === 'succeeded' || state === 'failed') return `it has ${state}`;
  if (ending !== undefined) return `it ends: ${endings[ending]}`;
  if (startedAt === undefined) return 'it waits to start';
  return before.started_at === undefined ? 'its tasks start' : 'its tasks continue';
}

/** Returns the record that requests a run of a job. `suffix` makes its id unique within a second. */
export function newRun(job: string, nowMs: number, suffix: string): JobRun {
  const now = timestamp(nowMs);
  const tail = `-${now.slice(0, 19).replaceAll(/[-:]/g, '').replace('T', '-')}-${suffix}`;
  const id = `${job.slice(0, 63 - tail.length).replace(/(?<!-)-+$/, '')}${tail}`;
  return { service: job, run_id: id, trigger: 'operator', created_at: now, desired: 'running' };
}
