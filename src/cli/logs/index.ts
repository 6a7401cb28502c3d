// logs: prints the output of instances, which their agents send; or the saved output of a run or of a build.
import { type Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import { maxTail } from '#api/agent-protocol.ts';
import { exitCodes, PhotonError } from '#model/core/errors.ts';
import { follow } from '#ops/core/stream.ts';
import type { LogsInput } from '#ops/logs/read.ts';
import { wholeNumber } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { completeSubject } from '#cli/core/service-or-stack.ts';
import { followStack } from '#cli/output/stack.ts';
import { LogPrinter } from './print.ts';
import { printRunOutput } from './run-output.ts';

/** The options that need the time or the instance of a line, which saved output lacks. */
const lineOptions = ['since', 'until', 'tail', 'grep', 'previous', 'timestamps'];

export function addLogsCommand(program: Command): void {
  program
    .command('logs [subject...]')
    .option('-f, --follow', 'also print new output, also of new instances, until interrupted', false)
    .option(
      '--since <time>',
      'print only output after this time, such as 10m or 2026-12-01T02:00:00Z, also of previous instances',
    )
    .addOption(
      new Option('--until <time>', 'print only output before this time, also of previous instances').conflicts(
        'follow',
      ),
    )
    .option('-n, --tail <number>', 'print only this many last lines of each instance', lineCount)
    .option('-t, --timestamps', 'add the time of each line, as -o wide does', false)
    .option('--grep <text>', 'print only lines with this text, also of previous instances')
    .option('--previous', 'print the logs of instances that were replaced or removed', false)
    .option('--stack <stack>', 'print the logs of this stack; the subjects are then its services, by default all')
    .addOption(
      new Option('--build [commit]', "with --stack: print the log of its last build, or of this commit's").conflicts(
        lineOptions,
      ),
    )
    .addOption(
      new Option('--run <run>', "print the saved output of this run, or of this job's newest run").conflicts([
        ...lineOptions,
        'stack',
        'build',
      ]),
    )
    .option('--task <number>', 'with --run: print only the output of this task', wholeNumber)
    .hook('preAction', (command) => {
      const problem = findUsageProblem(command.args, command.opts());
      if (problem !== undefined) command.error(`error: ${problem}`);
    })
    .run(async (context, names, { build, run, stack, task, ...options }) => {
      if (run !== undefined) return printRunOutput(context, { run, task }, options.follow);
      if (stack === undefined) return printLines(context, await completeSubjects(context, names), options);
      if (build === undefined) return printLines(context, await findSubjectsInStack(context, stack, names), options);

      if (names.length > 0)
        throw new PhotonError('invalid_argument', 'a build has one log for all services', { next: 'Name no service' });
      return printBuildLog(context, { stack, follow: options.follow, ...(build !== true && { commit: build }) });
    });
}

function lineCount(value: string): number {
  if (!/^[0-9]{1,6}$/.test(value) || Number(value) > maxTail)
    throw new InvalidArgumentError(`Expected a number up to ${maxTail}.`);
  return Number(value);
}

function findUsageProblem(
  subjects: readonly string[],
  { build, run, stack, task }: Partial<Record<'build' | 'run' | 'stack' | 'task', unknown>>,
): string | undefined {
  if (run !== undefined) return subjects.length > 0 ? '--run takes no subject' : undefined;
  if (task !== undefined) return '--task needs --run';
  if (stack !== undefined) return undefined;
  if (build !== undefined) return '--build needs --stack';
  return subjects.length === 0 ? "missing required argument 'subject'" : undefined;
}

function completeSubjects(context: Context, names: readonly string[]): Promise<string[]> {
  return Promise.all(names.map((name) => completeSubject(context, name)));
}

/** Returns the subjects for a stack, or for some of its services. Throws `not_found` for an unknown name. */
async function findSubjectsInStack({ ops, terminal }: Context, stack: string, services: string[]): Promise<string[]> {
  const selected = await followStack(terminal, ops.selectServices({ stack, services }));
  return services.length === 0 ? [`stack/${stack}`] : selected.map(({ name }) => `service/${name}`);
}

/** Prints the output of the subjects' instances, and returns the exit code. */
async function printLines(
  context: Context,
  subjects: string[],
  { timestamps, ...options }: Omit<LogsInput, 'subjects'> & { timestamps: boolean },
): Promise<number> {
  const printer = new LogPrinter(timestamps && context.output === 'table' ? { ...context, output: 'wide' } : context);
  const { failed } = await follow(context.ops.readLogs({ ...options, subjects }), (event) => printer.print(event));
  return failed ? exitCodes.failed : exitCodes.done;
}

function printBuildLog(
  { ops, output, terminal }: Context,
  build: { stack: string; follow: boolean; commit?: string },
): Promise<void> {
  return follow(ops.buildLog(build), (line) =>
    terminal.out(`${output === 'json' ? JSON.stringify(line) : line.text}\n`),
  );
}
