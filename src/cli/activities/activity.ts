// activity list|follow|cancel: the long work of the controller, such as moves, reboots and database upgrades.
import type { Command } from '@commander-js/extra-typings';
import { type Advice, advise, commandFor, commandLine } from '#model/core/advice.ts';
import {
  type ActivityId,
  activityIdText,
  type ActivityKind,
  activityKinds,
  kindsOfServices,
} from '#model/activities/activity.ts';
import { PhotonError } from '#model/core/errors.ts';
import { hasOutcome } from '#model/stacks/deployments.ts';
import { splitKind } from '#cli/core/command.ts';
import type { Context } from '#cli/core/context.ts';
import { findStack } from '#cli/core/service-or-stack.ts';
import { showActivities } from './show.ts';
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
  const name = ids.length === 0 ? undefined : ids.join('/');
  const kind = word === 'backup' ? 'backup-request' : activityKinds.find((known) => known === word);
  if (kind !== undefined) return { kind, name };

  const next = adviceOnOtherWork(word, name);
  throw new PhotonError('invalid_argument', `${JSON.stringify(word)} is not a kind of activity`, {
    expected: next ? undefined : `one of ${activityKinds.join(', ')}`,
    next,
  });
}

/** Returns the advice for long work that users know by a word that is no kind; undefined for any other word. */
function adviceOnOtherWork(word: string, name: string | undefined): Advice | undefined {
  // It is no alias of `move`: `cancel restore` would also cancel a move that restores nothing.
  if (word === 'restore')
    return advise`A restore of a backup is a move: ${commandFor('followActivity', { kind: 'move', name })}. A restore to a point in time is a database-change`;
  if (!['deploy', 'deployment', 'rollout'].includes(word)) return undefined;

  const service = name ?? 'STACK';
  return advise`To follow a deployment or a rollout: ${commandFor('rolloutStatus', { service, wait: true })}. To roll it back: ${commandFor('undoRollout', { service })}`;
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

/**
 * Follows the newest matching activity that is under way, or else the one that has ended last. For a stack, follows
 * that of each service.
 */
async function follow(context: Context, id: ActivityId): Promise<number> {
  const matching = await context.ops.listActivities(id);
  if (matching.length === 0)
    throw new PhotonError('not_found', `there is no ${activityIdText(id)} to follow`, {
      next: `To list all activities: ${commandLine('listActivities')}`,
    });

  const { kind, name } = id;
  const stack =
    name !== undefined && kindsOfServices.includes(kind) ? await findStack(context, name, 'read') : undefined;
  const groups = stack === undefined ? [matching] : [...Map.groupBy(matching, ({ service }) => service).values()];
  const newest = groups.flatMap((group) => group.find((activity) => !hasOutcome(activity)) ?? group.slice(0, 1));
  return showActivities(context, newest);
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
