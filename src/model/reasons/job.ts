// Reasons that are about jobs and their runs.
import { row } from './row.ts';

export const jobReasons = {
  // What a run or one of its tasks waits for.
  job_waits: row({ problem: 'text', task: 'number?' }, ({ problem }) => problem),
  job_timer: row({ problem: 'text' }, ({ problem }) => problem),
  // Why an attempt of a task failed; the rest has the codes of instances.
  task_stopped: row({}, () => 'the task was stopped before it was done'),
  revision_lost: row({ revision: 'text' }, ({ revision }) => `the record of revision ${revision}, with which the run began, is deleted`),
  // Its schedule.
  invalid_schedule: row({ path: 'text', problem: 'text' }, ({ path, problem }) => `${path} ${problem}; no run starts by schedule`),
  schedule: row({}, () => 'the next run is not due yet'),
  run_under_way: row(
    { run: 'text', due: 'text', until: 'text' },
    ({ run, due, until }) => `the run of ${due} waits for ${run} to end, and is missed after ${until} (schedule.concurrency forbid)`,
  ),
  previous_job: row({}, () => 'it was a job: its instances start when its runs have ended'),
} as const;
