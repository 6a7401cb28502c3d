// The state of one plan: the snapshot, what follows from it, and the actions so far.
// Guarantees: the usage of the nodes is evaluated at most once, and only if something is placed or allocated.
import type { Prune } from '#model/backups/backups.ts';
import { type Timings, timingsOf } from '#model/nodes/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import { keyOf } from '#model/core/keys.ts';
import type { AnyRecord, Kind } from '#model/core/kinds.ts';
import type { Explained } from '#model/explain/reasons.ts';
import type { ClusterAction, ClusterActionKind, RecordWrite } from './actions.ts';
import { ClusterUsage } from '#plan/placement/cluster-usage.ts';
import type { Fleet } from '#plan/placement/node-usage.ts';
import { type Hold, holdsOf } from '#plan/volumes/holds.ts';
import { DiskClaims } from '#plan/volumes/pools.ts';
import { SharedVolumes } from '#plan/volumes/shared.ts';
import { indexInvalid, type InvalidIndex } from './invalid-records.ts';
import { type NodeView, type NodeViews, viewNodes } from '#plan/nodes/node-health.ts';
import type { Blocked } from '#plan/core/plan.ts';
import type { PlanCache } from '#plan/loops/cluster/plan-cache.ts';
import { findUnaddressed } from '#plan/network/names/facts.ts';
import type { ClusterSnapshot, ImageQuestion } from './snapshot.ts';
import type { Reserved } from '#plan/grants/reserved.ts';
import type { Move, Service } from '#model/core/generated.ts';
import { joinGroupsOf } from '#plan/placement/join-groups.ts';
import type { RebalanceStep } from '#plan/volumes/rebalance-step.ts';
import { type Affinity, imposedAffinities, ownAffinities } from '#plan/placement/rules.ts';
import type { AgentAddress } from '#plan/nodes/address.ts';
import { StackQuotas } from '#plan/placement/quotas.ts';
import { reservedIn } from '#plan/grants/cluster-reserved.ts';
import { InstanceSizes } from '#plan/placement/sizes.ts';
import { type ServiceRange, serviceRangeOf } from '#model/network/service-range.ts';
import type { Node } from '#model/core/generated.ts';

/** Shared by all parts of the cluster planner, which add their actions to it. */
export interface PlanContext {
  snapshot: ClusterSnapshot;
  timings: Timings;
  serviceRange: ServiceRange;
  invalid: InvalidIndex;
  nodes: NodeViews;
  /** Services without a virtual address, and why. */
  unaddressed: ReadonlyMap<string, Explained>;
  reserved: Reserved;
  quotas: StackQuotas;
  sizes: InstanceSizes;
  holds: Hold[];
  /** The moves that have not ended, and by `service/slot` why a drain starts none. */
  moves: { underWay: Move[]; waits: Map<string, Explained> };
  /** Service → the step of the rebalance that replaces one of its instances. */
  rebalancing: Map<string, RebalanceStep>;
  disks: DiskClaims;
  fleet(): Fleet;
  sharedVolumes(): SharedVolumes;
  /** The other services that `run.join` connects with this one. */
  joinedWith(service: string): readonly Service[];
  /** Its own, and those that other services impose on it. */
  affinitiesOf(service: Service): readonly Affinity[];
  /** Results of the last plan that are still valid. */
  cache: PlanCache | undefined;
  actions: ClusterAction[];
  blocked: Blocked[];
  /** Images of new revisions whose digests only a registry knows, by the key of the revision and the version of the login. */
  images: Map<string, ImageQuestion>;
  /** Lost nodes whose machines must be silent before their data is recovered. */
  probes: Map<string, AgentAddress>;
  /** The prunes that the controller must run, by the id of their results. */
  prunes: Map<string, Prune>;
  /** The node that reboots once the store has a quorum without it. */
  quorumWithout?: Node;
  /** Key of a record of this cluster. */
  key(kind: Kind, ...ids: string[]): string;
}

/** Begins a plan, without actions. `cache` lets it skip what has not changed since the last plan. */
export function createContext(snapshot: ClusterSnapshot, cache?: PlanCache): PlanContext {
  const timings = timingsOf(snapshot.tables.meta?.record);
  const invalid = indexInvalid(snapshot.tables.invalid);
  const nodes = viewNodes(snapshot, invalid, timings);
  let fleet: Fleet | undefined;
  let sharedVolumes: SharedVolumes | undefined;
  let imposed: Map<string, Affinity[]> | undefined;
  const groups = joinGroupsOf(snapshot.tables);
  const context: PlanContext = {
    snapshot,
    timings,
    serviceRange: serviceRangeOf(snapshot.tables.meta?.record),
    invalid,
    nodes,
    unaddressed: findUnaddressed(snapshot),
    reserved: reservedIn(snapshot.tables),
    quotas: new StackQuotas(snapshot.tables),
    sizes: new InstanceSizes(snapshot.tables),
    holds: holdsOf(snapshot.tables),
    disks: new DiskClaims(snapshot.tables),
    moves: { underWay: [], waits: new Map() },
    rebalancing: new Map(),
    fleet: () => (fleet ??= cache ? cache.fleet.take(snapshot, nodes) : new ClusterUsage(snapshot, nodes).fleet),
    sharedVolumes: () => (sharedVolumes ??= new SharedVolumes(snapshot.tables, nodes, groups)),
    joinedWith: (service) => groups.get(service) ?? [],
    affinitiesOf: (service) => [...ownAffinities(service), ...((imposed ??= imposedAffinities(snapshot.tables)).get(service.name) ?? [])],
    cache,
    actions: [],
    blocked: [],
    images: new Map(),
    probes: new Map(),
    prunes: new Map(),
    key: (kind, ...ids) => keyOf(snapshot.tables.clusterId, kind, ...ids),
  };
  cache?.begin(nodes, snapshot, context.reserved);
  return context;
}

/** Adds one transaction to the plan. `key`: actions with the same key run one after another. */
export function planAction(
  context: PlanContext,
  kind: ClusterActionKind,
  key: string,
  reason: string,
  writes: RecordWrite[],
  guards: ClusterAction['guards'] = [],
): void {
  context.actions.push({ kind, key, reason, writes, guards });
}

/** Replaces the record of an entry. */
export function replace<R extends AnyRecord>(entry: Entry<R>, record: R): RecordWrite {
  return { key: entry.key, record, expect: entry.modRevision };
}

/** The write that deletes a record, unless it has changed since the snapshot. */
export function remove(entry: Entry<AnyRecord>): RecordWrite {
  return { key: entry.key, expect: entry.modRevision };
}

/** The guard of a decision that depends on the absence of a node's agent. */
export function absent(context: PlanContext, node: NodeView): ClusterAction['guards'] {
  return [{ key: context.key('liveness', node.id), modRevision: 0 }];
}
