// The route of Caddy that leads to the controller on this machine. Pure.
// Guarantees: it passes on only HTTPS, and only to a server whose certificate of the cluster has the machine's address.
// No other route gets a request for its host. Caddy keeps its key while the agent has not fetched it again since its
// own start.
import type { IngressTable } from '#model/core/generated.ts';
import { isObject } from '#model/core/json.ts';
import { proxyKey, secretKey } from '#model/secrets/secrets.ts';
import type { AccountSource } from './basic-auth.ts';
import { toHttps } from './https.ts';
import { answer, streamSettings } from './route-handlers.ts';
import { hostPort } from '#plan/network/addresses/service-addresses.ts';
import type { CaddySnapshot } from '#plan/core/node/snapshot.ts';

const routeId = 'photoncloud-dashboard';
/** Has the key. Caddy drops a client's own, and hides it in its log. */
export const proxyKeyHeader = 'Proxy-Authorization';

/** Returns the values of the key's header in the dashboard's route of a configuration. */
function keysIn(value: unknown, isInRoute = false): unknown[] {
  if (Array.isArray(value)) return value.flatMap((part) => keysIn(part, isInRoute));
  if (!isObject(value)) return [];
  if (isInRoute && proxyKeyHeader in value) return [value[proxyKeyHeader]].flat();
  return Object.values(value).flatMap((part) => keysIn(part, isInRoute || value['@id'] === routeId));
}

/** Returns Caddy's route that passes the dashboard's host to a controller, if the table has one. */
export function dashboardRoutes(
  { dashboard }: IngressTable,
  { features, rootsPem = '', running, secrets }: Pick<CaddySnapshot, 'features' | 'rootsPem'> & AccountSource,
): object[] {
  if (!dashboard) return [];
  const { host, ip, port } = dashboard;
  const roots = [...rootsPem.matchAll(/BEGIN CERTIFICATE-+([^-]+)/g)].map(([, base64 = '']) =>
    base64.replaceAll(/\s/g, ''),
  );
  // The key that Caddy shows to the controller. Until the agent has fetched it, the one that Caddy runs with stays.
  const key = secrets?.get(secretKey(proxyKey)) ?? keysIn(running?.known && running.value)[0];
  const proxy = {
    handler: 'reverse_proxy',
    upstreams: [{ dial: hostPort(ip, port) }],
    transport: { protocol: 'http', tls: { root_ca_pool: roots, server_name: ip } },
    headers: {
      // The controller takes its origin from Host, and refuses the paths of machines if a request has X-Forwarded-Host.
      request: {
        set: { Host: [host], 'X-Forwarded-Host': [host], ...(key !== undefined && { [proxyKeyHeader]: [key] }) },
      },
      // Not sent by the controller: at the name of a machine, it would also hold for the ports of apps.
      response: { set: { 'Strict-Transport-Security': ['max-age=31536000'] } },
    },
    ...streamSettings(features?.includes('stream_close_delay') === true),
  };
  // Without roots, Caddy would trust those of the system.
  const httpsHandler = roots.length > 0 ? proxy : answer(503, 'this node cannot verify its controller');
  const routes = [{ match: [{ protocol: 'https' }], handle: [httpsHandler] }, { handle: [toHttps] }];
  return [{ '@id': routeId, match: [{ host: [host] }], handle: [{ handler: 'subroute', routes }], terminal: true }];
}
