// Finds the containers of a service that the kernel of this node reaches, here and over WireGuard, and those to which
// its name leads. Pure.
// Guarantees: an address on another node counts only within that node's range. If anything about an instance is
// unknown, the name leads to the sidecar.
import { appAbilitiesOf } from '#model/core/drivers.ts';
import { isInRange } from '#model/network/wireguard.ts';
import { isEnding, type LocalInstance } from '#plan/core/node/local-instance.ts';
import type { CalledInstance, ContainerPorts, FirewallSnapshot } from '#plan/core/node/network-view.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import type { UnitNetwork } from '#plan/core/unit.ts';
import { needsMesh } from '#plan/network/addresses/service-addresses.ts';
import { networkAt } from './local-connections.ts';

/** A container of an instance. */
export interface Container {
  id: string;
  node: string;
  address: string;
  /** Absent if only its sidecar may call it. */
  ports?: ContainerPorts | undefined;
}

/** What this node has of one service. */
export interface ServiceHere {
  work: readonly LocalInstance[];
  networks: readonly UnitNetwork[];
}

/** Returns the ports that an instance of this node declares. */
export function containerPortsOf({
  assignment: { app, extra_ports: extra = [], mesh, protocol },
}: LocalInstance): ContainerPorts {
  return { isEveryPort: mesh.every_port === true, protocol, port: app?.container_port, extra };
}

/**
 * Returns the containers of a service on this node that have a sidecar and an address on one of its bridges, including
 * those that are not created yet.
 */
export function containersHere(snapshot: NodeSnapshot, { networks, work: instances }: ServiceHere): Container[] {
  return instances.flatMap((instance) => {
    const {
      assignment,
      memory: { address },
    } = instance;
    const isBridged = needsMesh(snapshot, assignment) && appAbilitiesOf(assignment)?.hasOwnNetwork;
    if (!isBridged || address === undefined || !networkAt(networks, address)) return [];
    return [{ id: assignment.instance_id, node: snapshot.nodeId, address, ports: containerPortsOf(instance) }];
  });
}

/**
 * Returns the containers of a service on the other nodes to which WireGuard has a direct path. An address outside its
 * node's range is ignored.
 */
export function containersElsewhere({ local, ranges }: FirewallSnapshot, service: string): Container[] {
  return (local?.services.get(service)?.instances ?? []).flatMap(({ address, id, node, ports }) => {
    const nodeRange = ranges?.others.find((candidate) => candidate.node === node);
    const isReachable = address !== undefined && nodeRange?.isDirect && isInRange(nodeRange.range, address);
    return isReachable ? [{ id, node, address, ports }] : [];
  });
}

/**
 * Returns the containers to which the kernel forwards calls to a service's name; undefined if the sidecar must handle
 * those calls. These are the ready containers, and the kernel must reach all of them. If a service of a stack has no
 * ready one, they are the unready ones, as with Docker. For such a service the list may be empty: a call that waited in
 * the sidecar would arrive without its caller's address.
 */
export function namedContainers(
  snapshot: NodeSnapshot,
  firewall: FirewallSnapshot,
  service: string,
  here: ServiceHere,
) {
  const { hasUnreadable, instances = [], prefersNear } = firewall.local?.services.get(service) ?? {};
  const staying = instances.filter(({ phase }) => phase !== 'leaving');
  const ready = staying.filter(({ phase }) => phase === 'ready');
  const candidates = ready.length > 0 ? ready : staying;
  const nodes = new Set(candidates.map(({ node }) => node));
  const { blockedNodes = [] } = firewall;
  // Only the sidecar can prefer the instances of its node or site.
  if (hasUnreadable || nodes.size === 0 || (prefersNear && nodes.size > 1)) return undefined;
  if (blockedNodes.some((node) => node === snapshot.nodeId || nodes.has(node))) return undefined;

  const reachable = [...containersHere(snapshot, here), ...containersElsewhere(firewall, service)];
  const isCandidate = ({ id }: Container): boolean => candidates.some((instance) => instance.id === id);
  // A container without `ports` accepts calls only from sidecars.
  const callable = reachable.filter((container) => isCandidate(container) && container.ports);
  if (callable.length < candidates.length || candidates.some(isLost)) return undefined;

  // In a stack, the name leads to every port. One route can't serve containers of both kinds.
  const inStackCount = callable.filter(({ ports }) => ports?.isEveryPort).length;
  if (inStackCount > 0 && inStackCount < callable.length) return undefined;

  const started = callable.filter(
    ({ id }) => !here.work.some((instance) => instance.assignment.instance_id === id && isDown(instance)),
  );
  if (inStackCount > 0) return started;
  return ready.length > 0 && started.length > 0 ? started : undefined;
}

const isLost = ({ phase }: CalledInstance): boolean => phase === 'lost';

/**
 * Checks whether a local instance is stopping, or its container has exited or is missing; the store may not show that
 * yet. A container whose engine does not respond is not down: while Docker restarts, its containers keep running.
 */
function isDown(instance: LocalInstance): boolean {
  const { unit } = instance;
  return isEnding(instance) || (unit.known && (unit.value?.state ?? 'exited') === 'exited');
}
