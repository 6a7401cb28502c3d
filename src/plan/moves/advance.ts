// Advances one move: preparing, copying, stopping, finishing, the switch, starting. Pure.
// Guarantees: the last pass begins only after all users of the data have ended. One transaction switches all volume
// records, and only if both agents are done and still no user runs. Before that, any failure leaves the data where it
// was, and ends the hold.
import { replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Move, VolumeOrder } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { isReplicated } from '#plan/volumes/replicated.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { explain } from '#model/explain/reasons.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { isAbsent, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { servicePartsOf } from '#plan/apps/instances/instance-views.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';
import { holdOn, runningUsers } from '#plan/volumes/holds.ts';
import { desiredDisks } from '#plan/volumes/pools.ts';
import { withNewCopies } from '#plan/volumes/copies.ts';
import { type Group, groupOfSlot, obstacleOf } from './group.ts';
import {
  concerns,
  explainMove,
  hasEnded,
  isBeforeSwitch,
  ordersOf,
  orderProblemOf,
  slotName,
  viewMove,
} from '#plan/volumes/move-record.ts';
import { reserve, targetCheck } from './target.ts';
import { transferOrders } from './transfer.ts';

/** One move in one plan. */
export interface Step {
  context: PlanContext;
  entry: Entry<Move>;
  move: Move;
  /** The older moves before their switch, as this plan leaves them. */
  others: readonly Move[];
}

/**
 * How long services stay stopped for a last pass that meets a problem, and for any last pass besides ten times the
 * expected time.
 */
export const stopLimitsMs = { troubled: 60_000, any: 600_000 };
/** A move is done after this time, even if its services are not ready. */
const startLimitMs = 120_000;

/** Plans the next step of a move that has not ended, and returns its record after that step. */
export function advanceMove(
  context: PlanContext,
  entry: Entry<Move>,
  others: readonly Move[],
  advance = advanceTransfer,
): Move {
  const step = { context, entry, move: entry.record, others };
  const next = advance(step);
  if (hasEnded(next)) return next;
  const [retryAt] = limitsOf(next).filter((ms) => ms > context.snapshot.nowMs);
  context.blocked.push({
    key: entry.key,
    ...explainMove(context.snapshot.tables, next),
    ...(retryAt !== undefined && { retryAt }),
  });
  return next;
}

function advanceTransfer(step: Step): Move {
  return isBeforeSwitch(step.move) ? transfer(step) : awaitStart(step);
}

function limitsOf({
  expected_stop_s: expectedS = 0,
  stopped_at: stoppedAt = '',
  switched_at: switchedAt = '',
}: Move): number[] {
  const stoppedMs = parseTimestamp(stoppedAt);
  const switchedMs = parseTimestamp(switchedAt);
  if (switchedMs !== undefined) return [switchedMs + startLimitMs];
  return stoppedMs === undefined
    ? []
    : [stoppedMs + stopLimitsMs.troubled, stoppedMs + stopLimitsMs.any + 10_000 * expectedS];
}

function transfer(step: Step): Move {
  const { context, move } = step;
  const { tables } = context.snapshot;
  const cancelled = whyCancelled(step);
  if (cancelled !== undefined) return end(step, 'cancelled', cancelled);
  const group = groupOfSlot(tables, move, move.from ?? '');
  if (!group) return end(step, 'failed', `no record says that ${slotName(move)} has data on node ${move.from}`);
  const phase = move.phase ?? 'pending';
  // A drain starts another move with all volumes.
  if (phase !== 'pending' && !sameJson(move.volumes, group.volumes))
    return end(step, move.trigger === 'drain' ? 'cancelled' : 'failed', 'its volumes have changed meanwhile');
  const orders = phase === 'pending' ? [] : transferOrders(tables, move, group);
  const isDone = orders.every((order) => statusOfStep(order)?.state === 'done');
  const isDue =
    isDone && (phase !== 'stopping' && phase !== 'finishing' ? true : runningUsers(tables, group).length === 0);
  const problem = whyFailed(step, group, orders, isDue);
  if (problem !== undefined) return end(step, 'failed', problem);
  const mayAdvance = isDue && context.nodes.get(move.to).health === 'alive';
  reserve(context, group, move.to);
  if (mayAdvance && phase === 'finishing') return switchOver(step, group);
  const { problem: _wait, ...rest } = move;
  const next: Move = {
    ...rest,
    slots: [...group.slots],
    volumes: [...group.volumes],
    ...(mayAdvance && nextPhase(step, group)),
  };
  const desired = next.phase === undefined || next.phase === 'pending' ? [] : transferOrders(tables, next, group);
  return write(
    step,
    next,
    desired.flatMap((order) => orderWrite(context, order)),
  );
}

