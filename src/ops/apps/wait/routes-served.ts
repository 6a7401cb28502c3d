// Checks whether the routes of a service are served, for --wait.
// Guarantees: reports done only if at least one ingress node is alive, and every live one serves all routes of the
// service, with their passwords and own certificates; reports failed if no node has the role ingress, because waiting
// does not change that. No node serves the routes of a rehearsal, so they are not awaited.
import { adviceFields, adviceIn, type WithActions } from '#model/core/advice.ts';
import type { IngressTable, Node } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { type RouteOptions, routeOptionsOf, type TableRoute } from '#model/ingress/route-options.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { isRehearsal } from '#model/stacks/clones.ts';
import type { Claim } from '#plan/ingress/cluster/claim.ts';
import { describeConflict, settleRoutes } from '#plan/ingress/cluster/routes.ts';
import { ingressRole, routeProblems } from '#model/ingress/routes.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import { editCommand } from '#model/core/commands.ts';
import { accountsFault, certificateFault, unexplainedFault } from '#plan/explain/findings/route-faults.ts';
import { type StreamStates, streamStates } from '#plan/explain/findings/streams.ts';
import type { KeyValue } from '#platform/ports.ts';
import type { Mirror } from '#store/mirror.ts';
import { mirroredEntries, mirroredEntry } from '#ops/store/mirrored-records.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { parseRecord } from '#model/validation/parse-entry.ts';

/** Returns the store prefixes that `routeChecker` reads. */
export function routePrefixes(clusterId: string): string[] {
  const kinds = ['service', 'service-status', 'stack', 'ingress', 'node', 'liveness'] as const;
  return [keyOf(clusterId, 'cluster'), ...kinds.map((kind) => prefixOf(clusterId, kind))];
}

/** Returns the live ingress nodes with their tables. */
function liveIngressNodes(clusterId: string, mirror: Mirror): { node: Node; table: IngressTable }[] {
  return mirroredEntries(clusterId, mirror, 'ingress').flatMap(({ key, record: table }) => {
    const id = key.slice(prefixOf(clusterId, 'ingress').length);
    const lives = mirror.get(keyOf(clusterId, 'liveness', id)) !== undefined;
    const node = mirroredEntry(clusterId, mirror, 'node', id)?.record;
    return lives && node ? [{ node, table }] : [];
  });
}

/**
 * Returns why a node fails the requests of a service's routes. It may be outdated by a new secret, so it does not end a
 * wait.
 */
export function routeFault(
  clusterId: string,
  mirror: Mirror,
  service: string,
): (Explained & { node: string }) | undefined {
  for (const { node, table } of liveIngressNodes(clusterId, mirror)) {
    const fault =
      accountsFault(service, node, table) ??
      certificateFault(service, node, table) ??
      unexplainedFault(service, node, table);
    if (fault) return { ...fault, node: node.node_id };
  }
  return undefined;
}

/**
 * Returns a function that decides which service gets each contested route. It caches its result until a service, a
 * status or the cluster's record changes.
 */
function routeSettler(clusterId: string): (mirror: Mirror) => ReturnType<typeof settleRoutes> {
  const prefix = prefixOf(clusterId, 'service-status');
  let last: { kvs: KeyValue[]; settled: ReturnType<typeof settleRoutes> } | undefined;
  return (mirror) => {
    const sources = [keyOf(clusterId, 'cluster'), prefixOf(clusterId, 'service'), prefix];
    const kvs = sources.flatMap((source) => [...mirror.entries(source)]);
    if (last?.kvs.length === kvs.length && last.kvs.every((kv, at) => kv === kvs[at])) return last.settled;

    const statuses = new Map(
      mirroredEntries(clusterId, mirror, 'service-status').map((entry) => [entry.key.slice(prefix.length), entry]),
    );
    const baseDomain = mirroredEntry(clusterId, mirror, 'cluster')?.record.base_domain;
    last = { kvs, settled: settleRoutes(mirroredEntries(clusterId, mirror, 'service'), statuses, baseDomain) };
    return last.settled;
  };
}

/**
 * Returns a check that refines the progress of a service's instances by its routes: failed if a route is refused or no
 * node has the role ingress, waiting until all ingress nodes serve them, and otherwise unchanged. `leaving`: services
 * that are being removed, so a conflict with their HTTP routes does not count.
 */
