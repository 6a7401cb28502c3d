// logs SUBJECT… [-f]: prints the output of instances, which their agents send.
import { type Command, InvalidArgumentError, Option } from '@commander-js/extra-typings';
import { maxTail } from '#api/agent-protocol.ts';
import { exitCodes } from '#model/core/errors.ts';
import { follow } from '#ops/core/stream.ts';
import type { LogsInput } from '#ops/logs/read.ts';
import type { Context } from '#cli/core/context.ts';
import { LogPrinter } from './print.ts';

export function addLogsCommand(program: Command): void {
  const command = program.command('logs <subject...>');
  logOptions(command).run(async (context, names, options) =>
    logs(context, await Promise.all(names.map((name) => context.ops.completeName({ name }))), options),
  );
}

/** Adds the options that select lines. */
export function logOptions<Arguments extends unknown[]>(command: Command<Arguments>) {
  return command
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
    .option('--previous', 'print the logs of instances that were replaced or removed', false);
}

type LogFlags = Omit<LogsInput, 'subjects'> & { timestamps: boolean };

function lineCount(value: string): number {
  if (!/^[0-9]{1,6}$/.test(value) || Number(value) > maxTail)
    throw new InvalidArgumentError(`Expected a number up to ${maxTail}.`);
  return Number(value);
}

/** Prints the output of the subjects, and returns the exit code. */
export async function logs(
  context: Context,
  subjects: string[],
  { timestamps, ...options }: LogFlags,
): Promise<number> {
  const printer = new LogPrinter(timestamps && context.output === 'table' ? { ...context, output: 'wide' } : context);
  const { failed } = await follow(context.ops.readLogs({ ...options, subjects }), (event) => printer.print(event));
  return failed ? exitCodes.failed : exitCodes.done;
}
