// Step 3 for a managed service: acts on each of its slots, within the budget.
// Guarantees: a serving instance stops only after its successor can replace it, unless the service requests the
// opposite order, or the successor waits for a service that needs its port. Even then, its node first gets the new image.
import { desiredOf, drainSecondsOf, hasSoleWriter } from '#model/apps/defaults.ts';
import { oncePer } from '#model/core/once-per.ts';
import { explain } from '#model/explain/reasons.ts';
import { isLastWorking, spendStop } from './budget.ts';
import { withoutAssignments } from '#plan/placement/node-usage.ts';
import { endInstance, mayEnd } from '#plan/apps/services/ending.ts';
import type { InstanceView } from '#plan/apps/instances/instance-views.ts';
import { isExclusiveWriter } from '#plan/nodes/disconnect.ts';
import { holdOn } from '#plan/volumes/holds.ts';
import { type ManagedService, rebalanceOf, requestFor } from './managed-service.ts';
import { pullWait } from './pull-first.ts';
import { starvedDependency } from './released-ports.ts';
import { type Occupant, type Slot, type SlotState, servingInstanceOf } from './slots.ts';
import {
  hasRoom,
  keepPlace,
  mayMove,
  type Pass,
  sharesData,
  start,
  waitsForData,
  waitsForDependency,
  waitsForNode,
} from './start.ts';
import { isMember, turnToStop, whyMemberEnds } from './members.ts';
import { previousProbeWait } from './verify.ts';

const actions: Readonly<Record<SlotState, (pass: Pass, slot: Slot) => void>> = {
  surplus: (pass, { occupants }) => {
    for (const { view } of occupants) stopSurplus(pass, view);
  },
  filled: (pass, { filler, occupants }) => {
    if (filler) for (const occupant of occupants) if (occupant.view !== filler) retire(pass, occupant, filler);
  },
  unknown: () => undefined,
  unreported: ({ blocked }, { number, occupants }) => {
    const view = occupants.map((occupant) => occupant.view).find(({ unreported }) => unreported);
    if (view) blocked.push({ slot: number, ...explain('unheard', { instance: view.id, node: view.node.id }) });
  },
  needsSuccessor: replace,
  empty: (pass, { number }) =>
    start(pass, number, `a ${pass.managed.beside.length > 0 ? 'canary' : 'replica'} is missing`),
};

/** Plans the next action of each slot. Surplus slots first release their place. */
export function actOnSlots(pass: Pass, slots: readonly Slot[]): void {
  for (const { number, state } of slots) if (state === 'surplus') pass.managed.placer().dropSlot(number);
  for (const slot of inOrder(pass, slots)) if (!keepStopped(pass, slot)) actions[slot.state](pass, slot);
}

/**
 * Returns how long an instance drains. If its callers wait for a successor, a long drain would only make the downtime
 * longer: open requests still have the time between the stop signal and the kill.
 */
function drainOf({ service }: ManagedService, { isDowntime }: { isDowntime: boolean }): number {
  return isDowntime ? (service.drain_s ?? 1) : drainSecondsOf(service);
}

/** Unlike `parts`, the table has both the canaries and the replicas. */
const servingIdsOf = oncePer(({ context, service }: ManagedService): ReadonlySet<string> => {
  const instances = [...(context.snapshot.tables.instances.get(service.name)?.values() ?? [])];
  const serving = instances.filter(({ record }) => record.state === 'ready' && desiredOf(record) === 'running');
  return new Set(serving.map(({ record }) => record.instance_id));
});

/** Checks whether the service needs an instance, and no other one is ready to take the calls of this one. */
function servesAlone(managed: ManagedService, { id }: InstanceView): boolean {
  const serving = servingIdsOf(managed);
  return managed.replicas > 0 && serving.size === (serving.has(id) ? 1 : 0);
}

/**
 * Stops the instances of a slot that is on hold while an agent works on its data. That ignores the budget, as the
 * hold's owner has chosen the time. Returns whether the slot is on hold.
 */
function keepStopped(pass: Pass, { number, occupants, state }: Slot): boolean {
  const { context, service } = pass.managed;
  if (context.holds.length === 0) return false;
  const assignments = occupants.flatMap(({ view }) => view.assignment?.record ?? []);
  const [hold] = [{ service: service.name, slot: number }, ...assignments].flatMap(
    (user) => holdOn(context, user) ?? [],
  );
  if (!hold) return false;
  for (const { view } of occupants.filter((occupant) => !occupant.view.unreported)) {
    spendStop(pass.budget, view);
    endInstance(
      context,
      { ...view, record: { ...view.record, held: true } },
      hold.reason.message,
      drainOf(pass.managed, { isDowntime: true }),
    );
  }
  if (state === 'surplus') return true;
  keepPlace(pass, number);
  pass.blocked.push({ slot: number, ...hold.reason });
  return true;
}

