// Renders the firewall of a node's WireGuard interface, for `nft -f`. Pure.
// Guarantees: a peer that is no node reaches only the open ports, and gets only answers. No peer reaches an address
// outside the mesh through this node, and no other network can use an address of the mesh, or of another node's
// containers, as its source. Those containers reach only the containers of this node. In both directions, such a call
// passes only if the agent's table has marked it as allowed. Only this machine, its bridges and its peers send into the
// tunnel. WireGuard's own packets stay out of it, as they would circle there. A peer's ICMP errors count only for its
// own connections.
import { wireguardInterface, wireguardPort } from '#model/network/wireguard.ts';
import { isForwarding, otherPeersOf, routedRanges, type WireguardState } from '#plan/network/wireguard/peers.ts';
import { marked } from './local-calls.ts';
import { chain, quoted, replacement, set } from './syntax.ts';

/** Without the prefix of the agents' own tables. */
export const wireguardTable = 'photoncloud-wireguard';

/**
 * Renders a script that replaces the whole table in one transaction. The chain `incoming` runs before Docker
 * translates published ports.
 */
export function wireguardRules(state: WireguardState): string {
  const { address, containers, isForContainers, open, range } = state;
  const nodes = [address, ...otherPeersOf(state).flatMap((peer) => (peer.type === 'node' ? [peer.address] : []))];
  const name = quoted(wireguardInterface);
  const toOwn = containers ? [`ip daddr ${containers.own} fib daddr type unicast`] : [];
  const toMachine = [
    `ip daddr ${address} ip saddr @nodes accept`,
    `ip daddr ${address} tcp dport @open_tcp accept`,
    `ip daddr ${address} udp dport @open_udp accept`,
  ];
  return replacement(wireguardTable, [
    set('nodes', 'ipv4_addr', nodes),
    set(
      'ranges',
      'ipv4_addr',
      routedRanges(state).map((one) => one.range),
      ' flags interval;',
    ),
    set('error_senders', 'ipv4_addr . ipv4_addr', errorSendersOf(state), ' flags interval;'),
    set('open_tcp', 'inet_service', open.tcp.map(String)),
    set('open_udp', 'inet_service', open.udp.map(String)),
    // Before the kernel joins fragments and tracks connections: a forged packet must change neither.
    chain('sources', 'filter hook prerouting priority -450', [
      'iifname "lo" accept',
      `ip saddr ${address} drop`,
      `iifname ${name} accept`,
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
      `iifname ${name} meta l4proto icmp ct state related jump errors`,
      `iifname ${name} ip saddr @ranges goto from_containers`,
      `iifname ${name} goto from_peers`,
    ]),
    // The gateways of the bridges are addresses of the machine.
    chain('from_containers', undefined, [...toOwn.map((to) => `${to} accept`), 'drop']),
    chain('from_peers', undefined, [
      `udp dport ${wireguardPort} drop`,
      // A node sends its errors about a call, such as for a packet that is too large, from its own address.
      ...toOwn.map((to) => `${to} ip saddr @nodes meta l4proto icmp ct state related ${marked} accept`),
      // A mesh for containers must not open a way around the firewalls between the machines.
      ...(isForContainers ? [`ip daddr ${address} ip saddr @nodes meta l4proto icmp accept`] : toMachine),
      `ip daddr ${address} meta l4proto icmp ct state related accept`,
      `ip daddr ${address} drop`,
      ...(isForwarding(state) ? ['ip daddr @nodes accept', `ip daddr ${range} ct direction reply accept`] : []),
      'drop',
    ]),
    // A machine that masquerades as a router would lend its address in the mesh to its neighbours.
    chain('into_tunnel', 'filter hook forward priority -5', [
      `oifname != ${name} accept`,
      `iifname ${name} accept`,
      'meta iifkind "bridge" accept',
      'drop',
    ]),
    // After the agent's table, which refuses a call at once. That table may be missing.
    chain('through', 'filter hook forward priority 10', [`${marked} accept`, `iifname ${name} ip saddr @ranges drop`]),
    chain('outgoing', 'filter hook postrouting priority mangle', [
      `oifname ${name} ip daddr @ranges goto to_containers`,
      `oifname ${name} udp sport ${wireguardPort} drop`,
      `oifname ${name} icmp type redirect drop`,
      `oifname ${name} ip daddr != @nodes ct direction reply accept`,
      `oifname ${name} ip daddr != @nodes drop`,
    ]),
    // The refusal of a call has no mark.
    chain('to_containers', undefined, [`${marked} accept`, 'ct state related ct direction reply accept', 'drop']),
  ]);
}

/**
 * Returns the pairs `SENDER . PARTY`: the source of an ICMP error, and a party of the connections that it may be about.
 * A peer speaks for itself, its containers and its devices. A member of the store also speaks for each address that it
 * may forward to.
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
