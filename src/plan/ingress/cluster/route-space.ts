// Shares the space of an ingress table, which is one record with the routes of all stacks. Pure.
// Guarantees: the routes that remain fit into the store, and no stack takes the routes that another one already has. A service keeps all
// its routes or none: without a protected route, its requests would take a shorter one.
import type { Service } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { type RouteOptions, routeOptionsOf } from '#model/ingress/route-options.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/** The rest of a transaction is for the other fields of the table, and for the assignment of its sidecar. */
const mostBytes = 1280 * 1024;
/** Only stacks with at most `smallStackBytes` get the last part of the space, so a large one cannot keep them out. */
const largeStackLimitBytes = 1024 * 1024;
const smallStackBytes = 16 * 1024;

interface Route {
  host: string;
  path: string;
  service: string;
  stack?: string | undefined;
  options: RouteOptions;
}

/** Estimates a route's bytes in the store. The table and the assignment repeat the names, and add an id, a stack, a port and addresses. */
function routeBytes({ host, options, path, service }: Route): number {
  return Buffer.byteLength(JSON.stringify([options, path])) + 2 * (host.length + service.length) + 256;
}

/** Estimates the bytes of a service's secrets in the table: each is listed with its scope and version, and again for its host. */
function secretBytes({ routes = [], stack = '' }: Partial<Service> = {}): number {
  const names = routes.flatMap((route) => [route.tls_secret ?? [], route.basic_auth ?? []].flat());
  return names.reduce((sum, name) => sum + 2 * (name.length + stack.length + 48), 0);
}

const totalBytes = (routes: readonly Route[]): number => routes.reduce((sum, route) => sum + routeBytes(route), 0);

/** Returns the services that get no routes, with the reason. New and grown routes are refused first, beginning with the largest stack. */
export function servicesBeyondSpace({ ingress, services }: ClusterTables, routes: readonly Route[]): Map<string, Explained> {
  const sizes = [...Map.groupBy(routes, ({ service }) => service)].map(([service, own]) => ({
    service,
    own,
    owner: own[0]?.stack === undefined ? `service ${service}` : `stack ${own[0].stack}`,
    bytes: totalBytes(own) + secretBytes(services.get(service)?.record),
  }));
  const refused = new Map<string, Explained>();
  if (sizes.reduce((sum, { bytes }) => sum + bytes, 0) <= largeStackLimitBytes) return refused;
  // The table of an unreachable node may be old, so the latest one decides.
  const [latest] = [...ingress.values()].sort((a, b) => b.modRevision - a.modRevision);
  const published = Map.groupBy(
    (latest?.record.routes ?? []).map((route) => ({ ...route, options: routeOptionsOf(route) })),
    ({ service }) => service,
  );
  const taken = new Map<string, number>();
  const ranked = sizes
    .map((one) => ({ ...one, isServed: totalBytes(one.own) <= totalBytes(published.get(one.service) ?? []) }))
    .sort((a, b) => Number(b.isServed) - Number(a.isServed) || a.bytes - b.bytes || (a.service < b.service ? -1 : 1))
    .map((one) => {
      const stackBytes = (taken.get(one.owner) ?? 0) + one.bytes;
      taken.set(one.owner, stackBytes);
      return { ...one, stackBytes };
    })
    .sort((a, b) => Number(b.isServed) - Number(a.isServed) || a.stackBytes - b.stackBytes);
  let total = 0;
  for (const { bytes, isServed, service, stackBytes } of ranked) {
    const most = isServed || stackBytes <= smallStackBytes ? mostBytes : largeStackLimitBytes;
    if (total + bytes <= most) total += bytes;
    else refused.set(service, explain('routes_too_large', { service, bytes, most }));
  }
  return refused;
}
