// Finds the agents of nodes through the store, and authenticates to them.
import { readFile } from 'node:fs/promises';
import PQueue from 'p-queue';
import type { WebSocket } from 'ws';
import { asPhotonError, PhotonError } from '#model/errors.ts';
import type { ServiceInstance } from '#model/generated.ts';
import { type AgentRequest, type AgentServer, openChannel, readGone, readItems, readUsage, readVolumes } from '#api/agent-client.ts';
import {
  type GoneInstance,
  gonePath,
  type LogItem,
  ownPrograms,
  relayPath,
  usagePath,
  volumePath,
  volumesPath,
} from '#api/agent-protocol.ts';
import { findRoot } from '#api/find-root.ts';
import { findAgent } from '#api/clients/find-agent.ts';
import { trustedRoots } from '#plan/security/ca-record.ts';
import type { NodeLoad } from '#plan/usage/usage.ts';
import type { NodeVolume } from '#plan/volumes/report.ts';
import { fingerprintSha256 } from '#pki/x509/certificate.ts';
import { type ClientIdentity, registerClient } from '#api/clients/register.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Context } from '#cli/context.ts';
import { listKind, readOne } from '#ops/records/read.ts';

/** An instance with output, as far as it must be known to read it. */
export type LogOrigin = Pick<ServiceInstance, 'service' | 'instance_id' | 'node_id'>;

type GoneOrigin = LogOrigin & GoneInstance;

const nodesAtOnce = 32;
const controllerMs = 5000;
/** Short, so that a controller can still be asked. */
const usageAnswerMs = 2000;
/** An engine needs long to delete millions of files. */
const deletionMs = 150_000;

export class Agents {
  readonly #context: Context;
  readonly #own: ClientIdentity;
  /** Nodes that only a controller can reach. */
  readonly #relayed = new Set<string>();

  private constructor(context: Context, own: ClientIdentity) {
    this.#context = context;
    this.#own = own;
  }

  static async open(context: Context): Promise<Agents> {
    return new Agents(context, (await listedIdentity(context)) ?? (await register(context)));
  }

  /** Throws if the agent can't be reached, or refuses the request. */
  async *read(nodeId: string, path: string, signal: AbortSignal): AsyncGenerator<LogItem[]> {
    yield* this.#ask(nodeId, path, signal, readItems);
  }

  /** Instances that are gone, with this name or of the service with this name. Reports nodes that do not answer. */
  async gone(name: string, signal: AbortSignal): Promise<GoneOrigin[]> {
    const { terminal } = this.#context;
    const turns = new PQueue({ concurrency: nodesAtOnce });
    const nodes = (await listKind(this.#context, 'node')).flatMap((one) => (one.ok && one.kind === 'node' ? [one.entry.record] : []));
    const ask = (nodeId: string): Promise<GoneOrigin[]> =>
      this.#list(nodeId, name, signal).catch((thrown: unknown) => {
        if (!signal.aborted) terminal.err(`${nodeId}: ${asPhotonError(thrown).explain()}\n`);
        return [];
      });
    return (await Promise.all(nodes.map(({ node_id: id }) => turns.add(() => ask(id))))).flat();
  }

