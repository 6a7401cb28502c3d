// Plans all moves of a cluster: advances them, starts those of drains, and cleans up after them. Pure.
// Guarantees: an order is deleted only after its agent has committed or aborted it, however long its node is lost. An
// outdated copy is deleted only at the time that an operator has set, and not while the node with the current copy is
// lost or lacks it.
import type { Entry } from '#model/store/entry.ts';
import type { Move, VolumeOrder } from '#model/core/generated.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { missingCopies } from '#plan/volumes/copies.ts';
import { hasMixedData } from '#plan/volumes/mixed-data.ts';
import { advanceMove, type Step } from './advance.ts';
import { drainData } from './drains.ts';
import {
  explainMove,
  hasEnded,
  holdsMixedData,
  isBeforeSwitch,
  movesOf,
  movesWith,
  ownerOf,
  usesOldCopy,
  withoutHold,
} from '#plan/volumes/move-record.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';
import { outdatesBackups, recoverData } from './recover.ts';
import { advanceRestore } from './restore.ts';
import { retryStackRestores } from './retry-stack.ts';
import { advanceClone, advanceRevert } from './revert.ts';
import { isCompletedLater } from './together.ts';
import { trustedNowMs } from '#plan/core/cluster/timers.ts';

const keptMs = 86_400_000;

/**
 * Advances all moves and restores, starts those for draining and failed nodes, and cleans up ended moves and their
 * orders. Must run before nodes, services and jobs are planned: it reserves room, and fills `context.moves`.
 */
export function planMoves(context: PlanContext): void {
  const { orders } = context.snapshot.tables;
  const underWay: Move[] = [];
  for (const entry of movesOf(context.snapshot.tables)) {
    if (hasEnded(entry.record)) cleanUp(context, entry);
    else {
      const next = advanceMove(context, entry, underWay, stepFunctionOf(entry.record));
      context.moves.underWay.push(entry.record);
      // In the plan of its switch, no record says yet that its target has the volumes.
      if (isBeforeSwitch(entry.record) && !hasEnded(next)) underWay.push(next);
    }
  }

  const existingCount = underWay.length;
  for (const node of context.nodes.known)
    if (node.intent === 'draining' && node.health === 'alive' && !node.entry?.record.leave_data)
      drainData(context, node, underWay);
    else if (isAbsent(node)) recoverData(context, node, underWay);
  context.moves.underWay.push(...underWay.slice(existingCount));
  retryStackRestores(context);

  const moveOrders = [...orders.values()].flatMap((row) =>
    [...row.values()].filter(({ record }) => record.owner.startsWith('move/')),
  );
  for (const entry of moveOrders.sort((a, b) => (a.key < b.key ? -1 : 1))) closeOrder(context, entry);
}

/** Returns the function that advances this kind of move; undefined for the default, a transfer between two nodes. */
function stepFunctionOf(move: Move): ((step: Step) => Move) | undefined {
  const { restore } = move;
  if (restore) return (step) => advanceRestore(step, restore);
  if (usesOldCopy(move)) return advanceRevert;
  return move.copy_as === undefined ? undefined : advanceClone;
}

/**
 * Deletes the order of a move once its agent has done its final step; a failed deletion counts as done. An order at an
 * earlier step is aborted if its move has ended or is deleted, but not if the move's record is only invalid.
 */
function closeOrder(context: PlanContext, entry: Entry<VolumeOrder>): void {
  const { invalid, moves } = context.snapshot.tables;
  const { owner, step } = entry.record;
  const [, service, id] = owner.split('/');
  const key = context.key('move', service || '-', id || '-');
  const move = moves.get(key)?.record;
  const isMoveOver = move ? hasEnded(move) : !invalid.has(key);

  if (step === 'commit' || step === 'abort' || step === 'delete' || step === 'mark') {
    const state = statusOfStep(entry.record)?.state;
    if (state === 'done' || (state === 'failed' && step === 'delete'))
      planAction(context, 'order_close', entry.key, 'it has ended', [remove(entry)]);
  } else if (isMoveOver)
    planAction(context, 'order_close', entry.key, 'its move is over', [
      replace(entry, { ...entry.record, step: 'abort' }),
    ]);
}

/**
 * Cleans up after a move that has ended. With `delete_after_s`, it orders the source to delete its outdated copy after
 * that time, but only if the current copy is safe: its node is alive, the move's orders are closed, and no instance
 * misses a volume. It deletes the move's record a day after its end, unless a drain, a recovery or the hold
 * on mixed data still needs it.
 */
function cleanUp(context: PlanContext, entry: Entry<Move>): void {
  const { nowMs, tables } = context.snapshot;
  const { key, record: move } = entry;
  const { from, move_id: id, options: { delete_after_s: afterS } = {}, service, slot, volumes = [] } = move;
  const joined = [move, ...movesWith(tables, move)];
  if (holdsMixedData(tables, move) && isCompletedLater(tables, move))
    return planAction(context, 'move_advance', key, 'a later restore has replaced the mixed data', [
      replace(entry, withoutHold(move)),
    ]);
  // The restores of a stack on mixed data show which one is retried.
  if (move.restore && hasMixedData(tables, move.restore.stack ?? tables.services.get(service)?.record.stack)) return;

  const trustedMs = trustedNowMs(context.snapshot);
  const endedMs = parseTimestamp(move.ended_at ?? '') ?? 0;
  if (move.phase === 'done' && from !== undefined && afterS !== undefined && move.expired_at === undefined) {
    const leftMs = endedMs + 1000 * afterS - trustedMs;
    if (leftMs > 0) return void context.blocked.push({ key, ...explainMove(tables, move), retryAt: nowMs + leftMs });

    const dataNode = tables.volumes.get(service)?.get(String(slot))?.record.node_id ?? move.to;
    const hasOpenOrder = [from, move.to].some((node) => tables.orders.get(node)?.has(id));
    if (context.nodes.get(dataNode).health !== 'alive' || hasOpenOrder) return;
    const instances = [...(tables.instances.get(service)?.values() ?? [])];
    if (instances.some(({ record }) => missingCopies(record).length > 0)) return;

    const order: VolumeOrder = {
      node_id: from,
      order_id: `${id}-old`,
      owner: ownerOf(move),
      task: 'outdate',
      step: 'delete',
      marked_by: id,
      volumes: volumes.map((source) => ({ source, service })),
    };
    return planAction(context, 'move_advance', key, `the time of the outdated copy on node ${from} is over`, [
      replace(entry, { ...move, expired_at: timestamp(nowMs) }),
      { key: context.key('volume-order', from, order.order_id), record: order, expect: 0 },
    ]);
  }

  // The record of an unsuccessful move keeps a drain or a recovery from repeating it.
  const source = context.nodes.get(from ?? '');
  const stopsRecovery =
    joined.some(({ desired }) => desired === 'cancelled') &&
    joined.some((other) => context.nodes.get(other.from ?? '').state === 'failed');
  const isNeeded = move.phase !== 'done' && (source.intent === 'draining' || stopsRecovery);
  if (!isNeeded && trustedMs >= endedMs + keptMs && !outdatesBackups(tables, move))
    planAction(context, 'move_forget', key, 'it ended a day ago', [remove(entry)]);
}
