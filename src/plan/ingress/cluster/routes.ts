// Routes: which service has which host and path, and what each ingress node serves.
// Guarantees: a host name belongs to one stack. If two of its services claim the same path, the older one keeps it and
// the other one gets a condition. The most specific route comes first.
// A route and its local port are published in one transaction, and the port stays until no published table uses it. A
// broken service keeps its published routes: an unreadable table is not replaced while it may have routes of an
// unreadable service.
import { type CalledPort, calledName, parseCalledName } from '#model/core/address.ts';
import { compareTexts } from '#model/core/compare.ts';
import { appAddrOf } from '#model/nodes/defaults.ts';
import { hasEveryPort, protocolAt } from '#model/network/ports.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Assignment, IngressTable, Node, Service, ServiceStatus } from '#model/core/generated.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import { reservedService } from '#model/network/rules.ts';
import { isRehearsal } from '#model/stacks/clones.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';
import { allocateSidecar } from '#plan/placement/sidecar-ports.ts';
import { planAction, remove } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { type Claim, keptClaimOf } from './claim.ts';
import { dashboardHostOf, settleDashboard } from './dashboard.ts';
import { settleFloatingAddress } from './floating-address.ts';
import { certificateVersions, proxyKeyVersion, settleSecrets } from './route-secrets.ts';
import { fitIntoTable } from './size-limits.ts';
import { dashboardSourceOf, httpsOf, settleHttps } from './https.ts';
import { settleLocalNames } from './local-names.ts';
import { sameJson, withoutUndefined } from '#model/core/json.ts';
import { isBaseWildcard } from '#model/ingress/base-domain.ts';
import { routeOptionsOf, type TableRoute } from '#model/ingress/route-options.ts';
import { authPortOf, authRefusal } from './forward-auth.ts';
import { exposesFurtherPort } from './further-ports.ts';
import { type HostOwner, settleHosts, type Statuses } from './host-owners.ts';
import { ingressRole, isHttpRoute, wildcardOf } from '#model/ingress/routes.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { planStreams, type StreamsOfNode, withStreams } from './streams.ts';

/** A route that a service claims and another service has. */
export interface RouteConflict {
  claim: Claim;
  holder: string;
  /** Set if the host name belongs to another stack. */
  owner?: HostOwner;
  /** Index in `routes` of the service. */
  at: number;
  /** Of the service's record. */
  key: string;
}

/** What the statuses of services need to know about routes. */
export interface IngressPlan {
  /** Conditions of services whose routes belong to other services. */
  conflicts: ReadonlyMap<string, ReportedCondition[]>;
  /** Returns the host names that a valid service has. */
  hostsOf(service: Service): NonNullable<ServiceStatus['hosts']>;
  /** Checks whether an ingress node may still route requests to the service. */
  isRouted(service: string): boolean;
}

/**
 * Plans the table of routes of each live ingress node, and deletes those of other nodes. Returns what the statuses of
 * services need: the conditions about their routes, their host names, and whether a node still routes to them.
 */
