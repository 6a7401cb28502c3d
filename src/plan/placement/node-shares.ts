// Keeps a stack within its share of a node's bridges and ports. Pure.
// Guarantees: a lower share stops no instance, and an instance that needs no more than its predecessor on that node
// starts even beyond it.
import { hostPortsOf } from '#model/network/ports.ts';
import { type Share, shareOf } from '#model/placement/shares.ts';
import { countInRange, type NodeUse, ownPortCountOf } from './node-usage.ts';
import type { PlacementRequest } from './request.ts';

/** The subnets of the default size in `docker.network_pool`. */
const bridgesOfNode = 1024;

/**
 * Returns the stack's limit of services or ports per node that one more instance would exceed; undefined if it fits, or
 * needs no more ports than its predecessor there. `newPorts`: how many must be allocated for it.
 */
export function exceededShare(use: NodeUse, request: PlacementRequest, newPorts: number): Share | undefined {
  const { ownPorts, predecessors, run, service, stack } = request;
  const fixedPorts = countInRange(use.range, hostPortsOf(request), run);
  const previous = predecessors.filter(({ node_id: node }) => node === use.view.id);
  if (previous.some((assignment) => ownPortCountOf(use.range, assignment) >= ownPorts + fixedPorts)) return undefined;

  const share = shareOf('services_per_node', bridgesOfNode, stack, use.quotas);
  const isNew = previous.length === 0 && !use.allocated.has(service);
  if (isNew && servicesOf(use, stack).length >= share) return { pool: 'services_per_node', share, stack };
  return exceededPorts(use, stack, newPorts + fixedPorts);
}

/** Returns a stack's share of a node's ports, if it has no room for `count` more. */
export function exceededPorts(use: NodeUse, stack: string | undefined, count: number): Share | undefined {
  const share = shareOf('ports_per_node', use.range.to - use.range.from + 1, stack, use.quotas);
  let ports = count;
  for (const service of servicesOf(use, stack)) {
    ports += use.allocated.get(service)?.ports ?? 0;
    for (const held of use.shared.get(service)?.held.values() ?? []) ports += held.size;
  }
  return ports > share ? { pool: 'ports_per_node', share, stack } : undefined;
}

function servicesOf({ allocated }: NodeUse, stack: string | undefined): string[] {
  return [...allocated].flatMap(([service, allocated]) => (allocated.stack === stack ? [service] : []));
}
