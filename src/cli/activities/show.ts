// Shows an activity until its outcome, for `activity follow` and for each command that starts one.
import { commandLine } from '#model/core/advice.ts';
import { type Activity, type ActivityId, activityIdText } from '#model/activities/activity.ts';
import { exitCodes } from '#model/core/errors.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import { visible } from '#platform/terminal.ts';
import type { Context } from '#cli/core/context.ts';
import { printFailedOutput } from '#cli/logs/last-output.ts';
import { followWait } from '#cli/output/wait.ts';

/** The controller has the same timeout for a machine. With this margin, it has stopped the run when the wait ends. */
const rebootMarginMs = 10_000;

const stops: Partial<Record<ActivityId['kind'], string>> = {
  reboot: 'No further machine reboots',
  'os-update': 'No further machine is updated',
};

/** Shows the progress and the outcome of an activity, and returns the exit code. Without `timeoutMs`, waits forever. */
export async function showActivity(context: Context, id: ActivityId, timeoutMs?: number): Promise<number> {
  const { ops, terminal } = context;
  const machinesStoppedText = stops[id.kind];
  const limitMs =
    timeoutMs !== undefined && machinesStoppedText !== undefined
      ? Math.min(timeoutMs + rebootMarginMs, forEverMs)
      : timeoutMs;
  const result = await followWait(context, ops.followActivity({ ...id, timeoutMs: limitMs }), timeoutMs ?? forEverMs);

  for (const line of result.activity?.failure?.output ?? []) terminal.err(`${visible(line)}\n`);
  await printFailedOutput(context, result);
  if (result.code === exitCodes.interrupted)
    terminal.err(`To follow it: ${commandLine('followActivity', { kind: activityIdText(id) })}\n`);
  else if (result.code !== exitCodes.done && machinesStoppedText !== undefined)
    terminal.err(
      `${machinesStoppedText}. If one is still off, check its console. To continue, name the same nodes again.\n`,
    );
  return result.code;
}

/** Shows activities in turn, until the user interrupts. Returns the exit code of the first one that has failed. */
export async function showActivities(
  context: Context,
  activities: readonly (ActivityId & Pick<Activity, 'timeout_s'>)[],
): Promise<number> {
  let code: number = exitCodes.done;
  for (const { kind, name, timeout_s: timeoutS } of activities) {
    const timeoutMs = timeoutS === undefined ? undefined : 1000 * timeoutS;
    const activityCode = await showActivity(context, { kind, name }, timeoutMs);
    if (activityCode === exitCodes.interrupted) return activityCode;
    code ||= activityCode;
  }
  return code;
}
