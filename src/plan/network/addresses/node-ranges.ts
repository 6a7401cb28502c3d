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

/** Plans the writes of ranges, as one transaction for each node. Older nodes come first. */
export function planRanges(tables: ClusterTables): ClusterAction[] {
  const { clusterId, invalid, meta, nodes, ranges } = tables;
  if (!meta) return [];
  const usable = usableRanges(meta.record);
  const byAge = <T extends { createRevision: number; key: string }>(all: Iterable<T>): T[] =>
    [...all].sort((a, b) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1));
  const owned = Map.groupBy(byAge(ranges.values()), ({ record }) => record.node_id);
  const actions: ClusterAction[] = [];
  for (const [id, entries] of owned) {
    const key = keyOf(clusterId, 'node', id);
    if (nodes.has(id) || invalid.has(key)) continue;
    const guards = [{ key, modRevision: 0 }];
    actions.push({
      kind: 'range_write',
      key: entries[0]?.key ?? key,
      reason: `the node ${id} is deleted`,
      writes: entries.map(remove),
      guards,
    });
  }
  const broken = [...invalid.values()].filter(({ kind }) => kind === 'container-range');
  const taken = new Set([
    ...ranges.keys(),
    ...broken.map(({ ids }) => ids['address']),
    ...machineAddressesIn(tables).map(rangeStartOf),
  ]);
  const free = [...usable].filter((address) => !taken.has(address));
  for (const { createRevision, record } of byAge(nodes.values())) {
    const entries = owned.get(record.node_id) ?? [];
    const kept = entries.find((entry) => usable.has(entry.record.address));
    const address = kept || broken.some(({ modRevision }) => modRevision > createRevision) ? undefined : free.shift();
    const writes = entries.filter((entry) => entry !== kept).map(remove);
    if (address !== undefined) {
      const created = { address, range: `${address}/${nodeRangePrefix}`, node_id: record.node_id };
      writes.unshift({ key: keyOf(clusterId, 'container-range', address), record: created, expect: 0 });
    }
    const reason = `the node ${record.node_id} has ${entries.length === 0 ? 'none' : 'one that it cannot keep'}`;
    if (writes[0]) actions.push({ kind: 'range_write', key: writes[0].key, reason, writes, guards: [] });
  }
  return actions;
}

/** Returns the first addresses of all ranges, in order. The default pool stays free for bridges that are not routed. */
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
