// Advances the moves of a marked copy: it becomes current again, or is copied into a new volume. Pure.
// Guarantees: the records switch only after the target has found its copy, and while the source does not report
// (`revert`) or runs no user of the data (`choose`). The same transaction orders the source to mark its own copy,
// however long it is lost.
import type { Move, VolumeOrder } from '#model/core/generated.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { agentAbsentGuard } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { runningUsers } from '#plan/volumes/holds.ts';
import type { SlotId } from '#plan/volumes/shared.ts';
import { expectedOn } from '#plan/volumes/copies.ts';
import { timestamp } from '#model/core/time.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';
import { awaitStart, end, lastSteps, orderWrite, type Step, stopLimitsMs, switchOver, write } from './advance.ts';
import { type Group, groupOfSlot, obstacleOf } from './group.ts';
import { concerns, ordersOf, ownerOf, orderProblemOf, slotName } from '#plan/volumes/move-record.ts';
import { reserve, targetCheck } from './target.ts';
import { volumesOf } from './transfer.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/**
 * Plans the next step of a move that copies nothing, and makes the outdated copy on its target current again. Returns
 * its record after that step. The target's agent first checks its copy.
 *
 * With the trigger `revert`, the source node is off, and the move is cancelled if it returns. With `choose`, the source
 * runs, so the consumers of the data stop before the switch.
 */
export function advanceRevert(step: Step): Move {
  const { context, move, others } = step;
  const { tables } = context.snapshot;
  if (move.phase === 'starting') return awaitStart(step);
  if (move.desired === 'cancelled') return end(step, 'cancelled', 'an operator cancelled it');
  const group = groupOfSlot(tables, move, move.from ?? '');
  if (!group) return end(step, 'failed', `no record says that ${slotName(move)} has data on node ${move.from}`);

  const source = context.nodes.get(group.node);
  const isChosen = move.trigger === 'choose';
  if (isChosen && isAbsent(source))
    return end(step, 'failed', `node ${source.id} is lost, and its instance may still run`);
  if (!isChosen && source.livenessRevision !== 0)
    return end(step, 'cancelled', `node ${source.id} has returned, with newer data`);

  const order = ordersOf(tables, move)[0]?.record;
  const state = order && statusOfStep(order)?.state;
  const problem = order && state === 'failed' ? orderProblemOf(order) : whyNotReverted(context, group, move.to, others);
  if (problem !== undefined) return end(step, 'failed', problem);

  reserve(context, group, move.to);
  const volumes = volumesOf(tables, group);
  const common = { order_id: move.move_id, owner: ownerOf(move), volumes };
  if (!order) {
    const next: Move = { ...move, phase: 'preparing', slots: [...group.slots], volumes: [...group.volumes] };
    return write(step, next, orderWrite(context, { ...common, node_id: move.to, task: 'revert', step: 'prepare' }));
  }
  if (order.volumes.map((volume) => volume.source).join() !== group.volumes.join())
    return end(step, 'failed', 'its volumes have changed meanwhile');
  if (state !== 'done') return move;

  const outdate = { ...common, node_id: source.id, task: 'outdate', step: 'mark' } as const;
  if (isChosen) return switchOnceStopped(step, group, outdate);
  return switchOver(
    step,
    group,
    orderWrite(context, { ...outdate, volumes: expectedOn(tables, source.id, volumes) }),
    agentAbsentGuard(context, source),
  );
}

/**
 * Stops the consumers of a group's data, and switches to the target once none runs. Fails if they do not stop in time.
 * `outdate`: the order with which the source marks its copy as outdated, in the transaction of the switch.
 */
function switchOnceStopped(step: Step, group: Group, outdate: VolumeOrder): Move {
  const { context, move } = step;
  const { nowMs, tables } = context.snapshot;
  if (move.phase !== 'stopping')
    return write(step, { ...move, phase: 'stopping', slots: [...group.slots], stopped_at: timestamp(nowMs) });

  const [consumer] = runningUsers(tables, group);
  if (consumer === undefined) return switchOver(step, group, orderWrite(context, outdate));
  return nowMs < (timeoutStartMs(context, move.stopped_at) ?? 0) + stopLimitsMs.any
    ? move
    : end(step, 'failed', `${consumer} did not stop`);
}

