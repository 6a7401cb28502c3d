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

/** Returns the containers of a service on this node, also those that have only their address yet. */
export function containersHere(snapshot: NodeSnapshot, { networks, work }: ServiceHere): Container[] {
  return work.flatMap((instance) => {
    const {
      assignment,
      memory: { address },
    } = instance;
    const isBridged = needsMesh(snapshot, assignment) && appAbilitiesOf(assignment)?.hasOwnNetwork;
    if (!isBridged || address === undefined || !networkAt(networks, address)) return [];
    return [{ id: assignment.instance_id, node: snapshot.nodeId, address, ports: containerPortsOf(instance) }];
  });
}

/** Returns the containers of a service on the nodes to which WireGuard has a direct path. */
export function containersElsewhere({ local, ranges }: FirewallSnapshot, service: string): Container[] {
  return (local?.services.get(service)?.instances ?? []).flatMap(({ address, id, node, ports }) => {
    const other = ranges?.others.find((nodeRange) => nodeRange.node === node);
    return address !== undefined && other?.isDirect && isInRange(other.range, address)
      ? [{ id, node, address, ports }]
      : [];
  });
}

/**
 * Returns the containers to which the name of a service leads; undefined if it leads to the sidecar. These are the
 * ready ones. If a service of a stack has none, they are the others, as with Docker. The list may then be empty: a call
 * that waited in the sidecar would arrive without its caller's address.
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
  const chosen = ready.length > 0 ? ready : staying;
  const nodes = new Set(chosen.map(({ node }) => node));
  const { blockedNodes = [] } = firewall;
  if (hasUnreadable || nodes.size === 0 || (prefersNear && nodes.size > 1)) return undefined;
  if (blockedNodes.some((node) => node === snapshot.nodeId || nodes.has(node))) return undefined;
  const reached = [...containersHere(snapshot, here), ...containersElsewhere(firewall, service)];
  const isChosen = ({ id }: Container): boolean => chosen.some((instance) => instance.id === id);
  const containers = reached.filter((container) => isChosen(container) && container.ports);
  const inStack = containers.filter(({ ports }) => ports?.isEveryPort).length;
  if (containers.length < chosen.length || chosen.some(isLost) || (inStack > 0 && inStack < containers.length))
    return undefined;
  const started = containers.filter(
    ({ id }) => !here.work.some((instance) => instance.assignment.instance_id === id && isDown(instance)),
  );
  return inStack > 0 || (ready.length > 0 && started.length > 0) ? started : undefined;
}

const isLost = ({ phase }: CalledInstance): boolean => phase === 'lost';

/** Checks for an end that the store may not show yet. While Docker restarts, its containers keep running. */
function isDown(work: LocalInstance): boolean {
  return isEnding(work) || (work.unit.known && (work.unit.value?.state ?? 'exited') === 'exited');
}
