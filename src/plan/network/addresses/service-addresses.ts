// Finds the engine, the bridge and the sidecar's addresses of a service on this node. Pure.
import type { Assignment } from '#model/core/generated.ts';
import { claimedPortsOf } from '#model/network/ports.ts';
import { appAbilitiesOf } from '#model/core/drivers.ts';
import { oncePer } from '#model/core/once-per.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';

/** Owns the bridge of builds. No service can have this name. */
export const buildsService = '_builds';

type Networks = Pick<NodeSnapshot, 'networks'>;

/** A plan looks up each service many times. */
const networksByService = oncePer((all: readonly UnitNetwork[]) => Map.groupBy(all, ({ service }) => service));
const assignmentsByService = oncePer((all: readonly Assignment[]) => Map.groupBy(all, ({ service }) => service));

function findNetwork({ networks }: Networks, service: string, hasIpv6: boolean): UnitNetwork | undefined {
  const own = networks.known ? networksByService(networks.value).get(service) : undefined;
  return own?.find(({ ipv6 }) => (ipv6 !== undefined) === hasIpv6);
}

/** Returns the bridge of the service, where its sidecar listens; undefined if there is none, or if it is unknown. */
export function networkOf(snapshot: Networks, service: string): UnitNetwork | undefined {
  return findNetwork(snapshot, service, false);
}

/**
 * Returns the second bridge of the service, for containers with IPv6. Docker can't add IPv6 to a bridge that containers
 * use.
 */
export function ipv6NetworkOf(snapshot: Networks, service: string): UnitNetwork | undefined {
  return findNetwork(snapshot, service, true);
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
 * Returns the address of a service's local ports: the gateway of its bridge if it has containers, otherwise the address
 * of its apps. Undefined if the bridge is not known yet.
 */
export function localAddress(snapshot: NodeSnapshot, service: string): string | undefined {
  const assignments = assignmentsOf(snapshot, service);
  const onBridge = (all: readonly Assignment[]): boolean =>
    all.some((assignment) => assignment.service === service && appAbilitiesOf(assignment)?.hasOwnNetwork);
  const gateway = onBridge(assignments) ? networkOf(snapshot, service)?.gateway : undefined;
  if (gateway !== undefined || onBridge(snapshot.assignments.filter((assignment) => assignment.desired === 'running')))
    return gateway;
  return assignments.find(({ app, mesh }) => app && mesh.mode === 'agent')?.app?.addr ?? snapshot.appAddr;
}

/** Returns `address:port` of the service's outbound proxy; undefined if it has none. */
export function controlAddress(snapshot: NodeSnapshot, service: string): string | undefined {
  const address = localAddress(snapshot, service);
  const port = assignmentsOf(snapshot, service).find((assignment) => assignment.mesh.control !== undefined)?.mesh
    .control;
  return address === undefined || port === undefined ? undefined : hostPort(address, port);
}

/** Finds a port that the service has chosen on the machine, although a daemon of the cluster needs it. */
export function portNeededByCluster(
  { ownPorts }: Pick<NodeSnapshot, 'ownPorts'>,
  assignment: Assignment,
): number | undefined {
  // On the host network, a grant covers the app's own ports.
  const isPublished = assignment.managed && assignment.run?.network !== 'host';
  // Also those of a container: while the sidecar listens on the gateway, no program can listen on all addresses.
  const { upstreams = [] } = assignment.mesh;
  return [...(isPublished ? claimedPortsOf(assignment) : []), ...upstreams.map(({ bind }) => bind)].find((port) =>
    ownPorts?.has(port),
  );
}
