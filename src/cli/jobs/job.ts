// job run|list|stop: starts, lists and stops runs of jobs.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { scheduleOf } from '#model/jobs/defaults.ts';
import { age, parseDuration } from '#model/core/duration.ts';
import { exitCodes } from '#model/core/errors.ts';
import type { JobRun } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { isOver, tasksText } from '#plan/jobs/progress.ts';
import { idArgument, waitFlag } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { ageOf, stateCell } from '#cli/output/columns.ts';
import { printChange, printResult, printTable, progressContext } from '#cli/output/result.ts';
import { followWait } from '#cli/output/wait.ts';

/** Adds these commands below `job`. */
export function addJobCommands(job: Command): void {
  job
    .command('run')
    .addArgument(idArgument('service', '<job>'))
    .option('--detach', 'do not wait', false)
    .option('--wait [timeout]', 'stop waiting after this time, with exit code 3; no limit by default', (text) =>
      parseDuration(text, '--wait'),
    )
    .runOnService((context, name, { detach, wait }) => start(context, name, detach, wait === true ? undefined : wait));
  job
    .command('list')
    .addArgument(idArgument('service', '[job]'))
    .run((context, name) => (name === undefined ? printJobs(context) : printRuns(context, name)));
  job
    .command('stop <run>')
    .addOption(waitFlag())
    .run((context, run, { wait }) => stop(context, run, wait));
}

/** Exit codes for runs that end without the exit code of a task, as timeout(1) and the shell use them. */
const runExitCodes = { deadline: 124, unknown: 125, stopped: 130 } as const;

/** Returns 0 if every task succeeded, else the exit code of the task that finally failed, or one of `runExitCodes`. */
export function exitCodeOfRun(run: JobRun): number {
  if (run.state === 'succeeded') return 0;
  if (run.ending === 'deadline') return runExitCodes.deadline;
  if (run.state === 'stopped') return runExitCodes.stopped;
  const { exit_code: code = 0 } = run;
  return code > 0 && code <= 255 ? code : runExitCodes.unknown;
}

/** Starts a run of a job, waits for its end unless `detach` is set, and returns the exit code. */
async function start(context: Context, job: string, detach: boolean, timeoutMs?: number): Promise<number> {
  const { terminal } = context;
  const created = await context.ops.runJob({ job });
  if (detach) {
    printChange(context, created, { done: 'created', already: '' });
    return exitCodes.done;
  }
  progressContext(context).terminal.out(`job-run/${created.id} created\n`);
  const { code, run } = await followWait(context, context.ops.waitRun({ run: created.id, timeoutMs }), timeoutMs ?? 0);
  if (!run || !isOver(run)) {
    if (run) terminal.err(`the run continues; stop it with: ${commandLine('stopRun', { run: run.run_id })}\n`);
    return code;
  }
  printResult(context, run, ({ run_id: id, state }) => {
    if (state !== 'succeeded') terminal.err(`for its output: ${commandLine('readJobOutput', { run: id })}\n`);
  });
  return exitCodeOfRun(run);
}

async function stop(context: Context, name: string, timeoutMs?: number): Promise<number> {
  const stopped = await context.ops.stopRun({ run: name });
  printChange(context, stopped, { done: 'stopping', already: 'has ended or is being stopped already' });
  if (timeoutMs === undefined) return exitCodes.done;
  const { code, run } = await followWait(context, context.ops.waitRun({ run: stopped.id, timeoutMs }), timeoutMs);
  // The command succeeds regardless of how the run ended.
  return run && isOver(run) ? exitCodes.done : code;
}

/** Prints a table of the jobs, with the schedule and the last run of each. */
async function printJobs(context: Context): Promise<void> {
  printTable(
    context,
    await context.ops.listJobs(),
    ['JOB', 'SCHEDULE', 'ACTIVE', 'LAST RUN', 'STATE', 'AGE', 'NEXT'],
    (job) => {
      const schedule = scheduleOf(job);
      const last = job.last_run;
      const when = schedule ? `${schedule.cron} ${schedule.time_zone}${schedule.paused ? ' (paused)' : ''}` : '';
      const lastRun = [
        last?.run_id ?? '',
        last ? stateCell(last.state ?? 'pending') : '',
        ageOf(last?.created_at, context.clock.now()),
      ];
      return [job.job, when, String(job.active), ...lastRun, job.next_run_at ?? ''];
    },
  );
}

/** Prints a table with the runs of a job. */
async function printRuns(context: Context, job: string): Promise<void> {
  const { clock } = context;
  const header = ['RUN', 'STATE', 'TASKS', 'EXIT', 'TRIGGER', 'AGE', 'TOOK', 'MESSAGE'];
  printTable(context, await context.ops.listRuns({ job }), header, (run) => {
    if ('invalid' in run) return [run.key.split('/').at(-1) ?? '', { text: 'INVALID', tone: 'bad' }];
    const tookMs =
      (parseTimestamp(run.ended_at ?? '') ?? clock.now()) - (parseTimestamp(run.started_at ?? '') ?? Number.NaN);
    return [
      run.run_id,
      stateCell(run.state ?? 'pending'),
      run.tasks ? tasksText(run) : '',
      String(run.exit_code ?? ''),
      run.trigger,
      ageOf(run.created_at, clock.now()),
      Number.isNaN(tookMs) ? '' : age(tookMs),
      run.message ?? '',
    ];
  });
}
