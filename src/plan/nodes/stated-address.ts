// Decides whether a node gets the address that it states, when it joins or moves: sidecars and Caddy connect to it.
// Pure.
// Guarantees: the address is a unicast address that no other party of the cluster has, and a connection has shown the
// node there. An address that is not verified yet keeps no other node from getting it.
import { addressKindOf, isLoopback, normalizedIp, numberOfAddress } from '#model/core/address.ts';
import { rangeStartOf } from '#model/network/container-range.ts';
import { defaultNetworkPool } from '#model/network/defaults.ts';
import type { Node, NodeReport } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import type { AddressRefusal } from '#model/nodes/reasons.ts';
import { isInServiceRange, serviceRangeOf } from '#model/network/service-range.ts';
import { timestamp } from '#model/core/time.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { mergeConditions } from '#plan/core/conditions.ts';
import { overlaps, parseSubnet } from '#plan/core/subnet.ts';

/** What the controller knows beyond the records. */
export interface AddressFacts {
  nowMs: number;
  /** URLs of the store's members. */
  storeEndpoints: readonly string[];
  /** Addresses of this controller's machine. */
  ownAddresses: readonly string[];
  /** Node id → the result of the last connection: whether the server had the node's certificate. */
  connections: ReadonlyMap<string, AgentAddress & { isThere: boolean }>;
}

/** `connect`: the verdict depends on a connection to there, which is repeated while the node states the address. */
export interface AddressVerdict {
  address: string;
  outcome: 'accepted' | 'unknown' | AddressRefusal;
  connect?: AgentAddress;
}

/**
 * Each machine has its own bridges in these networks, so their addresses mean something else to each caller. The second
 * is Docker's.
 */
const containerRanges = [defaultNetworkPool, '172.17.0.0/16'].flatMap((cidr) => parseSubnet(cidr) ?? []);

/**
 * Decides whether a node gets the address that it states after a join or a move; undefined if it states none that needs
 * a decision. Unless the node joined from that address, a connection to its agent there must verify it: until then the
 * outcome is `unknown`.
 */
export function checkAddress(
  tables: ClusterTables,
  node: Node,
  report: NodeReport,
  facts: AddressFacts,
): AddressVerdict | undefined {
  const { api_port: port, moved } = report;
  const isMove = moved?.from === node.ip && normalizedIp(moved.to) !== normalizedIp(node.ip);
  if (!isMove && node.joined_from === undefined) return undefined;
  const address = normalizedIp(isMove ? moved.to : node.ip) ?? '';
  const joinedFrom = isMove ? undefined : normalizedIp(node.joined_from ?? '');
  const refusal = whyAddressIsRefused(tables, facts, address, joinedFrom);
  if (refusal) return { address, outcome: refusal };
  // The node's own connection came from there.
  if (joinedFrom === address) return { address, outcome: 'accepted' };
  if (port === undefined) return { address, outcome: 'no_api' };
  const lastConnection = facts.connections.get(node.node_id);
  const connect = { host: address, port };
  if (lastConnection?.host !== address || lastConnection.port !== port) return { address, outcome: 'unknown', connect };
  return { address, outcome: lastConnection.isThere ? 'accepted' : 'not_there', connect };
}

/** Returns why a node may not have this address. `caller`: the address from which the machine has joined. */
function whyAddressIsRefused(
  tables: ClusterTables,
  facts: AddressFacts,
  address: string,
  caller: string | undefined,
): AddressRefusal | undefined {
  if (tables.meta?.record.network === 'wireguard') return 'assigned';
  if (addressKindOf(address) !== 'unicast') return 'not_unicast';
  if (address === tables.meta?.record.floating_address) return 'floating';
  if (isInServiceRange(serviceRangeOf(tables.meta?.record), address)) return 'service_range';
  const verified = [...tables.nodes.values()].filter(({ record }) => record.joined_from === undefined);
  const nodeAddresses = verified.flatMap(({ record }) => normalizedIp(record.ip) ?? []);
  if (nodeAddresses.includes(address)) return 'other_node';
  const storeAddresses = addressesIn(facts.storeEndpoints);
  if (tables.ranges.has(rangeStartOf(address)) || isInContainerRange(address, [...nodeAddresses, ...storeAddresses]))
    return 'container_range';
  // The machine of a controller or of the store may join as a node too.
  if (caller === address || isLoopback(caller ?? '')) return undefined;
  const apis = [...tables.controllers.values()].flatMap(({ record }) => record.api);
  const serverAddresses = [...storeAddresses, ...addressesIn(apis), ...facts.ownAddresses.map(normalizedIp)];
  return serverAddresses.includes(address) ? 'server' : undefined;
}

function addressesIn(urls: readonly string[]): string[] {
  return urls.flatMap((url) => normalizedIp(URL.parse(url)?.hostname.replace(/^\[|\]$/g, '') ?? '') ?? []);
}

/**
 * Checks whether an address is in a range for containers. A range with one of the cluster's `machines` is their network
 * instead.
 */
function isInContainerRange(address: string, machines: readonly string[]): boolean {
  return containerRanges.some((range) => {
    const has = (ip: string): boolean => overlaps(range, { base: numberOfAddress(ip), prefix: 32 });
    return has(address) && !machines.some(has);
  });
}

/**
 * Returns the node with its accepted address, or with the condition `address_refused`, which lasts while the node
 * states that address.
 */
export function withAddress(node: Node, verdict: AddressVerdict | undefined, nowMs: number): Node {
  if (verdict?.outcome === 'unknown') return node;
  const { conditions: before = [], ...rest } = node;
  const refusals =
    !verdict || verdict.outcome === 'accepted'
      ? []
      : [
          {
            type: 'address_refused',
            ...explain('address_refused', { address: verdict.address, cause: verdict.outcome }),
          },
        ];
  const datedRefusals = refusals.map((condition) => ({ ...condition, since: timestamp(nowMs) }));
  const conditions = mergeConditions(before, datedRefusals, (type) => type === 'address_refused');
  const next: Node = { ...rest, ...(conditions.length > 0 && { conditions }) };
  if (verdict?.outcome !== 'accepted') return next;
  const { joined_from: _caller, ...verified } = next;
  return { ...verified, ip: verdict.address, ...(node.app_addr === node.ip && { app_addr: verdict.address }) };
}

/** Where the API of a node's agent must answer, if the node has the address that it states. */
export interface AgentAddress {
  host: string;
  port: number;
}
