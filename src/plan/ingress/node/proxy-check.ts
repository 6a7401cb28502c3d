// The route of Caddy for keepalived's check. Pure.
// Guarantees: it serves only this machine, and takes the steps of a visitor's request up to the choice of an instance.
import type { IngressTable } from '#model/core/generated.ts';
import { proxyCheck } from '#model/ingress/proxy-check.ts';

/** Returns no route if no route leads to the sidecar. `taken`: addresses where another process listens instead. */
export function proxyCheckRoutes({ routes }: IngressTable, taken: readonly string[]): object[] {
  const address = routes.find((route) => !taken.includes(route.upstream_addr))?.upstream_addr;
  if (address === undefined) return [];
  const { header, host, method, path } = proxyCheck;
  const proxy = {
    handler: 'reverse_proxy',
    upstreams: [{ dial: address }],
    // The sidecar recognises the check only at the start of a connection.
    transport: { protocol: 'http', keep_alive: { enabled: false } },
    rewrite: { method, uri: `${path}?` },
    headers: { response: { set: { [header]: ['passed'] } } },
  };
  const match = [{ host: [host], remote_ip: { ranges: ['127.0.0.1/32'] } }];
  return [{ '@id': 'photoncloud-check', match, handle: [proxy], terminal: true }];
}
