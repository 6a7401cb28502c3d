// Derives the records that sidecars read instead of services. Runs beside the cluster planner.
// Guarantees: pure; a service that is invalid, or deleted with instances left, keeps what its last valid record said.
// The caller must: write these actions before all others, so that no instance is placed before its record exists.
import { targetSpecOf } from '#model/network/call-target.ts';
import { calledProtocolOf, hasEveryPort } from '#model/network/ports.ts';
import type { Entry } from '#model/store/entry.ts';
import type { CallTarget, Service } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { reservedService } from '#model/network/rules.ts';
import type { ForwardAuth } from '#model/ingress/route-options.ts';
import { sitePartOf, sitesOf } from './sites.ts';
import { withRunningSubsets } from './subsets.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import { indexInvalid, type InvalidIndex } from '#plan/core/cluster/invalid-records.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/** Caches which call target was found to be up to date for a service, as each pass checks all services. */
const upToDateTargets = new WeakMap<Entry<Service>, { target: Entry<CallTarget>; basis: Basis }>();

/** With sites, a record also depends on them, and on the other records of its service. */
type Basis = { sites: ReadonlyMap<string, string>; touched: number | undefined } | undefined;

const lastSites = new WeakMap<ClusterTables, ReadonlyMap<string, string>>();

/** Returns the site of each node, as the same object while no site changes. */
function currentSites(tables: ClusterTables): ReadonlyMap<string, string> {
  const sites = sitesOf(tables);
  const last = lastSites.get(tables);
  if (last?.size === sites.size && [...sites].every(([id, site]) => last.get(id) === site)) return last;
  lastSites.set(tables, sites);
  return sites;
}

/**
 * Checks whether an earlier pass found the call target of this service up to date, and nothing that it depends on has
 * changed since: both records and, if the cluster has sites, those and the service's other records.
 */
function isCachedAsUpToDate(
  tables: ClusterTables,
  sites: ReadonlyMap<string, string>,
  service: Entry<Service>,
): boolean {
  const { name } = service.record;
  const { basis, target } = upToDateTargets.get(service) ?? {};
  if (!target || target !== tables.targets.get(name)) return false;
  return basis ? basis.sites === sites && basis.touched === tables.touched.get(name) : sites.size === 0;
}

/**
 * Plans to write or delete each call target that differs from its service. A call target is the record with the part of
 * a service that sidecars read.
 */
export function planCallTargets(tables: ClusterTables): ClusterAction[] {
  const invalid = indexInvalid(tables.invalid);
  const authServices = new Set(publishedAuth(tables).map(({ auth }) => auth.service));
  const names = new Set(authServices);
  const sites = currentSites(tables);
  for (const [name, entry] of tables.services) if (!isCachedAsUpToDate(tables, sites, entry)) names.add(name);
  for (const table of [tables.targets, tables.instances, invalid.services, invalid.targets])
    for (const name of table.keys()) if (!tables.services.has(name)) names.add(name);
  names.delete(reservedService);
  const serviceTargets = [...names]
    .sort()
    .flatMap((name) => planTarget({ tables, invalid, sites }, name, authServices.has(name)));
  return [...serviceTargets, ...planIngressTarget({ tables, invalid, sites })];
}

interface Facts {
  tables: ClusterTables;
  invalid: InvalidIndex;
  sites: ReadonlyMap<string, string>;
}

/**
 * Plans the call target of the built-in service `ingress`, which holds only the sites of the ingress nodes, and is
 * deleted if there are none. Like any sidecar, that of the routes finds its own site in the record of its service.
 */
function planIngressTarget({ invalid, sites, tables }: Facts): ClusterAction[] {
  const current = tables.targets.get(reservedService);
  const broken = invalid.targets.get(reservedService);
  const part = sitePartOf(tables, invalid, sites, reservedService);
  const record = part.sites && { service: reservedService, ...part };
  if (!broken && sameJson(current?.record, record)) return [];
  const key = keyOf(tables.clusterId, 'call-target', reservedService);
  const writes = [{ key, ...(record && { record }), expect: (current ?? broken)?.modRevision ?? 0 }];
  return [{ kind: 'target_write', key, reason: 'the sites of ingress nodes changed', writes, guards: [] }];
}

