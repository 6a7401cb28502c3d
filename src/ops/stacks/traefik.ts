// Warns of labels for Traefik that nothing reads, and gives the routes that replace them.
// Guarantees: no warning if a Traefik may share a network with the service, in the cluster or outside of it.
import type { Conversion } from '#compose/convert.ts';
import type { TraefikRoutes } from '#compose/traefik.ts';
import type { Node, Service } from '#model/core/generated.ts';
import { type AgentsContext, askEachNode, withAgents } from '#ops/core/agents.ts';
import type { MessageEvent } from '#ops/core/stream.ts';
import { mayReach, mayReachFromOutside, traefikNetworksOf } from '#plan/stacks/traefik.ts';

const limits = { limitMs: 10_000, atOnce: 32 };

/** Yields the warnings for the services of a stack. `cluster` has the services that its files do not replace. */
export async function* warnOfUnreadLabels(
  context: AgentsContext,
  stack: string,
  { project, services, traefik }: Conversion,
  cluster: { services: readonly Service[]; nodes: readonly Node[] },
): AsyncGenerator<MessageEvent> {
  if (traefik.size === 0) return;
  const all = [...services, ...cluster.services];
  const inCluster = [...traefikNetworksOf(all), ...((await context.stackView?.traefikNetworks()) ?? [])];
  const unread = services.filter((service) => traefik.has(service.name) && !mayReach(inCluster, service, all));
  if (unread.length === 0) return;
  const { isPartial, networks } = await askNodes(context, stack, cluster.nodes);
  for (const service of unread.filter((service) => !mayReachFromOutside(networks, isPartial, service, all))) {
    const found = traefik.get(service.name);
    for (const message of found ? describe(project.services.get(service.name) ?? service.name, found) : [])
      yield { type: 'warning', message };
  }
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

/** Returns the lines that say how to replace a service's unused labels for Traefik with routes. */
function describe(
  service: string,
  { hasFields: hasExtensionBlock, isPortGuessed, middlewares, routers, routes }: TraefikRoutes,
): string[] {
  const unread = `${service} has labels for Traefik, but no Traefik shares its network, so nothing reads them`;
  const items = routes.map((route) =>
    Object.entries(route).map(([name, value]) => `${name}: ${JSON.stringify(value)}`),
  );
  const field = `routes: [${items.map((fields) => `{ ${fields.join(', ')} }`).join(', ')}]`;
  const add = `${unread}. To publish it without Traefik, add this to ${hasExtensionBlock ? 'its x-photoncloud' : 'the service'}:`;
  return [
    ...(routes.length > 0
      ? [add, `  ${hasExtensionBlock ? field : `x-photoncloud: { ${field} }`}`]
      : [`${unread}. Run Traefik on that network, or write a route: see docs/guides/routes.md`]),
    ...(isPortGuessed ? ['  The compose file names no port: check that the app listens at the one in the route'] : []),
    ...(middlewares.length > 0
      ? [
          `  The route would lack these middlewares: ${middlewares.join(', ')}. Its options are in docs/guides/routes.md`,
        ]
      : []),
    ...(routers.length > 0 ? [`  No route is equivalent to these routers: ${routers.join(', ')}`] : []),
  ];
}
