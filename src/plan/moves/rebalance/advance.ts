// Carries out the steps of a rebalance: marks an instance for replacement as a drain does, or starts a move of data.
// Pure.
// Guarantees: all progress is in the record. A service has one step under way, which begins only if all its instances
// are ready, no mass loss holds, and the target still suits it. A step without data ends within twice the deadline of a
// rollout, and the drain of its instance.
import { replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import type { Rebalance } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { isPlaceable, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import { type InstanceView, servicePartsOf } from '#plan/apps/instances/instance-views.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { groupOfSlot } from '#plan/moves/group.ts';
import { hasEnded, isBeforeSwitch, newMove } from '#plan/volumes/move-record.ts';
import { tiesOf } from '#plan/volumes/placement.ts';
import { explainStep, isOpen, type RebalanceStep, servicesOfStep } from '#plan/volumes/rebalance-step.ts';
import {
  planGroupMove,
  hasReplicas,
  type Settled,
  settledService,
  targetNodesOf,
  type Unit,
  slotUnitOf,
  whyStays,
  type PlannedMove,
} from './units.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/** One pass over the steps. */
interface Pass {
  context: PlanContext;
  rebalance: Rebalance;
  /** The writes of move records, for the transaction that writes the rebalance. */
  writes: RecordWrite[];
  /** The services of earlier steps that are still open. */
  busy: Set<string>;
  /** The services of earlier steps that have failed. */
  failed: Set<string>;
  /** The target nodes of earlier open steps whose instance is not there yet, and so is not counted. */
  awaited: Set<string>;
}

const cancelled = 'an operator cancelled the rebalance';
const maxProblemLength = 300;

/**
 * Advances the open steps of a rebalance in their order, and writes its record if that changes. It lists in
 * `context.rebalancing` the instances that their services must replace on another node. Must run after `planMoves`, and
 * before the services are planned.
 */
export function advanceRebalance(context: PlanContext): void {
  const entry = context.snapshot.tables.rebalance;
  if (!entry?.record.steps.some(isOpen)) return;
  const { key, record: rebalance } = entry;
  const pass: Pass = { context, rebalance, writes: [], busy: new Set(), failed: new Set(), awaited: new Set() };
  const steps = rebalance.steps.map((before) => {
    const step = isOpen(before) ? advance(pass, before) : before;
    if (step.state === 'failed') for (const name of servicesOfStep(step)) pass.failed.add(name);
    if (!isOpen(step)) return step;

    for (const name of servicesOfStep(step)) pass.busy.add(name);
    const instances = [...(context.snapshot.tables.instances.get(step.service)?.values() ?? [])];
    if (!instances.some(({ record }) => record.slot === step.slot && record.node_id === step.to))
      pass.awaited.add(step.to);

    if (before.state === 'moving' && !step.data_of) context.rebalancing.set(step.service, step);
    const retryAt = step.move_id === undefined ? deadlineOf(context, step) : 0;
    context.blocked.push({ key, ...explainStep(step), ...(retryAt > context.snapshot.nowMs && { retryAt }) });
    return step;
  });

  if (pass.writes.length === 0 && sameJson(steps, rebalance.steps)) return;
  const reason = `${steps.filter(isOpen).length} of ${steps.length} steps are left`;
  planAction(context, 'rebalance_advance', key, reason, [replace(entry, { ...rebalance, steps }), ...pass.writes]);
}

/**
 * Returns the next state of an open step of a rebalance. A step that has not started is skipped after a cancellation,
 * or after a failure for one of its services. It waits while an earlier step occupies one of its services or its target
 * node.
 */
function advance(pass: Pass, step: RebalanceStep): RebalanceStep {
  if (step.state === 'moving')
    return step.move_id === undefined ? followInstance(pass, step) : followMove(pass, step, step.move_id);
  const { awaited, busy, failed, rebalance } = pass;
  if (rebalance.cancelled) return withState(pass, step, 'skipped', cancelled);
  if (servicesOfStep(step).some((name) => failed.has(name)))
    return withState(pass, step, 'skipped', 'a previous step of its service has failed');

  const mustWait = servicesOfStep(step).some((name) => busy.has(name)) || awaited.has(step.to);
  return mustWait ? step : begin(pass, step);
}

/** Returns a step in this state, with this problem or none. `since` is reset only if the state changes. */
function withState(
  { context }: Pass,
  step: RebalanceStep,
  state: NonNullable<RebalanceStep['state']>,
  problem?: string,
): RebalanceStep {
  const { problem: _previous, ...rest } = step;
  const since = (state === step.state ? step.since : undefined) ?? timestamp(context.snapshot.nowMs);
  return { ...rest, state, since, ...(problem !== undefined && { problem: problem.slice(0, maxProblemLength) }) };
}

/**
 * Returns when a step times out in its current state, by its service's `update.deadline_s`; 0 if it has no state yet.
 */
function deadlineOf(context: PlanContext, { service, since }: RebalanceStep): number {
  const sinceMs = timeoutStartMs(context, since);
  return sinceMs === undefined
    ? 0
    : sinceMs + 1000 * updateSettingsOf(context.snapshot.tables.services.get(service)?.record ?? {}).deadline_s;
}

// ---------------------------------------------------------------- before its start

/**
 * Starts a step of a rebalance, and returns it in its new state. It waits until its services are settled (rolled out,
 * with all instances ready), and fails if that takes too long. It is skipped if its instance can no longer move, or its
 * target node no longer suits it.
 */
function begin(pass: Pass, step: RebalanceStep): RebalanceStep {
  const { context } = pass;
  const { nowMs, tables } = context.snapshot;
  const names = new Set(servicesOfStep(step));
  const running = [...names].flatMap((name) => tables.services.get(name)?.record ?? []).filter(hasReplicas);
  const settled = new Map(running.map(({ name }) => [name, settledService(context, name)]));

  // For a service that is not settled, the map has the reason as a string.
  const wait = context.nodes.massLoss
    ? 'many nodes are lost'
    : [...settled.values()].find((result) => typeof result === 'string');
  if (wait !== undefined) {
    const waiting = withState(pass, step, 'waiting', wait);
    return nowMs < deadlineOf(context, waiting) ? waiting : withState(pass, step, 'failed', wait);
  }

  const planned = planStepMove(pass, step, (name) => settled.get(name) ?? `${name} has no replicas`);
  if ('blockedBy' in planned) return withState(pass, step, 'skipped', planned.blockedBy);

  const unit = planned.move;
  const survey = { context, moves: context.moves.underWay.filter(isBeforeSwitch), placers: new Map() };
  if (targetNodesOf(survey, unit, 'as-good').some(({ view }) => view.id === step.to)) return start(pass, step, unit);
  // A previous step may make the room.
  return pass.busy.size > 0 ? step : withState(pass, step, 'skipped', `node ${step.to} no longer suits it`);
}

/**
 * Returns the instances that a step moves, or why they can no longer move. `find` returns a service with its ready
 * instances, or a string that says why it is not settled.
 */
function planStepMove(
  { context, rebalance }: Pass,
  step: RebalanceStep,
  find: (service: string) => Settled | string,
): PlannedMove {
  const elsewhere = { blockedBy: `it is no longer on node ${step.from}` };
  if (step.data_of) {
    const group = groupOfSlot(context.snapshot.tables, step, step.from);
    return group ? planGroupMove(context, group, rebalance.move_options, find) : elsewhere;
  }

  const settled = find(step.service);
  if (typeof settled === 'string') return { blockedBy: settled };
  const view = settled.views.get(step.slot);
  if (view?.node.id !== step.from) return elsewhere;
  const blockedBy = whyStays(context, settled, view);
  return blockedBy === undefined ? { move: slotUnitOf(context, settled, step.slot) } : { blockedBy };
}

/** Starts a step of a rebalance. For an instance with data, it also creates a move. */
function start(pass: Pass, step: RebalanceStep, { group, members }: Unit): RebalanceStep {
  const { context, rebalance } = pass;
  const { from, service, slot, to } = step;
  const moving = withState(pass, step, 'moving');
  if (!group) return { ...moving, instance_id: members[0]?.of.views.get(slot)?.id ?? '' };
  const data = {
    slots: [...group.slots],
    volumes: [...group.volumes],
    ...(rebalance.move_options && { options: rebalance.move_options }),
  };
  const move = newMove(
    { service, slot, from, to, trigger: 'operator', ...data },
    context.snapshot.nonce,
    context.snapshot.nowMs,
  );
  pass.writes.push({ key: context.key('move', service, move.move_id), record: move, expect: 0 });
  return { ...moving, move_id: move.move_id };
}

// ---------------------------------------------------------------- under way

/**
 * Returns the next state of a step that replaces an instance without data by a successor on another node. It is done
 * once the successor is available on the target and the previous instance has stopped, or is still draining at the
 * deadline. Otherwise it fails at the deadline, and is skipped if it no longer applies.
 *
 * If the step ends before the previous instance drains, that instance stays, and its successor stops.
 */
function followInstance(pass: Pass, step: RebalanceStep): RebalanceStep {
  const { context } = pass;
  const service = context.snapshot.tables.services.get(step.service)?.record;
  if (!service || !hasReplicas(service)) return withState(pass, step, 'skipped', `${step.service} has no replicas`);

  const { instances } = servicePartsOf(context, step.service, 1000 * updateSettingsOf(service).min_ready_s);
  const previous = instances.find(({ id }) => id === step.instance_id);
  const successor = instances.find(
    (view) => view !== previous && view.record.slot === step.slot && !view.isEnding && view.available,
  );
  if (successor && (!previous || previous.failedWithNode)) {
    const { id } = successor.node;
    return id === step.to
      ? withState(pass, step, 'done')
      : withState(pass, step, 'skipped', `its successor started on node ${id}`);
  }

  const hasTimedOut = context.snapshot.nowMs >= deadlineOf(context, step);
  if (previous?.isEnding && successor) return hasTimedOut ? withState(pass, step, 'done') : step;
  if (hasTimedOut) return withState(pass, step, 'failed', 'its successor did not take over within update.deadline_s');
  if (previous && !previous.isEnding) {
    const problem = whyCalledOff(pass, step, previous);
    return problem === undefined ? step : withState(pass, step, 'skipped', problem);
  }

  const others = instances.filter((view) => view.record.slot !== step.slot && !view.isEnding);
  const isSurplus = new Set(others.map(({ record }) => record.slot)).size >= replicasOf(service);
  return isSurplus ? withState(pass, step, 'skipped', 'its service was scaled down') : step;
}

/**
 * Returns why a step must not continue: the rebalance is cancelled, the instance has data, or the target is unusable.
 */
function whyCalledOff(
  { context, rebalance }: Pass,
  { to }: RebalanceStep,
  { assignment }: InstanceView,
): string | undefined {
  if (rebalance.cancelled) return cancelled;
  if (tiesOf(context, assignment?.record).length > 0) return 'it has data now';
  const target = context.nodes.get(to);
  return isPlaceable(target, driverOfRun(assignment?.record.run ?? {}))
    ? undefined
    : `node ${to} ${whyNotPlaceable(target)}`;
}

/** Follows the move of a rebalance's step to its end, and cancels it if the rebalance was cancelled. */
function followMove(pass: Pass, step: RebalanceStep, id: string): RebalanceStep {
  const { context, rebalance, writes } = pass;
  const entry = context.snapshot.tables.moves.get(context.key('move', step.service, id));
  if (!entry) return withState(pass, step, 'failed', 'the record of its move is deleted or invalid');
  const { key, record: move } = entry;
  if (move.phase === 'done') return withState(pass, step, 'done');
  if (hasEnded(move))
    return withState(pass, step, move.phase === 'failed' ? 'failed' : 'skipped', move.problem ?? 'its move has ended');
  const mayCancel =
    isBeforeSwitch(move) && move.desired !== 'cancelled' && !context.actions.some((action) => action.key === key);
  if (rebalance.cancelled && mayCancel) writes.push(replace(entry, { ...move, desired: 'cancelled' }));
  return step;
}
