// Shares the space of an ingress table, which is one record with the routes of all stacks. Pure.
// Guarantees: the routes that remain fit into the store, and no stack takes the routes that another one already has. A
// service gets all its routes or keeps the published ones: without a protected route, its requests would take a shorter
// one. A kept route is never more open than the record of its service.
import type { ClusterMeta, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { certificateFor } from '#model/ingress/dns-certificates.ts';
import { accessRules } from '#model/ingress/route-options.ts';
import { wildcardOf } from '#model/ingress/routes.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { type Claim, keptClaimOf } from './claim.ts';

/** The rest of a transaction is for the other fields of the table, and for the assignment of its sidecar. */
const maxBytes = 1280 * 1024;
/** Only stacks with at most `smallStackBytes` get the last part of the space, so a large one cannot keep them out. */
const largeStackLimitBytes = 1024 * 1024;
const smallStackBytes = 16 * 1024;

/**
 * Estimates a route's bytes in the store. The table and the assignment repeat the names, and add an id, a stack, a port
 * and addresses.
 */
function routeBytes({ host, options, path, service }: Claim): number {
  return Buffer.byteLength(JSON.stringify([options, path])) + 2 * (host.length + service.length) + 256;
}

/**
 * Estimates the bytes of a service's secrets in the table: each is listed with its scope and version, and again for its
 * host.
 */
function secretBytes({ routes = [], stack = '' }: Partial<Service> = {}): number {
  const names = routes.flatMap((route) => [route.tls_secret ?? [], route.basic_auth ?? []].flat());
  return names.reduce((sum, name) => sum + 2 * (name.length + stack.length + 48), 0);
}

/** Estimates the bytes with which the hosts of these routes name a certificate of the cluster. */
function certificateBytes(routes: readonly Claim[], meta: ClusterMeta | undefined): number {
  return 64 * routes.filter(({ host }) => certificateFor(host, meta)).length;
}

const totalBytes = (routes: readonly Claim[]): number => routes.reduce((sum, route) => sum + routeBytes(route), 0);

const placeOf = ({ host, path }: Claim): string => `${host} ${path}`;

/**
 * Returns the published routes that a service keeps, because its `desired` ones do not fit. It closes those that are no
 * longer desired, and all that may get the requests of a host whose access rules are not published yet. A closed route
 * keeps its space, and passes no request on to a shorter one.
 */
function closeOutdated(kept: readonly Claim[], desired: readonly Claim[]): Claim[] {
  const published = new Map(kept.map((claim) => [placeOf(claim), claim.options]));
  const lacksRule = (claim: Claim): boolean =>
    accessRules.some(
      (rule) =>
        claim.options[rule] !== undefined && !sameJson(claim.options[rule], published.get(placeOf(claim))?.[rule]),
    );
  const unprotectedHosts = new Set(desired.filter(lacksRule).flatMap(({ host }) => [host, wildcardOf(host)]));
  const open = new Set(desired.filter(({ host, isClosed }) => !isClosed && !unprotectedHosts.has(host)).map(placeOf));
  return kept.map((claim) => ({ ...claim, isClosed: !open.has(placeOf(claim)) }));
}

/**
 * Returns the routes that fit into the size limit of an ingress table, and the reason for each refused service. New and
 * grown routes are refused first, beginning with the largest stack. A refused service keeps its published routes.
 */
export function fitIntoTable(
  { ingress, meta, services }: ClusterTables,
  claims: Claim[],
): { claims: Claim[]; refused: Map<string, Explained> } {
  const sizes = [...Map.groupBy(claims, ({ service }) => service)].map(([service, requested]) => ({
    service,
    own: requested,
    owner: requested[0]?.stack === undefined ? `service ${service}` : `stack ${requested[0].stack}`,
    bytes:
      totalBytes(requested) + secretBytes(services.get(service)?.record) + certificateBytes(requested, meta?.record),
  }));
  const refused = new Map<string, Explained>();
  if (sizes.reduce((sum, { bytes }) => sum + bytes, 0) <= largeStackLimitBytes) return { claims, refused };

  // The table of an unreachable node may be old, so the latest one decides.
  const latest = [...ingress.values()].sort((a, b) => b.modRevision - a.modRevision)[0]?.record;
  const published = Map.groupBy(latest?.routes.map(keptClaimOf) ?? [], ({ service }) => service);
  const certificates = new Map(latest?.https?.hosts.map(({ host, secret }) => [host, secret?.name]));
  const bytesByOwner = new Map<string, number>();

  // Find what each service keeps if it is refused. Then rank: services that have not grown first, then by stack size.
  const ranked = sizes
    .sort((a, b) => (a.own[0]?.createdRevision ?? 0) - (b.own[0]?.createdRevision ?? 0))
    .map((size) => {
      const publishedRoutes = published.get(size.service) ?? [];
      // A host that the service no longer names may belong to another stack.
      const kept = publishedRoutes.filter(({ host }) => size.own.some((claim) => claim.host === host));
      const routes = kept.map(({ host, options }) => {
        // A certificate counts once, for the oldest service of its host.
        const name = certificates.get(host);
        return { ...options, ...(certificates.delete(host) && name && { tls_secret: name }) };
      });
      const keptBytes = totalBytes(kept) + secretBytes({ routes, stack: size.own[0]?.stack ?? '' });
      // Routes that a stack keeps count towards its size, or it could add one small service after another.
      bytesByOwner.set(size.owner, (bytesByOwner.get(size.owner) ?? 0) + keptBytes);
      return { ...size, kept, keptBytes, isServed: totalBytes(size.own) <= totalBytes(publishedRoutes) };
    })
    .sort((a, b) => Number(b.isServed) - Number(a.isServed) || a.bytes - b.bytes || (a.service < b.service ? -1 : 1))
    .map((service) => {
      const stackBytes = (bytesByOwner.get(service.owner) ?? 0) + service.bytes - service.keptBytes;
      bytesByOwner.set(service.owner, stackBytes);
      return { ...service, stackBytes, isSmall: stackBytes <= smallStackBytes };
    })
    .sort((a, b) => Number(b.isServed) - Number(a.isServed) || a.stackBytes - b.stackBytes);

  // Admit the growth of each service in that order, as far as it fits.
  let total = ranked.reduce((sum, { keptBytes }) => sum + keptBytes, 0);
  let largeStackBytes = ranked.reduce((sum, { isSmall, keptBytes }) => sum + (isSmall ? 0 : keptBytes), 0);
  for (const { bytes, isServed: hasNotGrown, isSmall, keptBytes, service } of ranked) {
    const growth = bytes - keptBytes;
    const limitBytes = isSmall ? maxBytes : largeStackLimitBytes;
    // Served routes do not give way to small stacks, but their secrets may have grown.
    const used = hasNotGrown && !isSmall ? largeStackBytes : total;
    if (growth > 0 && (used + growth > limitBytes || total + growth > maxBytes))
      refused.set(service, explain('routes_too_large', { service, bytes, most: limitBytes }));
    else {
      total = total + growth;
      largeStackBytes = largeStackBytes + (isSmall ? 0 : growth);
    }
  }

  const kept = ranked.flatMap((service) =>
    refused.has(service.service) ? closeOutdated(service.kept, service.own) : [],
  );
  // If another service now claims the path of a kept route, it gets the path.
  const all = [...kept, ...claims.filter(({ service }) => !refused.has(service))];
  return { claims: [...new Map(all.map((claim) => [placeOf(claim), claim])).values()], refused };
}
