// The TCP and UDP routes of an ingress node: which of them its sidecar may open, and which it has opened. Pure.
// Guarantees: a route gets no port that `run.publish` would not get on this node.
import { isIp, isUnspecified } from '#model/core/address.ts';
import type { StreamRoute } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { streamName } from '#model/ingress/routes.ts';
import { reservedService } from '#model/network/rules.ts';
import { accessBeyond, streamAccessOf } from '#plan/grants/host-access.ts';
import { streamRefusal } from '#plan/grants/node-policy.ts';
import { instanceName, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { sameJson } from '#model/core/json.ts';
import { loadedConfigOf, type SidecarConfig } from '#plan/core/node/sidecar-config.ts';

type StreamTable = NonNullable<SidecarConfig['stream']>[number];

interface Obstacle {
  cause: string;
  problem: string;
}

/** A deployer can close any number of routes, and must not push other conditions out of the report. */
const maxReasons = 8;

/**
 * Returns the TCP and UDP routes in the node's ingress assignment, or in its last valid version if it is unreadable.
 */
function routesOf({ assignments, broken, leaving }: NodeSnapshot): StreamRoute[] {
  const unreadable = leaving.filter((assignment) => broken.has(instanceName(assignment)));
  return [...assignments, ...unreadable].flatMap(({ mesh, service }) =>
    service === reservedService ? (mesh.streams ?? []) : [],
  );
}

/** Returns why the node must not listen for a route: its policy, a port of the cluster, or a missing grant. */
function obstacleOf({ grants, ownPorts, policy }: NodeSnapshot, route: StreamRoute): Obstacle | undefined {
  const refused = streamRefusal(policy, route);
  if (refused)
    return { cause: 'policy', problem: `the policy of the node refuses ${refused.value} (policy.${refused.rule})` };
  const owner = ownPorts?.get(route.listen);
  if (owner !== undefined)
    return { cause: 'cluster', problem: `the port belongs to a program of the cluster: ${owner}` };
  // The grant may have ended while no controller runs.
  const granted = grants.find(({ service }) => service === route.service)?.access ?? [];
  return accessBeyond(granted, streamAccessOf(route)).length > 0
    ? { cause: 'grant', problem: 'its service has no grant' }
    : undefined;
}

/**
 * Returns the IP addresses at which Caddy listens; empty for all addresses. A host name counts as loopback: the sidecar
 * resolves none.
 */
function listenAddressesOf({ caddy }: NodeSnapshot): string[] {
  // Caddy's addresses have the form `[NETWORK/]HOST:PORT`, with brackets around an IPv6 host.
  const hosts = caddy.listen.map((address) =>
    address.slice(0, address.lastIndexOf(':')).replace(/^([a-z0-9]+\/)?\[?|\]$/g, ''),
  );
  if (hosts.some((host) => host === '' || (isIp(host) && isUnspecified(host)))) return [];
  return [...new Set(hosts.map((host) => (isIp(host) ? host : '127.0.0.1')))];
}

/** Returns the `[[stream]]` table of the sidecar's configuration for one TCP or UDP route. */
function tableOf(snapshot: NodeSnapshot, { listen, port, protocol, service }: StreamRoute): StreamTable {
  return { listen, protocol, service, ...(port !== undefined && { port }), addresses: listenAddressesOf(snapshot) };
}

/** Returns the routes that this node may open. */
function allowedStreams(snapshot: NodeSnapshot): StreamRoute[] {
  return routesOf(snapshot).filter((route) => !obstacleOf(snapshot, route));
}

/** Returns the `[[stream]]` tables (TCP and UDP routes) of a sidecar's configuration. Only the ingress has any. */
export function streamTables(snapshot: NodeSnapshot, service: string): StreamTable[] {
  return service === reservedService ? allowedStreams(snapshot).map((route) => tableOf(snapshot, route)) : [];
}

/**
 * Returns the service behind each TCP or UDP route at which the ingress sidecar listens, by names such as `5432/tcp`;
 * undefined if there is none. While the sidecar responds but has not loaded the current configuration, the `previous`
 * result holds.
 */
export function servedStreams(
  snapshot: NodeSnapshot,
  previous: Readonly<Record<string, string>> = {},
): Record<string, string> | undefined {
  const routes = routesOf(snapshot);
  const loaded = loadedConfigOf(snapshot.mesh, reservedService);
  const sidecarStatus = snapshot.mesh.served.get(reservedService);
  const isServed = (route: StreamRoute): boolean => {
    if (!loaded) return sidecarStatus !== undefined && previous[streamName(route)] === route.service;

    const isClosed = sidecarStatus?.closedStreams?.[streamName(route)] !== undefined;
    return !isClosed && (loaded.stream ?? []).some((loadedStream) => sameJson(loadedStream, tableOf(snapshot, route)));
  };
  const served = routes
    .filter((route) => !obstacleOf(snapshot, route) && isServed(route))
    .map((route) => [streamName(route), route.service] as const);
  return served.length > 0 ? Object.fromEntries(served) : undefined;
}

/**
 * Returns the TCP and UDP routes at which the ingress sidecar listens. While it loads a change, `wasServed` decides,
 * which says whether a route was in the previous result.
 */
export function listeningStreams(snapshot: NodeSnapshot, wasServed: (route: StreamRoute) => boolean): StreamRoute[] {
  const routes = allowedStreams(snapshot);
  const served = servedStreams(
    snapshot,
    Object.fromEntries(routes.filter(wasServed).map((route) => [streamName(route), route.service])),
  );
  return routes.filter((route) => served?.[streamName(route)] !== undefined);
}

/** Returns a reason for each TCP or UDP route that this node may not or could not open, at most `maxReasons`. */
export function closedStreams(snapshot: NodeSnapshot): Reason[] {
  const closed = snapshot.mesh.served.get(reservedService)?.closedStreams ?? {};
  const reasons = routesOf(snapshot).flatMap((route) => {
    const { listen, protocol, service } = route;
    const obstacle = obstacleOf(snapshot, route) ?? listenErrorObstacle(closed[streamName(route)]);
    return obstacle
      ? [reasonOf('route_closed', { listen, protocol, service, node: snapshot.nodeId, ...obstacle })]
      : [];
  });
  return reasons.slice(0, maxReasons);
}

/** Explains the error code with which the sidecar failed to listen; undefined without one, or while `pending`. */
function listenErrorObstacle(code: string | undefined): Obstacle | undefined {
  if (code === undefined || code === 'pending') return undefined;
  if (code === 'EADDRINUSE') return { cause: 'program', problem: 'the port is in use by another process' };
  return { cause: 'sidecar', problem: `the sidecar could not listen (${code})` };
}
