// Finds the services whose calls fail between two nodes, from the conditions of the nodes. Pure.
// Guarantees: a node's report counts only for a caller that runs there, or for a route if it is an ingress node, and
// only while the agents of both nodes are alive.
import type { Node } from '#model/core/generated.ts';
import { explain, type Explained, readReason } from '#model/explain/reasons.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import { parseCall } from '#model/network/failing-calls.ts';
import { reservedService } from '#model/network/rules.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/**
 * Returns, by calling service, the first of its calls that a node reports as not reaching another node (`peer`). A
 * report counts only if both nodes are alive, and the caller and the target run on them. A call of the ingress counts
 * for the target instead, which is the service of the route.
 */
export function findFailingCalls(tables: ClusterTables): Map<string, Explained> {
  const runsOn = (service: string, node: string): boolean =>
    [...(tables.instances.get(service)?.values() ?? [])].some(({ record }) => record.node_id === node);
  const byService = new Map<string, Explained>();
  const reporting = [...tables.nodes.values()].filter(({ record }) => record.conditions?.some(isUnreachableReport));
  for (const { record } of reporting.sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const { node_id: node, roles } = record;
    for (const { peer, source, target } of failingCallsIn(record)) {
      if (!tables.liveness.has(node) || !tables.liveness.has(peer) || !runsOn(target, peer)) continue;
      const isFromIngress = source === reservedService;
      const isSourceOnNode = isFromIngress ? roles?.includes(ingressRole) : runsOn(source, node);
      const service = isFromIngress ? target : source;
      if (isSourceOnNode && !byService.has(service))
        byService.set(service, explain('calls_fail', { source, node, target, peer }));
    }
  }
  return byService;
}

const isUnreachableReport = ({ reason }: { reason: string }): boolean => reason === 'node_unreachable';

/** Lists the calls in a node's `node_unreachable` conditions. `peer` is the node that they do not reach. */
function failingCallsIn({ conditions = [] }: Node): { peer: string; source: string; target: string }[] {
  return conditions.flatMap(({ details, reason: code }) => {
    const reason = readReason(code, details);
    if (reason?.code !== 'node_unreachable') return [];
    return reason.details.calls.map((text) => ({ peer: reason.details.peer, ...parseCall(text) }));
  });
}
