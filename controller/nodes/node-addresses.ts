// Gives an agent the addresses of other nodes, whose records it may not read, and records where a node connects from.
// Guarantees: only verified addresses, and only ports of the cluster's own programs there.
import type { NodeAddress } from '#api/protocol.ts';
import { addressKindOf, normalizedIp } from '#model/core/address.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { Node } from '#model/core/generated.ts';
import type { ClusterStore, Store } from '#platform/ports.ts';
import { getRecord } from '#store/read.ts';

/** Reads the addresses of `peers` (see `AddressesRequest`), and leaves out those without one. Throws store_*. */
export async function readAddresses(cluster: ClusterStore, peers: readonly string[]): Promise<NodeAddress[]> {
  const addresses: NodeAddress[] = [];
  for (const [id = '', ...ids] of peers.map((peer) => peer.split('/'))) {
    const node = await getRecord(cluster, 'node', id);
    // A node with `joined_from` has no verified address yet.
    if (!node || node.joined_from !== undefined) continue;
    const instance = ids.length > 0 ? await getRecord(cluster, 'instance', ...ids) : undefined;
    const { api_port: apiPort, ip } = node;
    const meshPort = instance?.node_id === id && instance.state === 'ready' ? instance.mesh_port : undefined;
    addresses.push({ node_id: id, ip, ports: [apiPort, meshPort].filter((port) => port !== undefined) });
  }
  return addresses;
}

/**
 * Returns the node's record with `source_ip` set to the address from which it has connected, or without the field if
 * that is its own `ip` or not unicast. Returns undefined if nothing changes.
 */
export function withSource({ source_ip: before, ...node }: Node, remote: string): Node | undefined {
  const ip = normalizedIp(remote);
  const source = addressKindOf(remote) === 'unicast' && ip !== normalizedIp(node.ip) ? ip : undefined;
  return source === before ? undefined : { ...node, ...(source !== undefined && { source_ip: source }) };
}

/**
 * Writes that record, unless the node has changed meanwhile: a node that reaches no store asks again. Throws store_*.
 */
export async function writeSource(store: Store, { key, modRevision }: Entry<Node>, record: Node): Promise<void> {
  await store.transact([{ key, modRevision }], [{ type: 'put', key, value: encodeRecord(record) }]);
}
