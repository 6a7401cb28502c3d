// The agent's API for users' tools; src/api/agent-protocol.ts defines it.
// Guarantees: except for moves and images between nodes, answers only clients whose certificate the store lists, and
// ends their open requests within seconds if that changes. Each client has its own budget, and one that reads slowly or
// not at all delays no other. No request ends the agent.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { FastifyInstance } from 'fastify';
import type { ClusterPorts } from '#platform/ports.ts';
import { systemRandom } from '#platform/random.ts';
import { type HttpsListener, openHttpsListener } from '#platform/net/https-listener.ts';
import { repeat } from '#platform/time/periodic.ts';
import type { Credentials } from '#api/signer-client.ts';
import { ClientGate } from '#api/clients/gate.ts';
import type { Enforcement } from './enforcement.ts';
import type { RouteOptions } from './routes.ts';
import { Tunnels } from './tunnels.ts';
import type { OrderTools } from '#agent/volumes/orders/handler.ts';
import { copiesPath } from '#agent/moves/peer.ts';
import type { Receiver } from '#agent/moves/receive.ts';
import type { PassResult } from '#agent/core/part.ts';
import { type ImageTransfers, peerImagesPath } from '#agent/images/transfers.ts';

export interface AgentApiOptions extends Omit<ClusterPorts, 'random'>, Omit<RouteOptions, 'enforcement'> {
  listen: string;
  /** The node's certificate. Throws if it has none. */
  credentials: () => Promise<Credentials>;
  onOrders?: (tools: OrderTools) => void;
  /** Answers other nodes that need an image. */
  transfers?: Pick<ImageTransfers, 'answer'> | undefined;
}

export interface AgentApi {
  port: number;
  /** A part of the agent. It has no `close`, as tunnels end with the API. */
  tunnels: { follow(pass: Pick<PassResult, 'work'>): void };
  /** Connects the API to the node's orders. From now on, the receiver answers the agents of other nodes. */
  useOrders(tools: OrderTools, receiver: Pick<Receiver, 'answer'>): void;
  /** From now on, this part of the agent reports what the node enforces. */
  useEnforcement: (part: Enforcement) => void;
  close(): Promise<void>;
}

const timeoutMs = 10_000;
const maxConnections = 256;
/** After a long shutdown or a jump of the clock, clients refuse the API until it has loaded the new certificate. */
const renewEveryMs = 5000;

/**
 * Starts the agent's API. If the port is in use, the kernel chooses another one: clients find it in the node's record.
 */
export async function openAgentApi(options: AgentApiOptions): Promise<AgentApi> {
  const { clock, listen, log } = options;
  const gate = new ClientGate(options);
  const tunnels = new Tunnels({ ...options, random: systemRandom });
  let loadedPems = '';
  const loadTlsContext = async () => {
    const credentials = await options.credentials();
    loadedPems = credentials.certPem + credentials.bundlePem;
    return { cert: credentials.certPem, key: credentials.keyPem, ca: credentials.bundlePem };
  };
  const admit: ClientGate['admit'] = (request, response, work) =>
    gate.admit(request, response, (client) => {
      listener.know(request.socket, client.fingerprint_sha256);
      return work(client);
    });
  let routes: Promise<FastifyInstance> | undefined;
  let receiver: Pick<Receiver, 'answer'> | undefined;
  let enforcement: Enforcement | undefined;
  const served = { ...options, enforcement: () => enforcement };
  const settings = {
    context: await loadTlsContext().catch(() => ({})),
    timeoutMs,
    most: maxConnections,
    onRequest: async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const { url = '' } = request;
      // Other nodes call to move data or to fetch an image. Those requests bypass the gate for users.
      const nodeHandler = url.startsWith(copiesPath) ? receiver : url.startsWith(peerImagesPath) && options.transfers;
      if (nodeHandler)
        return nodeHandler.answer(request, response, (node) => listener.know(request.socket, `node ${node}`));
      // On demand: fastify takes 2 MiB and 40 ms, and many agents never get a request.
      routes ??= import('./routes.ts').then(({ createRoutes }) => createRoutes(served, tunnels, admit));
      (await routes).routing(request, response);
    },
    onDropped: (remote: string, reason: string) => gate.dropped(remote, reason),
    next: 'Free the port, or set another address in [agent_api] listen',
  };
  const listener: HttpsListener = await openHttpsListener({ ...settings, listen }).catch((error: unknown) => {
    log.warn({ err: error }, 'the port of the API is in use; the agent uses a free one');
    return openHttpsListener({ ...settings, listen: listen.replace(/(?<!\d)\d+$/, '0') }).catch((thrown: unknown) => {
      gate.close();
      throw thrown;
    });
  });
  const renewal = repeat(clock, renewEveryMs, 'api_certificate', async () => {
    const before = loadedPems;
    const context = await loadTlsContext().catch(() => undefined);
    if (context && loadedPems !== before) listener.renew(context);
  });
  const { host: address, port } = listener.address;
  log.info({ address, port }, 'serving the API');
  return {
    port,
    tunnels: { follow: ({ work }) => tunnels.follow(work) },
    useOrders: (tools, orderReceiver) => {
      receiver = orderReceiver;
      options.onOrders?.(tools);
    },
    useEnforcement: (part) => void (enforcement = part),
    close: async () => {
      renewal.cancel();
      gate.close();
      tunnels.close();
      // Readers repeat a request whose response ends early.
      await listener.close(0);
    },
  };
}
