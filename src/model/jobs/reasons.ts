// Reasons that are about jobs and their runs.
import { advise, commandFor } from '#model/core/advice.ts';
import { fact, row } from '#model/core/reason-row.ts';

export const jobReasons = {
  // What a run or one of its tasks waits for.
  job_waits: row(
    { problem: 'text', task: 'number?' },
    ({ problem }) => problem,
    'nothing if it waits only briefly; otherwise fix what it waits for',
  ),
  held_for_job: row(
    { job: 'text' },
    ({ job }) => `it is stopped while the job ${job} runs`,
    (_, { job }) =>
      advise`wait for the end of the run: ${commandFor('explainSubject', { subject: `service/${job}` })}. To end it now: ${commandFor('stopRun', { run: 'RUN' })}`,
    'notice',
  ),
  job_timer: row({ problem: 'text' }, ({ problem }) => problem, 'nothing: it continues by itself'),
  output_pending: row(
    {},
    () => 'the agent saves the output of the task before it removes the task',
    'nothing: the agent continues by itself',
  ),
  // Why a run or an attempt of a task failed; the rest has the codes of instances.
  /** `started`: how many of its tasks were ever started. */
  run_failed: row(
    { started: 'number', problem: 'text?' },
    ({ started, problem = 'the run failed' }) => `${problem}${started === 0 ? '; none of its tasks was started' : ''}`,
    ({ run, service }) =>
      advise`fix the job, and run it again: ${commandFor('runJob', { job: service })}. Its output: ${commandFor('readJobOutput', { run })}`,
  ),
  task_stopped: row(
    {},
    () => 'the task was stopped before it was done',
    advise`to run the job again: ${commandFor('runJob', { job: 'SERVICE' })}`,
  ),
  revision_lost: row(
    { revision: 'text' },
    ({ revision }) => `the record of revision ${revision}, with which the run began, is deleted`,
    advise`to run the job again: ${commandFor('runJob', { job: 'SERVICE' })}`,
  ),
  // Its schedule.
  invalid_schedule: row(
    { path: 'text', problem: 'text' },
    ({ path, problem }) => `${path} ${problem}; no run starts by schedule`,
    'correct schedule.cron or schedule.time_zone of the service',
  ),
  schedule: row({}, () => 'the next run is not due yet', 'nothing: the run starts when it is due'),
  run_under_way: row(
    { run: 'text', due: 'text', until: 'text' },
    ({ run, due, until }) =>
      `the run of ${due} waits for ${run} to end, and is missed after ${until} (schedule.concurrency forbid)`,
    ({ run }) => advise`wait for the run to end, or stop it: ${commandFor('stopRun', { run })}`,
    'notice',
  ),
  previous_job: row(
    {},
    () => 'it was a job: its instances start when its runs have ended',
    'wait for its runs to end, or stop them',
  ),
  // Events.
  scheduled: fact({ at: 'text' }, ({ at }) => `scheduled for ${at}`),
  run_started: fact(
    { tasks: 'number', revision: 'text?' },
    ({ tasks, revision }) => `${tasks} ${tasks === 1 ? 'task' : 'tasks'} of revision ${revision ?? 'unknown'}`,
  ),
  /** `retry_at`: absent if the task is not tried again. */
  attempt_failed: fact(
    { task: 'number', attempt: 'number', node: 'text?', problem: 'text', retry_at: 'text?' },
    ({ task, attempt, node, problem, retry_at: retryAt }) =>
      `task ${task}, attempt ${attempt}${node === undefined ? '' : ` on node ${node}`}: ${problem}; ${
        retryAt === undefined ? 'it is not retried' : `the next attempt starts at ${retryAt}`
      }`,
  ),
  run_ending: fact({ problem: 'text' }, ({ problem }) => problem),
  run_succeeded: fact({}, () => 'every task succeeded'),
  run_stopped: fact({ problem: 'text?' }, ({ problem }) => problem ?? 'the run was stopped'),
  /** `latest`: the run that started instead; `concurrency`: that of the schedule, if it kept the run from starting. */
  run_missed: fact({ at: 'text', latest: 'text?', concurrency: 'text?' }, ({ at, latest, concurrency }) => {
    if (latest !== undefined) return `no run of ${at}: of the times that passed only the latest starts one, ${latest}`;
    const late =
      concurrency === undefined
        ? 'no controller could start it in time'
        : `the previous run had not ended in time (schedule.concurrency: ${concurrency})`;
    return `no run of ${at}: ${late}; schedule.start_within_s is how late it may start`;
  }),
} as const;
