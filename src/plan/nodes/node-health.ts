// The health of each node.
// Guarantees: a node is lost only if this leader has seen that its liveness is absent, and two lease times have passed
// since the leader took over. If too many nodes are lost at once, none counts as lost, and `massLoss` is set. A node
// with a broken Node or liveness record is unknown, never lost.
import { intentOf, nodeStateOf, type Timings } from '#model/nodes/defaults.ts';
import type { DriverName, Node } from '#model/core/generated.ts';
import type { InvalidIndex } from '#plan/core/cluster/invalid-records.ts';
import type { NodeView, NodeViews } from '#plan/core/cluster/node-view.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { faultsOf } from './unfit.ts';

type HealthFacts = Pick<ClusterSnapshot, 'memory' | 'monotonicMs' | 'tables'>;

/**
 * Returns the health of all nodes, and whether so many are lost that nothing may move. During such a mass loss, lost
 * nodes count as `doubt`; otherwise a lost node becomes `failed` after its grace period.
 */
export function viewNodes(snapshot: HealthFacts, invalid: InvalidIndex, timings: Timings): NodeViews {
  const views = new Map<string, NodeView>();
  for (const id of [...snapshot.tables.nodes.keys()].sort()) views.set(id, viewNode(snapshot, invalid, timings, id));
  const known = [...views.values()];
  const lost = known.filter((node) => node.health === 'lost');
  const inService = known.filter((node) => node.state === 'active' || node.state === 'draining').length;
  const massLoss = lost.length > Math.max(2, inService / 4);
  for (const node of lost) {
    if (massLoss) {
      node.health = 'doubt';
      delete node.changesAtMs;
    } else if ((node.changesAtMs ?? 0) <= snapshot.monotonicMs) node.health = 'failed';
  }
  const get = (id: string): NodeView => {
    const found = views.get(id);
    if (found) return found;
    const created = viewNode(snapshot, invalid, timings, id);
    views.set(id, created);
    return created;
  };
  return { get, known, massLoss, lostCount: lost.length };
}

/**
 * Returns a node with its health, which follows from its record, its liveness key, and how long that has been absent.
 */
function viewNode(snapshot: HealthFacts, invalid: InvalidIndex, timings: Timings, id: string): NodeView {
  const entry = snapshot.tables.nodes.get(id);
  const liveness = snapshot.tables.liveness.get(id);
  const node = entry?.record;
  const { intent, state } = stateAndIntentOf(node);
  const machine = machineOf(snapshot.tables, id);
  const view: NodeView = {
    id,
    entry,
    health: 'alive',
    state,
    intent,
    machine,
    livenessRevision: liveness?.modRevision ?? 0,
  };
  if (invalid.nodes.has(id) || invalid.liveness.has(id)) view.health = 'unknown';
  else if (liveness) view.health = entry ? 'alive' : 'doubt';
  else evaluateAbsent(snapshot, invalid, timings, view);
  const sinceMs = liveness ? undefined : snapshot.memory.absentSinceMs.get(id);
  if (sinceMs !== undefined && sinceMs > snapshot.memory.leaderSinceMs) view.lostSinceMs = sinceMs;
  return view;
}

/** Returns the id of a node's machine; a node that never reported one counts as a machine of its own. */
export function machineOf(tables: ClusterTables, nodeId: string): string {
  return (
    tables.nodes.get(nodeId)?.record.machine_id ?? tables.liveness.get(nodeId)?.record.machine_id ?? `node ${nodeId}`
  );
}

/**
 * Returns a node's state and the operator's intent. A `draining` state without the controller's condition was written
 * by hand.
 */
function stateAndIntentOf(node: Node | undefined): Pick<NodeView, 'intent' | 'state'> {
  if (!node) return { intent: 'active', state: 'pending' };
  const state = nodeStateOf(node);
  const hasDrainCondition = (node.conditions ?? []).some((condition) => condition.type === 'draining');
  return { state, intent: state === 'draining' && !hasDrainCondition ? 'draining' : intentOf(node) };
}

