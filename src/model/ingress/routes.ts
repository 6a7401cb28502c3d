// The two kinds of routes: those with a host, which Caddy serves, and TCP and UDP routes, which the sidecar serves.
import type { IngressTable, Service, StreamRoute } from '#model/core/generated.ts';

type Route = NonNullable<Service['routes']>[number];
type HttpRoute = Route & { host: string };

/** A TCP or UDP route that a service requests. */
export type Stream = Omit<StreamRoute, 'generation'>;

/** As many as a node can report. */
export const mostStreams = 256;

export function isHttpRoute(route: Route): route is HttpRoute {
  return route.host !== undefined;
}

/** The wildcard that matches a name: Caddy's `*` is one label. */
export const wildcardOf = (host: string): string => host.replace(/^[^.]*/, '*');

/** The TCP and UDP routes of a service. `at`: the index in `routes`. */
export function streamsOf({ name: service, routes = [] }: Pick<Service, 'name' | 'routes'>): { stream: Stream; at: number }[] {
  return routes.flatMap(({ listen, protocol = 'tcp', port = protocol === 'udp' ? listen : undefined }, at) =>
    listen === undefined ? [] : [{ stream: { listen, protocol, service, ...(port !== undefined && { port }) }, at }],
  );
}

/** Such as `5432/tcp`. */
export function streamName({ listen, protocol }: Pick<Stream, 'listen' | 'protocol'>): string {
  return `${listen}/${protocol}`;
}

/** For the reasons that name a route by its host and path: `:5432/tcp`. */
export function placeOfStream({ listen, protocol }: Pick<Stream, 'listen' | 'protocol'>): { host: string; path: string } {
  return { host: `:${listen}`, path: `/${protocol}` };
}

/** Such as `example.com/shop` or `:5432/tcp`. */
export function routeText({ host, listen, path = '/', protocol = 'tcp' }: Route): string {
  return listen === undefined ? `${host}${path}` : `:${streamName({ listen, protocol })}`;
}

export const ingressRole = 'ingress';

/** Returns the addresses at which Caddy listens. Without a route it leaves its ports to apps. */
export function caddyAddressesOf(table: IngressTable, { listen }: { listen: readonly string[] }): string[] {
  if (table.routes.length === 0 && !table.dashboard) return [];
  return table.listen.length > 0 ? table.listen : [...listen];
}
