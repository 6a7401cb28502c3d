// Step 1 for a managed service: gives each of its instances a state, with the reason.
// Guarantees: pure; an instance in doubt counts as current, so that it is left alone.
import { hostPortsOf } from '#model/network/ports.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import type { Assignment, DriverName, Node, Service, ServiceInstance, ServiceRevision } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { haveFences, stopsInMs } from '#plan/nodes/disconnect.ts';
import { isInDoubt } from '#plan/nodes/node-health.ts';
import { lacksDriver, lacksImage, markedCopyOn, nodePolicyRefusal, remapRefusal } from '#plan/placement/filters.ts';
import { whyApart } from '#plan/placement/joins.ts';
import { lacksArchitecture } from '#model/nodes/architecture.ts';
import { excludes } from '#plan/placement/constraints.ts';
import { portPairsOf } from '#plan/placement/ports.ts';
import { concerns, slotName } from '#plan/volumes/move-record.ts';
import { tiesOf } from '#plan/volumes/placement.ts';
import type { BlockedSlot } from '#plan/core/cluster/status.ts';
import type { PolicyRefusal } from '#plan/grants/node-policy.ts';
import { appAddressOf } from '#plan/apps/services/assignments.ts';
import { revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import { hasReason, type InstanceView } from '#plan/apps/instances/instance-views.ts';
import { awaitsAbandonedCopy } from '#plan/volumes/copies.ts';
import { awaitsMadeDecision } from '#plan/volumes/database-ids.ts';
import { architecturesOf, isBound, type ManagedService, rebalanceOf } from './managed-service.ts';
import { evictionOf } from './eviction.ts';
import { bindingOf } from './last-nodes.ts';
import { sendersOf } from '#plan/images/sources.ts';
import { isMember, whyMemberAbsent, whyMemberEnds } from './members.ts';

/**
 * current: as desired, or left alone in doubt. outdated: an instance of another revision replaces it. misplaced: an
 * instance on another node replaces it. unstartable: it can never start on its node, and ends first. dead: its node is
 * failed, and it may be replaced.
 */
export type InstanceState = 'current' | 'outdated' | 'misplaced' | 'unstartable' | 'dead';

/** The result of `classifyInstance`. */
export interface Classified {
  state: InstanceState;
  /** Why another instance replaces it; empty if none does. */
  cause: string;
  /** What the operator should know about it. */
  blocked?: BlockedSlot;
}

const current: Classified = { state: 'current', cause: '' };

/** Decides whether an instance stays or is replaced, and why. */
export function classifyInstance(managed: ManagedService, view: InstanceView): Classified {
  if (view.staysAsIs) return current;
  const { entry: node, health, id } = view.node;
  if (view.failedWithNode && isBound(managed, view) && node) return staysWithFailedNode(managed, view);
  if (view.failedWithNode)
    return staysBound(managed, view, `${id} reboots`) ?? { state: 'dead', cause: `node ${id} is failed` };
  if (view.heldUntilMs !== undefined) return waitsForNode(managed, view, view.heldUntilMs);
  if (view.awaitsFence) return waitsForFence(managed, view);
  if (health === 'lost') return waitsUntilFailed(managed, view);
  if (isInDoubt(view.node) || !node) return current;
  const outdated = whyOutdated(managed, view, node.record) ?? whyMemberEnds(managed, view);
  if (outdated !== undefined) return { state: 'outdated', cause: outdated };
  return classifyPlace(managed, view, node.record);
}

// ---------------------------------------------------------------- its node is lost or failed

/** Keeps an instance that is pinned to a failed node, or has its data there, and reports what it waits for. */
function staysWithFailedNode(managed: ManagedService, view: InstanceView): Classified {
  const { id: instance, node, record } = view;
  const about = { instance, node: node.id };
  const slot = { service: record.service, slot: record.slot ?? 0 };
  const wait = whyMemberAbsent(managed, slot.slot, node.id) ?? managed.context.moves.waits.get(slotName(slot));
  if (wait && !record.pinned) return blocked(view, wait);
  return blocked(
    view,
    record.pinned ? explain('pinned', about) : explain('local_volume', { ...about, volume: volumeOf(managed, view) }),
  );
}

/** Keeps an instance on a lost node, because its service waits longer than the cluster does. */
function waitsForNode({ service }: ManagedService, view: InstanceView, untilMs: number): Classified {
  const afterS = service.disconnect?.replace_after_s ?? 0;
  return blocked(
    view,
    explain('node_lost', { instance: view.id, node: view.node.id, replace_after_s: afterS }),
    untilMs,
  );
}

/** Keeps a writer of shared storage on a failed node: until its fence has killed it, or else for an operator. */
function waitsForFence({ context }: ManagedService, view: InstanceView): Classified {
  const about = { instance: view.id, node: view.node.id };
  const assignment = view.assignment?.record;
  if (!assignment || !haveFences(context, [assignment])) return blocked(view, explain('not_fenced', about));
  const leftMs = stopsInMs(context, assignment);
  const fencedAtMs = Number.isFinite(leftMs) ? context.snapshot.nowMs + leftMs : undefined;
  return blocked(view, explain('waiting_for_fence', about), fencedAtMs);
}

function waitsUntilFailed({ context }: ManagedService, view: InstanceView): Classified {
  const { changesAtMs, id } = view.node;
  if (changesAtMs === undefined) return current;
  const { monotonicMs, nowMs } = context.snapshot;
  return blocked(view, explain('node_lost', { instance: view.id, node: id }), nowMs + changesAtMs - monotonicMs);
}

/** Returns the state `current`, with the reason why the instance stays and, if known, until when. */
function blocked(
  { record: { slot } }: InstanceView,
  reason: Omit<BlockedSlot, 'slot' | 'retryAt'>,
  retryAt?: number,
): Classified {
  return {
    ...current,
    blocked: { ...(slot !== undefined && { slot }), ...reason, ...(retryAt !== undefined && { retryAt }) },
  };
}

// ---------------------------------------------------------------- its revision

/** Returns why an instance must be replaced although it may stay on its node, or undefined if it is up to date. */
function whyOutdated(managed: ManagedService, view: InstanceView, node: Node): string | undefined {
  const { decision, service } = managed;
  const { assignment, mayServe, record, restored } = view;
  if (restored) return 'its record was deleted by hand';
  if (decision.isOutdated(record.revision, mayServe))
    return `the service should run revision ${decision.target.revision}`;
  if (assignment?.record.run?.secrets && assignment.record.stack !== service.stack)
    return 'it has the secrets of another stack';
  if (assignment)
    return fitsNode(assignment.record, record, service, node)
      ? undefined
      : 'mesh_mode or an address of its node changed';
  return specFor(managed, record.revision) ? undefined : 'its assignment and the record of its revision are missing';
}

/** Checks whether the addresses and the sidecar of an instance match its node and its service. */
function fitsNode(assignment: Assignment, instance: ServiceInstance, service: Service, node: Node): boolean {
  const mode = meshModeOf(service);
  const addr = appAddressOf({ node }, mode);
  if (instance.has_no_port && assignment.mesh.every_port) return false;
  return assignment.mesh.mode === mode && assignment.app?.addr === addr && instance.ip === node.ip;
}

function specFor(
  { context, decision, service }: ManagedService,
  revision: string | undefined,
): ServiceRevision['spec'] | undefined {
  if (revision === decision.revision) return revisionSpecOf(service);
  return revision === undefined
    ? undefined
    : context.snapshot.tables.revisions.get(service.name)?.get(revision)?.record.spec;
}

// ---------------------------------------------------------------- its place

/** Decides whether an instance can stay on its node. The first reason against that counts. */
function classifyPlace(managed: ManagedService, view: InstanceView, node: Node): Classified {
  const cause = whyNeverStarts(managed, view);
  if (cause !== undefined) return { state: 'unstartable', cause };

  if (managed.slotNodes) {
    const slotNode = managed.slotNodes.get(view.record.slot ?? -1) ?? view.node.id;
    return slotNode === view.node.id ? current : { state: 'misplaced', cause: `its slot belongs to node ${slotNode}` };
  }

  return (
    classifyUnfitNode(managed, view, node) ??
    classifyPlacement(managed, view, node) ??
    classifyRequestedMove(managed, view) ??
    classifyEviction(managed, view, node)
  );
}

/** Returns why an instance can never start with its assignment, although a successor on the same node could. */
function whyNeverStarts({ context }: ManagedService, view: InstanceView): string | undefined {
  const { tables } = context.snapshot;
  const assignment = view.assignment?.record;
  if (usesTakenPort(context, view)) return 'another process uses its port';
  if (awaitsAbandonedCopy(tables, view.record, assignment)) return 'it waits for data that no record expects';
  if (awaitsMadeDecision(tables, view.record, assignment)) return 'a user has decided about its database';
  return undefined;
}

/** Classifies an instance whose node lacks its driver, image or data, or refuses it. Otherwise returns undefined. */
function classifyUnfitNode(managed: ManagedService, view: InstanceView, node: Node): Classified | undefined {
  const { id } = view.node;
  const { reason_code: reasonCode, slot = 0 } = view.record;
  const run = view.assignment?.record.run;

  const driver = assignedDriver(view);
  if (!view.ready && run !== undefined && lacksDriver(node, driver))
    return leavesUnlessBound(managed, view, 'unstartable', `the agent of node ${id} does not run the driver ${driver}`);

  const setting = view.ready ? undefined : remapRefusal(node, run ?? {});
  if (setting !== undefined)
    return leavesUnlessBound(managed, view, 'unstartable', `userns-remap on node ${id} does not allow ${setting}`);

  if (reasonCode === 'image_missing') {
    const withoutImage = classifyMissingImage(managed, view, node);
    if (withoutImage) return withoutImage;
  }

  if (reasonCode === 'copy_marked') {
    const volume = markedCopyOn(node, { claims: managed.context.disks, run: run ?? {}, slot });
    if (volume !== undefined)
      return leavesUnlessBound(
        managed,
        view,
        'unstartable',
        `node ${id} has an outdated or incomplete copy of ${volume}`,
      );
  }

  const refusal = refusedRun(view, node);
  return (
    refusal && leavesUnlessBound(managed, view, 'unstartable', `the policy of node ${id} refuses ${refusal.value}`)
  );
}

/** Classifies an instance that the placer would not put on its node now. Otherwise returns undefined. */
function classifyPlacement(managed: ManagedService, view: InstanceView, node: Node): Classified | undefined {
  const { id } = view.node;
  const { pinned, revision, slot = 0 } = view.record;

  // The instance was placed before the node reported its architecture. If it serves, the node has an emulator.
  if (!view.mayServe && lacksArchitecture(node, architecturesOf(managed, revision)))
    return leavesUnlessBound(
      managed,
      view,
      'misplaced',
      `its image is not for ${node.arch}, the architecture of node ${id}`,
    );

  // An instance that was written by hand may run on any node.
  if (pinned !== true && excludes(managed.service.placement ?? {}, node))
    return leavesUnlessBound(managed, view, 'misplaced', `the placement of its service excludes node ${id}`);

  const subject = { service: managed.service.name, slot, run: view.assignment?.record.run };
  const cause = whyApart(managed.context, subject, id);
  return cause === undefined ? undefined : leavesUnlessBound(managed, view, 'misplaced', cause);
}

/** Classifies an instance that a drain or a rebalance moves. Otherwise returns undefined. */
function classifyRequestedMove(managed: ManagedService, view: InstanceView): Classified | undefined {
  const { id, intent } = view.node;
  if (intent === 'draining') {
    const cause = `node ${id} is draining`;
    if (isMember(view) && !view.record.pinned) return { state: 'misplaced', cause };
    return staysBound(managed, view, `${id} reboots`) ?? leavesUnlessBound(managed, view, 'misplaced', cause);
  }

  const step = rebalanceOf(managed, view);
  return step && leavesUnlessBound(managed, view, 'misplaced', `a rebalance moves it to node ${step.to}`);
}

/** Decides whether a problem of its node evicts an instance: now, later, or not at all. */
function classifyEviction(managed: ManagedService, view: InstanceView, node: Node): Classified {
  const eviction = evictionOf(managed, view, node);
  if (!eviction) return current;
  const { atMs, problem } = eviction;
  const { id } = view.node;

  const bound = staysBound(managed, view, `${id} ${problem}`);
  if (bound) return bound;
  if (atMs <= managed.context.snapshot.nowMs || isBound(managed, view))
    return leavesUnlessBound(managed, view, 'misplaced', `node ${id} ${problem}`);
  return blocked(view, explain('moves_soon', { instance: view.id, node: id, problem }), atMs);
}

/** Classifies an instance that waits for an image that no registry has; undefined if it may still arrive. */
function classifyMissingImage(managed: ManagedService, view: InstanceView, node: Node): Classified | undefined {
  const { tables } = managed.context.snapshot;
  const { image_digest: built, run = {} } = view.assignment?.record ?? {};
  // Its successor gets the result of the next build, also on the same node.
  if (run.build)
    return sendersOf(tables, built).length > 0 ? undefined : { state: 'unstartable', cause: 'no node has its image' };
  const isLacking = lacksImage(node, run, sendersOf(tables, run.image));
  return isLacking
    ? leavesUnlessBound(managed, view, 'unstartable', `node ${node.node_id} no longer has its image`)
    : undefined;
}

/**
 * Returns why the node's policy refuses an instance. It applies at each start: a unit stays until its agent refuses to
 * start it again.
 */
function refusedRun({ assignment, ready, record }: InstanceView, node: Node): PolicyRefusal | undefined {
  const mayRun = ready || (record.container_id !== undefined && record.reason_code !== 'policy_refused');
  return mayRun || !assignment ? undefined : nodePolicyRefusal(node, assignment.record);
}

/**
 * Classifies an instance that should leave its node as `state`. If it is pinned or has data there, it stays current
 * instead, and is reported as blocked unless a move of its data is under way.
 */
function leavesUnlessBound(
  managed: ManagedService,
  view: InstanceView,
  state: InstanceState,
  cause: string,
): Classified {
  if (!isBound(managed, view)) return { state, cause };
  const { moves } = managed.context;
  const slot = { service: managed.service.name, slot: view.record.slot ?? 0 };
  if (moves.underWay.some((move) => concerns(move, slot))) return current;
  const wait = moves.waits.get(slotName(slot));
  if (wait && !view.record.pinned) return blocked(view, wait);
  const volume = view.record.pinned ? undefined : volumeOf(managed, view);
  return blocked(view, explain('bound', { instance: view.id, node: view.node.id, problem: cause, volume }));
}

/**
 * Keeps an instance, in spite of a problem, on the node that its slot is bound to because it uses that machine, as with
 * a published port. Returns undefined if the slot has no such binding, or if data or a pin binds it too.
 */
function staysBound(managed: ManagedService, view: InstanceView, problem: string): Classified | undefined {
  const binding = bindingOf(managed, view.record.slot ?? -1);
  return binding?.node === view.node.id && !isBound(managed, view)
    ? blocked(view, explain('bound_to_node', { ...binding, problem }))
    : undefined;
}

/** Returns the first volume that binds an instance to its node. */
function volumeOf({ context }: ManagedService, { assignment }: InstanceView): string {
  return tiesOf(context, assignment?.record)[0] ?? '';
}

function assignedDriver({ assignment }: InstanceView): DriverName {
  return driverOfRun(assignment?.record.run ?? {});
}

/**
 * Checks whether another process uses a port allocated for the instance: its successor gets another one. A fixed port
 * can't change.
 */
function usesTakenPort({ snapshot }: PlanContext, view: InstanceView): boolean {
  if (view.ready || !hasReason(view.record, 'port_taken')) return false;
  const fixed = hostPortsOf(view.assignment?.record ?? {});
  const avoided = snapshot.memory.avoidedPorts.get(view.node.machine);
  const isAvoided = (port: number | undefined): boolean =>
    port !== undefined && !fixed.includes(port) && (avoided?.get(port) ?? 0) > snapshot.monotonicMs;
  return portPairsOf(view.record).some(({ app, mesh }) => isAvoided(app) || isAvoided(mesh));
}
