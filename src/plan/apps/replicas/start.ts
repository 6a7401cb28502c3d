// Starts the instances of a managed service, within the budget and on the most suitable nodes, and reports what they
// wait for.
import { driverOfRun } from '#model/core/drivers.ts';
import type { ServiceInstance } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { isExclusiveWriter } from '#plan/nodes/disconnect.ts';
import { timestamp } from '#model/core/time.ts';
import { claimedPortsOf } from '#model/network/ports.ts';
import { planAction } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { faultsOf, isUnfit } from '#plan/nodes/unfit.ts';
import { isAbsent, isFaulty, isPlaceable, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import { lackText, portUser } from '#plan/placement/explain.ts';
import { lacksImage, missingPort, refusingRule, unmetAffinity } from '#plan/placement/filters.ts';
import { lacksArchitecture } from '#model/nodes/architecture.ts';
import { unmetConstraint } from '#plan/placement/constraints.ts';
import { type NodeUse, withoutAssignments } from '#plan/placement/node-usage.ts';
import { Placer } from '#plan/placement/placer.ts';
import type { PlacementRequest } from '#plan/placement/request.ts';
import { dataHomeOf, hasWritableVolumes, mayWrite, whyNoNodeForData, volumeWrites } from '#plan/volumes/placement.ts';
import { holdOn } from '#plan/volumes/holds.ts';
import { disksOf } from '#plan/volumes/pools.ts';
import { concerns } from '#plan/volumes/move-record.ts';
import { type Home, joinedHomeOf } from '#plan/placement/joins.ts';
import type { BlockedSlot } from '#plan/core/cluster/status.ts';
import {
  managedAssignment,
  type OwnPorts,
  startingOn,
  takePorts,
  withLocalPorts,
} from '#plan/apps/services/assignments.ts';
import type { Budget } from './budget.ts';
import { deletionOf } from '#plan/apps/services/ending.ts';
import { exists, type InstanceView, newInstanceId } from '#plan/apps/instances/instance-views.ts';
import { expectingCopies } from '#plan/volumes/copies.ts';
import { type Binding, bindingOf } from './last-nodes.ts';
import { architecturesOf, drainedByMs, isBound, type ManagedService, requestFor } from './managed-service.ts';
import { isSeed, memberWait, oldCopyWait, whyMemberAbsent } from './members.ts';
import { probeOfNew } from './verify.ts';

/** One pass over a managed service. */
export interface Pass {
  managed: ManagedService;
  budget: Budget;
  blocked: BlockedSlot[];
  /** Ended instances whose records the start of their successors deletes. */
  deletedBySuccessor: Set<InstanceView>;
  /** Why the next instance must wait until others have ended. */
  waitsForEnd: string | undefined;
  /** An instance with a replicated volume stops in this pass. */
  hasStoppedMember?: boolean;
}

/** Previous instances of the slot in which an instance starts. */
interface Previous {
  /** They may still run, but must end. */
  ending: InstanceView[];
  gone: InstanceView[];
  /** An instance that was placed by hand: its successor stays on its node. */
  pinned: InstanceView | undefined;
}

/** Starts an instance in a slot, or reports what it waits for. */
export function start(pass: Pass, slot: number, reason: string): void {
  const { managed } = pass;
  const previous = previousOf(managed, slot);
  if (previous.pinned?.gone) pass.deletedBySuccessor.add(previous.pinned);
  keepPlace(pass, slot);
  if (waitsForBudget(pass) || waitsForDependency(pass, slot)) return;
  const wait = memberWait(managed, slot);
  if (wait) return void pass.blocked.push({ slot, ...wait });
  const requiredNode = homeFor(managed, slot);
  if (lacksRecord(pass, slot, requiredNode) || waitsForPrevious(pass, slot, previous)) return;
  const place = findPlace(pass, slot, previous, requiredNode);
  if (!place) return;
  const { run } = managed.decision.target.spec;
  const hold = holdOn(managed.context, { service: managed.service.name, slot, run, node_id: place.use.view.id });
  const obstacle = hold?.reason ?? oldCopyWait(managed, slot, place.use.view.id);
  if (obstacle) return void pass.blocked.push({ slot, ...obstacle });
  managed.context.fleet().count(place.use.view.id, managed.service.name, managed.decision.target.spec.resources, 1);
  managed.context.quotas.add({ service: managed.service, slot, resources: managed.decision.target.spec.resources });
  managed.context.sizes.add(managed.decision.target);
  pass.budget.starts--;
  for (const view of previous.gone) pass.deletedBySuccessor.add(view);
  create(managed, slot, place, previous, reason);
}

/** Keeps the records of instances that a hold has stopped, and so their room on the node, for their successor. */
export function keepPlace({ deletedBySuccessor, managed }: Pass, slot: number): void {
  for (const view of previousOf(managed, slot).gone)
    if (view.record.held && view.node.health === 'alive') deletedBySuccessor.add(view);
}

function previousOf({ parts }: ManagedService, slot: number): Previous {
  const previous = parts.instances.filter((view) => view.record.slot === slot);
  return {
    ending: previous.filter((view) => view.isEnding && !view.gone && !view.staysAsIs),
    gone: previous.filter((view) => view.gone && !view.staysAsIs),
    pinned: previous.find((view) => !view.failedWithNode && view.record.pinned && view.node.entry),
  };
}

// ---------------------------------------------------------------- what it waits for

function waitsForBudget(pass: Pass): boolean {
  if (pass.budget.starts > 0) return false;
  const { max_surge: surge } = pass.managed.update;
  pass.waitsForEnd ??= `update.max_surge limits extra instances to ${surge}`;
  return true;
}

/**
 * Checks whether `after`, a missing grant, a quota or the size of the service blocks the start of a slot; if so,
 * records the reason.
 */
export function waitsForDependency({ blocked, managed }: Pass, slot: number): boolean {
  const { context, decision, service } = managed;
  const dependency =
    managed.dependency() ??
    context.quotas.wait({ service, slot, resources: decision.target.spec.resources }) ??
    context.sizes.wait(decision.target);
  if (dependency) blocked.push({ slot, ...dependency });
  return dependency !== undefined;
}

/** Returns where the instance must run because of its volumes, or of `run.join`. */
function homeFor({ context, decision, parts, service, slotNodes }: ManagedService, slot: number): Home | undefined {
  // Each instance of a global service uses the volumes of its own node.
  if (slotNodes) return undefined;
  const { run } = decision.target.spec;
  const previous = parts.instances.find(
    (view) => view.record.slot === slot && isPlaceable(view.node) && !view.record.held,
  );
  // An instance without an assignment is assumed to use the same volumes.
  const place = previous && { node: previous.node.id, run: previous.assignment?.record.run ?? run };
  const subject = { service: service.name, slot, run };
  return joinedHomeOf(context, subject, dataHomeOf(context, subject, place));
}

/**
 * Checks whether the next instance of a slot must wait for its data: no node has all of it, or the node that has it has
 * no room. If so, records the reason.
 */
export function waitsForData(pass: Pass, slot: number): boolean {
  const { blocked, managed } = pass;
  const home = homeFor(managed, slot);
  const noNodeReason = whyNoNodeForData(home);
  if (noNodeReason) blocked.push({ slot, ...noNodeReason });
  const tie = tieOf(home, undefined);
  // On the node of the instance that ends, its room becomes free.
  const hasInstanceThere = managed.parts.instances.some(
    ({ gone, node, record }) => record.slot === slot && !gone && node.id === tie?.node,
  );
  return (
    noNodeReason !== undefined || (tie !== undefined && !hasInstanceThere && chooseNode(pass, slot, tie) === undefined)
  );
}

/**
 * Checks whether a slot's successor might not start on the present node, and no other node can take it; if so, records
 * why.
 */
export function waitsForNode(pass: Pass, slot: number): boolean {
  const { managed } = pass;
  const { context, decision, parts, service } = managed;
  const { revision, spec } = decision.target;
  const binding = bindingOf(managed, slot);
  if (binding && !tieOf(homeFor(managed, slot), undefined)) return waitsForBoundNode(pass, slot, binding);
  const isOnUnsuitableNode = ({ mayServe, node: { entry, id }, record }: InstanceView): boolean => {
    if (record.slot !== slot || !entry) return false;
    const node = entry.record;
    if (lacksImage(node, spec.run) || lacksArchitecture(node, architecturesOf(managed, revision))) return true;
    if (unmetConstraint(service.placement, node)?.problem !== undefined) return true;
    const use = context.affinitiesOf(service).length > 0 ? context.fleet().use(id) : undefined;
    if (
      use &&
      unmetAffinity(
        use,
        requestFor(managed, slot, {
          isTied: tieOf(homeFor(managed, slot), undefined) !== undefined || record.pinned === true,
        }),
      )
    )
      return true;
    // A fault with `closes` keeps new instances off the node.
    return mayServe && faultsOf(node, driverOfRun(spec.run)).some(({ closes }) => closes);
  };
  if (!parts.instances.some(isOnUnsuitableNode)) return false;
  const tie = tieOf(homeFor(managed, slot), undefined);
  return (tie !== undefined || !hasRoom(managed, slot)) && chooseNode(pass, slot, tie) === undefined;
}

/**
 * Checks whether the successor of a bound slot would not fit on its node, even after the slot's instances end; if so,
 * records why.
 */
function waitsForBoundNode({ blocked, managed }: Pass, slot: number, binding: Binding): boolean {
  const { context, parts } = managed;
  const own = parts.instances.flatMap(({ assignment, record }) => (record.slot === slot && assignment?.record) || []);
  const reason = withoutAssignments(context.fleet(), own, () =>
    getsPortSoon(managed, slot, binding) ? undefined : whyNotOnBoundNode(managed, slot, binding),
  );
  if (reason) blocked.push({ slot, ...reason });
  return reason !== undefined;
}

/**
 * Checks whether a port that the slot lacks on its node is about to become free: the service that uses it no longer
 * requests it. Two services that swap ports must not both wait.
 */
function getsPortSoon(managed: ManagedService, slot: number, { node }: Binding): boolean {
  const { context } = managed;
  const use = context.fleet().use(node);
  const missing = use && missingPort(use, requestFor(managed, slot));
  const user = missing && portUser(context, use, missing);
  return (
    user !== undefined &&
    !claimedPortsOf(context.snapshot.tables.services.get(user.service)?.record ?? {}).includes(missing?.port ?? 0)
  );
}

/**
 * Returns why the next instance of a slot does not fit on the node to which the slot is bound; undefined if it fits.
 */
function whyNotOnBoundNode(managed: ManagedService, slot: number, binding: Binding): Explained | undefined {
  const { context } = managed;
  const request = returningRequest(managed, slot, binding.node);
  const use = context.fleet().use(binding.node);
  if (!use)
    return explain('bound_to_node', {
      ...binding,
      problem: `${binding.node} ${whyNotPlaceable(context.nodes.get(binding.node))}`,
    });
  const filter = new Placer({ ...context.fleet(), uses: [use] }, request).refusals(request).get(binding.node);
  return filter && explain('bound_to_node', { ...binding, problem: lackText(context, filter, use, request) });
}

/**
 * Checks whether a slot can't start because no node has its data, or the record of its revision is unreadable. If so,
 * records the reason.
 */
function lacksRecord({ blocked, managed }: Pass, slot: number, home: Home | undefined): boolean {
  const { context, decision, service } = managed;
  const noNodeReason = whyNoNodeForData(home);
  if (noNodeReason) blocked.push({ slot, ...noNodeReason });
  else if (decision.unreadable !== undefined) {
    const key = context.key('revision', service.name, decision.unreadable);
    const problem =
      'is invalid or missing, so this revision cannot start (fix the record, or roll out another revision)';
    blocked.push({ slot, ...explain('invalid_record', { key, problem }) });
  } else return false;
  return true;
}

/** Checks whether an instance of the slot must end first: it uses the same data, or the service requests this order. */
function waitsForPrevious(pass: Pass, slot: number, { ending }: Previous): boolean {
  const { blocked, managed } = pass;
  const rival = managed.parts.instances.find((view) => view.record.slot === slot && sharesData(managed, view));
  if (!rival && !(managed.update.order === 'stop-first' && ending.some(exists))) return false;
  pass.waitsForEnd ??= rival ? 'both use the same data' : 'update.order is stop-first';
  if (rival?.stranded) {
    const problem = `${rival.id} may still write to its volume: the engine of node ${rival.node.id} does not respond`;
    blocked.push({ slot, ...explain('engine_unreachable', { problem }) });
  }
  return true;
}

/** Checks whether an instance may use the data that its successor needs: the two must never run at the same time. */
export function sharesData(managed: ManagedService, view: InstanceView): boolean {
  const { run } = managed.decision.target.spec;
  if (view.gone || view.failedWithNode) return false;
  if (isExclusiveWriter(view.assignment?.record)) return true;
  // If the operator has released the data, an engine that does not respond delays nothing.
  if (view.stranded && !isBound(managed, view)) return false;
  // An instance without an assignment is assumed to use the same volumes.
  const instanceRun = view.assignment?.record.run ?? run;
  // The volumes of its image are unknown until its agent has reported a container.
  return (
    mayWrite(run) &&
    (view.record.container_id === undefined ? mayWrite(instanceRun) : hasWritableVolumes(view.record, instanceRun))
  );
}

/** A normal drain ends within this time. */
const reportDrainAfterMs = 10_000;

/** Reports in the status that the next instance has waited long for draining ones. */
export function reportDrain({ blocked, managed, waitsForEnd }: Pass): void {
  const { context, entry, parts } = managed;
  const draining = parts.instances.filter((view) => view.isEnding && exists(view));
  const untilMs = drainedByMs(parts, context.snapshot.nowMs);
  if (waitsForEnd === undefined || draining.length === 0 || untilMs === 0) return;
  const drainS = Math.max(...draining.map(({ assignment }) => assignment?.record.drain_s ?? 0));
  const reportMs = untilMs - 1000 * drainS + reportDrainAfterMs;
  const instances = draining.map(({ id }) => id);
  const reason = explain('waiting_for_drain', { instances, problem: waitsForEnd, until: timestamp(untilMs) });
  if (context.snapshot.nowMs >= reportMs) blocked.push(reason);
  else context.blocked.push({ key: entry.key, ...reason, retryAt: reportMs });
}

// ---------------------------------------------------------------- placement

interface Place {
  use: NodeUse;
  ports: OwnPorts;
}

/**
 * Finds a node with room, and takes ports there. It tries the node that a rebalance or the slot's data prefers, then a
 * return to its cordoned or draining node, then the usual placement. The successor of an ended instance may reuse the
 * resources and ports of that one.
 */
function findPlace(pass: Pass, slot: number, { gone, pinned }: Previous, home: Home | undefined): Place | undefined {
  const { context, decision, service } = pass.managed;
  const assignments = gone.flatMap(({ assignment }) => assignment?.record ?? []);
  return withoutAssignments(context.fleet(), assignments, () => {
    const requiredNode: Tie | undefined = tieOf(home, pinned) ?? bindingOf(pass.managed, slot);
    const step = context.rebalancing.get(service.name);
    const preferred = step?.slot === slot ? step.to : home && 'isOptional' in home ? home.node : undefined;
    const onPreferredNode =
      preferred === undefined || requiredNode ? undefined : placeNear(pass.managed, slot, preferred);
    const use =
      onPreferredNode ?? placeAgain(pass.managed, slot, requiredNode, gone) ?? chooseNode(pass, slot, requiredNode);
    const ports = use && takePorts(use, service, decision.target.spec);
    return use && ports && { use, ports };
  });
}

/**
 * The only possible node of an instance, and the volume, the joined service or the use of the machine that binds the
 * slot to it.
 */
interface Tie {
  node: string;
  volume?: string;
  joins?: string;
  use?: string;
}

function tieOf(home: Home | undefined, pinned: InstanceView | undefined): Tie | undefined {
  if (pinned) return { node: pinned.node.id };
  return home && 'node' in home && !home.isOptional ? home : undefined;
}

function placeNear(managed: ManagedService, slot: number, node: string): NodeUse | undefined {
  if (isUnfit(managed.context.nodes.get(node).entry?.record ?? {})) return undefined;
  const placed = managed.placer().place(requestFor(managed, slot, { boundTo: node }));
  return placed.ok ? placed.use : undefined;
}

/**
 * Returns the cordoned or draining node to which a slot returns because it would have kept running there: after a hold,
 * during a move, if it is bound to the node, and if its app wrote its first data when the drain stopped it, as Redis
 * does.
 */
function placeAgain(
  managed: ManagedService,
  slot: number,
  tie: Tie | undefined,
  gone: readonly InstanceView[],
): NodeUse | undefined {
  const { createRevision: boundAt = 0 } =
    managed.context.snapshot.tables.volumes.get(managed.service.name)?.get(String(slot)) ?? {};
  const isMoving = managed.context.moves.underWay.some((move) =>
    concerns(move, { service: managed.service.name, slot }),
  );
  const returns = ({ entry, record }: InstanceView): boolean =>
    isMoving || (record.held ?? (!!record.written_volumes && entry.createRevision < boundAt));
  if (!tie || managed.context.nodes.get(tie.node).intent === 'active') return undefined;
  if (tie.use === undefined && !gone.some((view) => view.node.id === tie.node && returns(view))) return undefined;
  const request = returningRequest(managed, slot, tie.node);
  const placed = new Placer(managed.context.fleet(), request, new Map()).place(request);
  return placed.ok ? placed.use : undefined;
}

function returningRequest(managed: ManagedService, slot: number, node: string): PlacementRequest {
  return { ...requestFor(managed, slot, { boundTo: node, isTied: true }), ignoresIntent: true };
}

/**
 * Chooses the node for the next instance of a slot. If there is none, records why, unless an ending instance will make
 * room.
 */
function chooseNode(pass: Pass, slot: number, tie?: Tie): NodeUse | undefined {
  const { blocked, budget, managed } = pass;
  const { context, parts, update } = managed;
  // If other instances are starting or ending, the placer may wait for a better node. It then returns no reason.
  const isPatient = budget.starts < update.max_surge || parts.instances.some((view) => view.isEnding || view.gone);
  const request = requestFor(managed, slot, { boundTo: tie?.node, isTied: tie !== undefined, isPatient });
  const placed = managed.placer().place(request);
  if (placed.ok) return placed.use;
  if (!placed.reason || (managed.overlap > 0 && budget.starts <= managed.overlap)) {
    pass.waitsForEnd ??= placed.reason ? 'no node has room before that' : 'this spreads the replicas better';
    return undefined;
  }
  const reason = whyNotThere(managed, request, tie) ?? placed.reason;
  const retryAt = placed.lacksPorts ? portsFreeAt(context) : undefined;
  blocked.push({ slot, ...reason, ...(retryAt !== undefined && { retryAt }) });
  return undefined;
}

/** Returns why an instance can't start on the one node that it must run on; undefined if it may run on several. */
function whyNotThere(managed: ManagedService, request: PlacementRequest, tie: Tie | undefined): Explained | undefined {
  const node = managed.slotNodes?.get(request.slot);
  if (node !== undefined) return explain('node_unfit', { node, problem: describeLack(managed, node, request) });
  if (tie?.use !== undefined) return whyNotOnBoundNode(managed, request.slot, { node: tie.node, use: tie.use });
  const absent = tie && whyMemberAbsent(managed, request.slot, tie.node);
  if (absent) return absent;
  const isFailed = tie !== undefined && managed.context.nodes.get(tie.node).health === 'failed';
  const dataMoveWait = isFailed ? managed.context.moves.waits.get(tie.volume ?? '') : undefined;
  if (dataMoveWait) return dataMoveWait;
  if (isFailed && tie.volume !== undefined && !managed.context.nodes.get(tie.node).entry) {
    const slots = [...new Set([tie.volume, ...managed.context.sharedVolumes().dataAt(request, tie.node)])];
    return explain('data_on_deleted_node', { volume: tie.volume, node: tie.node, slots });
  }
  if (!tie) return undefined;
  const tiedNode = managed.context.nodes.get(tie.node);
  const faulty = isAbsent(tiedNode) || isFaulty(tiedNode, request.driver) ? tie.node : undefined;
  const use = managed.context.fleet().use(tie.node);
  const rule = use && refusingRule(request, new Map([[managed.placer().refusals(request).get(tie.node), [use]]]));
  return explain('no_node', { ...tie, lacks: [describeLack(managed, tie.node, request)], faulty, rule });
}

/** Describes what an instance lacks on its only possible node. */
function describeLack(managed: ManagedService, node: string, request: PlacementRequest): string {
  const { context } = managed;
  const use = context.fleet().use(node);
  const filter = managed.placer().refusals(request).get(node);
  return use && filter
    ? lackText(context, filter, use, request)
    : `${node} ${whyNotPlaceable(context.nodes.get(node))}`;
}

/** Checks whether another node has room for the instance of a slot that stops first; if not, reports the reason. */
export function mayMove(pass: Pass, slot: number): boolean {
  return hasRoom(pass.managed, slot) || chooseNode(pass, slot) !== undefined;
}

/** Checks whether a node has room for another instance now. */
export function hasRoom(managed: ManagedService, slot: number): boolean {
  return [...managed.placer().refusals(requestFor(managed, slot)).values()].includes(undefined);
}

/** Returns the nodes that can take the next instance of a slot, once the slot's present instances have ended. */
export function nodesForSuccessor(managed: ManagedService, slot: number): string[] {
  const { context, parts } = managed;
  const tie: Tie | undefined =
    tieOf(homeFor(managed, slot), previousOf(managed, slot).pinned) ?? bindingOf(managed, slot);
  const request =
    tie?.use === undefined
      ? requestFor(managed, slot, { boundTo: tie?.node, isTied: tie !== undefined })
      : returningRequest(managed, slot, tie.node);
  const own = parts.instances.flatMap(({ assignment, record }) => (record.slot === slot && assignment?.record) || []);

  const refusals = withoutAssignments(context.fleet(), own, () =>
    new Placer(context.fleet(), request).refusals(request),
  );
  return [...refusals].flatMap(([node, filter]) => (filter === undefined ? node : []));
}

/** Returns when the first avoided port may be allocated again. */
function portsFreeAt({ snapshot }: PlanContext): number | undefined {
  const { memory, monotonicMs, nowMs } = snapshot;
  const untilMs = [...memory.avoidedPorts.values()]
    .flatMap((ports) => [...ports.values()])
    .filter((ms) => ms > monotonicMs);
  return untilMs.length === 0 ? undefined : nowMs + Math.min(...untilMs) - monotonicMs;
}

// ---------------------------------------------------------------- records

/** Plans a new instance in a slot: its record, its assignment, its volumes, and the deletion of those that are gone. */
function create(
  managed: ManagedService,
  slot: number,
  { ports, use }: Place,
  { gone, pinned }: Previous,
  reason: string,
): void {
  const { context, decision, service } = managed;
  const { target } = decision;
  const instance: ServiceInstance = {
    instance_id: newInstanceId(context, service.name, slot, target.revision),
    ...startingOn(use, ports, service, context.snapshot.nowMs),
    slot,
    revision: target.revision,
    desired: 'running',
    ...(pinned && { pinned: true }),
  };
  const assignment = expectingCopies(context.snapshot.tables, managedAssignment(use, target, instance));
  if (isSeed(managed, slot)) assignment.is_seed = true;
  const verify = probeOfNew(managed, assignment);
  if (verify) assignment.verify = verify;
  if (assignment.run?.volumes?.length || context.joinedWith(service.name).length > 0)
    context.sharedVolumes().add(assignment);
  context.disks.add(use.view.id, disksOf(assignment.run, slot));
  const key = context.key('instance', service.name, instance.instance_id);
  const assignmentKey = context.key('assignment', use.view.id, service.name, instance.instance_id);
  planAction(context, 'instance_create', key, `${reason}; placed on ${use.view.id}`, [
    ...gone.flatMap(deletionOf),
    { key, record: withLocalPorts(instance, assignment), expect: 0 },
    { key: assignmentKey, record: assignment, expect: 0 },
    ...volumeWrites(context, assignment),
  ]);
}
