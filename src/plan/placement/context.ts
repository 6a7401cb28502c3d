// What the parts of one plan share for placing instances.
// Guarantees: the usage of the nodes is evaluated at most once, and only if something is placed or allocated.
import type { Prune, RemoteMaintenance } from '#model/backups/backups.ts';
import type { Move, Node, Service, VolumeOrder } from '#model/core/generated.ts';
import type { Explained } from '#model/explain/reasons.ts';
import type { ImageQuestion } from '#plan/core/cluster/snapshot.ts';
import type { Reserved } from '#plan/grants/reserved.ts';
import { reservedIn } from '#plan/grants/cluster-reserved.ts';
import type { AgentAddress } from '#plan/nodes/stated-address.ts';
import type { Hold } from '#plan/volumes/holds.ts';
import type { VolumeContext } from '#plan/volumes/placement.ts';
import type { RebalanceStep } from '#plan/volumes/rebalance-step.ts';
import type { UsageCache } from './usage-cache.ts';
import { keyOf } from '#model/core/keys.ts';
import { serviceRangeOf } from '#model/network/service-range.ts';
import { timingsOf } from '#model/nodes/defaults.ts';
import { indexInvalid } from '#plan/core/cluster/invalid-records.ts';
import type { ClusterSnapshot } from '#plan/core/cluster/snapshot.ts';
import { findFailingRoutes } from '#plan/core/cluster/failing-routes.ts';
import { findFailingCalls } from '#plan/network/cuts/service-conditions.ts';
import { findUnaddressed } from '#plan/network/names/plan.ts';
import { viewNodes } from '#plan/nodes/node-health.ts';
import { holdsOf } from '#plan/volumes/holds.ts';
import { DiskClaims } from '#plan/volumes/pools.ts';
import { SharedVolumes } from '#plan/volumes/shared.ts';
import { ClusterUsage } from './cluster-usage.ts';
import { joinGroupsOf } from './join-groups.ts';
import type { Fleet } from './node-usage.ts';
import { StackQuotas } from './quotas.ts';
import { type Affinity, imposedAffinities, ownAffinities } from './constraints.ts';
import { InstanceSizes } from './spec-size-limits.ts';

/** The state of one plan, for the parts that place instances or come after them. */
export interface PlanContext extends VolumeContext {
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
  /** Returns a service's own affinities, and those that other services impose on it. */
  affinitiesOf(service: Service): readonly Affinity[];
  /**
   * Images of new revisions whose digests only a registry knows, by the key of the revision and the version of the
   * login.
   */
  images: Map<string, ImageQuestion>;
  /** The builds for which something waits, by the key of their revision. `orders`: their keys. */
  builds: Map<string, { wait: Explained; orders: string[] }>;
  /** The orders of the pulls for which an instance waits, by their revision and their node. */
  pulls: Map<string, VolumeOrder>;
  /** Lost nodes whose machines must be silent before their data is recovered. */
  probes: Map<string, AgentAddress>;
  /** The prunes that the controller must run, by the id of their results. */
  prunes: Map<string, Prune>;
  /** Likewise, the repairs and the deletions that users have requested. */
  maintenance: Map<string, RemoteMaintenance>;
  /** The node that reboots once the store has a quorum without it. */
  quorumWithout?: Node;
}

/** Begins a plan, without actions. `usage` keeps the usage of the nodes from the last plan. */
export function createContext(snapshot: ClusterSnapshot, usage?: UsageCache): PlanContext {
  const timings = timingsOf(snapshot.tables.meta?.record);
  const invalid = indexInvalid(snapshot.tables.invalid);
  const nodes = viewNodes(snapshot, invalid, timings);
  let fleet: Fleet | undefined;
  let sharedVolumes: SharedVolumes | undefined;
  let imposed: Map<string, Affinity[]> | undefined;
  const groups = joinGroupsOf(snapshot.tables);
  return {
    snapshot,
    timings,
    serviceRange: serviceRangeOf(snapshot.tables.meta?.record),
    invalid,
    nodes,
    unaddressed: findUnaddressed(snapshot),
    failingCalls: findFailingCalls(snapshot.tables),
    failingRoutes: findFailingRoutes(snapshot.tables),
    reserved: reservedIn(snapshot.tables),
    quotas: new StackQuotas(snapshot.tables),
    sizes: new InstanceSizes(snapshot.tables),
    holds: holdsOf(snapshot.tables),
    disks: new DiskClaims(snapshot.tables),
    moves: { underWay: [], waits: new Map() },
    rebalancing: new Map(),
    fleet: () => (fleet ??= usage ? usage.take(snapshot, nodes) : new ClusterUsage(snapshot, nodes).fleet),
    sharedVolumes: () => (sharedVolumes ??= new SharedVolumes(snapshot.tables, nodes, groups)),
    joinedWith: (service) => groups.get(service) ?? [],
    affinitiesOf: (service) => [
      ...ownAffinities(service),
      ...((imposed ??= imposedAffinities(snapshot.tables)).get(service.name) ?? []),
    ],
    actions: [],
    blocked: [],
    timesAhead: new Set(),
    images: new Map(),
    builds: new Map(),
    pulls: new Map(),
    probes: new Map(),
    prunes: new Map(),
    maintenance: new Map(),
    key: (kind, ...ids) => keyOf(snapshot.tables.clusterId, kind, ...ids),
  };
}
