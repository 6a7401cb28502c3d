// Finds the engine, the bridge and the sidecar's addresses of a service on this node. Pure.
import type { Assignment } from '#model/core/generated.ts';
import { claimedPortsOf } from '#model/network/ports.ts';
import { appAbilitiesOf } from '#model/core/drivers.ts';
import { oncePer } from '#model/core/once-per.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';

/** Owns the bridge of builds. No service can have this name. */
export const buildsService = '_builds';
/** Owns the bridge of the builds of clones. */
export const cloneBuildsService = '_clone_builds';

export type BuildsService = typeof buildsService | typeof cloneBuildsService;

type Networks = Pick<NodeSnapshot, 'networks'>;

/** A plan looks up each service many times. */
const networksByService = oncePer((all: readonly UnitNetwork[]) => Map.groupBy(all, ({ service }) => service));
const assignmentsByService = oncePer((all: readonly Assignment[]) => Map.groupBy(all, ({ service }) => service));

function findNetwork(
  { networks }: Networks,
  service: string,
  { hasIpv6 }: { hasIpv6: boolean },
): UnitNetwork | undefined {
  const serviceNetworks = networks.known ? networksByService(networks.value).get(service) : undefined;
  return serviceNetworks?.find(({ ipv6 }) => (ipv6 !== undefined) === hasIpv6);
}

/** Returns the bridge of the service, where its sidecar listens; undefined if there is none, or if it is unknown. */
export function networkOf(snapshot: Networks, service: string): UnitNetwork | undefined {
  return findNetwork(snapshot, service, { hasIpv6: false });
}

/**
 * Returns the second bridge of the service, for containers with IPv6. Docker can't add IPv6 to a bridge that containers
 * use.
 */
export function ipv6NetworkOf(snapshot: Networks, service: string): UnitNetwork | undefined {
  return findNetwork(snapshot, service, { hasIpv6: true });
}

/** Returns the bridge of a new container; undefined until all bridges that it needs exist. */
export function containerNetworkOf(
  snapshot: Networks,
  { run, service }: Pick<Assignment, 'run' | 'service'>,
): UnitNetwork | undefined {
  const network = networkOf(snapshot, service);
  return network && run?.ipv6 ? ipv6NetworkOf(snapshot, service) : network;
}

/** Checks whether the assignment uses a sidecar. */
export function needsMesh(snapshot: NodeSnapshot, assignment: Assignment): boolean {
  return snapshot.mesh.enabled && assignment.mesh.mode === 'agent';
}

/** Formats `address:port`, with brackets around an IPv6 address. */
export function hostPort(addr: string, port: number): string {
  return addr.includes(':') ? `[${addr}]:${port}` : `${addr}:${port}`;
}

/** Returns the port in a result of `hostPort`. */
export function portOf(address: string): number {
  return Number(address.slice(address.lastIndexOf(':') + 1));
}

/** Returns the assignments of a service, including the leaving ones. */
export function assignmentsOf({ assignments, leaving }: NodeSnapshot, service: string): readonly Assignment[] {
  return [assignments, leaving].flatMap((all) => assignmentsByService(all).get(service) ?? []);
}

/**
 * Returns the address at which a service's sidecar listens for the calls of its apps: the gateway of the service's
 * bridge if it has containers there, otherwise the address of its apps. Returns undefined if a container should run on
 * a bridge that is not known yet.
 */
export function localAddress(snapshot: NodeSnapshot, service: string): string | undefined {
  const assignments = assignmentsOf(snapshot, service);
  const hasBridgedContainer = (candidates: readonly Assignment[]): boolean =>
    candidates.some((assignment) => assignment.service === service && appAbilitiesOf(assignment)?.hasOwnNetwork);
  const gateway = hasBridgedContainer(assignments) ? networkOf(snapshot, service)?.gateway : undefined;
  if (gateway !== undefined) return gateway;

  const shouldRun = snapshot.assignments.filter((assignment) => assignment.desired === 'running');
  if (hasBridgedContainer(shouldRun)) return undefined;

  return assignments.find(({ app, mesh }) => app && mesh.mode === 'agent')?.app?.addr ?? snapshot.appAddr;
}

/** Returns `address:port` of the service's outbound proxy; undefined if it has none. */
export function controlAddress(snapshot: NodeSnapshot, service: string): string | undefined {
  const address = localAddress(snapshot, service);
  const port = assignmentsOf(snapshot, service).find((assignment) => assignment.mesh.control !== undefined)?.mesh
    .control;
  return address === undefined || port === undefined ? undefined : hostPort(address, port);
}

/**
 * Returns the first port of the machine that an assignment publishes or binds for `upstreams`, although one of the
 * cluster's daemons needs it (`ownPorts`); undefined if there is no such conflict.
 */
export function portNeededByCluster(
  { ownPorts }: Pick<NodeSnapshot, 'ownPorts'>,
  assignment: Assignment,
): number | undefined {
  // On the host network, a grant covers the app's own ports.
  const isPublished = assignment.managed && assignment.run?.network !== 'host';
  // The `upstreams` of a container count too: while the sidecar listens on the gateway, no program can listen on
  // all addresses.
  const { upstreams = [] } = assignment.mesh;
  const requestedPorts = [...(isPublished ? claimedPortsOf(assignment) : []), ...upstreams.map(({ bind }) => bind)];
  return requestedPorts.find((port) => ownPorts?.has(port));
}
