// Shares the space of an ingress table, which is one record with the routes of all stacks. Pure.
// Guarantees: the routes that remain fit into the store, so no stack stops the updates of the others. A service keeps all its routes or
// none: without a protected route, its requests would take a shorter one.
import type { Service } from '#model/generated.ts';
import { type Explained, explain } from '#model/reasons.ts';
import type { ClusterTables } from './state/snapshot.ts';

/** The rest of a transaction is for the other fields of the table, and for the assignment of its sidecar. */
const mostBytes = 1280 * 1024;

interface Route {
  host: string;
  service: string;
  stack: string | undefined;
}

/** The table and the assignment repeat the names, and add an id and addresses. */
function routeBytes(route: Route): number {
  return Buffer.byteLength(JSON.stringify(route)) + route.host.length + route.service.length + 96;
}

/** A secret is listed with its scope and version, and again for its host. */
function secretBytes({ routes = [], stack = '' }: Partial<Service> = {}): number {
  const names = routes.flatMap((route) => [route.tls_secret ?? [], route.basic_auth ?? []].flat());
  return names.reduce((sum, name) => sum + 2 * (name.length + stack.length + 48), 0);
}

/** The services that get no routes, with the reason: the largest ones of the stacks that take the most space. */
export function servicesBeyondSpace({ services }: ClusterTables, routes: readonly Route[]): Map<string, Explained> {
  const sizes = [...Map.groupBy(routes, ({ service }) => service)].map(([service, own]) => ({
    service,
    owner: own[0]?.stack === undefined ? `service ${service}` : `stack ${own[0].stack}`,
    bytes: own.reduce((sum, route) => sum + routeBytes(route), secretBytes(services.get(service)?.record)),
  }));
  const refused = new Map<string, Explained>();
  let total = sizes.reduce((sum, { bytes }) => sum + bytes, 0);
  if (total <= mostBytes) return refused;
  sizes.sort((a, b) => a.bytes - b.bytes || (a.service < b.service ? -1 : 1));
  // The rank of a service: what its stack takes with it, and without its larger services.
  const taken = new Map<string, number>();
  const ranked = sizes.map((one) => {
    const rank = (taken.get(one.owner) ?? 0) + one.bytes;
    taken.set(one.owner, rank);
    return { ...one, rank };
  });
  for (const { bytes, service } of ranked.sort((a, b) => b.rank - a.rank)) {
    if (total <= mostBytes) break;
    total -= bytes;
    refused.set(service, explain('routes_too_large', { service, bytes, most: mostBytes }));
  }
  return refused;
}
