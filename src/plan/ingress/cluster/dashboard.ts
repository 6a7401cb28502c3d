// Decides which ingress nodes serve the dashboard's host name (ADR 19). Pure.
// Guarantees: only a node whose verified address is that of a controller serves it, or gets its challenges. A node can't state that: it
// writes no record of a controller, and gets an address only after a connection has shown it there.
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

/** Returns the dashboard's route for each node that serves it. `serving`: the ids of all ingress nodes. */
export function settleDashboard(tables: ClusterTables, serving: readonly string[]): Map<string, Dashboard> {
  const host = dashboardHostOf(tables);
  if (host === undefined) return new Map();
  const controllers = [...tables.controllers.values()].map(({ record }) => record);
  const apis = controllers.flatMap(({ api }) => api.map(ipAndPortOf));
  const members = controllers.flatMap(({ endpoints }) => endpoints.map((url) => ipAndPortOf(url).ip));
  const found = serving.flatMap((id) => {
    const node = tables.nodes.get(id)?.record;
    const ip = node && node.joined_from === undefined ? normalizedIp(node.ip) : undefined;
    if (ip === undefined) return [];
    const published = tables.ingress.get(id)?.record.dashboard;
    // A restart of the controller must not reload Caddy. The route ends when the machine has left the store too.
    const kept = published?.ip === ip && (controllers.length === 0 || members.includes(ip)) ? [published.port] : [];
    const ports = apis.flatMap((api) => (api.ip === ip ? [api.port] : [])).sort((a, b) => a - b);
    const [port] = [...ports, ...kept];
    return port === undefined ? [] : [{ id, ip, port }];
  });
  const all = found.map(({ ip }) => ip).sort();
  return new Map(found.map(({ id, ip, port }) => [id, { host, ip, port, peers: all.filter((other) => other !== ip) }]));
}