function whyCancelled({ context, move }: Step): string | undefined {
  if (move.desired === 'cancelled') return 'an operator cancelled it';
  const { entry, intent } = context.nodes.get(move.from ?? '');
  if (move.trigger !== 'drain' || !entry) return undefined;
  if (intent !== 'draining') return 'its drain was cancelled';
  return entry.record.leave_data ? 'its drain now leaves the data' : undefined;
}

/** Returns why a move has failed; undefined if it has not. `isDue`: the time for its phase is over. */
function whyFailed(
  { context, move, others }: Step,
  group: Group,
  orders: readonly VolumeOrder[],
  isDue: boolean,
): string | undefined {
  const { nowMs, tables } = context.snapshot;
  const failed = orders.find((order) => statusOfStep(order)?.state === 'failed');
  if (failed) return orderProblemOf(failed);
  const rival = others.find((other) => group.slots.some((slot) => concerns(other, slot)));
  if (rival) return `the move ${rival.move_id} of the same data is under way`;
  const source = context.nodes.get(group.node);
  const target = context.nodes.get(move.to);
  const replaced = [source, target].find(
    (node, at) => move.machines && move.machines[at] !== machineNow(context, node),
  );
  if (replaced) return `node ${replaced.id} is another machine now`;
  // Stopped services return to the source instead of waiting for the target. A complete copy needs no source.
  if (move.stopped_at === undefined ? target.health === 'failed' : isAbsent(target))
    return `node ${target.id} ${whyNotPlaceable(target)}`;
  if (source.health === 'failed' && !(isDue && move.phase === 'finishing')) return `node ${source.id} is failed`;
  if (
    move.phase !== undefined &&
    move.phase !== 'pending' &&
    move.phase !== 'preparing' &&
    ordersOf(tables, move).length < 2
  )
    return 'one of its orders is deleted or invalid';
  if (isDue && target.health === 'alive')
    return obstacleOf(tables, group, move.options?.with_paths)?.problem ?? targetCheck(context, group, others)(move.to);
  const [troubledMs = Infinity, anyMs = Infinity] = limitsOf(move);
  const trouble = orders.map(orderProblemOf).find((text) => text !== undefined);
  if (trouble !== undefined && nowMs >= troubledMs) return trouble;
  const [user] = nowMs >= anyMs ? runningUsers(tables, group) : [];
  return nowMs >= anyMs ? (user === undefined ? 'its last pass timed out' : `${user} did not stop`) : undefined;
}

/**
 * Returns a node's current machine id, preferably from its session: a new agent has a session before the node's record
 * changes.
 */
function machineNow({ snapshot }: PlanContext, { id, machine }: NodeView): string {
  return snapshot.tables.liveness.get(id)?.record.machine_id ?? machine;
}

function nextPhase(step: Step, group: Group): Partial<Move> {
  const { context, move } = step;
  if (move.phase === 'stopping') return { phase: 'finishing' };
  if (move.phase !== 'preparing' && move.phase !== 'copying')
    return {
      phase: 'preparing',
      machines: [group.node, move.to].map((id) => machineNow(context, context.nodes.get(id))),
    };
  const { bytes, expected_stop_s: expectedS } = viewMove(context.snapshot.tables, move);
  if (move.phase === 'preparing') return { phase: 'copying', ...(bytes !== undefined && { bytes }) };
  const figures = expectedS !== undefined && { expected_stop_s: expectedS };
  const problem = whyNotStopped(step, group);
  return problem === undefined
    ? { phase: 'stopping', stopped_at: timestamp(context.snapshot.nowMs), ...figures }
    : { problem };
}

/**
 * Returns why the data's consumers keep running for now: the disruption budget, a rollout, or a task. From this check
 * on, tasks wait.
 */
