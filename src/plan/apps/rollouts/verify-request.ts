// Decides whether a service has a verify probe, and which request that sends. Pure.
// Guarantees: the request is the one that the app would get from the reverse proxy, after the route's login.
import { updateSettingsOf } from '#model/apps/defaults.ts';
import type { Assignment, Service, ServiceInstance } from '#model/core/generated.ts';
import { isHttpRoute } from '#model/ingress/routes.ts';
import { isPlainTcp } from '#model/network/ports.ts';
import { oldestFormat } from '#model/store/format.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { defaultTls } from '#plan/ingress/cluster/https.ts';

type HttpRoute = NonNullable<Service['routes']>[number] & { host: string };
type Tables = Pick<ClusterTables, 'meta'>;

export type VerifyRequest = Pick<NonNullable<Assignment['verify']>, 'headers' | 'path' | 'port'>;

/** The agents of an older format do not know the probe, and would never report it. */
const firstFormatWithVerify = 4;

/** Returns the route that the verify probe of a service requests; undefined if it has no such probe. */
export function verifiedRouteOf({ meta }: Tables, service: Service): HttpRoute | undefined {
  const { health, routes, stack } = service;
  if (!routes || stack === undefined || health?.type !== 'image' || !updateSettingsOf(service).verify) return undefined;
  if ((meta?.record.format ?? oldestFormat) < firstFormatWithVerify) return undefined;

  const served = routes
    .filter(isHttpRoute)
    .filter((route) => !route.redirect && (leadsToTcp(service, route) || speaksHttp(service, route)));
  return served.find(({ host }) => !host.startsWith('*')) ?? served[0];
}

/** Returns the request for an instance; undefined if its service has no probe, or its revision has no HTTP there. */
export function verifyRequestOf(tables: Tables, service: Service, assignment: Assignment): VerifyRequest | undefined {
  const route = verifiedRouteOf(tables, service);
  if (!route) return undefined;
  const isAtTcpPort = leadsToTcp(service, route);
  if (!isAtTcpPort && !speaksHttp(assignment, route)) return undefined;

  const { path = '/', request_headers: own = {} } = route;
  // An instance of a revision without this extra port is asked at its main one.
  const hasPort = isAtTcpPort || assignment.extra_ports?.some((extra) => extra.port === route.port);
  const port = hasPort ? route.port : undefined;
  const host = route.host.replace('*', 'www');
  const tls = route.tls ?? defaultTls(route.host, tables.meta?.record);
  const prefix = route.strip_prefix ? path.replace(/\/$/, '') : '';
  const headers = {
    host,
    accept: '*/*',
    'x-forwarded-for': '127.0.0.1',
    'x-forwarded-host': host,
    'x-forwarded-proto': tls === 'off' ? 'http' : 'https',
    'x-forwarded-prefix': prefix,
    ...Object.fromEntries(Object.entries(own).map(([name, value]) => [name.toLowerCase(), value])),
  };
  return {
    path: route.strip_prefix ? '/' : path,
    ...(port !== undefined && { port }),
    // As in a route, an empty value removes a header.
    headers: Object.fromEntries(Object.entries(headers).filter(([, value]) => value !== '')),
  };
}

/** Checks whether a route leads to a port that its service does not declare for HTTP. */
function leadsToTcp(service: Service, { port }: HttpRoute): boolean {
  return port !== undefined && isPlainTcp(service, port);
}

/** Checks whether the port of a route has the protocol HTTP, and not gRPC. */
function speaksHttp(
  { extra_ports: extraPorts = [], protocol }: Partial<Pick<Service, 'extra_ports' | 'protocol'>>,
  { port }: HttpRoute,
): boolean {
  const extra = extraPorts.find((candidate) => candidate.port === port);
  return (extra ? extra.protocol : protocol) === 'http';
}

/** Checks whether the last request of an instance's verify probe has failed. */
export function failsVerify({ verify }: ServiceInstance): boolean {
  return verify === 'failing' || verify === 'failed';
}
