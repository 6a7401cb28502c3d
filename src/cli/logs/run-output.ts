// Prints the output that is saved with the run of a job.
// Guarantees: prints output unchanged, with the task's number before each line if there are several tasks. Notes about
// it go to stderr.
import type { JobRun } from '#model/core/generated.ts';
import { follow } from '#ops/core/stream.ts';
import type { OutputEvent, OutputQuery, RunEvent } from '#ops/jobs/output.ts';
import { isOver } from '#plan/jobs/progress.ts';
import type { Context } from '#cli/core/context.ts';
import { printEvent, printResult } from '#cli/output/result.ts';
import { printStoreEvent } from '#cli/output/wait.ts';

/** Prints the output of a run, or of the newest run of a job, which may have its short name. */
export async function printRunOutput(context: Context, requested: OutputQuery, isFollowed: boolean): Promise<void> {
  const query = { ...requested, run: await context.ops.completeName({ name: requested.run }) };
  return isFollowed ? followLogs(context, query) : printLogs(context, query);
}

function printNewest({ terminal }: Context, { newest, run }: RunEvent): void {
  if (newest) terminal.err(`the newest run: job-run/${run.service}/${run.run_id}\n`);
}

/** Prints the saved output of a job's run. */
async function printLogs(context: Context, query: OutputQuery): Promise<void> {
  let run!: JobRun;
  const outputs = await follow(context.ops.readJobOutput(query), (event) => {
    run = event.run;
    printNewest(context, event);
  });
  printResult(context, outputs, () => {
    if (outputs.length === 0) context.terminal.err(`no output${isOver(run) ? '' : ' yet'}\n`);
    for (const { cut, task, text } of outputs)
      printOutput(context, query, { task, text, tasks: run.tasks?.length ?? 0, missed: cut === true });
  });
}

async function followLogs(context: Context, query: OutputQuery): Promise<void> {
  await follow(context.ops.followJobOutput(query), (event) => {
    if (event.type === 'run') return printNewest(context, event);
    if (event.type === 'store') return printStoreEvent(context, event);
    printEvent(context, event, () => {
      if (event.retried) context.terminal.err(`task ${event.task}: attempt ${event.attempt ?? '?'}\n`);
      printOutput(context, query, event);
    });
  });
}

/** Prints a task's output, with `[TASK]` before each line if several tasks are shown. `missed` adds a note of a gap. */
function printOutput(
  { terminal }: Context,
  query: OutputQuery,
  output: Pick<OutputEvent, 'task' | 'text' | 'tasks' | 'missed'>,
): void {
  const { missed, task, tasks, text } = output;
  if (text === '') return;
  if (missed) terminal.err(`task ${task}: earlier output is missing\n`);
  const lines = text.endsWith('\n') ? text.slice(0, -1) : text;
  terminal.out(`${tasks > 1 && query.task === undefined ? lines.replaceAll(/^/gm, `[${task}] `) : lines}\n`);
}
