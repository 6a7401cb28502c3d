// Follows an activity to its outcome. Changes nothing.
import { adviceFields, adviceIn } from '#model/core/advice.ts';
import type { Activity, ActivityId, ActivityStatus } from '#model/activities/activity.ts';
import { PhotonError } from '#model/core/errors.ts';
import { hasOutcome } from '#model/stacks/deployments.ts';
import type { OpContext } from '#ops/core/context.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import { tableReader } from '#ops/store/snapshot.ts';
import { type Row, type WaitEvent, type WaitResult, waitRows } from '#ops/store/wait-rows.ts';
import { findActivity } from '#plan/activities/kinds.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import type { Mirror } from '#store/mirror.ts';
import { whyHidden } from './access.ts';
import { activityPrefixes } from './list.ts';

/** The activity to follow, with its whole name. */
export interface FollowInput extends ActivityId {
  /** For a reboot or an update, it holds for each machine. Absent: no limit. */
  timeoutMs?: number | undefined;
}

/** How the wait for an activity has ended. */
export interface FollowResult extends WaitResult {
  /** Its latest state; absent if its record was deleted or replaced. */
  activity?: Activity;
}

/** The progress of an activity that has no record. */
export const lostProgress: Progress = {
  state: 'failed',
  text: 'its record is deleted or invalid, or a later request has replaced it',
};

/**
 * Waits until an activity has its outcome. The wait is `done` only if the activity has succeeded. Throws `api_denied`
 * if the kind needs a role for the cluster, and `invalid_argument` if the name is missing.
 * @role viewer for stacks
 */
export async function* followActivity(
  context: OpContext,
  { kind, name, timeoutMs = forEverMs }: FollowInput,
): AsyncGenerator<WaitEvent, FollowResult> {
  const refusal = whyHidden(context, kind);
  if (refusal !== undefined) throw new PhotonError('api_denied', refusal);
  if (!name && kind !== 'rebalance')
    throw new PhotonError('invalid_argument', `the name of the ${kind} is missing`, { where: 'name' });

  const watched = activityPrefixes(context, kind, name);
  const readTables = tableReader(context.clusterId, watched);
  let activity: Activity | undefined;
  const rows = (mirror: Mirror): Row[] => {
    activity = findActivity(readTables(mirror), kind, name);
    return activity ? rowsOf(activity) : [{ name: name ?? kind, evaluate: () => lostProgress }];
  };
  const result = yield* waitRows(context, { rows, watched, isTimeoutPerRow: true }, timeoutMs);

  if (!activity) return result;
  const { service, timed_out: hasTimedOut } = activity.failure ?? {};
  return {
    ...result,
    ...(hasTimedOut && { outcome: 'timed_out' }),
    ...(service !== undefined && result.outcome === 'failed' && { unfinished: [service] }),
    activity,
  };
}

/** Returns the progress rows of an activity: one for each of its machines, or else a single one. */
function rowsOf(activity: Activity): Row[] {
  const { kind, machines, name, node, service } = activity;
  const evaluate = () => progressOfActivity(activity);
  if (machines) return machines.map((machine) => nodeRow(machine.node, machine));
  if (node !== undefined) return [nodeRow(node, activity)];
  if (service !== undefined) return [{ name: service, about: service, evaluate }];
  return [{ name: name ?? kind, evaluate }];
}

function nodeRow(node: string, status: ActivityStatus): Row {
  return { name: node, about: `node/${node}`, evaluate: () => progressOfActivity(status) };
}

/** Returns the status of an activity as the progress of a wait. */
export function progressOfActivity(status: ActivityStatus): Progress {
  const { message: text, share, state } = status;
  const details = { text, ...adviceFields(adviceIn(status)), ...(share !== undefined && { share }) };
  if (state === 'succeeded') return { state: 'done', ...details };
  return { state: hasOutcome(status) ? 'failed' : 'waiting', ...details };
}
