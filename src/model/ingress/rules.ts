// Rules for the routes of a service, and for the tables of ingress nodes.
import { calledProtocolOf, extraPortsOf, isPlainTcp } from '#model/network/ports.ts';
import { isNumericHost } from '#model/core/address.ts';
import type { IngressTable, Service } from '#model/core/generated.ts';
import { type Refuse, refuseDuplicates } from '#model/core/problem.ts';
import { isHttpRoute, streamName, streamsOf } from './routes.ts';

/**
 * Refuses HTTP routes that lead to a port without HTTP or gRPC, and duplicate routes of any kind. In a stack, a route
 * may also name a TCP port.
 */
export function checkRoutes(service: Service, refuse: Refuse): void {
  const routes = service.routes ?? [];
  if (service.protocol === 'tcp' && routes.some((route) => isHttpRoute(route) && route.port === undefined)) {
    refuse(
      '$.routes',
      routes,
      'protocol',
      `requires protocol http or grpc; found ${calledProtocolOf(service) ?? 'no ports'}`,
    );
  }
  const extraPortProtocols = new Map(extraPortsOf(service).map(({ port, protocol }) => [port, protocol]));
  for (const [at, { host, port }] of routes.entries()) {
    if (host === undefined) continue;
    if (port !== undefined && service.stack !== undefined && isPlainTcp(service, port)) continue;
    const protocol = port === undefined ? 'http' : extraPortProtocols.get(port);
    if (protocol !== undefined && protocol !== 'tcp') continue;
    const found = protocol === undefined ? `${port}, which is not there` : `protocol ${protocol}`;
    refuse(
      `$.routes[${at}].port`,
      port,
      'protocol',
      `must be one of extra_ports with protocol http or grpc; found ${found}`,
    );
  }
  const claims = routes.flatMap(({ host, path = '/' }, at) =>
    host === undefined ? [] : [{ path: `$.routes[${at}]`, claim: host + path }],
  );
  refuseDuplicates(claims, ({ claim }) => claim, refuse, 'has the same host and path');
  const streams = streamsOf(service).map(({ at, stream }) => ({ path: `$.routes[${at}]`, ...stream }));
  refuseDuplicates(streams, streamName, refuse, 'listens at the same port');
}

/** Refuses TLS settings that differ between the routes of one host, or do not fit that host. */
export function checkTls({ routes = [] }: Service, refuse: Refuse): void {
  for (const [at, { host, tls, tls_secret: secret }] of routes.entries()) {
    if (host === undefined) continue;
    const path = `$.routes[${at}].tls`;
    const first = routes.find((route) => route.host === host);
    if (first?.tls !== tls || first?.tls_secret !== secret)
      refuse(path, tls, 'tls', `must be the same in all routes of ${host}, with its secret`);
    else if ((tls === 'secret') !== (secret !== undefined))
      refuse(path, tls, 'tls', 'must be secret exactly if the route has tls_secret');
    else if (tls !== undefined && tls !== 'off' && isNumericHost(host))
      refuse(path, tls, 'tls', `needs a host name; found ${host}`);
    else if (tls === 'acme' && host.startsWith('*'))
      refuse(path, tls, 'tls', 'cannot be acme for a wildcard, which needs a DNS challenge; use secret or internal');
  }
}

/** Refuses routes of an ingress table that have the same id, or the same host and path. */
export function checkIngress(table: IngressTable, refuse: Refuse): void {
  const routes = table.routes.map((route, at) => ({ ...route, at: `$.routes[${at}]` }));
  refuseDuplicates(
    routes.map(({ at, id }) => ({ path: `${at}.id`, id })),
    ({ id }) => id,
    refuse,
    'is the same id',
  );
  refuseDuplicates(
    routes.map(({ at, host, path }) => ({ path: at, claim: host + path })),
    ({ claim }) => claim,
    refuse,
    'has the same host and path',
  );
}
