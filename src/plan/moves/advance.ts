// Advances one move of data to another node. Pure. Its phases are:
// - preparing: the agents check both sides;
// - copying: the source sends the data while the apps run;
// - stopping: the consumers of the data stop;
// - finishing: the source sends the last changes, and then the volume records switch to the target;
// - starting: the consumers start on the target.
// Guarantees: the last changes are sent only after all consumers have stopped. One transaction switches all volume
// records, and only if both agents are done and still no consumer runs. Before that, any failure leaves the data where
// it was, and lets its consumers start again.
import { replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Move, VolumeOrder } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { isReplicated } from '#plan/volumes/replicated.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { explain } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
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
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/** What the planner knows while it advances one move. */
export interface Step {
  context: PlanContext;
  entry: Entry<Move>;
  move: Move;
  /** The older moves that have not switched yet, with the changes that this plan has made to them. */
  others: readonly Move[];
}

/**
 * How long the consumers may stay stopped before a move fails. `troubled` applies if an agent reports a problem. `any`
 * always applies, and grows by ten times the expected downtime.
 */
export const stopLimitsMs = { troubled: 60_000, any: 600_000 };
/** A move is done after this time, even if its services are not ready. */
const startLimitMs = 120_000;

/**
 * Plans the next step of a move that has not ended, and returns its record after that step. A move that continues is
 * reported as blocked, with a request for another plan at its next deadline. `advance`: the step function for this kind
 * of move. `others`: the older moves that have not switched to their target yet.
 */
export function advanceMove(
  context: PlanContext,
  entry: Entry<Move>,
  others: readonly Move[],
  advance = advanceTransfer,
): Move {
  const step = { context, entry, move: entry.record, others };
  const next = advance(step);
  if (hasEnded(next)) return next;
  const [retryAt] = deadlinesOf(context, next).filter((ms) => ms > context.snapshot.nowMs);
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

/**
 * Returns the deadlines of a move's current phase, in milliseconds since 1970. There is none before its consumers stop.
 * While they are stopped there are two: one that applies if an agent reports a problem, and a later one that always
 * applies. After the switch to the target there is one, for their start.
 */
function deadlinesOf(
  context: PlanContext,
  { expected_stop_s: expectedS = 0, stopped_at: stoppedAt, switched_at: switchedAt }: Move,
): number[] {
  const stoppedMs = timeoutStartMs(context, stoppedAt);
  const switchedMs = timeoutStartMs(context, switchedAt);
  if (switchedMs !== undefined) return [switchedMs + startLimitMs];
  return stoppedMs === undefined
    ? []
    : [stoppedMs + stopLimitsMs.troubled, stoppedMs + stopLimitsMs.any + 10_000 * expectedS];
}

/**
 * Advances a move whose volume records have not switched to the target yet, and returns its next record. It ends the
 * move if that is cancelled or has failed. Otherwise it enters the next phase once the agents have done the orders of
 * the current one, and writes the orders that the phase needs.
 */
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
  const areOrdersDone = orders.every((order) => statusOfStep(order)?.state === 'done');
  const needsStoppedConsumers = phase === 'stopping' || phase === 'finishing';
  const isPhaseComplete = areOrdersDone && (!needsStoppedConsumers || runningUsers(tables, group).length === 0);
  const problem = whyFailed(step, group, orders, isPhaseComplete);
  if (problem !== undefined) return end(step, 'failed', problem);

  const mayAdvance = isPhaseComplete && context.nodes.get(move.to).health === 'alive';
  reserve(context, group, move.to);
  if (mayAdvance && phase === 'finishing') return switchOver(step, group);

  // `problem` says why the move waits, and each plan finds that again.
  const { problem: _previous, ...rest } = move;
  const next: Move = { ...rest, slots: [...group.slots], volumes: [...group.volumes] };
  if (mayAdvance) Object.assign(next, nextPhase(step, group));
  const desiredOrders = (next.phase ?? 'pending') === 'pending' ? [] : transferOrders(tables, next, group);
  const writes = desiredOrders.flatMap((order) => orderWrite(context, order));
  return write(step, next, writes);
}

