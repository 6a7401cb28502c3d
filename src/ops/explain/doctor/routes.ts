// Fetches each route through each ingress node.
import PQueue from 'p-queue';
import { PhotonError } from '#model/core/errors.ts';
import { ingressRole } from '#model/ingress/routes.ts';
import type { IngressTable, Node } from '#model/core/generated.ts';
import {
  type IngressFacts,
  isUnrouted,
  ingressPortsOf,
  type RouteAnswer,
  type RouteRequest,
  sampleHostOf,
  unroutedHost,
} from '#plan/explain/doctor/ingress.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readRecord } from '#ops/store/read.ts';

/** Sends one request from the caller's machine. It does not throw. */
export type FetchRoute = (request: RouteRequest) => Promise<RouteAnswer>;

/** Fetches the routes of each ingress node's table through that node. */
export async function fetchRoutes(context: OpContext, nodes: readonly Node[], fetchRoute: FetchRoute): Promise<IngressFacts[]> {
  const facts = nodes
    .filter(({ roles }) => roles?.includes(ingressRole))
    .map(async (node) => {
      const table = await readRecord(context, 'ingress', [node.node_id]);
      if (!table)
        throw new PhotonError('not_found', `node ${node.node_id} has no valid table of routes`, {
          next: `run photoncloud-ctl why node/${node.node_id}`,
        });
      return { node, table, ...(await askNode(node, table, fetchRoute)) };
    });
  return Promise.all(facts);
}

async function askNode(node: Node, { routes }: IngressTable, fetchRoute: FetchRoute): Promise<Pick<IngressFacts, 'answers' | 'unrouted'>> {
  const { plain, secure } = ingressPortsOf(node);
  const ask = async (port: number | undefined, host: string, path: string): Promise<RouteAnswer | undefined> =>
    port === undefined ? undefined : fetchRoute({ address: node.ip, port, isSecure: port === secure, host, path });
  const unrouted = await ask(plain, unroutedHost, '/');
  if (unrouted && !isUnrouted(unrouted)) return { unrouted, answers: [] };
  const answers = await new PQueue({ concurrency: 8 }).addAll(
    routes.map(({ host: name, path }) => async () => {
      const host = sampleHostOf(name);
      const first = await ask(plain, host, path);
      const needsTls = !first || ('status' in first && first.location === `https://${host}${path}`);
      return (needsTls ? await ask(secure, host, path) : undefined) ?? first;
    }),
  );
  return { unrouted, answers: answers.filter((answer) => answer !== undefined) };
}
