// problems: lists what is wrong now, or was in a time range.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import type { PastFilter } from '#ops/explain/events.ts';
import type { Context } from '#cli/core/context.ts';
import { printResult } from '#cli/output/result.ts';
import { paint, visible } from '#platform/terminal.ts';
import { maxListed, warnIfCut } from './events.ts';

export const severityTones = { critical: 'bad', warning: 'warn', notice: 'dim' } as const;

export function addProblemsCommand(program: Command): void {
  program
    .command('problems')
    .option(
      '--since <time>',
      'list the problems since this time, or this long ago, with their ends: 2026-12-01T22:00:00Z, 12h',
    )
    .option('--until <time>', 'list the problems until this time, or this long ago')
    .run(async (context, { since, until }) => {
      if ((since ?? until) !== undefined) return printPast(context, { since, until });
      const { colour, out } = context.terminal;
      const problems = await context.ops.listProblems();
      printResult(context, problems, () => {
        if (problems.length === 0) out('no problems\n');
        for (const problem of problems) {
          const start = problem.since === undefined ? '' : `, since ${problem.since}`;
          out(
            `${paint(problem.severity, severityTones[problem.severity], colour)}${start}\n${problemText(problem, colour)}`,
          );
        }
      });
      return problems.some(({ severity }) => severity === 'critical') ? exitCodes.failed : exitCodes.done;
    });
}

/** Prints the problems of a time range, and warns of gaps in their history. */
async function printPast(context: Context, range: PastFilter): Promise<number> {
  const { colour, err, out } = context.terminal;
  const [problems, events] = await Promise.all([
    context.ops.listPastProblems({ ...range, limit: maxListed }),
    context.ops.listEvents({ ...range, subject: 'cluster', notable: true }),
  ]);
  for (const event of events)
    if (event.mark === 'gap') err(`${event.first_at} to ${event.last_at}: ${event.message}\n`);
  warnIfCut(context, problems);
  printResult(context, problems, () => {
    if (problems.length === 0) out('no problems were recorded in this time\n');
    for (const { ended_at: end = 'now', message, reason, severity, since, subject } of problems)
      out(
        `${paint(severity, severityTones[severity], colour)}, ${since} to ${end}\n  ${visible(`${subject}: ${reason}: ${message}`)}\n`,
      );
  });
  return exitCodes.done;
}

/** Formats a problem as two indented lines: the cause, and the advice. */
export function problemText({ advice, message, reason, severity, subject }: ClusterProblem, colour: boolean): string {
  return `  ${visible(subject)}: ${paint(reason, severityTones[severity], colour)}: ${visible(message)}\n    do: ${visible(advice)}\n`;
}
