// problems: lists what is wrong now.
import type { Command } from '@commander-js/extra-typings';
import { exitCodes } from '#model/core/errors.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { printResult } from '#cli/output/result.ts';
import { paint, visible } from '#platform/terminal.ts';

const tones = { critical: 'bad', warning: 'warn', notice: 'dim' } as const;

export function addProblemsCommand(program: Command): void {
  program
    .command('problems')
    .description('list what is wrong now; exit code 1 if a problem is critical')
    .run(async (context) => {
      const { colour, out } = context.terminal;
      const problems = await context.ops.listProblems();
      printResult(context, problems, () => {
        if (problems.length === 0) out('no problems\n');
        for (const one of problems) {
          const since = one.since === undefined ? '' : `, since ${one.since}`;
          out(`${paint(one.severity, tones[one.severity], colour)}${since}\n${problemText(one, colour)}`);
        }
      });
      return problems.some(({ severity }) => severity === 'critical') ? exitCodes.failed : exitCodes.done;
    });
}

/** Formats a problem as two indented lines: the cause, and the advice. */
export function problemText({ advice, message, reason, severity, subject }: ClusterProblem, colour: boolean): string {
  return `  ${visible(subject)}: ${paint(reason, tones[severity], colour)}: ${visible(message)}\n    do: ${visible(advice)}\n`;
}
