// Decides about the peers of a WireGuard mesh that was turned on later, and carries only the calls between containers
// (ADR 26). Pure.
// Guarantees: a node gets a peer only for the key that it reports itself, at its verified address. It takes neither the
// address nor the key of another peer.
import { asPhotonError } from '#model/core/errors.ts';
import type { Node, Peer } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { containerMeshOf, isInRange } from '#model/network/wireguard.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';
import { remove, replace } from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { assignAddress, byAddress, type Peers } from './addresses.ts';
import { firstWireguardState, type WireguardState } from './peers.ts';

/**
 * Plans the peer records of a WireGuard mesh that was turned on later, only for calls between containers. Each node
 * that reports a key gets exactly one peer. A node loses its peer if the mesh is off, if it has no key, or if its
 * address is outside the range. The devices that dial it then lose their `via`, which shows users that they no longer
 * work. Plans nothing in a cluster that uses WireGuard for all its traffic.
 */
export function planContainerMesh({ clusterId, invalid, meta, nodes, peers }: ClusterTables): ClusterAction[] {
  if (meta?.record.container_network === undefined || meta.record.network === 'wireguard') return [];
  const range = containerMeshOf(meta.record);
  const unreadable = [...invalid.values()].flatMap(({ ids, kind }) => (kind === 'peer' ? (ids['address'] ?? []) : []));
  const knownPeers: Peers = { valid: [...peers.values()].sort((a, b) => byAddress(a.record, b.record)), unreadable };
  const actions: ClusterAction[] = [];
  const planWrite = (reason: string, write: RecordWrite): void => {
    actions.push({ kind: 'peer_write', key: write.key, reason, writes: [write], guards: [] });
  };

  const addresses = new Set([...unreadable, ...knownPeers.valid.map(({ record }) => record.address)]);
  for (const entry of knownPeers.valid) {
    const { via, ...device } = entry.record;
    if (via === undefined || addresses.has(via)) continue;
    planWrite(`the node that the device ${device.name} dials has left the mesh`, replace(entry, device));
  }

  for (const { record: node } of [...nodes.values()].sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const [peer, ...duplicates] = knownPeers.valid.filter(
      ({ record }) => record.type === 'node' && record.name === node.node_id,
    );
    for (const duplicate of duplicates) planWrite(`the node ${node.node_id} has another peer`, remove(duplicate));

    const publicKey = node.joined_from === undefined ? node.wireguard?.public_key : undefined;
    // Without a key, another machine may have replaced the one that had it.
    if (range === undefined || publicKey === undefined || (peer && !isInRange(range, peer.record.address))) {
      if (peer) planWrite(`the node ${node.node_id} has no place in the mesh`, remove(peer));
      continue;
    }

    const placed = tryToPlace(range, knownPeers, node, publicKey);
    if (!placed || sameJson(placed.record, peer?.record)) continue;
    const write = { key: keyOf(clusterId, 'peer', placed.record.address), ...placed };
    planWrite(`the node ${node.node_id} has a new key or address`, write);
    // The following nodes must get neither this address nor this key.
    knownPeers.valid.push({ ...write, modRevision: 0, createRevision: 0, lease: '0', unknown: [] });
  }
  return actions;
}

/**
 * Returns the peer record for a node with this public key, and the mod_revision that its write expects. Returns
 * undefined if another peer has the key, or if the range is full.
 */
function tryToPlace(
  range: string,
  known: Peers,
  { ip, node_id: name }: Node,
  key: string,
): ReturnType<typeof assignAddress> | undefined {
  try {
    return assignAddress(range, known, { type: 'node', name, public_key: key, endpoint: ip });
  } catch (thrown) {
    if (asPhotonError(thrown).code === 'invalid_argument') return undefined;
    throw thrown;
  }
}

/**
 * Returns the first WireGuard state of a node in a mesh that carries only calls between containers; undefined until the
 * controller has accepted its key. Returns 'taken' if another peer has the key, as one may after a restore that has
 * lost this node's record. The node then needs a new key.
 */
export function stateInContainerMesh(
  range: string,
  peers: Peer[],
  nodeId: string,
  publicKey: string,
): WireguardState | 'taken' | undefined {
  const listed = peers.find(({ public_key: key }) => key === publicKey);
  if (listed && listed.name !== nodeId) return 'taken';
  if (!listed || !isInRange(range, listed.address)) return undefined;
  return { ...firstWireguardState(range, listed.address, peers, []), isForContainers: true };
}
