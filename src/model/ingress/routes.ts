// The two kinds of routes: those with a host, which Caddy serves, and TCP and UDP routes, which the sidecar serves.
import type { IngressTable, Service, StreamRoute } from '#model/core/generated.ts';

type Route = NonNullable<Service['routes']>[number];
type HttpRoute = Route & { host: string };

/** A TCP or UDP route that a service requests. */
export type Stream = Omit<StreamRoute, 'generation'>;

/** As many as a node can report. */
export const maxStreams = 256;

export function isHttpRoute(route: Route): route is HttpRoute {
  return route.host !== undefined;
}

/** Returns the wildcard that matches a host name. Caddy's `*` matches one label. */
export const wildcardOf = (host: string): string => host.replace(/^[^.]*/, '*');

/** Returns the TCP and UDP routes of a service. `at`: the index in `routes`. */
export function streamsOf({
  name: service,
  routes = [],
}: Pick<Service, 'name' | 'routes'>): { stream: Stream; at: number }[] {
  return routes.flatMap((route, at) => {
    const { listen, protocol = 'tcp' } = route;
    if (listen === undefined) return [];

    // Without `port`, TCP leads to the service's main port, and UDP to the port with the same number.
    const defaultPort = protocol === 'udp' ? listen : undefined;
    const { port = defaultPort } = route;
    return [{ stream: { listen, protocol, service, ...(port !== undefined && { port }) }, at }];
  });
}

/** Formats the port of a TCP or UDP route, such as `5432/tcp`. */
export function streamName({ listen, protocol }: Pick<Stream, 'listen' | 'protocol'>): string {
  return `${listen}/${protocol}`;
}

/** Splits `:5432/tcp` into a host and a path, for the reasons that name a route by these two. */
export function placeOfStream({ listen, protocol }: Pick<Stream, 'listen' | 'protocol'>): {
  host: string;
  path: string;
} {
  return { host: `:${listen}`, path: `/${protocol}` };
}

/** Formats a route, such as `example.com/shop` or `:5432/tcp`. */
export function routeText({ host, listen, path = '/', protocol = 'tcp' }: Route): string {
  return listen === undefined ? `${host}${path}` : `:${streamName({ listen, protocol })}`;
}

export const ingressRole = 'ingress';

/** Reasons of conditions that prevent a node from serving routes. */
export const routeProblems: ReadonlySet<string> = new Set([
  'caddy_off',
  'caddy_unreachable',
  'caddy_refused',
  'port_taken',
]);

/**
 * Returns the addresses at which Caddy listens: those of the routing table, or else the configured ones. With nothing
 * to serve it has none, so that apps can use its ports.
 */
export function caddyAddressesOf(table: IngressTable, { listen }: { listen: readonly string[] }): string[] {
  if (table.routes.length === 0 && !table.dashboard && !table.floating) return [];
  return table.listen.length > 0 ? table.listen : [...listen];
}

/** Checks whether a certificate with these names is valid for a host, also by a wildcard. */
export function coversHost(names: readonly string[], host: string): boolean {
  return [host, host.replace(/^[^.]+/, '*')].some((name) => names.includes(name));
}
