// Finds the services whose routes keep failing, from the conditions of the nodes. Pure.
// Guarantees: a report counts only from a live ingress node, for a route of its table, and while the named instance of
// the route's service is ready. So it ends with that instance, and never repeats that an app is down.
import { desiredOf } from '#model/apps/defaults.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import { failingRoutesIn } from '#plan/core/route-reports.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import type { ClusterTables } from './snapshot.ts';

/**
 * Returns, by service, the explanation of one route that keeps failing, from the reports of the live ingress nodes. A
 * report counts only while the instance that it names is ready and should run. Among several routes of a service, the
 * one that sorts first wins, so that the order of the nodes does not matter.
 */
export function findFailingRoutes(tables: ClusterTables): Map<string, Explained> {
  const byService = new Map<string, Explained>();
  for (const { record: node } of tables.nodes.values()) {
    const reported = node.conditions ? failingRoutesIn(node.conditions) : [];
    if (reported.length === 0 || !node.roles?.includes(ingressRole) || !tables.liveness.has(node.node_id)) continue;

    const routes = new Map(tables.ingress.get(node.node_id)?.record.routes.map((route) => [route.id, route]));
    for (const failing of reported) {
      const route = routes.get(failing.route);
      const instance = route && tables.instances.get(route.service)?.get(failing.instance)?.record;
      if (!route || instance?.state !== 'ready' || desiredOf(instance) !== 'running') continue;

      const explained = explain('route_fails', { host: route.host, path: route.path, instance: failing.instance });
      const chosen = byService.get(route.service);
      if (!chosen || JSON.stringify(explained) < JSON.stringify(chosen)) byService.set(route.service, explained);
    }
  }
  return byService;
}
