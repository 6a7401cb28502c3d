// Gives each node a range for its containers, also without WireGuard, so that turning that on restarts no app. Runs
// beside the cluster planner.
// Guarantees: pure; no two nodes share a range. Nothing that a node states takes a range from another one. An
// unreadable record keeps its range, and the node that it may belong to gets no second one.
import { addressOfNumber, normalizedIp } from '#model/core/address.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { defaultContainerRange, nodeRangePrefix, nodeRangeSize, rangeStartOf } from '#model/network/container-range.ts';
import { defaultNetworkPool } from '#model/network/defaults.ts';
import { defaultServiceRange, parseServiceRange } from '#model/network/service-range.ts';
import { defaultWireguardRange } from '#model/network/wireguard.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import { remove } from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { overlaps, parseSubnet } from '#plan/core/subnet.ts';

/**
 * Plans that each node has exactly one range of IP addresses for its containers, with one transaction per node.
 * Releases the ranges of deleted nodes. A node keeps its oldest range that the cluster's settings still allow, and
 * loses the others. A node without one gets the first free range, older nodes first.
 */
export function planRanges(tables: ClusterTables): ClusterAction[] {
  const { clusterId, invalid, meta, nodes, ranges } = tables;
  if (!meta) return [];
  const usableStarts = usableRanges(meta.record);
  const byAge = <T extends { createRevision: number; key: string }>(all: Iterable<T>): T[] =>
    [...all].sort((a, b) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1));
  const rangesByNode = Map.groupBy(byAge(ranges.values()), ({ record }) => record.node_id);
  const actions: ClusterAction[] = [];

  for (const [id, nodeRanges] of rangesByNode) {
    const key = keyOf(clusterId, 'node', id);
    if (nodes.has(id) || invalid.has(key)) continue;
    const guards = [{ key, modRevision: 0 }];
    actions.push({
      kind: 'range_write',
      key: nodeRanges[0]?.key ?? key,
      reason: `the node ${id} is deleted`,
      writes: nodeRanges.map(remove),
      guards,
    });
  }

  const invalidRanges = [...invalid.values()].filter(({ kind }) => kind === 'container-range');
  const takenStarts = new Set([
    ...ranges.keys(),
    ...invalidRanges.map(({ ids }) => ids['address']),
    ...machineAddressesIn(tables).map(rangeStartOf),
  ]);
  const freeStarts = [...usableStarts].filter((address) => !takenStarts.has(address));

  for (const { createRevision, record } of byAge(nodes.values())) {
    const nodeRanges = rangesByNode.get(record.node_id) ?? [];
    const keptRange = nodeRanges.find((range) => usableStarts.has(range.record.address));
    // An unreadable range that was written after the node's creation may be this node's.
    const mayOwnInvalidRange = invalidRanges.some(({ modRevision }) => modRevision > createRevision);
    const address = keptRange || mayOwnInvalidRange ? undefined : freeStarts.shift();
    const writes = nodeRanges.filter((range) => range !== keptRange).map(remove);
    if (address !== undefined) {
      const created = { address, range: `${address}/${nodeRangePrefix}`, node_id: record.node_id };
      writes.unshift({ key: keyOf(clusterId, 'container-range', address), record: created, expect: 0 });
    }
    const reason = `the node ${record.node_id} has ${nodeRanges.length === 0 ? 'none' : 'one that it cannot keep'}`;
    if (writes[0]) actions.push({ kind: 'range_write', key: writes[0].key, reason, writes, guards: [] });
  }
  return actions;
}

/**
 * Splits the cluster's `container_range` into ranges for single nodes, and returns their first addresses in order.
 * Omits those that overlap the virtual addresses of services, the WireGuard addresses, or the default pool, which stays
 * free for bridges that are not routed.
 */
function usableRanges(meta: ClusterMeta): Set<string> {
  const { first = 0, size = 0 } = parseServiceRange(meta.container_range ?? defaultContainerRange) ?? {};
  const reserved = [
    meta.service_range ?? defaultServiceRange,
    meta.wireguard_range ?? defaultWireguardRange,
    defaultNetworkPool,
  ].flatMap((cidr) => parseSubnet(cidr) ?? []);
  const bases = Array.from({ length: size / nodeRangeSize }, (_, at) => first + at * nodeRangeSize);
  return new Set(
    bases
      .filter((base) => !reserved.some((subnet) => overlaps(subnet, { base, prefix: nodeRangePrefix })))
      .map(addressOfNumber),
  );
}

/** Returns the IPv4 addresses at which the nodes are reached, or from which they connect. */
function machineAddressesIn({ nodes, peers }: ClusterTables): string[] {
  const nodeAddresses = [...nodes.values()].flatMap(({ record }) => [record.ip, record.source_ip, record.joined_from]);
  const all = [...nodeAddresses, ...[...peers.values()].map(({ record }) => record.endpoint)];
  return all.flatMap((ip) => normalizedIp(ip ?? '') ?? []).filter((ip) => !ip.includes(':'));
}
