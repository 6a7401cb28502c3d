// The route of Caddy that leads to the controller on this machine. Pure.
// Guarantees: it passes on only HTTPS, and only to a server whose certificate of the cluster has the machine's address. No other route gets
// a request for its host.
import type { IngressTable } from '#model/core/generated.ts';
import { toHttps } from './https.ts';
import { answer, streamSettings } from './route-handlers.ts';
import { hostPort } from '#plan/network/addresses/service-addresses.ts';
import type { CaddySnapshot } from '#plan/core/node/snapshot.ts';

export function dashboardRoutes(
  { dashboard }: IngressTable,
  { features, rootsPem = '' }: Pick<CaddySnapshot, 'features' | 'rootsPem'>,
): object[] {
  if (!dashboard) return [];
  const { host, ip, port } = dashboard;
  const roots = [...rootsPem.matchAll(/BEGIN CERTIFICATE-+([^-]+)/g)].map(([, base64 = '']) => base64.replaceAll(/\s/g, ''));
  const proxy = {
    handler: 'reverse_proxy',
    upstreams: [{ dial: hostPort(ip, port) }],
    transport: { protocol: 'http', tls: { root_ca_pool: roots, server_name: ip } },
    headers: {
      // The controller takes its origin from this header, and refuses the paths of machines if a request has it.
      request: { set: { 'X-Forwarded-Host': [host] } },
      // Not sent by the controller: at the name of a machine, it would also hold for the ports of apps.
      response: { set: { 'Strict-Transport-Security': ['max-age=31536000'] } },
    },
    ...streamSettings(features?.includes('stream_close_delay') === true),
  };
  // Without roots, Caddy would trust those of the system.
  const secure = roots.length > 0 ? proxy : answer(503, 'this node cannot verify its controller');
  const routes = [{ match: [{ protocol: 'https' }], handle: [secure] }, { handle: [toHttps] }];
  return [{ '@id': 'photoncloud-dashboard', match: [{ host: [host] }], handle: [{ handler: 'subroute', routes }], terminal: true }];
}