export function planIngress(context: PlanContext): IngressPlan {
  const conflicts = new Map<string, ReportedCondition[]>();
  const { claims, hostsOf } = settleClaims(context, conflicts);
  const routed = new Set<string>();
  const httpsHosts = settleHttps(context, claims, conflicts);
  const streamsOf = planStreams(context, conflicts);
  const routeSecrets = settleSecrets(context, claims, httpsHosts, conflicts);
  const nodes = context.nodes.known.filter(({ entry }) => entry?.record.roles?.includes(ingressRole));
  const ingressIds = nodes.map(({ id }) => id);
  const invalidWithoutRoutes = brokenWithoutRoutes(context);
  const dashboards = settleDashboard(context.snapshot.tables, ingressIds);
  const localNames = settleLocalNames(context, nodes, claims, conflicts);
  const floating = settleFloatingAddress(context.snapshot.tables, nodes);

  for (const node of nodes) {
    if (!node.entry || node.health !== 'alive') continue;
    const dashboard = dashboards.get(node.id);
    const hosts = dashboard ? [...httpsHosts, dashboardSourceOf(context.snapshot.tables, dashboard.host)] : httpsHosts;
    const https = httpsOf(context, node.id, hosts, ingressIds);
    const secrets = [
      ...routeSecrets,
      ...certificateVersions(context, node.id, hosts),
      ...(dashboard ? [proxyKeyVersion(context, node.id)] : []),
    ];
    const served = {
      announces: localNames.get(node.id),
      claims,
      dashboard,
      floating: floating.get(node.id),
      https,
      secrets: secrets.length > 0 ? secrets : undefined,
      streamsOf,
    };
    for (const called of publish(context, node, node.entry.record, served, invalidWithoutRoutes))
      routed.add(parseCalledName(called).service);
  }
  withdraw(context, new Set(ingressIds));
  return {
    conflicts,
    hostsOf: (service) => (isPublished(context.snapshot.tables, service) ? hostsOf(service) : { names: [] }),
    isRouted: (service) => routed.has(service),
  };
}

/**
 * Checks whether the ingress nodes serve the routes of a service. Only the verify probe requests those of a rehearsal.
 * Serving them would order a certificate and reload Caddy twice, which closes connections to all apps.
 */
function isPublished({ stacks }: ClusterTables, { stack }: Service | Claim): boolean {
  return stack === undefined || !isRehearsal(stacks.get(stack)?.record);
}

/**
 * Gives each host and path to the oldest service that claims it within the stack that owns the host. Returns the
 * winning claims, the conflicts of the others, and the host names of each service. `published`: the routes that
 * services with unreadable records keep.
 */
export function settleRoutes(
  services: readonly Entry<Service>[],
  statuses: Statuses,
  baseDomain: string | undefined,
  published: readonly Claim[] = [],
): Pick<IngressPlan, 'hostsOf'> & { claims: Claim[]; conflicts: RouteConflict[] } {
  const rivalOf = settleHosts(services, statuses, baseDomain);
  const claims = new Map<string, Claim>();
  const conflicts: RouteConflict[] = [];
  const candidates: { claim: Claim; at: number; key: string }[] = [];
  for (const entry of services) {
    for (const [at, route] of (entry.record.routes ?? []).entries()) {
      if (!isHttpRoute(route)) continue;
      const { host, path = '/', port } = route;
      const called = { service: entry.record.name, ...(port !== undefined && { port }) };
      const protocol = port === undefined ? entry.record.protocol : protocolAt(entry.record, port);
      const claim = {
        host,
        path,
        ...called,
        createdRevision: entry.createRevision,
        isGrpc: protocol === 'grpc',
        options: routeOptionsOf(route),
        stack: entry.record.stack,
      };
      const owner = rivalOf(host, entry.record.stack);
      if (owner) conflicts.push({ claim, holder: owner.service, owner, at, key: entry.key });
      else candidates.push({ claim, at, key: entry.key });
    }
  }
  for (const claim of published) candidates.push({ claim, at: 0, key: '' });
  candidates.sort(
    (a, b) =>
      a.claim.createdRevision - b.claim.createdRevision ||
      (a.claim.service < b.claim.service ? -1 : a.claim.service > b.claim.service ? 1 : a.at - b.at),
  );
  for (const { claim, at, key } of candidates) {
    const name = `${claim.host} ${claim.path}`;
    const holder = claims.get(name);
    if (!holder) claims.set(name, claim);
    // An empty key marks a published claim, which has no record to report a conflict for.
    else if (key !== '' && holder.service !== claim.service) conflicts.push({ claim, holder: holder.service, at, key });
  }
  const hostsOf: IngressPlan['hostsOf'] = ({ routes = [], stack }) => ({
    ...(stack !== undefined && { stack }),
    names: [...new Set(routes.flatMap(({ host }) => host ?? []))].filter(
      (host) => !isBaseWildcard(host, baseDomain) && !rivalOf(host, stack),
    ),
  });
  return { claims: [...claims.values()], conflicts, hostsOf };
}

