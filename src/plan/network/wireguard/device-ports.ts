// Decides which ports of a node the devices in its WireGuard network reach. Pure.
import type { IngressTable, Peer, StreamRoute } from '#model/core/generated.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';
import type { WireguardState } from './peers.ts';

/** What a node serves to users. */
export interface Served {
  /** The node's address in the cluster. */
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

/**
 * Returns the TCP and UDP ports of this node that users' devices may reach over WireGuard, sorted: those of its routes,
 * and that of a controller at its address.
 */
export function openPorts({ address, apis, listen, streams, table }: Served): WireguardState['open'] {
  const caddyPorts = (table ? caddyAddressesOf(table, { listen }) : []).map((hostAndPort) =>
    Number(hostAndPort.slice(hostAndPort.lastIndexOf(':') + 1)),
  );
  const apiPorts = apiPortsAt(address, apis);
  const streamPorts = (protocol: string): number[] =>
    streams.flatMap((route) => (route.protocol === protocol ? [route.listen] : []));
  const sorted = (ports: number[]): number[] =>
    [...new Set(ports)].filter((port) => port > 0 && port < 65_536).sort((a, b) => a - b);
  return { tcp: sorted([...caddyPorts, ...apiPorts, ...streamPorts('tcp')]), udp: sorted(streamPorts('udp')) };
}

/** Returns the ports of the controllers at an IPv4 address. `apis`: the URLs of all controllers. */
export function apiPortsAt(address: string | undefined, apis: readonly string[]): number[] {
  return apis
    .flatMap((api) => URL.parse(api) ?? [])
    .flatMap((url) => (url.hostname === address ? [Number(url.port || 443)] : []));
}

/**
 * Returns the state of a mesh that was turned on later, with the ports that devices reach. There, a controller listens
 * only at its node's address outside the mesh.
 */
export function withDeviceAccess(
  { api: _api, ...state }: WireguardState,
  peers: readonly Peer[],
  served: Omit<Served, 'address'>,
): WireguardState {
  const ip = peers.find(({ address }) => address === state.address)?.endpoint ?? state.address;
  const open = openPorts({ ...served, address: ip });
  const [port] = apiPortsAt(ip, served.apis);
  return port === undefined ? { ...state, open } : { ...state, open, api: { ip, port } };
}
