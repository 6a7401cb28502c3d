// The instances of one service, with the state that follows from their records, their nodes and the clock.
// Guarantees: an instance with a broken record or assignment is marked, so that no decision depends on the other half
// alone.
import { desiredOf } from '#model/apps/defaults.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Entry, InvalidRecord } from '#model/store/entry.ts';
import type { Assignment, Node, Service, ServiceInstance } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { awaitsFence, heldUntilMs } from '#plan/nodes/disconnect.ts';
import { lacksEngine } from '#plan/nodes/unfit.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { isSlow } from '#plan/core/observed-instance.ts';

/** An instance with its assignment and its node, and what follows from them. */
export interface InstanceView {
  id: string;
  entry: Entry<ServiceInstance>;
  record: ServiceInstance;
  assignment: Entry<Assignment> | undefined;
  node: NodeView;
  /** Its assignment is broken, or its adoption is not written yet: the instance stays as it is. */
  staysAsIs: boolean;
  /** The controller or the operator has requested its end. */
  isEnding: boolean;
  gone: boolean;
  /** Its node is failed, and its service no longer waits for the node. */
  failedWithNode: boolean;
  /** It has ended, or its drain ended long ago, but the engine of its node does not respond and can't remove it. */
  stranded: boolean;
  /** Until when its service waits for its failed node (wall clock, ms). */
  heldUntilMs: number | undefined;
  /** Its node is failed, but it may still write to shared storage there. */
  awaitsFence: boolean;
  /** Ready, or completed: both are what its service requests. */
  ready: boolean;
  /** Ready for at least min_ready_s, or completed. */
  available: boolean;
  /**
   * Ready, or perhaps ready: it is slow, or its lost node has returned, and the agent has not reported the instance
   * yet.
   */
  mayServe: boolean;
  /** Its app answers health checks too slowly, but callers use it while no instance is ready. */
  slow: boolean;
  /** An operator deleted its record, and the controller restored it: a successor replaces it. */
  restored: boolean;
  /** It was restored, and its agent has not reported it yet. */
  unreported: boolean;
}

/** All records of the instances of one service, broken ones included. */
export interface ServiceParts {
  name: string;
  instances: InstanceView[];
  /** Assignments without an instance record. */
  orphans: Entry<Assignment>[];
  /** Instances whose own record is broken. */
  broken: InvalidRecord[];
}

/**
 * Returns the instances and assignments of a service. `minReadyMs`: how long an instance must be ready to count as
 * available.
 */
export function servicePartsOf(context: PlanContext, name: string, minReadyMs: number): ServiceParts {
  const { tables } = context.snapshot;
  const invalid = context.invalid.partsOf.get(name) ?? [];
  const instanceEntries = tables.instances.get(name);
  const assignments = tables.assignments.get(name);
  const instances: InstanceView[] = [];
  const shared = { assigned: assignments, invalid, minReadyMs, service: tables.services.get(name)?.record };
  for (const id of instanceEntries ? [...instanceEntries.keys()].sort() : []) {
    const entry = instanceEntries?.get(id);
    if (entry) instances.push(viewInstance(context, entry, shared));
  }
  const broken = invalid.filter((record) => record.kind === 'instance');
  const orphans: Entry<Assignment>[] = [];
  const withAssignment = instances.filter((view) => view.assignment);
  if (assignments && withAssignment.length < assignments.size) {
    const usedAssignments = new Set(withAssignment.map((view) => view.assignment));
    const unreadable = new Set(broken.map((record) => record.ids['instance_id']));
    for (const key of [...assignments.keys()].sort()) {
      const entry = assignments.get(key);
      if (entry && !usedAssignments.has(entry) && !unreadable.has(entry.record.instance_id)) orphans.push(entry);
    }
  }
  return { name, instances, orphans, broken };
}

/** What the views of all instances of a service read. */
interface Shared {
  service: Service | undefined;
  assigned: ReadonlyMap<string, Entry<Assignment>> | undefined;
  invalid: readonly InvalidRecord[];
  minReadyMs: number;
}

