// Says where the TCP and UDP routes of a service are served, and why not. Pure.
// Guarantees: a route counts as served only on nodes whose agents report that.
import type { Condition, Node, Service } from '#model/core/generated.ts';
import { explain, type Explained } from '#model/explain/reasons.ts';
import { ingressRole, placeOfStream, type Stream, streamName, streamsOf } from '#model/ingress/routes.ts';
import { hostPort } from '#plan/network/addresses/service-addresses.ts';

/** Checks whether a condition says that a service does not get this route. */
function isAbout({ details = {}, type }: Condition, stream: Stream): boolean {
  const { host, path } = placeOfStream(stream);
  if (details['service'] !== stream.service) return false;
  if (type === 'route_conflict') return details['host'] === host && details['path'] === path;
  return type === 'route_closed' && details['listen'] === stream.listen && details['protocol'] === stream.protocol;
}

export interface StreamStates {
  /** Such as `10.0.0.1:5432/tcp`. */
  served: string[];
  /** The conditions of the service's status that close a route. */
  refused: Condition[];
  /** What else is missing, with the node that it concerns. */
  missing: { node?: string; reason: Explained | Condition }[];
}

/**
 * Returns which TCP and UDP routes of a service are served, refused or missing. `nodes`: those with a live agent.
 * `serviceConditions`: of the service's status. A route is refused if such a condition closes it. It is missing on each
 * ingress node that does not serve it yet, and once if there is no ingress node.
 */
export function streamStates(
  service: Service,
  nodes: readonly Node[],
  serviceConditions: readonly Condition[] = [],
): StreamStates {
  const states: StreamStates = { served: [], refused: [], missing: [] };
  const ingressNodes = nodes.filter(({ roles }) => roles?.includes(ingressRole));

  for (const { stream } of streamsOf(service)) {
    const closingConditions = serviceConditions.filter((condition) => isAbout(condition, stream));
    states.refused.push(...closingConditions);
    if (ingressNodes.length === 0) states.missing.push({ reason: explain('no_ingress', placeOfStream(stream)) });
    for (const { conditions: nodeConditions = [], ip, node_id: node, streams: serviceByStream } of ingressNodes) {
      if (serviceByStream?.[streamName(stream)] === service.name)
        states.served.push(`${hostPort(ip, stream.listen)}/${stream.protocol}`);
      else if (closingConditions.length === 0) {
        const reason =
          nodeConditions.find((condition) => isAbout(condition, stream)) ??
          explain('routes_pending', { node, ...placeOfStream(stream) });
        states.missing.push({ node, reason });
      }
    }
  }
  return states;
}
