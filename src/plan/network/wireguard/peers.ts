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
  /** The mesh was turned on later, and carries only the calls between containers. */
  isForContainers?: true;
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
 * Returns the other peers. Skips handwritten records that are outside the range or repeat a key: the lower address
 * keeps that key.
 */
export function otherPeersOf({ address, peers, range }: WireguardState): Peer[] {
  const keys = new Set(peers.flatMap((peer) => (peer.address === address ? [peer.public_key] : [])));
  return peers.filter(
    (peer) => isInRange(range, peer.address) && !keys.has(peer.public_key) && keys.add(peer.public_key),
  );
}

/** Returns the ranges of containers that belong to a peer, with its key. */
export function routedRanges(state: WireguardState): (NodeRange & { key: string })[] {
  const keys = new Map(
    otherPeersOf(state).flatMap(({ name, public_key: key, type }) => (type === 'node' ? [[name, key]] : [])),
  );
  return (state.containers?.others ?? []).flatMap((range) =>
    [keys.get(range.node) ?? []].flat().map((key) => ({ ...range, key })),
  );
}

/** Returns the ids of the nodes with a current handshake, sorted. */
export function connectedNodes(state: WireguardState, observed: ObservedPeers, nowMs: number): string[] {
  const connected = otherPeersOf(state).filter(
    ({ public_key: key, type }) => type === 'node' && isConnected(observed.get(key), nowMs),
  );
  return connected.map(({ name }) => name).sort();
}

/**
 * Updates the state with the ranges of a pass. A node whose own containers are not routed has no use for the others.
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

/** Checks whether this node passes on packets of others. */
export function isForwarding({ address, peers, relays }: WireguardState): boolean {
  return relays.includes(address) || peers.some(({ via }) => via === address);
}

/** Returns the members of the store, except this node. */
export const otherMembers = (state: WireguardState): Peer[] =>
  otherPeersOf(state).filter(({ address }) => state.relays.includes(address));

/**
 * Returns the message and advice for users if none of these members responds. WireGuard is silent to a key that it does
 * not know.
 */
export function cutOffFrom(members: readonly Peer[]): { message: string; advice: string } {
  const places = members.map(({ address, endpoint }) => endpointAt(endpoint ?? address)).join(', ');
  return {
    message: `this machine reaches no store, as WireGuard gets no response from ${places}`,
    advice: `open or forward UDP port ${wireguardPort} to that machine, and check that it runs; see docs/guides/sites.md#if-a-node-does-not-connect`,
  };
}

/**
 * Returns the first connected member of the store, as the relay. A member uses only those before it, so that no packet
 * loops.
 */
function relayOf(state: WireguardState, observed: ObservedPeers, nowMs: number): Peer | undefined {
  const members = state.peers.filter(({ address, type }) => type === 'node' && state.relays.includes(address));
  const own = members.findIndex(({ address }) => address === state.address);
  return members
    .slice(0, own < 0 ? undefined : own)
    .find(({ public_key: key }) => isConnected(observed.get(key), nowMs));
}

/**
 * Returns the addresses of each peer, by its key. Both ends of a path see its handshake, so they agree whether it is
 * direct. The relay has the whole range, and so gets the packets for all others. The containers of a node are always
 * behind its own key: their calls have no other proof of their source.
 */
export function allowedAddresses(state: WireguardState, observed: ObservedPeers, nowMs: number): Map<string, string[]> {
  const relay = relayOf(state, observed, nowMs);
  const others = otherPeersOf(state);
  const devices = Map.groupBy(
    others.filter(({ type }) => type === 'device'),
    ({ via }) => via,
  );
  const addressesOf = (peer: Peer): string[] => {
    if (peer.address === relay?.address) return [state.range];
    if (relay && !isConnected(observed.get(peer.public_key), nowMs)) return [];
    return [peer, ...(devices.get(peer.address) ?? [])].map(({ address }) => `${address}/32`);
  };
  const ranges = Map.groupBy(routedRanges(state), ({ key }) => key);
  const allOf = (peer: Peer): string[] => [
    ...addressesOf(peer),
    ...(ranges.get(peer.public_key) ?? []).map(({ range }) => range),
  ];
  return new Map([
    ...others.filter(({ type }) => type === 'node').map((peer) => [peer.public_key, allOf(peer)] as const),
    ...(devices.get(state.address) ?? []).map(
      ({ address, public_key: key }) => [key, [`${address}/32`]] as [string, string[]],
    ),
  ]);
}

/**
 * Returns the arguments of `wg set`, a list for each peer that must change. Every node dials every other one: if either
 * direction works, WireGuard learns the other. `redial`: peers without a connection change between the endpoint of
 * their record and the last seen one.
 */
export function planPeers(state: WireguardState, observed: ObservedPeers, nowMs: number, redial: boolean): string[][] {
  const allowed = allowedAddresses(state, observed, nowMs);
  const removals = [...observed.keys()].filter((key) => !allowed.has(key)).map((key) => ['peer', key, 'remove']);
  const changes = otherPeersOf(state).flatMap(({ endpoint: ip, public_key: key, type }) => {
    const addresses = allowed.get(key);
    const found = observed.get(key);
    if (!addresses) return [];
    const recorded = ip === undefined ? undefined : endpointAt(ip);
    const next = !found || found.endpoint === recorded ? (state.seen[key] ?? recorded) : recorded;
    const endpoint = !found || (redial && !isConnected(found, nowMs)) ? next : undefined;
    const isSame = found && addresses.toSorted().join() === found.allowed.toSorted().join();
    const args = [
      ...(endpoint === undefined || endpoint === found?.endpoint ? [] : ['endpoint', endpoint]),
      ...(isSame ? [] : ['allowed-ips', addresses.join()]),
      ...(found || type === 'device' ? [] : ['persistent-keepalive', String(keepaliveS)]),
    ];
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
 * Updates the state with the store's peers. A list without this node is of an emptied or a foreign store, and would cut
 * the way to the right one. A member of the store stays without its record too: no later change could reach this node.
 */
export function withPeers(
  state: WireguardState,
  peers: Peer[],
  unreadable: readonly string[],
  ownKey: string,
): WireguardState {
  const unlisted = state.relays.filter((relay) => !peers.some(({ address }) => address === relay));
  const kept = state.peers.filter(({ address }) => unreadable.includes(address) || unlisted.includes(address));
  const all = [...peers, ...kept].sort(byAddress);
  const isListed = peers.some(({ address, public_key: key }) => address === state.address && key === ownKey);
  return isListed || unreadable.includes(state.address) ? { ...state, peers: all } : state;
}