/** Returns an instance with what follows from its node and its assignment, such as whether it is ready or may serve. */
function viewInstance(
  context: PlanContext,
  entry: Entry<ServiceInstance>,
  { assigned, invalid, minReadyMs, service }: Shared,
): InstanceView {
  const { record } = entry;
  const { memory, monotonicMs } = context.snapshot;
  const key = assignmentKeyOf(context, entry);
  const node = context.nodes.get(record.node_id);
  const heldUntil = heldUntilMs(service, node, context);
  const assignment = assigned?.get(key);
  const mayStillWrite = assignment !== undefined && awaitsFence(context, record, assignment.record);
  const failedWithNode = node.health === 'failed' && heldUntil === undefined && !mayStillWrite;
  const completed = record.state === 'completed' && !failedWithNode;
  const ready = completed || isReady(record, node);
  const slow = isSlow(record);
  const restored = assignment?.record.restored_at !== undefined;
  const isSteady = minReadyMs === 0 || monotonicMs - (memory.readySinceMs.get(entry.key) ?? monotonicMs) >= minReadyMs;
  return {
    id: record.instance_id,
    entry,
    record,
    assignment,
    node,
    staysAsIs: invalid.some((broken) => broken.key === key),
    isEnding: desiredOf(record) !== 'running',
    restored,
    unreported: restored && !failedWithNode && record.state === 'starting' && record.last_heartbeat === undefined,
    gone: record.state === 'gone',
    failedWithNode,
    stranded: isStranded(context.snapshot, node.entry?.record, assignment?.record, record),
    heldUntilMs: heldUntil,
    awaitsFence: mayStillWrite,
    ready,
    available: completed || (ready && isSteady),
    mayServe: ready || (node.health === 'alive' && (slow || hasReason(record, 'node_lost'))),
    slow,
  };
}

/** Time that an agent may need after a drain, to stop and remove the app. */
const strandedAfterMs = 60_000;

/**
 * Checks whether a draining instance does not run or is long past its drain, on a node that lacks the engine to remove
 * it.
 */
export function isStranded(
  { nowMs }: { nowMs: number },
  node: Node | undefined,
  assignment: Assignment | undefined,
  record: ServiceInstance,
): boolean {
  const { drain_deadline: deadline, run } = assignment ?? {};
  if (deadline === undefined || !run || !node || !lacksEngine(node, driverOfRun(run))) return false;
  return hasReason(record, 'engine_lost') || nowMs > (parseTimestamp(deadline) ?? nowMs) + strandedAfterMs;
}

/** Checks whether an instance accepts calls, according to the records. */
export function isReady(record: ServiceInstance, node: NodeView): boolean {
  return record.state === 'ready' && node.health !== 'lost' && node.health !== 'failed';
}

const assignmentKeys = new WeakMap<Entry<ServiceInstance>, string>();

/** Returns the key of an instance's assignment, built once per entry. */
function assignmentKeyOf(context: PlanContext, entry: Entry<ServiceInstance>): string {
  let key = assignmentKeys.get(entry);
  if (key === undefined) {
    key = context.key('assignment', entry.record.node_id, entry.record.service, entry.record.instance_id);
    assignmentKeys.set(entry, key);
  }
  return key;
}

/** Checks whether the instance may still run, and its agent will report its end. */
export function exists(view: InstanceView): boolean {
  return !view.gone && !view.failedWithNode && !view.stranded;
}

export function hasReason({ reason_code }: Pick<ServiceInstance, 'reason_code'>, code: string): boolean {
  return reason_code === code;
}

/** Returns an id that no instance of the service has: `{service}-{slot}-{6 hex digits}`, shortened to a DNS label. */
export function newInstanceId(context: PlanContext, service: string, slot: number, revision: string): string {
  const taken = context.snapshot.tables.instances.get(service);
  for (let attempt = 0; ; attempt++) {
    const digest = sha256Hex(`${context.snapshot.nonce}/${service}/${slot}/${revision}/${attempt}`).slice(0, 6);
    const tail = `-${slot}-${digest}`;
    const id = idWith(service, tail);
    const key = context.key('instance', service, id);
    if (!taken?.has(id) && !context.snapshot.tables.invalid.has(key)) return id;
  }
}

function idWith(service: string, tail: string): string {
  return `${service.slice(0, 63 - tail.length).replace(/(?<!-)-+$/, '')}${tail}`;
}

/** Checks whether `newInstanceId` can give this id to the service. */
export function isInstanceIdOf(service: string, id: string): boolean {
  return id === idWith(service, /-\d+-[0-9a-f]{6}$/.exec(id)?.[0] ?? '-');
}
