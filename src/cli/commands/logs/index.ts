// logs SUBJECT… [-f]: prints the output of instances, which their agents send.
import { type Command, InvalidArgumentError } from '@commander-js/extra-typings';
import { mostTail } from '#api/agent-protocol.ts';
import { parseDuration } from '#model/duration.ts';
import { exitCodes } from '#model/errors.ts';
import { type LogsInput, readLogs } from '#ops/agents/logs/read.ts';
import type { Action } from '#cli/command.ts';
import type { Context } from '#cli/context.ts';
import { follow } from '#cli/output/result.ts';
import { LogPrinter } from './print.ts';

export function addLogsCommand(program: Command, action: Action): void {
  program
    .command('logs <subject...>')
    .description(
      'print the output of SERVICE, INSTANCE, job-run/JOB/RUN, or of the programs of node/ID, merged by time; -o wide adds the time of each line',
    )
    .option('-f, --follow', 'also print new output, also of new instances, until interrupted', false)
    .option('--since <duration>', 'print only output of this time, such as 10m', (text) => parseDuration(text, '--since'))
    .option('--tail <number>', 'print only the last lines of each instance', lineCount)
    .option('--grep <text>', 'print only lines with this text')
    .option('--previous', 'print the output of instances of SERVICE that are gone', false)
    .action(
      action((context, subjects, { since, ...options }) => {
        const sinceMs = since === undefined ? undefined : Math.max(0, Math.round(context.clock.now() - since));
        return logs(context, { ...options, subjects, sinceMs });
      }),
    );
}

function lineCount(value: string): number {
  if (!/^[0-9]{1,6}$/.test(value) || Number(value) > mostTail) throw new InvalidArgumentError(`Expected a number up to ${mostTail}.`);
  return Number(value);
}

async function logs(context: Context, input: LogsInput): Promise<number> {
  const printer = new LogPrinter(context);
  const { failed } = await follow(readLogs(context, input), (event) => printer.print(event));
  return failed ? exitCodes.failed : exitCodes.done;
}