/**
 * Orders the slots. With a surge, those whose successors may find no room come last: replacing the others frees room
 * for them.
 */
function inOrder({ budget, managed }: Pass, slots: readonly Slot[]): readonly Slot[] {
  const outdated = slots.filter(
    (slot) => slot.state !== 'surplus' && slot.occupants.some(({ state }) => state === 'outdated'),
  );
  if (outdated.length < 2 || managed.slotNodes || managed.update.order === 'stop-first' || budget.starts <= 0)
    return slots;
  const latenessBySlot = new Map(
    outdated.map((slot) => [slot, managed.placer().lateness(requestFor(managed, slot.number))]),
  );
  const rankOf = (slot: Slot): number => latenessBySlot.get(slot) ?? (slot.state === 'empty' ? Number.MAX_VALUE : 0);
  return slots.toSorted((a, b) => rankOf(a) - rankOf(b));
}

/**
 * Stops a surplus instance. That of a global service leaves a node whatever the budget, as no other instance replaces
 * it.
 */
function stopSurplus(pass: Pass, view: InstanceView): void {
  const { context, service, slotNodes } = pass.managed;
  if (!slotNodes) return stop(pass, view, 'there are more instances than replicas');
  if ([...slotNodes.values()].includes(view.node.id))
    return stop(pass, view, `node ${view.node.id} has another instance`);
  spendStop(pass.budget, view);
  endInstance(context, view, `the service no longer runs on node ${view.node.id}`, drainSecondsOf(service));
}

/** Ends an extra instance of a filled slot as soon as `filler` can replace it. */
function retire(pass: Pass, { state, view }: Occupant, filler: InstanceView): void {
  const canStandIn = state === 'dead' ? filler.ready : filler.available || !view.mayServe;
  if (canStandIn) stop(pass, view, `${filler.id} replaces it`);
}

/** Starts the successor of the instances of a slot, and stops the instances that need not wait for it. */
function replace(pass: Pass, { number, occupants }: Slot): void {
  // A member that has lost its copy must not return with its node.
  for (const { cause, state, view } of occupants) if (state === 'dead' && isMember(view)) stop(pass, view, cause);

  // A writer of shared storage must be deleted before its successor exists, or it would start again with its node.
  const fenced = occupants.filter(({ state, view }) => state === 'dead' && isExclusiveWriter(view.assignment?.record));
  for (const { cause, view } of fenced) stop(pass, view, cause);
  if (fenced.length > 0) return;

  // The living instances stay until their successor may start.
  const living = occupants.filter(({ state }) => state !== 'dead');
  if (living.length > 0 && successorMustWait(pass, number)) return freePorts(pass, number, living);
  const stopsFirst = mustStopFirst(pass.managed, living);
  const serving = servingInstanceOf(living);
  if (stopsFirst && serving && waitsBeforeStop(pass, number, serving)) return;

  for (const occupant of living) {
    const { cause, view } = occupant;
    // If a rollout interrupts another one, a slot may have two instances. The second one uses up the surge that the
    // successor needs.
    if (serving && view !== serving) stop(pass, view, `${serving.id} fills the same slot`);
    else if (stopsBeforeSuccessor(pass, number, occupant, stopsFirst)) stop(pass, view, cause);
  }
  // A later pass starts the successor, once these instances are gone.
  if (stopsFirst && living.length > 0) return;

  const [first] = occupants;
  const reason = first ? `it replaces ${first.view.id}: ${first.cause}` : 'a replica is missing';
  const blockedBefore = pass.blocked.length;
  start(pass, number, reason);
  const isStartBlocked = pass.blocked.length > blockedBefore;
  if (isStartBlocked) makeRoom(pass, number, living);
}

/** Checks whether a slot's next instance waits for a dependency, its data or its node. If so, records the reason. */
function successorMustWait(pass: Pass, slot: number): boolean {
  return waitsForDependency(pass, slot) || waitsForData(pass, slot) || waitsForNode(pass, slot);
}

