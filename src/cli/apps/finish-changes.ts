// Prints changed services, and waits for their rollouts.
import { exitCodes } from '#model/core/errors.ts';
import type { Changed } from '#ops/store/change.ts';
import { type Target, targetOf } from '#plan/apps/rollouts/progress.ts';
import type { Context } from '#cli/core/context.ts';
import { showWaitWithOutput } from '#cli/logs/last-output.ts';
import { printText } from '#cli/output/result.ts';

/** Shows the wait for services, and returns the exit code. */
export function waitForServices(context: Context, targets: readonly Target[], timeoutMs: number): Promise<number> {
  return showWaitWithOutput(context, context.ops.waitServices({ targets, timeoutMs }), timeoutMs);
}

/** Prints one line for each changed service, and waits for them all if `timeoutMs` is given. */
export async function finishChanges<R extends Changed>(
  context: Context,
  result: R | R[],
  describe: (result: R) => string,
  timeoutMs?: number,
): Promise<number> {
  const all = Array.isArray(result) ? result : [result];
  printText(context, result, () => all.map((result) => `${result.kind}/${result.id} ${describe(result)}\n`).join(''));
  return timeoutMs === undefined ? exitCodes.done : waitForServices(context, all.map(targetOf), timeoutMs);
}
