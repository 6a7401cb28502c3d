// Fetches each route through each ingress node.
import PQueue from 'p-queue';
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import { floatingAddressOf } from '#model/ingress/floating-address.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import type { IngressTable, Node } from '#model/core/generated.ts';
import { unroutedHost } from '#model/ingress/route-options.ts';
import {
  type IngressFacts,
  isUnrouted,
  ingressPortsOf,
  type RouteAnswer,
  type RouteRequest,
  sampleHostOf,
} from '#plan/explain/doctor/ingress.ts';
import type { StoreFacts } from '#plan/explain/doctor/facts.ts';
import { isKnown } from '#plan/core/finding.ts';
import { mayHold } from '#plan/ingress/floating-address.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecord } from '#ops/store/read.ts';

/** Sends one request from the caller's machine. It does not throw. */
export type FetchRoute = (request: RouteRequest) => Promise<RouteAnswer>;

/** Fetches the routes of each ingress node's table through that node. */
export async function fetchRoutes(
  context: OpContext,
  nodes: readonly Node[],
  fetchRoute: FetchRoute,
): Promise<IngressFacts[]> {
  const facts = nodes
    .filter(({ roles }) => roles?.includes(ingressRole))
    .map(async (node) => {
      const table = await readRecord(context, 'ingress', [node.node_id]);
      if (!table)
        throw new PhotonError('not_found', `node ${node.node_id} has no valid table of routes`, {
          next: advise`run ${commandFor('explainSubject', { subject: `node/${node.node_id}` })}`,
        });
      return { node, table, ...(await askNode(node, table, fetchRoute)) };
    });
  return Promise.all(facts);
}

/** Sends a request without a route to the floating address. Undefined if no node reports that it holds it, or can. */
export async function askFloatingAddress(
  { meta, nodes }: Pick<StoreFacts, 'meta' | 'nodes'>,
  fetchRoute: FetchRoute,
): Promise<RouteAnswer | undefined> {
  const address = isKnown(meta) ? floatingAddressOf(meta.value) : undefined;
  const possibleHolders = isKnown(nodes) ? nodes.value.filter(mayHold) : [];
  const port = possibleHolders.map((node) => ingressPortsOf(node).plain).find((port) => port !== undefined);
  if (address === undefined || port === undefined) return undefined;
  return fetchRoute({ address, port, isSecure: false, host: unroutedHost, path: '/' });
}

/** Fetches each route from an ingress node, after a request for an unknown host has shown that Caddy responds there. */
async function askNode(
  node: Node,
  { routes }: IngressTable,
  fetchRoute: FetchRoute,
): Promise<Pick<IngressFacts, 'answers' | 'unrouted'>> {
  const { plain: httpPort, secure: httpsPort } = ingressPortsOf(node);
  const ask = async (port: number | undefined, host: string, path: string): Promise<RouteAnswer | undefined> =>
    port === undefined ? undefined : fetchRoute({ address: node.ip, port, isSecure: port === httpsPort, host, path });
  const unrouted = await ask(httpPort, unroutedHost, '/');
  if (unrouted && !isUnrouted(unrouted)) return { unrouted, answers: [] };
  const answers = await new PQueue({ concurrency: 8 }).addAll(
    routes.map(({ host: name, path }) => async () => {
      const host = sampleHostOf(name);
      const httpAnswer = await ask(httpPort, host, path);
      // Use HTTPS if the node has no HTTP port, or redirects there.
      const needsTls = !httpAnswer || ('status' in httpAnswer && httpAnswer.location === `https://${host}${path}`);
      return (needsTls ? await ask(httpsPort, host, path) : undefined) ?? httpAnswer;
    }),
  );
  return { unrouted, answers: answers.filter((answer) => answer !== undefined) };
}