/** Stops the outdated instances whose published ports keep a dependency of their successor from starting. */
function freePorts(pass: Pass, slot: number, living: readonly Occupant[]): void {
  const { managed } = pass;
  if (managed.dependency()?.reason !== 'waiting_for_dependency') return;

  // If the new revision publishes no port, its default lets none stop. The outdated instance's default was 1.
  const extra = (managed.service.update?.max_unavailable ?? 1) > managed.update.max_unavailable ? 1 : 0;
  for (const { view } of living.filter(({ state }) => state === 'outdated')) {
    const starved = view.assignment && starvedDependency(managed, view.assignment.record);
    if (starved !== undefined && !waitsBeforeStop(pass, slot, view))
      stop(pass, view, `${starved} needs its port`, extra);
  }
}

/** Checks whether an instance stops now, without waiting until its successor is ready. */
function stopsBeforeSuccessor(pass: Pass, slot: number, { state, view }: Occupant, stopsFirst: boolean): boolean {
  // Its node was lost and has returned, but has not reported the instance yet.
  const awaitsReport = view.mayServe && !view.ready && !view.slow;
  if (awaitsReport) return false;
  if (state === 'outdated') return stopsFirst || !view.mayServe;
  if (state === 'unstartable') return true;
  return stopsFirst && (isMember(view) || mayMove(pass, slot));
}

/**
 * Checks whether an instance that serves must stay until its node has the new image, or has probed it; if so, records
 * the reason.
 */
function waitsBeforeStop({ blocked, managed }: Pass, slot: number, view: InstanceView): boolean {
  if (!view.mayServe || !mayEnd(view)) return false;
  const wait = pullWait(managed, view) ?? previousProbeWait(managed, view);
  if (wait) blocked.push({ slot, ...wait });
  return wait !== undefined;
}

/** Ends the instances of a slot that respond too slowly, if that makes room on a node for their successor. */
function makeRoom({ budget, managed }: Pass, slot: number, living: readonly Occupant[]): void {
  const { context, service } = managed;
  const slow = living.filter(({ view }) => view.slow && mayEnd(view) && !isLastWorking(budget, view));
  const assignments = slow.flatMap(({ view }) => view.assignment?.record ?? []);
  if (withoutAssignments(context.fleet(), assignments, () => hasRoom(managed, slot)))
    for (const { cause, view } of slow) endInstance(context, view, cause, drainSecondsOf(service));
}

/** Checks whether the instances of a slot must stop before their successor starts. */
function mustStopFirst(managed: ManagedService, living: readonly Occupant[]): boolean {
  if (living.some(({ view }) => sharesData(managed, view))) return true;
  if (managed.update.order === 'stop-first' && hasSoleWriter(managed.service)) return true;
  // An app that gets no calls may still work, and its successor has no calls to take over.
  const mayWorkUnseen = ({ state, view }: Occupant): boolean =>
    state === 'misplaced' && !view.mayServe && view.record.started === true;
  if (managed.service.update?.order === 'stop-first' && living.length > 0 && living.every(mayWorkUnseen)) return true;
  // A rebalance is never urgent, so it keeps the order of the service.
  if (managed.update.order === 'stop-first' && living.some(({ view }) => rebalanceOf(managed, view))) return true;
  const changesPlace = living.some(({ state }) => state === 'misplaced' || state === 'unstartable');
  return changesPlace ? managed.update.max_surge === 0 : managed.update.order === 'stop-first';
}

/**
 * Ends an instance if the disruption budget allows it. A member of a replicated service also waits for its turn, and is
 * reported as blocked if it must leave but is still needed.
 */
function stop(pass: Pass, view: InstanceView, reason: string, extraUnavailable = 0): void {
  const { blocked, budget, managed } = pass;
  if (view.unreported || !mayEnd(view) || isLastWorking(budget, view)) return;
  // The budget no longer counts it, but callers do until another action of this plan has marked it.
  if (view.node.health === 'lost' && view.record.state === 'ready') return;
  // `now` and `later` override the budget. Undefined leaves the decision to it.
  const turn = turnToStop(managed, view, pass.hasStoppedMember === true);
  if (turn === 'now' || (!turn && (view.failedWithNode || spendStop(budget, view, extraUnavailable)))) {
    pass.hasStoppedMember ||= isMember(view) && !view.failedWithNode;
    endInstance(managed.context, view, reason, drainOf(managed, { isDowntime: servesAlone(managed, view) }));
  } else if (isMember(view) && (view.node.intent === 'draining' || whyMemberEnds(managed, view) !== undefined))
    blocked.push({ slot: view.record.slot ?? 0, ...explain('member_needed', { instance: view.id }) });
}
