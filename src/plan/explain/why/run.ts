// Explains a run of a job.
import { advise, commandFor } from '#model/core/advice.ts';
import type { JobRun } from '#model/core/generated.ts';
import { followInstance } from './prediction.ts';
import { blockInstance } from './instance.ts';
import { blockStart, whyNoNode } from './placement.ts';
import type { Blocked } from '#plan/core/plan.ts';
import { serviceSubject } from '#plan/explain/findings/finding.ts';
import { startedTasks } from '#plan/explain/findings/jobs.ts';
import {
  blockBroken,
  blockForService,
  dependencyAdvice,
  followPlan,
  timeText,
  whenDependenciesAre,
  type Why,
} from './parts.ts';

const withOwnAdvice = [
  'grant_missing',
  'secret_missing',
  'quota_exceeded',
  'quota_needs_resources',
  'quota_in_use',
  'size_exceeded',
];

/**
 * Adds a run of a job to an explanation: its state and unfinished tasks, its obstacles (`block…`) and its next steps
 * (`follow…`). Returns false if it has no record.
 */
export function explainRun(why: Why, service: string, id: string): boolean {
  const { answer, context, plan, tables } = why;
  const run = tables.jobRuns.get(service)?.get(id)?.record;
  if (!run) return false;
  const key = context.key('job-run', service, id);
  const tasks = run.tasks?.length;
  answer.desired.push(
    run.desired === 'stopped'
      ? 'stopped'
      : `run to completion${tasks === undefined ? '' : `: ${tasks} ${tasks === 1 ? 'task' : 'tasks'}`}`,
  );
  answer.actual.push(runLine(run));
  for (const task of run.tasks ?? []) {
    if (task.state === 'succeeded') continue;
    const where = task.node_id === undefined ? '' : ` on ${task.node_id}`;
    const exit = task.exit_code === undefined ? '' : `, exit code ${task.exit_code}`;
    answer.actual.push(
      `task ${task.index}: ${task.state ?? 'pending'}${where}, attempt ${task.attempts}${exit}${task.reason === undefined ? '' : `: ${task.reason}`}`,
    );
  }

  const broken = context.invalid.services.get(service);
  if (broken) blockBroken(why, broken);
  blockRun(why, run);
  for (const task of run.tasks ?? []) {
    const record =
      task.instance_id === undefined ? undefined : tables.instances.get(service)?.get(task.instance_id)?.record;
    if (!record || task.state !== 'running') continue;
    blockInstance(why, record);
    followInstance(why, record);
  }
  for (const obstacle of plan.blocked) if (obstacle.key === key) blockPlanned(why, run, obstacle);
  followRun(why, run);
  // The plan of `why` has no responses of registries, so its actions are wrong while a login is missing.
  const login = why.findingsOf(serviceSubject(service)).find(({ reason }) => reason === 'login_needed');
  if (login && run.revision === undefined) why.block(login);
  else followPlan(why, (planned) => planned === key);
  return true;
}

/** Adds what a run waits for according to the plan: a timer as a next step, and any other reason as an obstacle. */
function blockPlanned(
  why: Why,
  { deadline, run_id: id, service }: JobRun,
  { details, message, reason, retryAt }: Blocked,
): void {
  const when = timeText(retryAt);
  if (reason === 'job_timer') {
    // followRun adds the deadline.
    if (when !== undefined && when !== deadline && why.leader !== undefined) why.follow(message, when);
    return;
  }
  const job = why.tables.services.get(service)?.record;
  const noNode = reason === 'no_node' && job ? whyNoNode(why, job) : undefined;
  const explained = { reason, details, message: `${message}${noNode?.text ?? ''}` };
  const task = details?.['task'];
  const subject = typeof task === 'number' ? `task ${task}` : `run ${id}`;
  const advice =
    noNode?.advice ??
    (task === undefined && !withOwnAdvice.includes(reason) && job ? dependencyAdvice(why, job) : undefined);
  blockForService(why, { service }, explained, { subject, retryAt: when, advice });
  if (when !== undefined) why.follow(`the controller retries it: ${explained.message}`, when);
}

/**
 * Adds a failed run: where to read its output or, if it never started, what would prevent the next run from starting
 * too.
 */
export function blockRun(why: Why, run: JobRun): void {
  const { run_id: id, service } = run;
  const finding = why.findingsOf(serviceSubject(service)).find((other) => other.run === id);
  if (!finding) return;
  if (run.started_at !== undefined || startedTasks(run) > 0) return why.block(finding);

  const job = why.tables.services.get(service)?.record;
  const isStillBlocked = job !== undefined && blockStart(why, `run ${id}`, job);
  why.block(finding, {
    advice: advise`${isStillBlocked ? 'fix that; then ' : ''}run it again: ${commandFor('runJob', { job: service })}`,
  });
}

/** Adds to the answer when a run starts, and its deadline. */
export function followRun(
  why: Why,
  { deadline, ended_at: endedAt, ending, revision, run_id: id, service }: JobRun,
): void {
  if (endedAt !== undefined || ending !== undefined || why.leader === undefined) return;
  const job = why.tables.services.get(service)?.record;
  const startCondition = job && revision === undefined ? whenDependenciesAre(why, job) : undefined;
  if (startCondition !== undefined) why.follow(`run ${id} starts`, startCondition);
  if (deadline !== undefined) why.follow(`run ${id} fails unless it has ended by then`, deadline);
}

/** Formats a run as one line, with its progress. */
export function runLine(run: JobRun): string {
  const tasks = run.tasks ?? [];
  const done = tasks.filter(({ state }) => state === 'succeeded').length;
  const message = run.message === undefined ? '' : `: ${run.message}`;
  return `run ${run.run_id}: ${run.state ?? 'pending'}${tasks.length > 0 ? `, ${done} of ${tasks.length} tasks done` : ''}, created ${run.created_at}${message}`;
}