/**
 * Plans the next step of `volume copy`, which copies an outdated copy into a new volume (`copy_as`) on the same node,
 * and returns the move's record after it. It orders the copy, and commits it once the agent is done.
 */
export function advanceClone(step: Step): Move {
  const { context, move } = step;
  const { nowMs, tables } = context.snapshot;
  const { copy_as: newVolume = '', service, to, volumes: [from = newVolume] = [] } = move;
  if (move.phase === 'starting') return awaitStart(step);
  if (move.desired === 'cancelled') return end(step, 'cancelled', 'an operator cancelled it');
  if (context.nodes.get(to).health === 'failed') return end(step, 'failed', `node ${to} is failed`);

  const [entry] = ordersOf(tables, move);
  if (!entry) {
    const pool = tables.volumes.get(service)?.get(String(move.slot))?.record.disks?.[from]?.pool;
    const order = {
      node_id: to,
      order_id: move.move_id,
      owner: ownerOf(move),
      volumes: [{ source: newVolume, from, service, ...(pool && { pool }) }],
    };
    return write(
      step,
      { ...move, phase: 'copying' },
      orderWrite(context, { ...order, task: 'clone', step: 'prepare' }),
    );
  }

  const { problem = 'its order failed', state } = statusOfStep(entry.record) ?? {};
  if (state === 'failed') return end(step, 'failed', problem);
  return state === 'done'
    ? write(step, { ...move, phase: 'starting', switched_at: timestamp(nowMs) }, lastSteps(step, 'commit'))
    : move;
}

/** Returns why a group can't revert to its copy on a node. `others`: the other moves that are under way. */
export function whyNotReverted(
  context: PlanContext,
  group: Group,
  to: string,
  others: readonly Move[],
): string | undefined {
  // A failed move may leave an incomplete directory with the same mark, so a bind mount must be reported as diverged.
  const diverged = context.nodes.get(to).entry?.record.conditions?.filter(({ type }) => type === 'copy_diverged') ?? [];
  const path = group.volumes.find(
    (source) => source.startsWith('/') && !diverged.some(({ details }) => details?.['volume'] === source),
  );
  if (path !== undefined) return `${path} is a bind mount, whose outdated copy may be incomplete`;
  if (!isLeftOn(group, to)) return `its last move has left no copy on node ${to}`;
  const rival = others.find((other) => group.slots.some((slot) => concerns(other, slot)));
  if (rival) return `the move ${rival.move_id} of the same data is under way`;

  const withPaths = true;
  return obstacleOf(context.snapshot.tables, group, withPaths)?.problem ?? targetCheck(context, group, others)(to);
}

/**
 * Checks whether the volume records name this node as the previous one of the data. A node's own report of an outdated
 * copy is not enough: it may be another slot's, or the node may be compromised.
 */
function isLeftOn({ records }: Pick<Group, 'records'>, node: string): boolean {
  return records.some(({ record }) => record.previous_node_id === node);
}

/** Returns the live nodes that the data has left, and that report a marked copy of each volume that the slot needs. */
export function nodesWithOldCopy({ nodes, snapshot: { tables } }: PlanContext, slot: SlotId): string[] {
  const home = tables.volumes.get(slot.service)?.get(String(slot.slot))?.record.node_id ?? '';
  const { records = [], volumes = [] } = groupOfSlot(tables, slot, home) ?? {};
  if (volumes.length === 0 || volumes.some((source) => source.startsWith('/'))) return [];
  const live = nodes.known.filter(({ health, id }) => health === 'alive' && id !== home && isLeftOn({ records }, id));
  return live
    .filter(({ entry }) => volumes.every((source) => entry?.record.marked_volumes?.includes(source)))
    .map(({ id }) => id);
}
