// Decides which peers a node's WireGuard interface has, and on which path each is reached. Pure.
// Guarantees: a node accepts from a peer only its own address and those of its devices and containers. Only a member of
// the store may send for other peers, and no node for the containers of another.
import type { Peer } from '#model/core/generated.ts';
import { endpointAt, isInRange, keepaliveS, wireguardPort } from '#model/network/wireguard.ts';
import type { ContainerRanges, NodeRange } from '#plan/core/node/network-view.ts';
import { byAddress } from './addresses.ts';

/** What a node keeps of the mesh, so that it needs no store to restore it. */
export interface WireguardState {
  range: string;
  /** Of this node. */
  address: string;
  /** With this node, in the order of their addresses. */
  peers: Peer[];
  /** Addresses of the store's members, which pass on packets between nodes that cannot reach each other. */
  relays: string[];
  /** Public key → `HOST:PORT` of its last handshake. After a boot, only this leads to a peer behind NAT. */
  seen: Record<string, string>;
  /** Ports of this node that devices reach. */
  open: { tcp: number[]; udp: number[] };
  /**
   * The ranges of this node's containers, and of the other nodes'. Absent: this node's are not routed, and it routes
   * none.
   */
  containers?: { own: string; others: NodeRange[] };
  /** The mesh was turned on later: nodes use it only for the calls between their containers. */
  isForContainers?: true;
  /** In such a mesh, where the controller of this machine listens. Devices reach it at that port of `address`. */
  api?: { ip: string; port: number };
}

/** A peer as `wg show` lists it. */
export interface ObservedPeer {
  endpoint: string | undefined;
  /** CIDRs. */
  allowed: readonly string[];
  /** Wall clock; 0 before the first one. */
  handshakeMs: number;
}

/** By public key. */
export type ObservedPeers = ReadonlyMap<string, ObservedPeer>;

/** The keepalives cause a handshake at least every 205 s. */
const connectedForMs = 240_000;

export const isConnected = (peer: ObservedPeer | undefined, nowMs: number): boolean =>
  peer !== undefined && peer.handshakeMs > 0 && nowMs - peer.handshakeMs < connectedForMs;

/** Returns the WireGuard state of a node that has just joined. */
export function firstWireguardState(range: string, address: string, peers: Peer[], relays: string[]): WireguardState {
  return { range, address, peers, relays, seen: {}, open: { tcp: [], udp: [] } };
}

/**
 * Returns the peers except this node. Skips handwritten records that are outside the range or repeat a public key: the
 * lower address keeps that key.
 */
export function otherPeersOf({ address, peers, range }: WireguardState): Peer[] {
  // Starting with this node's key leaves the node itself out.
  const seenKeys = new Set(peers.flatMap((peer) => (peer.address === address ? [peer.public_key] : [])));
  const others: Peer[] = [];
  for (const peer of peers) {
    if (!isInRange(range, peer.address) || seenKeys.has(peer.public_key)) continue;
    seenKeys.add(peer.public_key);
    others.push(peer);
  }
  return others;
}

/** Returns the container ranges of the other nodes that are WireGuard peers, each with that peer's public key. */
export function routedRanges(state: WireguardState): (NodeRange & { key: string })[] {
  const keyByNode = new Map(
    otherPeersOf(state).flatMap(({ name, public_key: key, type }) => (type === 'node' ? [[name, key]] : [])),
  );
  return (state.containers?.others ?? []).flatMap((range) => {
    const key = keyByNode.get(range.node);
    return key === undefined ? [] : [{ ...range, key }];
  });
}

/** Returns the ids of the nodes with a current handshake, sorted. */
export function connectedNodes(state: WireguardState, observed: ObservedPeers, nowMs: number): string[] {
  const connected = otherPeersOf(state).filter(
    ({ public_key: key, type }) => type === 'node' && isConnected(observed.get(key), nowMs),
  );
  return connected.map(({ name }) => name).sort();
}

/**
 * Returns the state with these container ranges in place of the previous ones. If this node has no range of its own,
 * its containers are not routed, and it keeps none of the others either.
 */
export function withRanges(
  { containers: _containers, ...state }: WireguardState,
  ranges: ContainerRanges | undefined,
): WireguardState {
  if (ranges?.own === undefined) return state;
  return {
    ...state,
    containers: { own: ranges.own, others: ranges.others.map(({ node, range }) => ({ node, range })) },
  };
}

/** Checks whether this node forwards packets of other peers: it is a relay, or a device connects through it. */
export function isForwarding({ address, peers, relays }: WireguardState): boolean {
  return relays.includes(address) || peers.some(({ via }) => via === address);
}

/** Returns the members of the store, except this node. */
export const otherMembers = (state: WireguardState): Peer[] =>
  otherPeersOf(state).filter(({ address }) => state.relays.includes(address));

/**
 * Returns the message and advice for users if none of these members of the store responds over WireGuard. WireGuard
 * gives no error, even for a key that it does not know.
 */
export function cutOffFrom(members: readonly Peer[]): { message: string; advice: string } {
  const places = members.map(({ address, endpoint }) => endpointAt(endpoint ?? address)).join(', ');
  return {
    message: `this machine reaches no store, as WireGuard gets no response from ${places}`,
    advice: `open or forward UDP port ${wireguardPort} to that machine, and check that it runs; see docs/guides/sites.md#if-a-node-does-not-connect`,
  };
}

