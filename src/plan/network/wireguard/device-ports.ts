// Decides which ports of a node the devices in its WireGuard network reach. Pure.
import type { IngressTable, StreamRoute } from '#model/core/generated.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';
import type { WireguardState } from './peers.ts';

/** What a node serves to users. */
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

/**
 * Returns the TCP and UDP ports of this node that users' devices may reach over WireGuard, sorted: those of its routes,
 * and that of a controller at its address.
 */
export function openPorts({ address, apis, listen, streams, table }: Served): WireguardState['open'] {
  const caddyPorts = (table ? caddyAddressesOf(table, { listen }) : []).map((hostAndPort) =>
    Number(hostAndPort.slice(hostAndPort.lastIndexOf(':') + 1)),
  );
  const apiPorts = apis
    .flatMap((api) => URL.parse(api) ?? [])
    .flatMap((url) => (url.hostname === address ? [Number(url.port || 443)] : []));
  const streamPorts = (protocol: string): number[] =>
    streams.flatMap((route) => (route.protocol === protocol ? [route.listen] : []));
  const sorted = (ports: number[]): number[] =>
    [...new Set(ports)].filter((port) => port > 0 && port < 65_536).sort((a, b) => a - b);
  return { tcp: sorted([...caddyPorts, ...apiPorts, ...streamPorts('tcp')]), udp: sorted(streamPorts('udp')) };
}