/** Describes in a sentence that two services claim one route. */
export function describeConflict(conflict: RouteConflict): string {
  return explainConflict(conflict).message;
}

function explainConflict({ claim: { host, path, service }, holder, owner }: RouteConflict): Explained {
  if (owner) return explain('host_taken', { host, service, holder, owned: owner.host, stack: owner.stack });
  return explain('route_conflict', { host, path, service, holder });
}

/**
 * Decides which service gets each host and path, the most specific first. Drops reserved hosts, the routes of
 * rehearsals and what does not fit into the table, and checks each `forward_auth`. Adds a condition to `reported` for
 * each refusal.
 */
function settleClaims(
  context: PlanContext,
  reported: Map<string, ReportedCondition[]>,
): ReturnType<typeof settleRoutes> {
  const { tables } = context.snapshot;
  const baseDomain = tables.meta?.record.base_domain;
  const settled = settleRoutes([...tables.services.values()], tables.statuses, baseDomain, publishedOfBroken(context));
  const report = (service: string, condition: ReportedCondition): void =>
    void reported.set(service, [...(reported.get(service) ?? []), condition]);
  for (const conflict of settled.conflicts) {
    const { at, claim, key } = conflict;
    report(claim.service, { type: 'route_conflict', ...explainConflict(conflict), key, path: `$.routes[${at}]` });
  }

  const dashboard = dashboardHostOf(tables);
  // On the other nodes, a wildcard would get the dashboard's requests with their sessions.
  const dashboardHosts = dashboard === undefined ? [] : [dashboard, wildcardOf(dashboard)];
  const isReserved = ({ host }: Claim): boolean => dashboardHosts.includes(host) || isBaseWildcard(host, baseDomain);
  for (const { host, service } of settled.claims.filter(isReserved)) {
    const explained = explain('host_reserved', {
      host,
      service,
      dashboard: dashboardHosts.includes(host) ? dashboard : undefined,
    });
    report(service, { type: 'route_conflict', ...explained, key: context.key('service', service) });
  }

  const allowed = settled.claims
    .filter((claim) => !isReserved(claim) && isPublished(tables, claim))
    .map((claim) => withNamedPort(tables, claim))
    .map((claim) => (exposesFurtherPort(context, claim) ? { ...claim, isClosed: true } : claim));
  const { claims, refused } = fitIntoTable(tables, allowed);
  for (const [service, explained] of refused)
    report(service, { type: 'route_conflict', ...explained, key: context.key('service', service) });
  settled.claims = claims;

  for (const claim of settled.claims.sort(bySpecificity)) {
    const {
      options: { forward_auth: auth },
      service,
    } = claim;
    const refusal = auth && authRefusal(tables, service, auth);
    if (auth && !refusal) claim.auth = authPortOf(auth);
    if (refusal && !reported.get(service)?.some(({ message }) => message === refusal.message))
      report(service, { type: 'auth_refused', ...refusal, key: context.key('service', service) });
  }
  return settled;
}

/**
 * Names the main port of a claim while its service still has an instance that was started with another one, or without
 * one. A call that names no port goes to the main port of its instance. So a route that is published without a port
 * stays so: a previous instance may not listen at the new one.
 */
function withNamedPort({ assignments, ingress, services }: ClusterTables, claim: Claim): Claim {
  const service = services.get(claim.service)?.record;
  const port = service?.ports[service.protocol];
  if (!service || port === undefined || claim.port !== undefined || !hasEveryPort(service)) return claim;

  const instances = assignments.get(claim.service)?.values();
  const isWithoutPort = (route: TableRoute): boolean =>
    route.host === claim.host && route.path === claim.path && route.service === claim.service && !route.port;
  const followsMainPort = (): boolean => ingress.values().some(({ record }) => record.routes.some(isWithoutPort));
  const lacksPort = ({ app, protocol }: Assignment): boolean =>
    protocol === undefined || (app?.container_port !== port && !followsMainPort());
  return instances?.some(({ record }) => lacksPort(record)) ? { ...claim, port } : claim;
}

