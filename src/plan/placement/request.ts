// Collects what one more instance of a service needs from a node.
import { hostPortsOf } from '#model/network/ports.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { driverOfRun } from '#model/core/drivers.ts';
import type {
  Assignment,
  DriverName,
  ExtraPort,
  Node,
  Resources,
  Run,
  Service,
  ServiceRevision,
  Upstream,
} from '#model/core/generated.ts';
import { runOfRevision } from '#plan/grants/authors.ts';
import { DiskClaims, type RequestedDisks, requestedDisks } from '#plan/volumes/pools.ts';
import { type Affinity, ownAffinities, type PlacementSpec } from './constraints.ts';

/** The input of the placer for one instance. */
export interface PlacementRequest extends Pick<ServiceRevision['spec'], 'ports' | 'protocol'> {
  service: string;
  stack: string | undefined;
  slot: number;
  driver: DriverName;
  run: Run;
  placement: PlacementSpec;
  resources: Resources;
  /** Its volumes that state a pool or a size, and the volumes that the nodes have. */
  disks: RequestedDisks;
  claims: DiskClaims;
  /** Their fixed ports, and that of `run`, are on the node's app_addr, or on its ip if there is no sidecar. */
  extra_ports: readonly ExtraPort[];
  meshMode: 'agent' | 'none';
  /** Ports that the instance needs for itself. */
  ownPorts: number;
  /** Called services that need a local port, and fixed binds. */
  upstreams: readonly Upstream[];
  /** The only node that the instance may run on. */
  boundTo: string | undefined;
  /**
   * Its data, a join or an operator decides its node. Affinity does not count then: another service could keep it from
   * starting.
   */
  isTied: boolean;
  /** Its own, and those that other services impose on it. */
  affinities: readonly Affinity[];
  /** Those of its image; undefined if they are unknown. */
  architectures: readonly string[] | undefined;
  /** The nodes that can send its pushed image. */
  senders: readonly Node[];
  /** A cordon or a drain does not keep it from a node. */
  ignoresIntent: boolean;
  /** Nodes of the instances that this one replaces: until those end, each node may exceed max_per_node by one. */
  replaces: readonly string[];
  /** The assignments that the slot has now, also of ended instances: the stack's share does not keep it from theirs. */
  predecessors: readonly Assignment[];
  /** Other instances of the service are about to end: the new one may wait for a better node. */
  isPatient: boolean;
}

/** Returns what an instance of this revision in this slot needs from a node. */
export function placementRequestOf(
  service: Service,
  spec: ServiceRevision['spec'],
  {
    slot,
    boundTo,
    claims = new DiskClaims({ volumes: new Map() }),
    isPatient = false,
    isTied = false,
    affinities = ownAffinities(service),
    architectures,
    senders = [],
    replaces = [],
    predecessors = [],
  }: Pick<PlacementRequest, 'slot'> & Partial<PlacementRequest>,
): PlacementRequest {
  const { extra_ports = [], resources = {} } = spec;
  const run = runOfRevision(service, spec);
  const meshMode = meshModeOf(service);
  const ports = 1 + extra_ports.length;
  return {
    service: service.name,
    stack: service.stack,
    slot,
    driver: driverOfRun(run),
    run,
    ports: spec.ports,
    protocol: spec.protocol,
    placement: service.placement ?? {},
    resources,
    disks: requestedDisks(service, run, slot),
    claims,
    extra_ports,
    meshMode,
    // One for each port of the app that is not fixed, and with a sidecar one mesh port for each.
    ownPorts: ports - hostPortsOf(spec).length + (meshMode === 'agent' ? ports : 0),
    upstreams: service.upstreams ?? [],
    boundTo,
    isTied: isTied || service.mode === 'global',
    affinities,
    architectures,
    senders,
    ignoresIntent: service.mode === 'global',
    replaces,
    predecessors,
    isPatient,
  };
}
