// Decides which ranges of containers a node routes, and which addresses of its own containers it reports to other
// nodes. Pure.
// Guarantees: no range of another node hides a network of this machine.
import { appAbilitiesOf } from '#model/core/drivers.ts';
import type { ContainerRange, InstanceReport } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { isInRange } from '#model/network/wireguard.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { ContainerRanges, NodeRange } from '#plan/core/node/network-view.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { networkIn, type Subnet, subnetText } from '#plan/core/subnet.ts';
import { needsMesh } from './service-addresses.ts';

/** Returns the range for this node's bridges; undefined if it has none, or if its configuration names a pool. */
export function ownRangeOf(
  records: readonly ContainerRange[] = [],
  nodeId: string,
  pool: string | undefined,
): string | undefined {
  return pool === undefined ? records.find(({ node_id: id }) => id === nodeId)?.range : undefined;
}

/** What a node knows about the ranges. */
export interface RangeFacts {
  records: readonly ContainerRange[];
  nodeId: string;
  /** `docker.network_pool`, if it is set. */
  pool: string | undefined;
  /** Of this machine, without those of its WireGuard interface. */
  networks: readonly Subnet[];
  /** The ranges that WireGuard sends straight to their nodes; undefined if this node is in no mesh. */
  direct: readonly NodeRange[] | undefined;
}

/**
 * Sorts the address ranges of all nodes' containers for this node's firewall and WireGuard interface: `own` is this
 * node's range, `others` are those that it can route, and `inUse` are those that it can't, because they overlap a
 * network of this machine. `inOwn` lists the machine's networks that overlap `own`, only in a WireGuard mesh.
 */
export function containerRangesOf({ direct, networks, nodeId, pool, records }: RangeFacts): ContainerRanges {
  const own = ownRangeOf(records, nodeId, pool);
  const otherNodeRanges = records
    .flatMap(({ node_id: node, range }) => (node === nodeId ? [] : [{ node, range }]))
    .sort((a, b) => (`${a.node} ${a.range}` < `${b.node} ${b.range}` ? -1 : 1));
  const inUse = otherNodeRanges.filter(({ range }) => networkIn(range, networks));
  const isDirect = ({ node, range }: NodeRange): boolean =>
    direct?.some((candidate) => candidate.node === node && candidate.range === range) === true;
  const inOwn = direct && own !== undefined ? networks.filter((network) => networkIn(own, [network])) : [];
  return {
    ...(own !== undefined && { own }),
    others: otherNodeRanges
      .filter((nodeRange) => !inUse.includes(nodeRange))
      .map((nodeRange) => ({ ...nodeRange, isDirect: isDirect(nodeRange) })),
    hasWireguard: direct !== undefined,
    ...(inUse.length > 0 && { inUse }),
    ...(inOwn.length > 0 && { inOwn: inOwn.map(subnetText) }),
  };
}

export type RoutedAddress = Pick<InstanceReport, 'container_address'>;

/**
 * Returns the address at which other nodes can call a container without a sidecar, as a field of the instance's report.
 * The result is `{}` if they can't, and undefined if that is unknown now.
 */
export function routedAddressOf(
  snapshot: NodeSnapshot,
  { assignment, memory, unit }: LocalInstance,
): RoutedAddress | undefined {
  const { firewall, policy } = snapshot;
  const nodeRange = firewall?.ranges?.own;
  if (!firewall || nodeRange === undefined || policy.local_calls === false) return {};
  if (!appAbilitiesOf(assignment)?.hasOwnNetwork || !needsMesh(snapshot, assignment)) return {};

  const { view } = firewall;
  const { address } = memory;
  const isAddressUnknown = !unit.known && address === undefined;
  if (!view.known || view.value.isDockerFlushed || isAddressUnknown) return undefined;

  const canForward = view.value.forwarding !== undefined;
  if (!canForward || address === undefined || !isInRange(nodeRange, address)) return {};
  return { container_address: address };
}

/**
 * Returns why containers are not routed between this node and others, although it is in a WireGuard mesh: bridges of
 * assigned services are outside this node's range, or ranges of other nodes overlap a network of this machine.
 */
export function routingProblems({
  assignments,
  firewall,
}: NodeSnapshot): Extract<Reason, { code: 'outside_range' | 'range_in_use' }>[] {
  if (!firewall?.ranges?.hasWireguard) return [];
  const { inUse: conflictingRanges = [], own: nodeRange } = firewall.ranges;
  const outside = (firewall.lastNetworks ?? []).filter(
    ({ gateway, service }) =>
      (nodeRange === undefined || !isInRange(nodeRange, gateway)) &&
      assignments.some((assignment) => assignment.service === service),
  );
  const services = [...new Set(outside.map(({ service }) => service))].sort().slice(0, maxNames);
  const nodes = conflictingRanges.slice(0, maxNames).map(({ node }) => node);
  return [
    ...(services.length === 0 ? [] : [reasonOf('outside_range', { services, range: nodeRange })]),
    ...(nodes.length === 0 ? [] : [reasonOf('range_in_use', { nodes })]),
  ];
}

const maxNames = 16;
