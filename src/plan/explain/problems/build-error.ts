// Finds the cause of a failed build in its log. Pure. The result may have secrets, so it is only for deployers.
import { lastOutputLine } from '#plan/apps/health/last-output.ts';

/** BuildKit begins each line of a step with its number, and a line that the step has printed with the seconds too. */
const failedStep = /^#(\d+) ERROR: /;
const printedLine = /^#(\d+) \d+\.\d+ (.*)/;

/** Returns the last output of the step that has failed, or else the error of BuildKit; empty if the log has none. */
export function buildErrorIn(log: readonly string[]): string {
  const error = log.findLast((line) => line.startsWith('ERROR: '));
  if (error === undefined) return '';

  const step = log.flatMap((line) => failedStep.exec(line)?.[1] ?? []).at(-1);
  // Each image of a commit numbers its steps from 1 again, and its log begins with `#0`.
  const lastBuild = log.slice(log.findLastIndex((line) => line.startsWith('#0 building ')) + 1);
  const printed = lastBuild.flatMap((line) => {
    const [, number, text = ''] = printedLine.exec(line) ?? [];
    return number === step ? text : [];
  });
  return lastOutputLine(printed.join('\n')) || lastOutputLine(error);
}