/**
 * Returns the relay for peers that this node can't reach directly: the first connected member of the store; undefined
 * if there is none. A member uses only the members before it, so that no packet loops.
 */
function relayOf(state: WireguardState, observed: ObservedPeers, nowMs: number): Peer | undefined {
  const members = state.peers.filter(({ address, type }) => type === 'node' && state.relays.includes(address));
  const ownIndex = members.findIndex(({ address }) => address === state.address);
  return members
    .slice(0, ownIndex < 0 ? undefined : ownIndex)
    .find(({ public_key: key }) => isConnected(observed.get(key), nowMs));
}

/**
 * Returns WireGuard's `allowed-ips` for each peer, by its public key: for all other nodes, and for the devices that
 * connect through this one. A node gets its address and those of its devices, unless it is disconnected and there is a
 * relay. The relay has the whole range, and so gets the packets for such nodes; both ends of a path see its handshake,
 * so they agree whether it is direct. The containers of a node are always behind its own key: their calls have no other
 * proof of their source.
 */
export function allowedAddresses(state: WireguardState, observed: ObservedPeers, nowMs: number): Map<string, string[]> {
  const relay = relayOf(state, observed, nowMs);
  const others = otherPeersOf(state);
  const devices = Map.groupBy(
    others.filter(({ type }) => type === 'device'),
    ({ via }) => via,
  );
  const meshAddressesOf = (peer: Peer): string[] => {
    if (peer.address === relay?.address) return [state.range];
    if (relay && !isConnected(observed.get(peer.public_key), nowMs)) return [];
    return [peer, ...(devices.get(peer.address) ?? [])].map(({ address }) => `${address}/32`);
  };
  const ranges = Map.groupBy(routedRanges(state), ({ key }) => key);
  const allowedIpsOf = (peer: Peer): string[] => [
    ...meshAddressesOf(peer),
    ...(ranges.get(peer.public_key) ?? []).map(({ range }) => range),
  ];
  return new Map([
    ...others.filter(({ type }) => type === 'node').map((peer) => [peer.public_key, allowedIpsOf(peer)] as const),
    ...(devices.get(state.address) ?? []).map(
      ({ address, public_key: key }) => [key, [`${address}/32`]] as [string, string[]],
    ),
  ]);
}

/**
 * Returns the arguments of `wg set`, one list for each peer that must be removed, added or changed. Every node dials
 * every other one: if either direction works, WireGuard learns the other. A new peer starts with its last seen
 * endpoint, else that of its record. With `redial`, a peer without a connection alternates between these two.
 */
export function planPeers(state: WireguardState, observed: ObservedPeers, nowMs: number, redial: boolean): string[][] {
  const allowed = allowedAddresses(state, observed, nowMs);
  const removals = [...observed.keys()].filter((key) => !allowed.has(key)).map((key) => ['peer', key, 'remove']);
  const changes = otherPeersOf(state).flatMap(({ endpoint: ip, public_key: key, type }) => {
    const addresses = allowed.get(key);
    const actual = observed.get(key);
    if (!addresses) return [];

    const recordedEndpoint = ip === undefined ? undefined : endpointAt(ip);
    const triesLastSeen = !actual || actual.endpoint === recordedEndpoint;
    const nextEndpoint = triesLastSeen ? (state.seen[key] ?? recordedEndpoint) : recordedEndpoint;
    const needsEndpoint = !actual || (redial && !isConnected(actual, nowMs));
    const hasSameAddresses = actual && addresses.toSorted().join() === actual.allowed.toSorted().join();

    const args: string[] = [];
    if (needsEndpoint && nextEndpoint !== undefined && nextEndpoint !== actual?.endpoint)
      args.push('endpoint', nextEndpoint);
    if (!hasSameAddresses) args.push('allowed-ips', addresses.join());
    if (!actual && type !== 'device') args.push('persistent-keepalive', String(keepaliveS));
    return args.length === 0 ? [] : [['peer', key, ...args]];
  });
  return [...removals, ...changes];
}

/** Returns the new value of `seen`: the last endpoint at which each node was connected. */
export function seenEndpoints(state: WireguardState, observed: ObservedPeers, nowMs: number): WireguardState['seen'] {
  const entries = state.peers.flatMap(({ public_key: key, type }) => {
    const found = observed.get(key);
    const endpoint = isConnected(found, nowMs) ? found?.endpoint : state.seen[key];
    return type === 'node' && endpoint !== undefined ? [[key, endpoint] as const] : [];
  });
  return Object.fromEntries(entries);
}

/**
 * Returns the state with the `peers` that the store lists. A previous peer stays if its record is `unreadable` (a list
 * of addresses), or if it is a member of the store: without it, no later change could reach this node. The state stays
 * unchanged if the list lacks this node with its key, unless its record is unreadable: such a list is from an emptied
 * or a foreign store, and would cut the way to the right one.
 */
export function withPeers(
  state: WireguardState,
  peers: Peer[],
  unreadable: readonly string[],
  ownKey: string,
): WireguardState {
  const unlistedRelays = state.relays.filter((relay) => !peers.some(({ address }) => address === relay));
  const retained = state.peers.filter(
    ({ address }) => unreadable.includes(address) || unlistedRelays.includes(address),
  );
  const all = [...peers, ...retained].sort(byAddress);
  const isThisNodeListed = peers.some(({ address, public_key: key }) => address === state.address && key === ownKey);
  return isThisNodeListed || unreadable.includes(state.address) ? { ...state, peers: all } : state;
}