/** Returns the routes that nodes still serve for services whose records are invalid, so that they keep them. */
function publishedOfBroken(context: PlanContext): Claim[] {
  if (context.invalid.services.size === 0) return [];
  const found = new Map<string, Claim>();
  for (const { record } of context.snapshot.tables.ingress.values()) {
    for (const route of record.routes) {
      const { host, path, service, created_revision } = route;
      if (!context.invalid.services.has(service)) continue;
      const name = `${host} ${path}`;
      const other = found.get(name);
      // The table of an unreachable node may be old: the service that was created later had the route last.
      if (other && (other.createdRevision - created_revision || compareTexts(other.service, service)) >= 0) continue;
      found.set(name, keptClaimOf(route));
    }
  }
  return [...found.values()];
}

/** Returns the broken services without routes in any readable table: an unreadable table may have their routes. */
function brokenWithoutRoutes(context: PlanContext): readonly string[] {
  if (context.invalid.services.size === 0 || context.invalid.ingress.size === 0) return [];
  const reported = new Set(
    [...context.snapshot.tables.ingress.values()].flatMap(({ record }) => record.routes.map((route) => route.service)),
  );
  return [...context.invalid.services.keys()].filter((service) => !reported.has(service));
}

/** Orders routes: exact hosts before wildcards, longer paths first; then by name. */
function bySpecificity(a: Claim, b: Claim): number {
  const wild = Number(a.host.startsWith('*')) - Number(b.host.startsWith('*'));
  return wild || b.path.length - a.path.length || compareTexts(a.host, b.host) || compareTexts(a.path, b.path);
}

/** How long the local port and the target of a removed route stay while the agent has not applied the new table. */
const patienceMs = 10_000;

/**
 * Checks whether the node's Caddy may still serve an old table, for `patienceMs` at most. If so, it also adds that wait
 * to the plan, with the time to retry.
 */
function isBehind(context: PlanContext, node: NodeView): boolean {
  const { memory, monotonicMs, nowMs } = context.snapshot;
  const sinceMs = memory.ingressBehindSinceMs.get(node.id);
  if (sinceMs === undefined || monotonicMs - sinceMs >= patienceMs) return false;
  const retryAt = nowMs + patienceMs - (monotonicMs - sinceMs);
  context.blocked.push({
    key: context.key('ingress', node.id),
    ...explain('ingress_behind', { node: node.id }),
    retryAt,
  });
  return true;
}

/** What an ingress node serves. */
interface Served {
  announces: IngressTable['announces'];
  claims: readonly Claim[];
  dashboard: IngressTable['dashboard'];
  floating: IngressTable['floating'];
  https: IngressTable['https'];
  secrets: IngressTable['secrets'];
  streamsOf: StreamsOfNode;
}

/**
 * Updates the table and the mesh-only assignment of an ingress node in one transaction. Returns the services, with
 * their extra ports, that the node may still route to. `invalidWithoutRoutes`: services with invalid records, whose
 * routes an unreadable table may have.
 */