/**
 * Sets the health of a node without a liveness key, and when that changes. A new leader first gives agents two leases
 * to return. Until then, and while the cluster's record (`meta`) is invalid, no node is declared lost.
 */
function evaluateAbsent(snapshot: HealthFacts, invalid: InvalidIndex, timings: Timings, view: NodeView): void {
  const { memory, monotonicMs } = snapshot;
  const twoLeasesMs = 2 * 1000 * timings.lease_s;
  const returnDeadlineMs = memory.leaderSinceMs + twoLeasesMs;
  const wasInService = view.state === 'active' || view.state === 'draining';
  if (view.state === 'failed') view.health = 'failed';
  else if (invalid.meta || monotonicMs < returnDeadlineMs) {
    view.health = wasInService ? 'doubt' : 'new';
    if (wasInService && !invalid.meta) view.changesAtMs = returnDeadlineMs;
  } else if (!view.entry) view.health = 'failed';
  else if (!wasInService) view.health = 'new';
  else {
    const graceStartMs = Math.max(
      memory.absentSinceMs.get(view.id) ?? monotonicMs,
      returnDeadlineMs,
      memory.massLossMs ?? Number.NEGATIVE_INFINITY,
    );
    view.health = 'lost';
    view.changesAtMs = graceStartMs + 1000 * timings.node_grace_s;
  }
}

/** Checks whether the agent of a node is lost, temporarily or permanently. */
export function isAbsent({ health }: NodeView): boolean {
  return health === 'lost' || health === 'failed';
}

/** Checks whether it is unknown if the node still runs its instances. */
export function isInDoubt({ health }: NodeView): boolean {
  return health === 'doubt' || health === 'unknown';
}

/** Checks whether no agent has ever run on a node. */
export function neverHadAgent({ health, livenessRevision }: NodeView): boolean {
  return health === 'new' && livenessRevision === 0;
}

/**
 * Returns when the agent of a node was lost, in ms of the current wall clock; undefined if this leader did not see it
 * disappear.
 */
export function lostAtMs(
  { lostSinceMs }: NodeView,
  { nowMs, monotonicMs }: { nowMs: number; monotonicMs: number },
): number | undefined {
  return lostSinceMs === undefined ? undefined : nowMs - (monotonicMs - lostSinceMs);
}

/**
 * Checks whether new instances may be placed on a node (the filter `active`). Without a driver, all engines must
 * respond.
 */
export function isPlaceable(node: NodeView, driver?: DriverName): boolean {
  if (node.health !== 'alive' || node.intent !== 'active' || !node.entry) return false;
  return whyTakesNoInstances(node, driver) === undefined;
}

/** Checks whether only a fault keeps a node from taking new instances of this driver. */
export function isFaulty(node: NodeView, driver?: DriverName): boolean {
  return node.health === 'alive' && node.intent === 'active' && whyTakesNoInstances(node, driver) !== undefined;
}

/** Returns why a node takes no new instances, although its agent lives. */
function whyTakesNoInstances({ entry }: NodeView, driver?: DriverName): string | undefined {
  const { conditions, joined_from: unverifiedJoinAddress } = entry?.record ?? {};
  const fault = conditions && faultsOf({ conditions }, driver).find(({ closes }) => closes);
  // The engine may be down, behind a proxy that refuses, or of an unsupported version.
  if (fault?.condition.type === 'engine_unreachable') return `${fault.text}: ${fault.condition.message}`;
  return fault?.text ?? (unverifiedJoinAddress === undefined ? undefined : 'has an address that is not verified yet');
}

/** Returns why a node takes no new instances. */
export function whyNotPlaceable(view: NodeView): string {
  if (!view.entry && view.health !== 'unknown') return 'is deleted';
  if (view.health === 'new') return 'has no agent yet';
  if (view.health === 'lost') return 'is lost: it has stopped responding';
  if (view.health === 'failed') return 'is failed';
  if (view.health === 'doubt') return 'may be lost: its agent does not report';
  if (view.health === 'unknown') return 'has an invalid record or liveness key';
  if (view.intent !== 'active') return view.intent === 'draining' ? 'is draining' : 'is cordoned';
  return whyTakesNoInstances(view) ?? 'takes new instances';
}
