// Shows moves, restores and the rebalance as activities. Pure.
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { type Activity, type ActivityStatus, openState, waitingForController } from '#model/activities/activity.ts';
import { count } from '#model/core/count.ts';
import type { Move, Rebalance } from '#model/core/generated.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { explainMixedData } from '#plan/volumes/mixed-data.ts';
import {
  activeMoveOf,
  explainMove,
  hasEnded,
  holdsMixedData,
  isBeforeSwitch,
  type MoveView,
  slotName,
  viewMove,
} from '#plan/volumes/move-record.ts';
import { describeStep, isOpen, type RebalanceStep } from '#plan/volumes/rebalance-step.ts';

/** Returns the name of a move's activity. */
export function moveName({ move_id: id, service }: Move): string {
  return `${service}/${id}`;
}

export function moveActivity(tables: ClusterTables, move: Move): Activity {
  return {
    kind: 'move',
    name: moveName(move),
    description: describeMove(move),
    service: move.service,
    since: move.ended_at ?? move.created_at,
    ...(!hasEnded(move) && { step: move.phase ?? 'pending' }),
    is_cancellable:
      holdsMixedData(tables, move) ||
      (move.desired !== 'cancelled' && (isBeforeSwitch(move) || (move.phase === 'failed' && !move.restore?.path))),
    ...moveStatus(tables, move),
  };
}

function describeMove(move: Move): string {
  if (move.copy_as !== undefined) return `copy of ${slotName(move)} as ${move.copy_as} on ${move.to}`;
  if (move.restore?.databases) return `restore of the databases of ${move.service}`;
  if (move.restore?.path) return `restore of ${move.restore.path.in_container} of ${slotName(move)}`;
  if (move.restore) return `restore of ${slotName(move)} on ${move.to}`;
  return `move of ${slotName(move)} to ${move.to}`;
}

/** Returns the status of a move as an activity. A restore that lacks data counts as failed. */
function moveStatus(tables: ClusterTables, move: Move): ActivityStatus {
  const explained = holdsMixedData(tables, move) ? explainMixedData(tables, move) : explainMove(tables, move);
  const { details, message: general, reason } = explained;
  const message = describeDatabases(move) ?? general;
  if (!hasEnded(move)) {
    const state = openState({ hasBegun: move.phase !== undefined, isCancelled: move.desired === 'cancelled' });
    return { state, message, share: copiedShare([viewMove(tables, move)]) };
  }

  // The problem of a completed restore says which data it lacks.
  const lacksData = move.restore !== undefined && move.problem !== undefined;
  if (move.phase === 'done' && !lacksData) return { state: 'succeeded', message };

  const state = move.phase === 'cancelled' ? 'cancelled' : 'failed';
  return { state, message, ...adviceFields(adviceOn(reason, {}, details)) };
}

/** Describes the progress of a move that replaces databases; undefined for any other move, and after a failure. */
function describeDatabases({ problem, restore }: Move): string | undefined {
  if (problem !== undefined) return undefined;
  const texts = restore?.databases?.map(({ at, kept_as: keptAs, name, request_id: id, server }) => {
    if (keptAs !== undefined)
      return `the database ${name} is restored from ${at}, and ${server} keeps the previous one as ${keptAs}`;
    return id === undefined
      ? `the database ${name} waits until the stack has stopped`
      : `${server} loads the database ${name}`;
  });
  return texts?.join('; ');
}

/** Returns how much of the data of these moves is copied, from 0 to 1. */
export function copiedShare(moves: readonly MoveView[]): number {
  // After the first pass, or once the app is stopped, a move counts as fully copied.
  const copied = ({ bytes = 0, copied_bytes: part = 0, pass = 1, stopped_at: stoppedAt }: MoveView): number =>
    stoppedAt || pass > 1 ? bytes : Math.min(part, bytes);
  const total = moves.reduce((sum, { bytes = 0 }) => sum + bytes, 0);
  return total === 0 ? 0 : moves.reduce((sum, move) => sum + copied(move), 0) / total;
}

const maxStepsShown = 3;

export function rebalanceActivity(tables: ClusterTables, rebalance: Rebalance): Activity {
  const { cancelled, requested_at: requestedAt, steps } = rebalance;
  const times = steps.flatMap((step) => step.since ?? []);
  return {
    kind: 'rebalance',
    description: `rebalance in ${count(steps.length, 'step')}`,
    since: times.sort().at(-1) ?? requestedAt,
    is_cancellable: !cancelled && steps.some(isOpen),
    ...rebalanceStatus(tables, rebalance),
  };
}

/** Returns the status of a rebalance as an activity, from the states of its steps. */
function rebalanceStatus(tables: ClusterTables, { cancelled, steps }: Rebalance): ActivityStatus {
  const undone = steps.filter((step) => step.state !== 'done');
  const counts = `${steps.length - undone.length} of ${count(steps.length, 'step')} done`;
  if (undone.length === 0) return { state: 'succeeded', message: counts };

  const countsWith = (shown: readonly RebalanceStep[]): string =>
    [counts, ...shown.slice(0, maxStepsShown).map((step) => describeWithMove(tables, step))].join('; ');
  const open = steps.filter(isOpen);
  if (open.length === 0) {
    const advice = advise`remove the cause, then run ${commandFor('startRebalance')} again`;
    return { state: cancelled ? 'cancelled' : 'failed', message: countsWith(undone), ...adviceFields(advice) };
  }

  const share = 1 - open.length / steps.length;
  const begun = open.filter((step) => step.state !== undefined);
  const state = openState({ hasBegun: steps.some((step) => step.state !== undefined), isCancelled: cancelled });
  return { state, message: begun.length > 0 ? countsWith(begun) : `${counts}; ${waitingForController}`, share };
}

/** Describes a step, with the progress of its move if it has one. */
function describeWithMove(tables: ClusterTables, step: RebalanceStep): string {
  const move = step.state === 'moving' && step.data_of ? activeMoveOf(tables, step) : undefined;
  return move ? explainMove(tables, move).message : describeStep(step);
}