function publish(
  context: PlanContext,
  node: NodeView,
  record: Node,
  { claims, streamsOf, ...parts }: Served,
  invalidWithoutRoutes: readonly string[],
): ReadonlySet<string> {
  const { tables } = context.snapshot;
  const table = tables.ingress.get(node.id);
  const tableKey = context.key('ingress', node.id);
  const id = `ingress-${sha256Hex(node.id).slice(0, 8)}`;
  const assignmentKey = context.key('assignment', node.id, reservedService, id);
  const previousAssignment = tables.assignments.get(reservedService)?.get(assignmentKey);

  const inTable = calledByTable(table?.record);
  const inTableOrAssignment = new Set([
    ...inTable,
    ...(previousAssignment?.record.mesh.upstreams ?? []).map(calledName),
  ]);
  const isTableInvalid = context.invalid.ingress.has(node.id);
  if (isTableInvalid && invalidWithoutRoutes.length > 0) {
    const problem = `is invalid, and may have routes of services whose records are invalid too (${invalidWithoutRoutes.join(', ')})`;
    context.blocked.push({ key: tableKey, ...explain('invalid_record', { key: tableKey, problem }) });
    return inTableOrAssignment;
  }

  // If the agent is behind, or cannot read the table, it serves an older one. The assignment has its upstreams.
  const mayServeOlderTable = isBehind(context, node) || isTableInvalid;
  const stillCalled = mayServeOlderTable ? inTableOrAssignment : inTable;
  const authServices = claims.flatMap(({ auth }) => auth ?? []);
  const called = [...new Set([...claims.map(calledName), ...authServices.map(calledName), ...stillCalled])].sort();
  const streams = streamsOf(node.id, previousAssignment?.record);

  // The assignment stays, even without routes: its deletion would release ports on which the sidecar still listens.
  const needsAssignment = called.length > 0 || streams.length > 0 || previousAssignment !== undefined;
  const assignment = needsAssignment
    ? withStreams(meshOnly(context, node, id, called, previousAssignment), streams)
    : undefined;
  const routes = routesThrough(assignment, appAddrOf(record), tables.clusterId, claims);
  if (routes.length < claims.length)
    context.blocked.push({ key: tableKey, ...explain('no_free_port', { node: node.id }) });

  const proxies = tables.meta ? tables.meta.record.ingress : table?.record.proxies;
  const nextTable = changedTable(table?.record, record, { ...parts, proxies, routes });
  const writes: RecordWrite[] = [];
  if (nextTable)
    writes.push({ key: tableKey, record: nextTable, expect: table?.modRevision ?? modRevisionOf(context, tableKey) });
  if (assignment && !sameJson(assignment, previousAssignment?.record)) {
    const expect = previousAssignment?.modRevision ?? modRevisionOf(context, assignmentKey);
    writes.push({ key: assignmentKey, record: assignment, expect });
  }
  if (writes.length > 0) planAction(context, 'ingress_write', tableKey, 'its routes changed', writes);
  return stillCalled;
}

/** Returns the services, with their extra ports, that the routes of a table call: as targets, or for `forward_auth`. */
function calledByTable(table: IngressTable | undefined): Set<string> {
  const routes = table?.routes ?? [];
  const called = new Set(routes.map(calledName));
  for (const { auth_addr: address, forward_auth: auth } of routes) if (auth && address) called.add(calledName(auth));
  return called;
}

/** Returns a route for each claim whose target has a port in the assignment of the node's sidecar. */
function routesThrough(
  assignment: Assignment | undefined,
  sidecarAddress: string,
  clusterId: string,
  claims: Served['claims'],
): IngressTable['routes'] {
  const host = sidecarAddress.includes(':') ? `[${sidecarAddress}]` : sidecarAddress;
  const ports = new Map(assignment?.mesh.upstreams?.map((upstream) => [calledName(upstream), upstream.bind]));
  const addressOf = (target: CalledPort | undefined): string | undefined => {
    const port = target && ports.get(calledName(target));
    return port === undefined ? undefined : `${host}:${port}`;
  };

  return claims.flatMap((claim) => {
    const upstream = addressOf(claim);
    return upstream === undefined ? [] : [routeOf(clusterId, claim, upstream, addressOf(claim.auth))];
  });
}

/** The fields of an ingress table that the controller derives from other records. */
type DerivedFields = Omit<Served, 'claims' | 'streamsOf'> & {
  proxies: IngressTable['proxies'];
  routes: IngressTable['routes'];
};

