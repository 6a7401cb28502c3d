// Lists the ports of the cluster's programs on this machine, from the agent's settings: these programs may be stopped
// at the moment.
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { IngressTable } from '#model/core/generated.ts';
import { installPorts } from '#model/install/installation.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';
import type { AgentConfig } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import { namesPortRange } from '#agent/network/firewall/names-ports.ts';
import { wireguardPort } from '#model/network/wireguard.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';

/** The default: the agent does not know the settings of a controller. */
const controllerHealth = `:${installPorts.controllerHealth}`;
const isNamesPort = (port: number): boolean =>
  port >= namesPortRange.first && port < namesPortRange.first + namesPortRange.count;

/**
 * Lists the addresses of this machine. With many containers that takes milliseconds, and waits while the kernel changes
 * an interface.
 */
export function machineAddresses(): string[] {
  return Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
}

/**
 * Returns a lookup from a port to the name of the cluster's component that reserves it on this machine, such as 'the
 * store' or 'Caddy'. `table`: the ingress routes of this node, if it serves any. `localAddresses` returns the addresses
 * of this machine; it is slow, and called only if needed.
 */
export function ownPortsOf(
  { agent_api: api, caddy, cluster, health, mesh }: AgentConfig,
  { controllers, storeEndpoints, wireguard }: Pick<AgentInterfaces, 'controllers' | 'storeEndpoints' | 'wireguard'>,
  table: IngressTable | undefined,
  localAddresses: () => readonly string[],
): NonNullable<NodeSnapshot['ownPorts']> {
  const isHere = (url: string): boolean => mayLeadTo(localAddresses, url);
  const apis = (controllers?.apis() ?? []).filter(isHere);
  const members = storeEndpoints?.() ?? cluster.endpoints;
  const addressesByComponent = {
    'the store': members
      .filter(isHere)
      .flatMap((member) => (members.length > 1 ? [member, `:${installPorts.storePeers}`] : [member])),
    'the controller': apis.flatMap((api) => [api, controllerHealth]),
    'the agent': [...(api.enabled ? [api.listen] : []), health.listen],
    'the sidecar': [mesh.health_listen],
    WireGuard: wireguard?.directRanges() ? [`:${wireguardPort}`] : [],
    Caddy: table && caddy.mode !== 'off' ? [caddy.admin, ...caddyAddressesOf(table, caddy)] : [],
  };
  const portsIn = (address: string): number[] => /:(\d+)\/?$/.exec(address)?.slice(1).map(Number) ?? [];
  const ownerEntries = Object.entries(addressesByComponent).flatMap(([name, addresses]) =>
    addresses.flatMap(portsIn).map((port) => [port, name] as const),
  );
  const owners = new Map(ownerEntries);
  const get = (port: number): string | undefined => owners.get(port) ?? (isNamesPort(port) ? 'the sidecar' : undefined);
  return { get, has: (port) => get(port) !== undefined };
}

/** Checks whether a URL may point to this machine. Host names are not resolved, so each of them counts. */
function mayLeadTo(localAddresses: () => readonly string[], url: string): boolean {
  const host = URL.parse(url)?.hostname.replace(/^\[|\]$/g, '') ?? '';
  return isIP(host) === 0 || host.startsWith('127.') || localAddresses().includes(host);
}
