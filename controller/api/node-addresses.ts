// Gives an agent the addresses of other nodes, whose records it may not read.
// Guarantees: only verified addresses, and only ports of the cluster's own programs there.
import type { NodeAddress } from '#api/protocol.ts';
import { parseEntry } from '#model/entry.ts';
import { keyOf } from '#model/keys.ts';
import type { Store } from '#platform/ports.ts';

/** `peers`: as in `AddressesRequest`. Leaves out those without an address. Throws store_*. */
export async function readAddresses(store: Store, clusterId: string, peers: readonly string[]): Promise<NodeAddress[]> {
  const read = async (key: string) => {
    const { kv } = await store.get(key);
    return kv && parseEntry(clusterId, kv);
  };
  const addresses: NodeAddress[] = [];
  for (const [id = '', ...ids] of peers.map((peer) => peer.split('/'))) {
    const node = await read(keyOf(clusterId, 'node', id));
    if (!node?.ok || node.kind !== 'node' || node.entry.record.joined_from !== undefined) continue;
    const found = ids.length > 0 ? await read(keyOf(clusterId, 'instance', ...ids)) : undefined;
    const instance = found?.ok && found.kind === 'instance' ? found.entry.record : undefined;
    const { api_port: apiPort, ip } = node.entry.record;
    const meshPort = instance?.node_id === id && instance.state === 'ready' ? instance.mesh_port : undefined;
    addresses.push({ node_id: id, ip, ports: [apiPort, meshPort].filter((port) => port !== undefined) });
  }
  return addresses;
}
