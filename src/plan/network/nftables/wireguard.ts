// Renders the firewall of a node's WireGuard interface, for `nft -f`. Pure.
// Guarantees: a peer that is no node reaches only the open ports, and gets only answers. No peer reaches an address outside the mesh
// through this node, and no other network can use an address of the mesh as its source. WireGuard's own packets stay out of the tunnel,
// in which they would circle.
import { wireguardInterface, wireguardPort } from '#model/network/wireguard.ts';
import { isForwarding, otherPeersOf, type WireguardState } from '#plan/network/wireguard/peers.ts';
import { chain, quoted, replacement, set } from './syntax.ts';

/** Without the prefix of the agents' own tables. */
export const wireguardTable = 'photoncloud-wireguard';

/** Renders a script that replaces the whole table in one transaction. Its first chain runs before Docker translates published ports. */
export function wireguardRules(state: WireguardState): string {
  const { address, open, range } = state;
  const nodes = [address, ...otherPeersOf(state).flatMap((peer) => (peer.type === 'node' ? [peer.address] : []))];
  const name = quoted(wireguardInterface);
  return replacement(wireguardTable, [
    set('nodes', 'ipv4_addr', nodes),
    set('open_tcp', 'inet_service', open.tcp.map(String)),
    set('open_udp', 'inet_service', open.udp.map(String)),
    chain('incoming', 'filter hook prerouting priority mangle', [
      `iifname ${name} goto from_peers`,
      `iifname != "lo" ip saddr ${range} drop`,
    ]),
    chain('from_peers', undefined, [
      `udp dport ${wireguardPort} drop`,
      `ip daddr ${address} ip saddr @nodes accept`,
      `ip daddr ${address} tcp dport @open_tcp accept`,
      `ip daddr ${address} udp dport @open_udp accept`,
      `ip daddr ${address} meta l4proto icmp ct state related accept`,
      `ip daddr ${address} drop`,
      ...(isForwarding(state) ? ['ip daddr @nodes accept', `ip daddr ${range} ct direction reply accept`] : []),
      'drop',
    ]),
    chain('outgoing', 'filter hook postrouting priority mangle', [
      `oifname ${name} udp sport ${wireguardPort} drop`,
      `oifname ${name} icmp type redirect drop`,
      `oifname ${name} ip daddr != @nodes ct direction reply accept`,
      `oifname ${name} ip daddr != @nodes drop`,
    ]),
  ]);
}
