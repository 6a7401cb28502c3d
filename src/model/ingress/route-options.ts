// The options of a route: the fields that the controller copies from a service into the ingress tables.
import type { IngressTable } from '#model/core/generated.ts';
import { wildcardOf } from './routes.ts';

const names = [
  'redirect',
  'strip_prefix',
  'request_headers',
  'response_headers',
  'hsts',
  'allow',
  'basic_auth',
  'forward_auth',
  'max_body_bytes',
  'compress',
  'sticky',
  'unavailable_page',
] as const;

/** The options that decide which clients may use a route. */
export const accessRules = ['allow', 'basic_auth', 'forward_auth'] as const;

/** A route in the table of an ingress node. */
export type TableRoute = IngressTable['routes'][number];
export type RouteOptions = Pick<TableRoute, (typeof names)[number]>;

/** Caddy sets it for the sidecar on requests of a route with `sticky`. */
export const stickyHeader = 'x-photoncloud-sticky';
/** Caddy names the id of the route in it, for the sidecar, which counts the requests of each route. */
export const routeHeader = 'x-photoncloud-route';
/** Says why Caddy or a sidecar answered instead of the app, which cannot send this header. */
export const routeErrorHeader = 'X-Photoncloud-Error';
/** Its value for a request that matches no route. */
export const noRoute = 'no_route';

/** A host name that no route can have. */
export const unroutedHost = '_doctor';

/** The length of a node's `caddy.unusable_routes` from which the list may be incomplete. */
export const maxUnusableRoutes = 1024;

/** Returns only the options of a route, whether it is from a service or from a routing table. */
export function routeOptionsOf(route: RouteOptions): RouteOptions {
  return Object.fromEntries(names.flatMap((name) => (route[name] === undefined ? [] : [[name, route[name]]])));
}

type PlacedRoute = RouteOptions & { host: string; path?: string };

/**
 * Returns the routes with access rules that lie below the path of the given route, on a host that it matches. A request
 * could bypass their rules through the given route, by spelling the path differently.
 */
export function protectedBelow<T extends PlacedRoute>({ host, path = '/' }: PlacedRoute, routes: readonly T[]): T[] {
  const isBelow = (other = '/'): boolean =>
    other.length > path.length && other.toLowerCase().startsWith(path.toLowerCase());
  return routes.filter(
    (other) =>
      accessRules.some((rule) => other[rule] !== undefined) &&
      isBelow(other.path) &&
      [other.host, wildcardOf(other.host)].includes(host),
  );
}

export type ForwardAuth = NonNullable<RouteOptions['forward_auth']>;