function whyCancelled({ context, move }: Step): string | undefined {
  if (move.desired === 'cancelled') return 'an operator cancelled it';
  const { entry, intent } = context.nodes.get(move.from ?? '');
  if (move.trigger !== 'drain' || !entry) return undefined;
  if (intent !== 'draining') return 'its drain was cancelled';
  return entry.record.leave_data ? 'its drain now leaves the data' : undefined;
}

/**
 * Returns why a move has failed, or undefined if it can continue. `isPhaseComplete` says that the agents have done the
 * orders of the current phase, and that no consumer runs that must be stopped.
 */
function whyFailed(
  { context, move, others }: Step,
  group: Group,
  orders: readonly VolumeOrder[],
  isPhaseComplete: boolean,
): string | undefined {
  const { nowMs, tables } = context.snapshot;
  const failed = orders.find((order) => statusOfStep(order)?.state === 'failed');
  if (failed) return orderProblemOf(failed);
  const rival = others.find((other) => group.slots.some((slot) => concerns(other, slot)));
  if (rival) return `the move ${rival.move_id} of the same data is under way`;

  const source = context.nodes.get(group.node);
  const target = context.nodes.get(move.to);
  const replaced = [source, target].find(
    (node, index) => move.machines && move.machines[index] !== machineNow(context, node),
  );
  if (replaced) return `node ${replaced.id} is another machine now`;

  // Once the consumers are stopped, the move does not wait for a lost target: they start again on the source.
  if (move.stopped_at === undefined ? target.health === 'failed' : isAbsent(target))
    return `node ${target.id} ${whyNotPlaceable(target)}`;
  const isCopyComplete = isPhaseComplete && move.phase === 'finishing';
  if (source.health === 'failed' && !isCopyComplete) return `node ${source.id} is failed`;

  const needsBothOrders = move.phase !== undefined && move.phase !== 'pending' && move.phase !== 'preparing';
  if (needsBothOrders && ordersOf(tables, move).length < 2) return 'one of its orders is deleted or invalid';

  // Before each next phase, the data must still be able to move, and the target must still suit it.
  if (isPhaseComplete && target.health === 'alive')
    return obstacleOf(tables, group, move.options?.with_paths)?.problem ?? targetCheck(context, group, others)(move.to);

  const [problemDeadlineMs = Infinity, deadlineMs = Infinity] = deadlinesOf(context, move);
  const agentProblem = orders.map(orderProblemOf).find((text) => text !== undefined);
  if (agentProblem !== undefined && nowMs >= problemDeadlineMs) return agentProblem;
  if (nowMs < deadlineMs) return undefined;
  const [consumer] = runningUsers(tables, group);
  return consumer === undefined ? 'its last pass timed out' : `${consumer} did not stop`;
}

/**
 * Returns a node's current machine id, preferably from its session: a new agent has a session before the node's record
 * changes.
 */
function machineNow({ snapshot }: PlanContext, { id, machine }: NodeView): string {
  return snapshot.tables.liveness.get(id)?.record.machine_id ?? machine;
}

/**
 * Returns the fields with which a move enters its next phase, in the order pending, preparing, copying, stopping,
 * finishing. Returns only `problem` if the copy is done, but the consumers of the data must not stop yet.
 */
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

  const expectedDowntime = expectedS !== undefined && { expected_stop_s: expectedS };
  const problem = whyNotStopped(step, group);
  return problem === undefined
    ? { phase: 'stopping', stopped_at: timestamp(context.snapshot.nowMs), ...expectedDowntime }
    : { problem };
}

/**
 * Returns why a move must not stop the consumers of its data yet, or undefined if it may. It waits for a rollout of
 * their services, for their disruption budget, and for job tasks, which are never stopped. Once only tasks can block
 * it, it adds a hold to `context`, which keeps new tasks from starting.
 */
