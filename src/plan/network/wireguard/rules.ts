// Writes the packet filter of a node's WireGuard interface, for `nft -f`. Pure.
// Guarantees: a peer that is no node reaches only the open ports, and gets only answers. No peer reaches an address outside the mesh
// through this node, and no other network can use an address of the mesh as its source. WireGuard's own packets stay out of the tunnel,
// in which they would circle.
import type { IngressTable, StreamRoute } from '#model/core/generated.ts';
import { wireguardInterface, wireguardPort } from '#model/network/wireguard.ts';
import { addressesOf } from '#plan/ingress/node/caddy.ts';
import { isForwarding, othersOf, type WireguardState } from './interface.ts';

/** Without the prefix of the agents' own tables. */
export const wireguardTable = 'photoncloud-wireguard';

function set(name: string, type: string, elements: readonly (string | number)[]): string {
  return `set ${name} { type ${type};${elements.length === 0 ? '' : ` elements = { ${elements.join(', ')} };`} }`;
}

/** A script that replaces the whole table in one transaction. Its first chain runs before Docker translates published ports. */
export function wireguardRules(state: WireguardState): string {
  const { address, open, range } = state;
  const nodes = [address, ...othersOf(state).flatMap((peer) => (peer.type === 'node' ? [peer.address] : []))];
  const [table, name] = [`inet ${wireguardTable}`, `"${wireguardInterface}"`];
  return `add table ${table}
delete table ${table}
table ${table} {
  ${set('nodes', 'ipv4_addr', nodes)}
  ${set('open_tcp', 'inet_service', open.tcp)}
  ${set('open_udp', 'inet_service', open.udp)}
  chain incoming {
    type filter hook prerouting priority mangle; policy accept;
    iifname ${name} goto from_peers
    iifname != "lo" ip saddr ${range} drop
  }
  chain from_peers {
    udp dport ${wireguardPort} drop
    ip daddr ${address} ip saddr @nodes accept
    ip daddr ${address} tcp dport @open_tcp accept
    ip daddr ${address} udp dport @open_udp accept
    ip daddr ${address} meta l4proto icmp ct state related accept
    ip daddr ${address} drop
    ${isForwarding(state) ? `ip daddr @nodes accept; ip daddr ${range} ct direction reply accept` : ''}
    drop
  }
  chain outgoing {
    type filter hook postrouting priority mangle; policy accept;
    oifname ${name} udp sport ${wireguardPort} drop
    oifname ${name} icmp type redirect drop
    oifname ${name} ip daddr != @nodes ct direction reply accept
    oifname ${name} ip daddr != @nodes drop
  }
}
`;
}

/** What a node serves to people. */
export interface Served {
  address: string;
  /** Absent on a node without routes. */
  table: IngressTable | undefined;
  /** `caddy.listen`. */
  listen: readonly string[];
  /** The TCP and UDP routes at which the sidecar listens. */
  streams: readonly Pick<StreamRoute, 'listen' | 'protocol'>[];
  /** URLs of the controllers. */
  apis: readonly string[];
}

/** The ports of routes, and that of a controller on this node. */
export function openPorts({ address, apis, listen, streams, table }: Served): WireguardState['open'] {
  const ofCaddy = (table ? addressesOf(table, { listen }) : []).map((one) => Number(one.slice(one.lastIndexOf(':') + 1)));
  const ofApi = apis.flatMap((api) => URL.parse(api) ?? []).flatMap((url) => (url.hostname === address ? [Number(url.port || 443)] : []));
  const ofStreams = (protocol: string): number[] => streams.flatMap((route) => (route.protocol === protocol ? [route.listen] : []));
  const sorted = (ports: number[]): number[] => [...new Set(ports)].filter((port) => port > 0 && port < 65_536).sort((a, b) => a - b);
  return { tcp: sorted([...ofCaddy, ...ofApi, ...ofStreams('tcp')]), udp: sorted(ofStreams('udp')) };
}
