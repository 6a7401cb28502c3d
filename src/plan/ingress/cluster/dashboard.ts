// Decides which ingress nodes serve the dashboard's host name (ADR 19). Pure.
// Guarantees: only a node whose verified address is that of a controller serves it, or gets its challenges. A node
// can't state that: it writes no record of a controller, and gets an address only after a connection has shown it
// there.
import { normalizedIp } from '#model/core/address.ts';
import type { IngressTable } from '#model/core/generated.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

type Dashboard = NonNullable<IngressTable['dashboard']>;

/** Returns the dashboard's host name; while the cluster's record is unreadable, the published one. */
export function dashboardHostOf({ ingress, meta }: ClusterTables): string | undefined {
  if (meta) return meta.record.dashboard_host;
  return [...ingress.values()].find(({ record }) => record.dashboard)?.record.dashboard?.host;
}

function ipAndPortOf(url: string): { ip: string | undefined; port: number } {
  const parsed = URL.parse(url);
  return { ip: normalizedIp(parsed?.hostname.replace(/^\[|\]$/g, '') ?? ''), port: Number(parsed?.port || 443) };
}

/** Returns the address of a node, once a connection has shown it there. */
export function verifiedIpOf({ nodes }: ClusterTables, id: string): string | undefined {
  const node = nodes.get(id)?.record;
  return node && node.joined_from === undefined ? normalizedIp(node.ip) : undefined;
}

/**
 * Returns the API port of the controller at an address; undefined if the machine has none. While its controller is
 * missing, as during a restart, the `published` port stays as long as the machine is a member of the store, or no
 * controller is known.
 */
export function controllerPortOf(tables: ClusterTables, ip: string, published: number | undefined): number | undefined {
  const controllers = [...tables.controllers.values()].map(({ record }) => record);
  const ports = controllers
    .flatMap(({ api }) => api.map(ipAndPortOf))
    .flatMap((api) => (api.ip === ip ? [api.port] : []));
  if (ports.length > 0) return Math.min(...ports);
  const isMember = controllers.some(({ endpoints }) => endpoints.some((url) => ipAndPortOf(url).ip === ip));
  return controllers.length === 0 || isMember ? published : undefined;
}

/**
 * Returns the dashboard's route for each ingress node whose machine has a controller, with the addresses of the other
 * such nodes as `peers`. `serving`: the ids of all ingress nodes.
 */
export function settleDashboard(tables: ClusterTables, serving: readonly string[]): Map<string, Dashboard> {
  const host = dashboardHostOf(tables);
  if (host === undefined) return new Map();
  const withController = serving.flatMap((id) => {
    const ip = verifiedIpOf(tables, id);
    if (ip === undefined) return [];
    const published = tables.ingress.get(id)?.record.dashboard;
    const port = controllerPortOf(tables, ip, published?.ip === ip ? published.port : undefined);
    return port === undefined ? [] : [{ id, ip, port }];
  });
  const addresses = withController.map(({ ip }) => ip).sort();
  return new Map(
    withController.map(({ id, ip, port }) => [
      id,
      { host, ip, port, peers: addresses.filter((other) => other !== ip) },
    ]),
  );
}