/**
 * Plans to write or delete the call target of one service: the record that sidecars read in its place. If the service
 * is invalid, or deleted while instances or other records of it remain, the call target keeps its last spec.
 * `isAuthService`: a route has the service in `forward_auth`, so it counts as having routes.
 */
function planTarget({ invalid, sites, tables }: Facts, name: string, isAuthService: boolean): ClusterAction[] {
  const service = tables.services.get(name);
  const current = tables.targets.get(name);
  const broken = invalid.targets.get(name);
  const isInvalid = invalid.services.has(name);
  const hasRemains =
    isInvalid || tables.instances.has(name) || tables.assignments.has(name) || invalid.partsOf.has(name);
  // Sidecars remember the content of a record that became invalid, and nothing here can replace it.
  if (!service && hasRemains && (current?.record.spec || broken)) return [];

  const withoutSpec = hasRemains ? { service: name, ...(isInvalid && { invalid: true }) } : undefined;
  const effectiveService = service && withRoutedPort(tables, withRunningSubsets(tables, service.record));
  const spec = effectiveService && { ...targetSpecOf(effectiveService), ...(isAuthService && { has_routes: true }) };
  const record: CallTarget | undefined = spec
    ? { service: name, spec, ...sitePartOf(tables, invalid, sites, name) }
    : withoutSpec;
  if (current && sameJson(current.record, record)) {
    const basis = sites.size > 0 ? { sites, touched: tables.touched.get(name) } : undefined;
    // Not cached if the result depends on more: on assignments, on routes, or on the previous site of an invalid node.
    if (service && effectiveService === service.record && !isAuthService && invalid.nodes.size === 0)
      upToDateTargets.set(service, { target: current, basis });
    return [];
  }
  const key = keyOf(tables.clusterId, 'call-target', name);
  const serviceGuard = {
    key: keyOf(tables.clusterId, 'service', name),
    modRevision: (service ?? invalid.services.get(name))?.modRevision ?? 0,
  };
  const writes = [{ key, ...(record && { record }), expect: (current ?? broken)?.modRevision ?? 0 }];
  // A newer service must not hold back its record: the instances of this plan are placed anyway.
  const guards = service ? [] : [serviceGuard];
  return [
    { kind: 'target_write', key, reason: record ? 'its service changed' : 'its service is deleted', writes, guards },
  ];
}

/**
 * Keeps the main port that a service of a stack no longer declares, until each live ingress node names that port in
 * its calls. Caddy gets its table later than the sidecar gets this record, so a call without a port would fail.
 */
function withRoutedPort({ assignments, liveness, targets }: ClusterTables, service: Service): Service {
  const previous = targets.get(service.name)?.record.spec;
  const losesPort = previous && calledProtocolOf(previous) !== undefined && calledProtocolOf(service) === undefined;
  if (!losesPort || !hasEveryPort(service)) return service;

  const ingressSidecars = [...(assignments.get(reservedService)?.values() ?? [])];
  const live = ingressSidecars.filter(({ record }) => liveness.has(record.node_id));
  const upstreams = live.flatMap(({ record }) => record.mesh.upstreams ?? []);
  const isRouted = upstreams.some((upstream) => upstream.service === service.name && upstream.port === undefined);
  return isRouted ? { ...service, protocol: previous.protocol, ports: previous.ports } : service;
}

/** Returns the `forward_auth` of each published route, with the route's service. */
export function publishedAuth(tables: ClusterTables): { source: string; auth: ForwardAuth }[] {
  return [...tables.ingress.values()].flatMap(({ record }) =>
    record.routes.flatMap(({ auth_addr: addr, forward_auth: auth, service }) =>
      auth && addr ? [{ source: service, auth }] : [],
    ),
  );
}
