// Finds the labels for Traefik that nothing reads, and decides which of them become routes.
// Guarantees: none does if a Traefik may share a network with the service, in the cluster or outside of it.
import type { Conversion } from '#compose/convert.ts';
import type { Node, Service } from '#model/core/generated.ts';
import { type AgentsContext, askEachNode, withAgents } from '#ops/core/agents.ts';
import { inactiveServices, type StackFacts, unlistedServices } from '#plan/stacks/deployment-request.ts';
import { mayReach, mayReachFromOutside, traefikNetworksOf } from '#plan/stacks/traefik.ts';
import { type LabelPlan, planLabelRoutes } from '#plan/stacks/traefik-routes.ts';
import type { StackRequest } from './stored-input.ts';

const limits = { limitMs: 10_000, atOnce: 32 };

/** Plans the routes of the labels. The services of `conversion` have their networks of Docker. */
export async function planLabels(
  context: AgentsContext,
  request: StackRequest,
  facts: StackFacts & { conversion: Conversion; nodes: readonly Node[]; otherServices: readonly Service[] },
): Promise<LabelPlan> {
  const { basis, prune, stack } = request;
  const { conversion, nodes, otherServices } = facts;
  const staying = prune === true ? inactiveServices(facts) : unlistedServices(facts);
  const labelled = conversion.services.filter(({ name }) => conversion.traefik.has(name));
  const all = [...conversion.services, ...otherServices, ...staying];

  const unread = labelled.length === 0 ? [] : await findUnread(context, stack, labelled, { all, nodes });
  return planLabelRoutes(basis.type === 'edit' ? basis.traefikRoutes : undefined, facts, unread);
}

/** Returns the names of the services that no Traefik reaches. */
async function findUnread(
  context: AgentsContext,
  stack: string,
  services: readonly Service[],
  { all, nodes }: { all: readonly Service[]; nodes: readonly Node[] },
): Promise<string[]> {
  const inCluster = [...traefikNetworksOf(all), ...((await context.stackView?.traefikNetworks()) ?? [])];
  const candidates = services.filter((service) => !mayReach(inCluster, service, all));
  if (candidates.length === 0) return [];

  const { isPartial, networks } = await askNodes(context, stack, nodes);
  return candidates
    .filter((service) => !mayReachFromOutside(networks, isPartial, service, all))
    .map(({ name }) => name);
}

/** Returns the networks of the Traefiks that other programs run on the nodes. */
async function askNodes(
  context: AgentsContext,
  stack: string,
  nodes: readonly Node[],
): Promise<{ networks: string[]; isPartial: boolean }> {
  const ids = nodes.flatMap(({ last_heartbeat: seen, node_id: id, state }) =>
    seen === undefined || state === 'failed' ? [] : id,
  );
  if (ids.length === 0) return { networks: [], isPartial: false };
  // A viewer's preview may not ask them.
  const asked = await withAgents(context, (agents) =>
    askEachNode(context, ids, limits, (id, signal) => agents.traefikNetworks(id, stack, signal)),
  ).catch(() => undefined);
  return { networks: [...(asked?.answers.values() ?? [])].flat(), isPartial: asked?.errors.size !== 0 };
}
