// Decides which stack has a host name. Pure. The services without a stack count as one stack.
// Guarantees: a name stays with its stack while the status of one of its services lists it, whatever the age of other
// services. A wildcard and the names that it matches never belong to different stacks. The wildcard of the
// base domain belongs to none.
import type { Entry } from '#model/store/entry.ts';
import type { Service, ServiceStatus } from '#model/core/generated.ts';
import { isBaseWildcard } from '#model/ingress/base-domain.ts';
import { wildcardOf } from '#model/ingress/routes.ts';

/** A service with a route for a host name. */
export interface HostOwner {
  host: string;
  service: string;
  stack: string | undefined;
}

/** By the names of the services. */
export type Statuses = ReadonlyMap<string, Entry<ServiceStatus>>;

/**
 * Decides which stack owns each host name: first the names in the services' statuses, then new routes. Returns a
 * function that gives the owner of a host, or of an overlapping wildcard, if that is not the given stack.
 */
export function settleHosts(
  services: readonly Entry<Service>[],
  statuses: Statuses,
  baseDomain: string | undefined,
): (host: string, stack?: string) => HostOwner | undefined {
  const owners = new Map<string, HostOwner>();
  /** For each wildcard, one owner from each stack that has a name below it. */
  const ownersBelowWildcard = new Map<string, HostOwner[]>();
  const rivalOf = (host: string, stack?: string): HostOwner | undefined =>
    [owners.get(host), owners.get(wildcardOf(host)), ...(ownersBelowWildcard.get(host) ?? [])].find(
      (owner) => owner && owner.stack !== stack,
    );
  const claimIfFree = (owner: HostOwner): void => {
    const { host, stack } = owner;
    if (owners.has(host) || isBaseWildcard(host, baseDomain) || rivalOf(host, stack)) return;
    owners.set(host, owner);
    const others = ownersBelowWildcard.get(wildcardOf(host)) ?? [];
    if (!others.some((other) => other.stack === stack)) ownersBelowWildcard.set(wildcardOf(host), [...others, owner]);
  };

  const routed = services.filter(({ record }) => record.routes);
  const records = new Map(routed.map(({ record }) => [record.name, record]));
  const statusesWithHosts = [...statuses].filter(([, { record }]) => record.hosts);
  for (const [service, { record }] of statusesWithHosts.sort(
    ([, a], [, b]) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1),
  )) {
    // A service that joins a stack brings its names.
    const stack = (records.get(service) ?? record.hosts)?.stack;
    for (const host of record.hosts?.names ?? []) claimIfFree({ host, service, stack });
  }
  // Of new claims, the earlier write wins: an old service can get a route at any time.
  for (const { record } of routed.sort((a, b) => a.modRevision - b.modRevision || (a.key < b.key ? -1 : 1)))
    for (const { host } of record.routes ?? [])
      if (host !== undefined) claimIfFree({ host, service: record.name, stack: record.stack });
  return rivalOf;
}
