// Decides which ingress node announces which `.local` names.
// Guarantees: one node for each site and subnet. It keeps the task while it is fit, and while no other node is. A
// report of a node counts only at its own site. No node announces the name of another node.
import { isLocalName, localNamesOf } from '#model/ingress/local-names.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { siteOf } from '#plan/network/sidecars/sites.ts';

/** Each is in the record of the announcing node, and takes a second to probe. */
const mostNames = 64;

/** Ranks a node as the announcer of `.local` names; lower is better. */
function rankOf(node: NodeView, announces: boolean): number {
  const { conditions = [], ingress_revision: applied, local_names: names } = node.entry?.record ?? {};
  // No need to wait until a node counts as lost: while it still answers, the next one finds a conflict.
  const isThere = node.health === 'alive' || (announces && node.health === 'unknown');
  const serves = applied !== undefined && !conditions.some(({ reason }) => reason === 'caddy_unreachable');
  const faults = [!isThere, !serves, names?.problem !== undefined, node.intent === 'draining', !announces];
  return faults.reduce((rank, fault) => rank * 2 + Number(fault), 0);
}

/**
 * Returns the names that each of the ingress `nodes` announces. Takes the names from lost ones, whose tables get no
 * other changes.
 */
export function settleLocalNames(
  context: PlanContext,
  nodes: readonly NodeView[],
  claims: readonly { host: string }[],
): ReadonlyMap<string, string[]> {
  const { ingress } = context.snapshot.tables;
  const publishedOn = (id: string): string[] => ingress.get(id)?.record.announces ?? [];
  const published = new Set([...ingress.keys()].flatMap(publishedOn));
  // New names must not displace those in use.
  const hosts = [...new Set(claims.map(({ host }) => host).filter(isLocalName))]
    .sort((a, b) => Number(published.has(b)) - Number(published.has(a)))
    .slice(0, mostNames)
    .sort();
  if (hosts.length + published.size === 0) return new Map();
  const unreadable = [...context.invalid.nodes.keys()].map((id) => ({ node_id: id }));
  const ofMachines = new Set(
    [...context.nodes.known.flatMap(({ entry }) => entry?.record ?? []), ...unreadable].flatMap(localNamesOf),
  );
  const rank = (node: NodeView): number =>
    rankOf(
      node,
      publishedOn(node.id).some((host) => !ofMachines.has(host)),
    );
  const connected = nodes.filter(({ entry }) => entry?.record.local_names?.lan);
  const networks = Map.groupBy(
    connected,
    ({ entry }) => `${entry?.record.local_names?.lan?.subnet} ${siteOf(entry?.record) ?? ''}`,
  );
  const chosen = new Set([...networks.values()].flatMap((all) => all.sort((a, b) => rank(a) - rank(b))[0]?.id ?? []));
  for (const { id } of nodes.filter(({ health }) => health !== 'alive')) {
    const table = ingress.get(id);
    if (!table?.record.announces || chosen.has(id)) continue;
    const { announces: _announces, ...rest } = table.record;
    planAction(context, 'ingress_write', table.key, 'another node announces the local names', [replace(table, rest)]);
  }
  return new Map(
    connected.flatMap(({ entry, id }) => {
      const own = localNamesOf(entry?.record ?? { node_id: id });
      const names = hosts.filter((host) => (ofMachines.has(host) ? own.includes(host) : chosen.has(id)));
      return names.length === 0 ? [] : [[id, names] as const];
    }),
  );
}
