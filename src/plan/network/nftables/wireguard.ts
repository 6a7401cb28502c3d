// Renders the firewall of a node's WireGuard interface, for `nft -f`. Pure.
// Guarantees: a peer that is no node reaches only the open ports, and gets only answers. No peer reaches an address
// outside the mesh through this node, and no other network can use an address of the mesh, or of another node's
// containers, as its source. Those containers reach only the containers of this node. In both directions, such a call
// passes only if the agent's table has marked it as allowed. Only this machine, its bridges and its peers send into the
// tunnel. WireGuard's own packets stay out of it, as they would circle there. A peer's ICMP errors count only for its
// own connections.
import type { Peer } from '#model/core/generated.ts';
import { wireguardInterface, wireguardPort } from '#model/network/wireguard.ts';
import { isForwarding, otherPeersOf, routedRanges, type WireguardState } from '#plan/network/wireguard/peers.ts';
import { marked } from './local-calls.ts';
import { chain, quoted, replacement, set } from './syntax.ts';

/** Without the prefix of the agents' own tables. */
export const wireguardTable = 'photoncloud-wireguard';

/**
 * Renders an nftables script that replaces the table of the node's WireGuard interface in one transaction. Other nodes
 * reach this machine, but just by ICMP in a mesh that was turned on later. Users' devices reach only its `open` ports.
 * Calls between containers pass only if the agent's own table has marked them as allowed. Forged source addresses are
 * dropped. The chain `incoming` runs before any port is translated, as by Docker.
 */
export function wireguardRules(state: WireguardState): string {
  const { address, containers, open, range } = state;
  const addressesOf = (type: Peer['type']): string[] =>
    otherPeersOf(state).flatMap((peer) => (peer.type === type ? [peer.address] : []));
  const tunnel = quoted(wireguardInterface);
  const toLocalContainers = containers ? [`ip daddr ${containers.own} fib daddr type unicast`] : [];
  return replacement(wireguardTable, [
    set('nodes', 'ipv4_addr', [address, ...addressesOf('node')]),
    set('device_addresses', 'ipv4_addr', addressesOf('device')),
    set(
      'ranges',
      'ipv4_addr',
      routedRanges(state).map((routed) => routed.range),
      ' flags interval;',
    ),
    set('error_senders', 'ipv4_addr . ipv4_addr', errorSendersOf(state), ' flags interval;'),
    set('open_tcp', 'inet_service', open.tcp.map(String)),
    set('open_udp', 'inet_service', open.udp.map(String)),
    // Before the kernel joins fragments and tracks connections: a forged packet must change neither.
    chain('sources', 'filter hook prerouting priority -450', [
      'iifname "lo" accept',
      `ip saddr ${address} drop`,
      `iifname ${tunnel} accept`,
      'ip saddr @ranges drop',
      `ip saddr ${range} drop`,
      // Docker gives the node's address to all that has the source of one of its networks, wherever it comes from.
      `ip daddr ${range} fib saddr . iif oif missing drop`,
    ]),
    // The kernel relates an ICMP error to any connection that it quotes, and the next chains accept it then.
    chain('errors', undefined, [
      'ip saddr . ct original ip saddr @error_senders return',
      'ip saddr . ct reply ip saddr @error_senders return',
      'drop',
    ]),
    chain('incoming', 'filter hook prerouting priority mangle', [
      `iifname ${tunnel} meta l4proto icmp ct state related jump errors`,
      `iifname ${tunnel} ip saddr @ranges goto from_containers`,
      `iifname ${tunnel} goto from_peers`,
    ]),
    // The gateways of the bridges are addresses of the machine.
    chain('from_containers', undefined, [...toLocalContainers.map((to) => `${to} accept`), 'drop']),
    chain('from_peers', undefined, [
      `udp dport ${wireguardPort} drop`,
      // A node sends its errors about a call, such as for a packet that is too large, from its own address.
      ...toLocalContainers.map((to) => `${to} ip saddr @nodes meta l4proto icmp ct state related ${marked} accept`),
      ...admittedToMachine(state).map((packets) => `ip daddr ${address} ${packets} accept`),
      `ip daddr ${address} meta l4proto icmp ct state related accept`,
      `ip daddr ${address} drop`,
      ...(isForwarding(state) ? ['ip daddr @nodes accept', `ip daddr ${range} ct direction reply accept`] : []),
      'drop',
    ]),
    ...apiChains(state),
    // A machine that masquerades as a router would lend its address in the mesh to its neighbours.
    chain('into_tunnel', 'filter hook forward priority -5', [
      `oifname != ${tunnel} accept`,
      `iifname ${tunnel} accept`,
      'meta iifkind "bridge" accept',
      'drop',
    ]),
    // After the agent's table, which refuses a call at once. That table may be missing.
    chain('through', 'filter hook forward priority 10', [
      `${marked} accept`,
      `iifname ${tunnel} ip saddr @ranges drop`,
    ]),
    chain('outgoing', 'filter hook postrouting priority mangle', [
      `oifname ${tunnel} ip daddr @ranges goto to_containers`,
      `oifname ${tunnel} udp sport ${wireguardPort} drop`,
      `oifname ${tunnel} icmp type redirect drop`,
      `oifname ${tunnel} ip daddr != @nodes ct direction reply accept`,
      `oifname ${tunnel} ip daddr != @nodes drop`,
    ]),
    // The refusal of a call has no mark.
    chain('to_containers', undefined, [`${marked} accept`, 'ct state related ct direction reply accept', 'drop']),
  ]);
}

/** Returns the matches of the packets that peers may send to this machine. */
function admittedToMachine({ isForContainers }: WireguardState): string[] {
  const toOpenPorts = ['tcp dport @open_tcp', 'udp dport @open_udp'];
  if (!isForContainers) return ['ip saddr @nodes', ...toOpenPorts];

  // Such a mesh must not give nodes a way around the firewalls between them.
  return ['ip saddr @nodes meta l4proto icmp', ...toOpenPorts.map((ports) => `ip saddr @device_addresses ${ports}`)];
}

/** Renders the chain that leads devices to a controller that listens outside the mesh; none without one. */
function apiChains({ address, api }: WireguardState): string[] {
  if (!api) return [];
  const toApi = `iifname ${quoted(wireguardInterface)} ip daddr ${address} tcp dport ${api.port}`;
  return [chain('to_api', 'nat hook prerouting priority dstnat', [`${toApi} dnat ip to ${api.ip}`])];
}

/**
 * Returns the elements `SENDER . PARTY` of a set: the source of an ICMP error, and an end of the connections that it
 * may report errors about. A peer may do so for itself, its containers and its devices, and a container for its node's
 * containers. A relay (a member of the store) may also do so for the whole mesh, to which it forwards.
 */
function errorSendersOf(state: WireguardState): string[] {
  const peers = otherPeersOf(state);
  const ranges = Map.groupBy(routedRanges(state), ({ key }) => key);
  const devices = Map.groupBy(peers, ({ via }) => via);

  return peers.flatMap(({ address, public_key: key }) => {
    const containers = (ranges.get(key) ?? []).map(({ range }) => range);
    const ownDevices = (devices.get(address) ?? []).map((device) => device.address);
    const inMesh = state.relays.includes(address) ? [state.range] : [address, ...ownDevices];
    return [
      ...[...inMesh, ...containers].map((party) => `${address} . ${party}`),
      ...containers.map((range) => `${range} . ${range}`),
    ];
  });
}