/** Returns the next revision of a node's table, or undefined if the table already has these fields. */
function changedTable(table: IngressTable | undefined, node: Node, derived: DerivedFields): IngressTable | undefined {
  const names = Object.keys(derived) as (keyof DerivedFields)[];
  if (table && names.every((name) => sameJson(table[name], derived[name]))) return undefined;

  const otherFields = Object.fromEntries(Object.entries(table ?? {}).filter(([name]) => !(name in derived)));
  const { announces, dashboard, floating, https, proxies, routes, secrets } = derived;
  return withoutUndefined<IngressTable>({
    ...otherFields,
    proxies,
    // The replacement of an unreadable table needs a higher revision than the agent has applied.
    revision: (table?.revision ?? node.ingress_revision ?? 0) + 1,
    listen: table?.listen ?? [],
    announces,
    dashboard,
    floating,
    https,
    secrets,
    routes,
  });
}

/** Returns the `mod_revision` of the unreadable record that the controller replaces; 0 if there is none. */
function modRevisionOf(context: PlanContext, key: string): number {
  return context.snapshot.tables.invalid.get(key)?.modRevision ?? 0;
}

/**
 * Returns the assignment that gives a node's ingress a sidecar for calling these services. It has no app. It keeps the
 * previous one if that has the same upstreams and no port must be avoided.
 */
function meshOnly(
  context: PlanContext,
  node: NodeView,
  id: string,
  called: readonly string[],
  before: Entry<Assignment> | undefined,
): Assignment | undefined {
  const upstreams = called.map(parseCalledName);
  const currentUpstreams = before?.record.mesh.upstreams ?? [];
  const avoidedPorts = context.snapshot.memory.avoidedPorts.get(node.machine);
  if (before && !avoidedPorts?.size && sameJson(currentUpstreams.map(calledName).sort(), called)) return before.record;
  const nodeUse = context.fleet().use(node.id);
  if (!nodeUse) return before?.record;
  const caller: Pick<Service, 'name' | 'upstreams'> = { name: reservedService, upstreams };
  return {
    ...before?.record,
    instance_id: id,
    service: reservedService,
    node_id: node.id,
    managed: false,
    desired: 'running',
    health: { type: 'none' },
    mesh: allocateSidecar(nodeUse, caller, undefined, undefined),
  };
}

/** Converts a service's claim to a host and a path into a route of the ingress table. */
function routeOf(clusterId: string, claim: Claim, upstream: string, auth: string | undefined): TableRoute {
  const { host, isClosed, isGrpc, options, path, port, service, stack, createdRevision } = claim;
  return {
    id: `pc-${sha256Hex(`${clusterId} ${host} ${path}`).slice(0, 16)}`,
    host,
    path,
    service,
    ...(port !== undefined && { port }),
    ...(isGrpc && { grpc: true }),
    upstream_addr: upstream,
    created_revision: createdRevision,
    ...options,
    ...(options.basic_auth !== undefined && stack !== undefined && { stack }),
    ...(auth !== undefined && { auth_addr: auth }),
    ...(isClosed && { closed: true }),
  };
}

/**
 * Deletes the tables and mesh-only assignments of nodes that no longer serve routes, except for nodes with unreadable
 * records.
 */
function withdraw(context: PlanContext, serving: ReadonlySet<string>): void {
  const { tables } = context.snapshot;
  const idle = new Map<string, RecordWrite[]>();
  const add = (nodeId: string, write: RecordWrite): void => {
    if (serving.has(nodeId) || context.invalid.nodes.has(nodeId)) return;
    idle.set(nodeId, [...(idle.get(nodeId) ?? []), write]);
  };
  for (const [nodeId, table] of tables.ingress) add(nodeId, remove(table));
  for (const entry of tables.assignments.get(reservedService)?.values() ?? []) add(entry.record.node_id, remove(entry));
  for (const nodeId of [...idle.keys()].sort()) {
    const writes: ClusterAction['writes'] = (idle.get(nodeId) ?? []).sort((a, b) => compareTexts(a.key, b.key));
    planAction(
      context,
      'ingress_delete',
      context.key('ingress', nodeId),
      `node ${nodeId} does not serve routes any more`,
      writes,
    );
  }
}