export function routeChecker(
  clusterId: string,
  leaving: readonly string[] = [],
): (mirror: Mirror, service: string, progress: Progress) => Progress {
  const settle = routeSettler(clusterId);
  return (mirror, service, progress) => {
    const serviceEntry = mirroredEntry(clusterId, mirror, 'service', service);
    if (!serviceEntry?.record.routes?.length) return progress;
    const { stack } = serviceEntry.record;
    if (stack !== undefined && isRehearsal(mirroredEntry(clusterId, mirror, 'stack', stack)?.record)) return progress;

    const edit = editCommand('service', service);
    const conditions = mirroredEntry(clusterId, mirror, 'service-status', service)?.record.conditions;
    const { claims, conflicts } = settle(mirror);
    const conflict = conflicts.find(({ claim, holder }) => claim.service === service && !leaving.includes(holder));
    if (conflict) {
      const advice = adviceOn(conflict.owner ? 'host_taken' : 'route_conflict', { edit });
      return { state: 'failed', text: `has no route: ${describeConflict(conflict)}`, ...adviceFields(advice) };
    }
    if (progress.state !== 'done') return progress;
    for (const code of ['host_reserved', 'routes_too_large'] as const) {
      const found = conditions?.find(({ reason }) => reason === code);
      if (found) return { state: 'failed', text: found.message, ...adviceFields(adviceOn(code, { edit })) };
    }
    // This is no failure yet: the policy that allows forward_auth may be applied after the service.
    const authRefusal = conditions?.find(({ reason }) => reason === 'auth_refused');
    if (authRefusal)
      return {
        state: 'waiting',
        text: `${progress.text}: ${authRefusal.message}`,
        ...adviceFields(adviceOn('auth_refused')),
      };
    const ingress = liveIngressNodes(clusterId, mirror);
    const serving = ingress.map(({ node }) => node);
    const streams = streamStates(serviceEntry.record, serving, conditions);
    const portConflict = streams.refused.find(({ type }) => type === 'route_conflict');
    if (portConflict)
      return {
        state: 'failed',
        text: `has no route: ${portConflict.message}`,
        ...adviceFields(adviceOn(portConflict.type, { edit })),
      };
    const ownClaims = claims.filter((claim) => claim.service === service);
    const fault = routeFault(clusterId, mirror, service);
    const faultProblem = fault && {
      text: fault.message,
      ...adviceFields(adviceOn(fault.reason, { node: fault.node }, fault.details)),
    };
    const obstacle = missingRoute(ownClaims, ingress) ?? missingStream(streams) ?? faultProblem;
    if (!obstacle) return progress;
    // An unreadable record may have the role.
    const mayHaveIngressNode = [...mirror.entries(prefixOf(clusterId, 'node'))].some((kv) => {
      const node = parseRecord(clusterId, 'node', kv);
      return !node || node.roles?.includes(ingressRole);
    });
    return {
      state: mayHaveIngressNode ? 'waiting' : 'failed',
      text: `${progress.text}: ${obstacle.text}`,
      ...adviceFields(adviceIn(obstacle)),
    };
  };
}

/** Returns why the first refused or unserved TCP or UDP route is closed, with advice; undefined if all are served. */
function missingStream({
  missing,
  refused,
}: StreamStates): ({ text: string; advice: string } & WithActions) | undefined {
  const [first] = [...refused.map((reason) => ({ node: undefined, reason })), ...missing];
  if (!first) return undefined;
  const { node = 'NODE', reason } = first;
  return {
    text: reason.message,
    ...adviceFields(adviceOn(reason.reason, { node, edit: editCommand('node', node) }, reason.details)),
  };
}

/**
 * Returns the first of these routes that an ingress node does not serve yet, with advice; undefined if all are served.
 */
function missingRoute(
  claims: readonly Claim[],
  ingress: readonly { node: Node; table: IngressTable }[],
): ({ text: string; advice: string } & WithActions) | undefined {
  const [first] = claims;
  if (ingress.length === 0 && first)
    return {
      text: explain('no_ingress', { host: first.host, path: first.path }).message,
      ...adviceFields(adviceOn('no_ingress', { edit: editCommand('node', 'NODE') })),
    };
  for (const { node, table } of ingress) {
    const problem = node.conditions?.find(({ reason }) => routeProblems.has(reason));
    const served = ({ host, options, path, service }: Claim): boolean =>
      node.ingress_revision === table.revision &&
      // If another process uses the port of a route, Caddy still loads the table but answers 503 for this route.
      problem?.reason !== 'port_taken' &&
      table.routes.some(
        (route) =>
          route.host === host && route.path === path && route.service === service && isInEffect(route, options),
      );
    const claim = claims.find((claim) => !served(claim));
    if (!claim) continue;
    return {
      text: explain('routes_pending', {
        node: node.node_id,
        host: claim.host,
        path: claim.path,
        problem: problem?.message,
      }).message,
      ...adviceFields(adviceOn(problem?.reason ?? 'routes_pending', { node: node.node_id }, problem?.details)),
    };
  }
  return undefined;
}

/** Checks whether a route in a node's table is open, has these options, and knows the address of its `forward_auth`. */
function isInEffect(route: TableRoute, options: RouteOptions): boolean {
  return (
    !route.closed && sameJson(routeOptionsOf(route), options) && (!route.forward_auth || route.auth_addr !== undefined)
  );
}