function whyNotStopped({ context, move, others }: Step, group: Group): string | undefined {
  const { tables } = context.snapshot;
  for (const name of new Set(group.slots.map(({ service }) => service))) {
    const service = tables.services.get(name)?.record;
    // A single server has no other instance to wait for, and the build for its replicas may never succeed.
    if (!service || (replicatedVolumeOf(service.run) && !isReplicated(tables, name))) continue;
    const { max_unavailable: most, min_ready_s: readyS } = updateSettingsOf(service);
    const running = servicePartsOf(context, name, 1000 * readyS).instances.filter(({ isEnding }) => !isEnding);
    const own = group.slots.filter((slot) => slot.service === name).map(({ slot }) => slot);
    if (!running.some(({ mayServe, record }) => mayServe && own.includes(record.slot ?? -1))) continue;
    if (tables.statuses.get(name)?.record.rollout?.state === 'progressing')
      return `it waits for the rollout of ${name}`;
    const stays = (slot: number): boolean =>
      !own.includes(slot) &&
      !holdOn(context, { service: name, slot }) &&
      !others.some((other) => other.stopped_at !== undefined && concerns(other, { service: name, slot }));
    const staying = new Set(
      running.flatMap(({ available, record: { slot = -1 } }) => (available && stays(slot) ? slot : [])),
    );
    const allowed = replicatedVolumeOf(service.run) ? 1 : Math.max(1, most);
    if (replicasOf(service) - own.length - staying.size >= allowed)
      return `it waits until the other instances of ${name} are available (update.max_unavailable)`;
  }
  context.holds.push({ ...group, reason: explain('held_for_move', { to: move.to }), isForTasks: true });
  const tasks = runningUsers(tables, group).filter(
    (id) => !group.assignments.some(({ instance_id: own }) => own === id),
  );
  return tasks.length > 0 ? `it waits until ${tasks[0]} has ended` : undefined;
}

export function switchOver(
  step: Step,
  { node, records, volumes }: Group,
  more: RecordWrite[] = [],
  guards: ClusterAction['guards'] = [],
): Move {
  const { context, move } = step;
  const { nowMs, tables } = context.snapshot;
  const switched = records.map((entry) => {
    const { disks: _disks, ...record } = withNewCopies(entry.record, Object.keys(entry.record.copies ?? {}));
    const disks = desiredDisks(tables, entry.record);
    return replace(entry, { ...record, node_id: move.to, previous_node_id: node, ...(disks && { disks }) });
  });
  // A mark names no slot, and the copy of these names on the node is now this one.
  for (const entry of [...tables.volumes.values()].flatMap((row) => [...row.values()])) {
    const { previous_node_id: previous, ...record } = entry.record;
    if (previous === node && !records.includes(entry) && record.sources.some((source) => volumes.includes(source)))
      switched.push(replace(entry, record));
  }
  return write(
    step,
    { ...move, phase: 'starting', switched_at: timestamp(nowMs) },
    [...switched, ...lastSteps(step, 'commit'), ...more],
    guards,
  );
}

export function awaitStart(step: Step): Move {
  const { context, move } = step;
  const { nowMs, tables } = context.snapshot;
  const instances = (move.slots ?? []).flatMap(({ service, slot }) =>
    servicePartsOf(context, service, 0).instances.filter(({ record }) => record.slot === slot),
  );
  const isReady = instances.every(({ node, ready, record }) => ready || (node.id !== move.to && !record.held));
  const isCommitted = ordersOf(tables, move).every(
    ({ record }) => record.node_id !== move.to || statusOfStep(record)?.state === 'done',
  );
  if (!(isReady && isCommitted) && nowMs < (limitsOf(move)[0] ?? 0)) return move;
  const now = timestamp(nowMs);
  return write(step, {
    ...move,
    phase: 'done',
    ended_at: now,
    ...(isReady && instances.length > 0 && { ready_at: now }),
  });
}

export function end(step: Step, phase: 'cancelled' | 'failed', problem: string, writes: RecordWrite[] = []): Move {
  return write(step, { ...step.move, phase, problem, ended_at: timestamp(step.context.snapshot.nowMs) }, [
    ...lastSteps(step, 'abort'),
    ...writes,
  ]);
}

export function lastSteps({ context, move }: Step, step: 'abort' | 'commit'): RecordWrite[] {
  return ordersOf(context.snapshot.tables, move).map((entry) => replace(entry, { ...entry.record, step }));
}

export function orderWrite(context: PlanContext, order: VolumeOrder): RecordWrite[] {
  const before = context.snapshot.tables.orders.get(order.node_id)?.get(order.order_id);
  if (!before) return [{ key: context.key('volume-order', order.node_id, order.order_id), record: order, expect: 0 }];
  return sameJson(before.record, order) ? [] : [replace(before, order)];
}

/**
 * Plans the next record of a move, with further writes. The record guards each transaction, so that none follows a
 * cancel.
 */
export function write(
  { context, entry, move }: Step,
  next: Move,
  writes: RecordWrite[] = [],
  guards: ClusterAction['guards'] = [],
): Move {
  const reason = explainMove(context.snapshot.tables, next).message;
  const guard = { key: entry.key, modRevision: entry.modRevision };
  if (!sameJson(move, next))
    planAction(context, 'move_advance', entry.key, reason, [replace(entry, next), ...writes], guards);
  else if (writes.length > 0) planAction(context, 'move_advance', entry.key, reason, writes, [guard]);
  return next;
}