  /** The usage of a node and its instances. Throws if the agent can't be reached, or refuses the request. */
  async usage(nodeId: string, signal: AbortSignal): Promise<NodeLoad> {
    const asked = this.#ask(nodeId, usagePath, signal, (request) => readUsage({ ...request, answerMs: usageAnswerMs }));
    let load: NodeLoad | undefined;
    for await (const part of asked) load = part;
    if (!load) throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent an empty answer`);
    return load;
  }

  /** The volumes of a node. Throws if the agent can't be reached, or refuses the request. */
  async volumes(nodeId: string, signal: AbortSignal): Promise<NodeVolume[]> {
    const found: NodeVolume[] = [];
    const ask = (request: AgentRequest) => readVolumes({ ...request, answerMs: usageAnswerMs });
    for await (const some of this.#ask(nodeId, volumesPath, signal, ask)) found.push(...some);
    return found;
  }

  /** Throws as `volumes`, `not_found` if there is no such volume, and `conflict` if a container uses it. */
  async deleteVolume(nodeId: string, name: string, signal: AbortSignal): Promise<void> {
    const ask = (request: AgentRequest) => readVolumes({ ...request, method: 'DELETE', answerMs: deletionMs });
    for await (const _ of this.#ask(nodeId, volumePath(name), signal, ask));
  }

  /** The programs of PhotonCloud on a node. */
  programs(nodeId: string, signal: AbortSignal): Promise<LogOrigin[]> {
    return this.#list(nodeId, ownPrograms, signal);
  }

  /** Opens a websocket. Throws if the agent can't be reached, or refuses the request. */
  async channel(nodeId: string, path: string, signal: AbortSignal): Promise<WebSocket> {
    const opened = this.#ask(nodeId, path, signal, async function* (request) {
      yield await openChannel(request);
    });
    return (await opened.next()).value as WebSocket;
  }

  close(): Promise<void> {
    return this.#own.close();
  }

  async #list(nodeId: string, name: string, signal: AbortSignal): Promise<GoneOrigin[]> {
    const found: GoneOrigin[] = [];
    for await (const some of this.#ask(nodeId, gonePath(name), signal, readGone))
      found.push(...some.map((one) => ({ ...one, node_id: nodeId })));
    return found;
  }

  /** Asks the agent itself, or a controller if the agent can't be reached from here. */
  async *#ask<T>(nodeId: string, path: string, signal: AbortSignal, read: (request: AgentRequest) => AsyncGenerator<T>): AsyncGenerator<T> {
    const { clock, clusterId, store } = this.#context;
    const own = this.#own;
    if (!this.#relayed.has(nodeId)) {
      let isAnswered = false;
      try {
        const server = await findAgent(store, clusterId, nodeId, clock.now());
        for await (const part of read({ server, own, path, signal })) {
          isAnswered = true;
          yield part;
        }
        return;
      } catch (thrown) {
        if (isAnswered || signal.aborted || asPhotonError(thrown).code !== 'api_unreachable') throw thrown;
      }
    }
    for await (const part of read({ server: await this.#controller(), own, path: relayPath(nodeId, path), signal })) {
      this.#relayed.add(nodeId);
      yield part;
    }
    this.#relayed.add(nodeId);
  }

  /** The first controller that answers. Throws `api_unreachable`. */
  async #controller(): Promise<AgentServer> {
    const [controllers, authorities] = await Promise.all([listKind(this.#context, 'controller'), readOne(this.#context, 'ca', [])]);
    const apis = controllers.flatMap((one) => (one.ok && one.kind === 'controller' ? one.entry.record.api : []));
    const roots = authorities?.ok && authorities.kind === 'ca' ? trustedRoots(authorities.entry.record) : [];
    let last: unknown = new PhotonError('api_unreachable', 'neither the node nor a controller can be reached');
    for (const api of apis) {
      try {
        const { rootPem } = await findRoot(
          api,
          roots.map(({ fingerprint_sha256 }) => fingerprint_sha256),
          controllerMs,
        );
        const { hostname, port } = new URL(api);
        return { name: 'the controller', host: hostname.replace(/^\[|\]$/g, ''), port: Number(port || 443), certificates: { rootPem } };
      } catch (thrown) {
        last = thrown;
      }
    }
    throw last;
  }
}

/** The operator's own certificate, if `store credentials` has listed it. */
async function listedIdentity(context: Context): Promise<ClientIdentity | undefined> {
  const { certFile, keyFile } = context.connection;
  if (certFile === undefined || keyFile === undefined) return undefined;
  const [certPem, keyPem] = await Promise.all([readFile(certFile, 'utf8'), readFile(keyFile, 'utf8')]);
  const listed = await readOne(context, 'client-certificate', [fingerprintSha256(certPem)]);
  return listed && { certPem, keyPem, close: () => Promise.resolve() };
}

function register(context: Context): Promise<ClientIdentity> {
  return registerClient({ ...context, log: silentLog, user: context.operator, role: 'operator' }).catch((thrown: unknown) => {
    if (!(thrown instanceof PhotonError) || thrown.code !== 'store_denied') throw thrown;
    throw new PhotonError('api_denied', 'agents do not know your certificate yet', {
      next: 'Ask an operator with the CA directory to renew it: photoncloud-ctl store credentials --name NAME',
      cause: thrown,
    });
  });
}
