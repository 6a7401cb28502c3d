// Lists the ports of the cluster's programs on this machine, from the agent's settings: these programs may be stopped at the moment.
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { IngressTable } from '#model/generated.ts';
import type { AgentConfig } from '#agent/config.ts';
import type { AgentInterfaces } from '#agent/interfaces.ts';
import { namesPortRange } from '#agent/packet-filter/names-ports.ts';

/** The default: the agent does not know the settings of a controller. */
const controllerHealth = ':9100';
const namesPorts = Array.from({ length: namesPortRange.count }, (_, at) => namesPortRange.first + at);

/** `table`: the routes of this node, if it serves any. */
export function ownPortsOf(
  { agent_api: api, caddy, cluster, health, mesh }: AgentConfig,
  { controllers, storeEndpoints }: Pick<AgentInterfaces, 'controllers' | 'storeEndpoints'>,
  table: IngressTable | undefined,
): number[] {
  const addresses = [
    ...(storeEndpoints?.() ?? cluster.endpoints).filter(isHere),
    ...(controllers?.apis() ?? []).filter(isHere).flatMap((one) => [one, controllerHealth]),
    ...(api.enabled ? [api.listen] : []),
    health.listen,
    mesh.health_listen,
    ...(table && caddy.mode !== 'off' ? [caddy.admin, ...(table.listen.length > 0 ? table.listen : caddy.listen)] : []),
  ];
  return [...addresses.flatMap((one) => /:(\d+)\/?$/.exec(one)?.slice(1).map(Number) ?? []), ...namesPorts];
}

/** A host name may lead to any machine. */
function isHere(url: string): boolean {
  const host = URL.parse(url)?.hostname.replace(/^\[|\]$/g, '') ?? '';
  if (isIP(host) === 0 || host.startsWith('127.')) return true;
  return Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === host));
}
