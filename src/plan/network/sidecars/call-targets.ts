// Derives the records that sidecars read instead of services. Runs beside the cluster planner.
// Guarantees: pure; a service that is invalid, or deleted with instances left, keeps what its last valid record said.
// The caller must: write these actions before all others, so that no instance is placed before its record exists.
import { targetSpecOf } from '#model/network/call-target.ts';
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

/** The record that was found to match a service, as each pass asks about all services. */
const matching = new WeakMap<Entry<Service>, { target: Entry<CallTarget>; basis: Basis }>();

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

function isMatching(tables: ClusterTables, sites: ReadonlyMap<string, string>, service: Entry<Service>): boolean {
  const { name } = service.record;
  const { basis, target } = matching.get(service) ?? {};
  if (!target || target !== tables.targets.get(name)) return false;
  return basis ? basis.sites === sites && basis.touched === tables.touched.get(name) : sites.size === 0;
}

/** Plans a write for each call target record that differs from its service. */
export function planCallTargets(tables: ClusterTables): ClusterAction[] {
  const invalid = indexInvalid(tables.invalid);
  const asked = new Set(publishedAuth(tables).map(({ auth }) => auth.service));
  const names = new Set(asked);
  const sites = currentSites(tables);
  for (const [name, entry] of tables.services) if (!isMatching(tables, sites, entry)) names.add(name);
  for (const table of [tables.targets, tables.instances, invalid.services, invalid.targets])
    for (const name of table.keys()) if (!tables.services.has(name)) names.add(name);
  names.delete(reservedService);
  const serviceTargets = [...names]
    .sort()
    .flatMap((name) => planTarget({ tables, invalid, sites }, name, asked.has(name)));
  return [...serviceTargets, ...planIngressTarget({ tables, invalid, sites })];
}

interface Facts {
  tables: ClusterTables;
  invalid: InvalidIndex;
  sites: ReadonlyMap<string, string>;
}

/**
 * Plans the call target record of `ingress`: like any sidecar, that of routes finds its own site in the record of its
 * service.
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

/** Plans the call target record of one service. `isAsked`: a route has it in `forward_auth`. */
function planTarget({ invalid, sites, tables }: Facts, name: string, isAsked: boolean): ClusterAction[] {
  const service = tables.services.get(name);
  const current = tables.targets.get(name);
  const broken = invalid.targets.get(name);
  const isInvalid = invalid.services.has(name);
  const remains = isInvalid || tables.instances.has(name) || tables.assignments.has(name) || invalid.partsOf.has(name);
  // Sidecars remember the content of a record that became invalid, and nothing here can replace it.
  if (!service && remains && (current?.record.spec || broken)) return [];
  const bare = remains ? { service: name, ...(isInvalid && { invalid: true }) } : undefined;
  const running = service && withRunningSubsets(tables, service.record);
  const spec = running && { ...targetSpecOf(running), ...(isAsked && { has_routes: true }) };
  const record: CallTarget | undefined = spec
    ? { service: name, spec, ...sitePartOf(tables, invalid, sites, name) }
    : bare;
  if (current && sameJson(current.record, record)) {
    const basis = sites.size > 0 ? { sites, touched: tables.touched.get(name) } : undefined;
    // The site of a node with an invalid record is that of the previous record.
    if (service && running === service.record && !isAsked && invalid.nodes.size === 0)
      matching.set(service, { target: current, basis });
    return [];
  }
  const key = keyOf(tables.clusterId, 'call-target', name);
  const source = {
    key: keyOf(tables.clusterId, 'service', name),
    modRevision: (service ?? invalid.services.get(name))?.modRevision ?? 0,
  };
  const writes = [{ key, ...(record && { record }), expect: (current ?? broken)?.modRevision ?? 0 }];
  // A newer service must not hold back its record: the instances of this plan are placed anyway.
  const guards = service ? [] : [source];
  return [
    { kind: 'target_write', key, reason: record ? 'its service changed' : 'its service is deleted', writes, guards },
  ];
}

/** Returns the `forward_auth` of each published route, with the route's service. */
export function publishedAuth(tables: ClusterTables): { source: string; auth: ForwardAuth }[] {
  return [...tables.ingress.values()].flatMap(({ record }) =>
    record.routes.flatMap(({ auth_addr: addr, forward_auth: auth, service }) =>
      auth && addr ? [{ source: service, auth }] : [],
    ),
  );
}
