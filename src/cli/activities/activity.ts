// activity list|follow|cancel: the long work of the controller, such as moves, reboots and database upgrades.
import type { Command } from '@commander-js/extra-typings';
import { commandLine } from '#model/core/advice.ts';
import { type ActivityId, activityIdText, type ActivityKind, activityKinds } from '#model/activities/activity.ts';
import { PhotonError } from '#model/core/errors.ts';
import { hasOutcome } from '#model/stacks/deployments.ts';
import { splitKind } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { showActivity } from './show.ts';
import { ageOf } from '#cli/output/columns.ts';
import { printTable, printText } from '#cli/output/result.ts';

export function addActivityCommands(program: Command): void {
  const group = program.command('activity');
  group
    .command('list [kind] [name]')
    .run((context, kind, name) => list(context, kind === undefined ? undefined : parseId(kind, name)));
  group.command('follow <kind> [name]').run((context, kind, name) => follow(context, parseId(kind, name)));
  group.command('cancel <kind> [name]').run((context, kind, name) => cancel(context, parseId(kind, name)));
}

/** Parses `KIND [NAME]`, or `KIND/NAME` as the list prints it. */
function parseId(first: string, second: string | undefined): ActivityId {
  const { kind: word, ids } = splitKind(first, second === undefined ? [] : [second]);
  const kind = activityKinds.find((known) => known === word);
  if (kind === undefined)
    throw new PhotonError('invalid_argument', `${JSON.stringify(word)} is not a kind of activity`, {
      expected: `one of ${activityKinds.join(', ')}`,
    });
  return { kind, name: ids.length === 0 ? undefined : ids.join('/') };
}

async function list(context: Context, filter: ActivityId | undefined): Promise<void> {
  const activities = await context.ops.listActivities(filter ?? {});
  printTable(context, activities, ['ID', 'STATE', 'AGE', 'MESSAGE'], (activity) => [
    activityIdText(activity),
    activity.state.replace('_', ' '),
    ageOf(activity.since, context.clock.now()),
    activity.message,
  ]);
}

/** Follows the newest matching activity that is under way, or else the one that has ended last. */
async function follow(context: Context, id: ActivityId): Promise<number> {
  const matching = await context.ops.listActivities(id);
  const activity = matching.find((candidate) => !hasOutcome(candidate)) ?? matching[0];
  if (!activity)
    throw new PhotonError('not_found', `there is no ${activityIdText(id)} to follow`, {
      next: `To list all activities: ${commandLine('listActivities')}`,
    });

  const { kind, name, timeout_s: timeoutS } = activity;
  return showActivity(context, { kind, name }, timeoutS === undefined ? undefined : 1000 * timeoutS);
}

const effects: Partial<Record<ActivityKind, string>> = {
  move: 'the data stays where it is',
  rebalance: 'instances that have moved stay on their new nodes',
  reboot: 'no further machine reboots',
  'os-update': 'no further machine is updated',
  takeover: 'the stack is deleted, and the old containers start',
};

async function cancel(context: Context, id: ActivityId): Promise<void> {
  const effect = effects[id.kind] ?? `to see its end: ${commandLine('followActivity', { kind: activityIdText(id) })}`;
  printText(context, await context.ops.cancelActivity(id), ({ changed }) =>
    changed ? `cancelled: ${effect}\n` : 'there is nothing to cancel\n',
  );
}
