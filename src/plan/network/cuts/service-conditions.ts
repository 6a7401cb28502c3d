// Finds the services whose calls fail between two nodes, from the conditions of the nodes. Pure.
// Guarantees: a node's report counts only for a caller that runs there, or for a route if it is an ingress node, and
// only while the agents of both nodes are alive.
import type { Node } from '#model/core/generated.ts';
import { explain, type Explained, readReason } from '#model/explain/reasons.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import { parseCall } from '#model/network/failing-calls.ts';
import { reservedService } from '#model/network/rules.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/** Returns the first failing call of each service. The calls of the ingress count for the service of the route. */
export function findFailingCalls(tables: ClusterTables): Map<string, Explained> {
  const runsOn = (service: string, node: string): boolean =>
    [...(tables.instances.get(service)?.values() ?? [])].some(({ record }) => record.node_id === node);
  const found = new Map<string, Explained>();
  const reporting = [...tables.nodes.values()].filter(({ record }) => record.conditions?.some(isCut));
  for (const { record } of reporting.sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const { node_id: node, roles } = record;
    for (const { peer, source, target } of callsIn(record)) {
      if (!tables.liveness.has(node) || !tables.liveness.has(peer) || !runsOn(target, peer)) continue;
      const isRoute = source === reservedService;
      const isTrue = isRoute ? roles?.includes(ingressRole) : runsOn(source, node);
      const service = isRoute ? target : source;
      if (isTrue && !found.has(service)) found.set(service, explain('calls_fail', { source, node, target, peer }));
    }
  }
  return found;
}

const isCut = ({ reason }: { reason: string }): boolean => reason === 'node_unreachable';

function callsIn({ conditions = [] }: Node): { peer: string; source: string; target: string }[] {
  return conditions.flatMap(({ details, reason: code }) => {
    const reason = readReason(code, details);
    if (reason?.code !== 'node_unreachable') return [];
    return reason.details.calls.map((text) => ({ peer: reason.details.peer, ...parseCall(text) }));
  });
}