function whyNotStopped({ context, move, others }: Step, group: Group): string | undefined {
  const { tables } = context.snapshot;
  for (const name of new Set(group.slots.map(({ service }) => service))) {
    const service = tables.services.get(name)?.record;
    // A database server that is still getting replicas has no other instance to wait for, and may never get one.
    if (!service || (replicatedVolumeOf(service.run) && !isReplicated(tables, name))) continue;

    const { max_unavailable: maxUnavailable, min_ready_s: readyS } = updateSettingsOf(service);
    const running = servicePartsOf(context, name, 1000 * readyS).instances.filter(({ isEnding }) => !isEnding);
    const movingSlots = group.slots.filter((slot) => slot.service === name).map(({ slot }) => slot);
    const stopsServingInstance = running.some(
      ({ mayServe, record }) => mayServe && movingSlots.includes(record.slot ?? -1),
    );
    if (!stopsServingInstance) continue;
    if (tables.statuses.get(name)?.record.rollout?.state === 'progressing')
      return `it waits for the rollout of ${name}`;

    const keepsRunning = (slot: number): boolean =>
      !movingSlots.includes(slot) &&
      !holdOn(context, { service: name, slot }) &&
      !others.some((other) => other.stopped_at !== undefined && concerns(other, { service: name, slot }));
    const availableSlots = new Set(
      running.flatMap(({ available, record: { slot = -1 } }) => (available && keepsRunning(slot) ? slot : [])),
    );
    const budget = replicatedVolumeOf(service.run) ? 1 : Math.max(1, maxUnavailable);
    const unavailableCount = replicasOf(service) - movingSlots.length - availableSlots.size;
    if (unavailableCount >= budget)
      return `it waits until the other instances of ${name} are available (update.max_unavailable)`;
  }

  context.holds.push({ ...group, reason: explain('held_for_move', { to: move.to }), isForTasks: true });
  const tasks = runningUsers(tables, group).filter(
    (id) => !group.assignments.some((assignment) => assignment.instance_id === id),
  );
  return tasks.length > 0 ? `it waits until ${tasks[0]} has ended` : undefined;
}

/**
 * Plans the transaction that gives the data to the target: it updates the volume records, and commits the orders.
 * `more` and `guards` join that transaction.
 */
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

  // Other slots may name the source as the node with their previous copy of the same volumes. A node has only one copy
  // of each name, and from now on that is the one which this move leaves.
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

/**
 * Returns the next record of a move that has switched to its target. It is done once its instances are ready and the
 * target's agent has committed its order, or after two minutes (`startLimitMs`) in any case.
 */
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
  const hasTimedOut = nowMs >= (deadlinesOf(context, move)[0] ?? 0);
  if (!(isReady && isCommitted) && !hasTimedOut) return move;

  const now = timestamp(nowMs);
  return write(step, {
    ...move,
    phase: 'done',
    ended_at: now,
    ...(isReady && instances.length > 0 && { ready_at: now }),
  });
}

/** Ends a move before its switch, and aborts its orders. */
export function end(step: Step, phase: 'cancelled' | 'failed', problem: string, writes: RecordWrite[] = []): Move {
  return write(step, { ...step.move, phase, problem, ended_at: timestamp(step.context.snapshot.nowMs) }, [
    ...lastSteps(step, 'abort'),
    ...writes,
  ]);
}

/** Returns the writes that tell the agents to abort or to commit all orders of a move. */
export function lastSteps({ context, move }: Step, step: 'abort' | 'commit'): RecordWrite[] {
  return ordersOf(context.snapshot.tables, move).map((entry) => replace(entry, { ...entry.record, step }));
}

/** Returns the write that creates or updates an order, or none if the order is unchanged. */
export function orderWrite(context: PlanContext, order: VolumeOrder): RecordWrite[] {
  const before = context.snapshot.tables.orders.get(order.node_id)?.get(order.order_id);
  if (!before) return [{ key: context.key('volume-order', order.node_id, order.order_id), record: order, expect: 0 }];
  return sameJson(before.record, order) ? [] : [replace(before, order)];
}

/**
 * Plans one transaction with the next record of a move and further writes, and returns that record. The transaction
 * fails if the move's record has changed meanwhile, so nothing is written after an operator has cancelled it.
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
