// Chooses the ingress node that announces the `.local` names on each local network.
// Guarantees: one node for each site and subnet. It keeps the task while it is fit, and while no other node is. A report of a node counts
// only at its own site.
import { planAction, type PlanContext, replace } from './context.ts';
import { isAbsent, isInDoubt, type NodeView } from './nodes/node-health.ts';
import { siteOf } from './sites.ts';

/** Lower is better. */
function rankOf(node: NodeView, announces: boolean): number {
  const { ingress_revision: applied, local_names: names } = node.entry?.record ?? {};
  const isThere = node.health === 'alive' || (announces && isInDoubt(node));
  const faults = [!isThere, applied === undefined, names?.problem !== undefined, node.intent === 'draining', !announces];
  return faults.reduce((rank, fault) => rank * 2 + Number(fault), 0);
}

/** Returns the ids of the announcing nodes, and takes the task from lost ones, whose tables get no other changes. */
export function settleAnnouncers(context: PlanContext, nodes: readonly NodeView[]): ReadonlySet<string> {
  const { ingress } = context.snapshot.tables;
  const rank = (node: NodeView): number => rankOf(node, ingress.get(node.id)?.record.announces === true);
  const connected = nodes.filter(({ entry }) => entry?.record.local_names?.lan);
  const networks = Map.groupBy(connected, ({ entry }) => `${entry?.record.local_names?.lan?.subnet} ${siteOf(entry?.record) ?? ''}`);
  const chosen = new Set([...networks.values()].flatMap((all) => all.sort((a, b) => rank(a) - rank(b))[0]?.id ?? []));
  for (const { id } of nodes.filter(isAbsent)) {
    const table = ingress.get(id);
    if (!table?.record.announces || chosen.has(id)) continue;
    const { announces: _announces, ...rest } = table.record;
    planAction(context, 'ingress_write', table.key, 'another node announces the local names', [replace(table, rest)]);
  }
  return chosen;
}
