// Reads the `site` labels of nodes, so that sidecars can prefer instances at their own site.
// Guarantees: pure; reads only the label of a node's record, which no report changes.
import type { CallTarget, Node } from '#model/core/generated.ts';
import type { InvalidIndex } from '#plan/core/cluster/invalid-records.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/** Returns a node's `site` label; undefined if it is missing or empty. */
export function siteOf(node: Node | undefined): string | undefined {
  return node?.labels?.['site'] || undefined;
}

/**
 * Returns the site of each node that has one. Empty if all nodes have the same, so that callers then choose as without
 * sites.
 */
export function sitesOf({ invalid, nodes }: ClusterTables): Map<string, string> {
  const sites = new Map<string, string>();
  for (const [id, { record }] of nodes) {
    const site = siteOf(record);
    if (site !== undefined) sites.set(id, site);
  }
  const isOneSite = sites.size === nodes.size && new Set(sites.values()).size === 1;
  // A node with an invalid record may have another one.
  return isOneSite && ![...invalid.values()].some(({ kind }) => kind === 'node') ? new Map<string, string>() : sites;
}

/**
 * Returns the fields of a call target with which the sidecars of a service and of its callers prefer their own site:
 * the site of each node with an instance of the service, and the revision of a canary, if any. Empty if none of those
 * nodes has a site. A node with an invalid record keeps its site from the stored call target.
 */
export function sitePartOf(
  tables: ClusterTables,
  invalid: InvalidIndex,
  siteByNode: ReadonlyMap<string, string>,
  service: string,
): Pick<CallTarget, 'canary' | 'sites'> {
  const storedSites = new Map(Object.entries(tables.targets.get(service)?.record.sites ?? {}));
  if (siteByNode.size + storedSites.size === 0) return {};
  const placed = [
    ...(tables.instances.get(service)?.values() ?? []),
    ...(tables.assignments.get(service)?.values() ?? []),
  ];
  const sites = [...new Set(placed.map(({ record }) => record.node_id))].sort().flatMap((id) => {
    const site = (invalid.nodes.has(id) ? storedSites : siteByNode).get(id);
    return site === undefined ? [] : [[id, site] as const];
  });
  if (sites.length === 0) return {};
  const rollout = tables.statuses.get(service)?.record.rollout;
  return { sites: Object.fromEntries(sites), ...(rollout?.canary && { canary: rollout.revision }) };
}
