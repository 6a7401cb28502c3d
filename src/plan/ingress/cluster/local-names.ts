// Decides which ingress node announces which `.local` names.
// Guarantees: one node for each site and subnet. It keeps the task while it is fit, and while no other node is. A
// report of a node counts only at its own site. No node announces the name of another node.
import { isLocalName, localNamesOf } from '#model/ingress/local-names.ts';
import { listed } from '#model/core/phrases.ts';
import { explain } from '#model/explain/reasons.ts';
import { shareOf, splitByShare } from '#model/placement/shares.ts';
import { planAction, replace, stackOfService } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { siteOf } from '#plan/network/sidecars/sites.ts';
import type { Reported } from './streams.ts';

/** Each is in the record of the announcing node, and takes a second to probe. */
const maxNames = 64;

interface Claim {
  host: string;
  service: string;
}

/**
 * Returns the claimed `.local` names that fit their stacks' quotas of such names. Adds a condition to `reported` for
 * each service with names beyond that.
 */
function namesWithinShares(
  context: PlanContext,
  claims: readonly Claim[],
  published: ReadonlySet<string>,
  reported: Reported,
): string[] {
  const { quotas } = context.snapshot.tables;
  const byHost = new Map(claims.flatMap((claim) => (isLocalName(claim.host) ? [[claim.host, claim]] : [])));
  const describe = ({ host, service }: Claim) => ({
    stack: stackOfService(context, service),
    isInUse: published.has(host),
  });
  const shareOfStack = (stack: string | undefined): number => shareOf('local_names', maxNames, stack, quotas);
  const { beyond, within } = splitByShare([...byHost.values()], describe, shareOfStack);
  for (const [service, own] of Map.groupBy(beyond, (claim) => claim.service)) {
    const stack = stackOfService(context, service);
    const what = `the announcement of ${listed(own.map(({ host }) => host))}`;
    const reason = explain('share_exceeded', { pool: 'local_names', share: shareOfStack(stack), stack, what });
    reported.set(service, [...(reported.get(service) ?? []), { type: 'share_exceeded', ...reason }]);
  }
  return within.map(({ host }) => host);
}

/** Ranks a node as the announcer of `.local` names; lower is better. */
function rankOf(node: NodeView, isCurrentAnnouncer: boolean): number {
  const { conditions = [], ingress_revision: applied, local_names: names } = node.entry?.record ?? {};
  // No need to wait until a node counts as lost: while it still answers, the next one finds a conflict.
  const isPresent = node.health === 'alive' || (isCurrentAnnouncer && node.health === 'unknown');
  const serves = applied !== undefined && !conditions.some(({ reason }) => reason === 'caddy_unreachable');
  // The worst fault first: each outweighs all after it.
  const faults = [!isPresent, !serves, names?.problem !== undefined, node.intent === 'draining', !isCurrentAnnouncer];
  return faults.reduce((rank, fault) => rank * 2 + Number(fault), 0);
}

/**
 * Returns the `.local` names that each of the ingress `nodes` announces. One node of each subnet and site announces all
 * names, except those of machines, which only their own node announces. Also plans writes that take the names from lost
 * nodes, whose tables get no other changes.
 */
export function settleLocalNames(
  context: PlanContext,
  nodes: readonly NodeView[],
  claims: readonly Claim[],
  reported: Reported,
): ReadonlyMap<string, string[]> {
  const { ingress } = context.snapshot.tables;
  const publishedOn = (id: string): string[] => ingress.get(id)?.record.announces ?? [];
  const published = new Set([...ingress.keys()].flatMap(publishedOn));
  // New names must not displace those in use.
  const hosts = namesWithinShares(context, claims, published, reported)
    .sort((a, b) => Number(published.has(b)) - Number(published.has(a)))
    .slice(0, maxNames)
    .sort();
  if (hosts.length + published.size === 0) return new Map();
  const unreadable = [...context.invalid.nodes.keys()].map((id) => ({ node_id: id }));
  const machineNames = new Set(
    [...context.nodes.known.flatMap(({ entry }) => entry?.record ?? []), ...unreadable].flatMap(localNamesOf),
  );

  const rank = (node: NodeView): number =>
    rankOf(
      node,
      publishedOn(node.id).some((host) => !machineNames.has(host)),
    );
  const nodesOnLan = nodes.filter(({ entry }) => entry?.record.local_names?.lan);
  const networks = Map.groupBy(
    nodesOnLan,
    ({ entry }) => `${entry?.record.local_names?.lan?.subnet} ${siteOf(entry?.record) ?? ''}`,
  );
  const announcers = new Set(
    [...networks.values()].flatMap((all) => all.sort((a, b) => rank(a) - rank(b))[0]?.id ?? []),
  );

  for (const { id } of nodes.filter(({ health }) => health !== 'alive')) {
    const table = ingress.get(id);
    if (!table?.record.announces || announcers.has(id)) continue;
    const { announces: _announces, ...rest } = table.record;
    planAction(context, 'ingress_write', table.key, 'another node announces the local names', [replace(table, rest)]);
  }
  return new Map(
    nodesOnLan.flatMap(({ entry, id }) => {
      const ownMachineNames = localNamesOf(entry?.record ?? { node_id: id });
      const names = hosts.filter((host) =>
        machineNames.has(host) ? ownMachineNames.includes(host) : announcers.has(id),
      );
      return names.length === 0 ? [] : [[id, names] as const];
    }),
  );
}
