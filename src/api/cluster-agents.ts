// Finds the agents of nodes through the store, and authenticates to them. Implements the port `Agents` of operations,
// which describes each request. Guarantees: if a node can't be reached from here, a controller passes the request on.
import type { WebSocket } from 'ws';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { ServiceInstance } from '#model/core/generated.ts';
import { type Enforcer, enforcers } from '#plan/access/enforcement.ts';
import { type OsFacts, parseOsFacts } from '#plan/reboots/needs-reboot.ts';
import { type PathFacts, parsePathFacts } from '#plan/explain/doctor/pairs.ts';
import type { InstanceCalls } from '#plan/explain/usage/error-rates.ts';
import {
  type HistoryQuery,
  maxPoints,
  maxSeries,
  type NodeHistory,
  parseHistory,
} from '#plan/explain/usage/history.ts';
import type { NodeLoad } from '#plan/explain/usage/usage.ts';
import { type ExternalNetwork, isExternalNetwork } from '#plan/stacks/external-networks.ts';
import {
  type ComposeContainer,
  type DataQuery,
  type ForeignData,
  isComposeContainer,
  isForeignData,
} from '#plan/volumes/outside-writers.ts';
import type { NodeVolume } from '#plan/volumes/report.ts';
import {
  type AgentRequest,
  type AgentServer,
  openChannel,
  readCalls,
  readGone,
  readItems,
  readLines,
  readUsage,
  readVolumes,
} from './agent-client.ts';
import {
  archivePath,
  type GoneInstance,
  type VolumeArchive,
  callsPath,
  dataPath,
  deletionMs,
  enforcementPath,
  externalNetworksPath,
  gonePath,
  historyPath,
  type LogItem,
  type LogQuery,
  maxEnforcedKeys,
  maxGone,
  logsPath,
  networkPath,
  outdatedPath,
  projectPath,
  traefikPath,
  relayPath,
  systemPath,
  usagePath,
  volumePath,
  volumesPath,
} from './agent-protocol.ts';
import { sendArchive } from './archive-client.ts';
import { buildCodes, type BuildQuestion, buildsPath } from './build-protocol.ts';
import { findAgent } from './find-agent.ts';
import { openIdentity, type UserIdentityOptions, withController } from './user-identity.ts';
import type { ClientIdentity } from './clients/register.ts';
import { debugPath } from './debug-protocol.ts';
import { askGit, gitPath, type GitRequest } from './git-protocol.ts';
import { type ImageContent, type ImageOfStack, imagePath, type PushRequest, pushPath } from './image-protocol.ts';
import { tunnelPath, type TunnelRequest } from './tunnel-protocol.ts';

type AgentsOptions = Pick<UserIdentityOptions, 'clock' | 'clusterId' | 'store'>;
/** Throws if the request is not allowed. */
type IdentityFor = (path: string) => Promise<ClientIdentity>;
type Instance = Pick<ServiceInstance, 'service' | 'instance_id' | 'node_id'>;

/** Short, so that a controller can still be asked. */
const usageAnswerMs = 2000;
const maxHistoryLength = 4 * 2 ** 20;
/** The head of a request has a limited size. */
const sourcesAtOnce = 40;

/** One user's access to the agents of a cluster. The caller must call `close`. */
export class ClusterAgents {
  readonly #options: AgentsOptions;
  readonly close: () => Promise<void>;
  readonly #mayRelay: boolean;
  readonly #identityFor: IdentityFor;
  /** Nodes that only a controller can reach. */
  readonly #relayed = new Set<string>();

  private constructor(options: AgentsOptions, identityFor: IdentityFor, close?: () => Promise<void>) {
    this.#mayRelay = close !== undefined;
    this.#options = options;
    this.#identityFor = identityFor;
    this.close = close ?? (() => Promise.resolve());
  }

  /** Opens the access of an operator that uses the store directly. */
  static async open(options: UserIdentityOptions): Promise<ClusterAgents> {
    const own = await openIdentity(options);
    return new ClusterAgents(
      options,
      () => Promise.resolve(own),
      () => own.close(),
    );
  }

  /** Creates the client for a controller, which asks no other one. */
  static inController(options: AgentsOptions, identityFor: IdentityFor): ClusterAgents {
    return new ClusterAgents(options, identityFor);
  }

  logs(
    { instance_id: id, node_id: nodeId, service }: Instance,
    query: LogQuery,
    signal: AbortSignal,
  ): AsyncIterable<LogItem[]> {
    return this.#ask(nodeId, logsPath(service, id, query), signal, readItems);
  }

  async goneInstances(nodeId: string, name: string, signal: AbortSignal): Promise<GoneInstance[]> {
    const found: GoneInstance[] = [];
    for await (const batch of this.#ask(nodeId, gonePath(name), signal, readGone))
      if (found.push(...batch) > maxGone)
        throw new PhotonError('api_unreachable', `the agent of ${nodeId} listed more than ${maxGone} instances`);
    return found;
  }

  async usage(nodeId: string, signal: AbortSignal): Promise<NodeLoad> {
    const asked = this.#ask(nodeId, usagePath, signal, (request) => readUsage({ ...request, answerMs: usageAnswerMs }));
    let load: NodeLoad | undefined;
    for await (const part of asked) load = part;
    if (!load) throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent an empty response`);
    return load;
  }

  /** Reads the history of usage from a node's agent. Throws if it is too large or invalid. */
  async history(nodeId: string, query: HistoryQuery, signal: AbortSignal): Promise<NodeHistory> {
    const lines: Record<string, unknown>[] = [];
    let length = 0;
    for await (const batch of this.#ask(nodeId, historyPath(query), signal, (request) =>
      readLines({ ...request, answerMs: usageAnswerMs }),
    )) {
      length += JSON.stringify(batch).length;
      // A hostile node could send lines without end.
      if (lines.push(...batch) > maxPoints + maxSeries + 2 || length > maxHistoryLength)
        throw new PhotonError('unsupported', 'its agent sent too much history');
    }
    const history = parseHistory(lines);
    if (!history)
      throw new PhotonError('internal', 'its agent could not read the history; the log of the agent has the reason');
    return history;
  }

  async calls(nodeId: string, service: string, signal: AbortSignal): Promise<InstanceCalls[]> {
    const found: InstanceCalls[] = [];
    const ask = (request: AgentRequest) => readCalls({ ...request, answerMs: usageAnswerMs });
    // A hostile node could send lines without end.
    for await (const instance of this.#ask(nodeId, callsPath(service), signal, ask))
      if (found.push(instance) >= 1000) break;
    return found;
  }

  async system(nodeId: string, signal: AbortSignal): Promise<OsFacts> {
    for await (const lines of this.#ask(nodeId, systemPath, signal, readLines)) {
      const facts = lines[0] && parseOsFacts(lines[0]);
      if (facts) return facts;
    }
    throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent no valid response`);
  }

  /**
   * Lets a node test its network paths to these peers, and returns the results. Stops reading if there are too many.
   */
  async tryPaths(nodeId: string, peers: readonly string[], signal: AbortSignal): Promise<PathFacts[]> {
    const found: PathFacts[] = [];
    for await (const lines of this.#ask(nodeId, networkPath(peers), signal, readLines))
      if (found.push(...lines.flatMap((line) => parsePathFacts(line) ?? [])) > peers.length) break;
    return found;
  }

  /**
   * Returns the parts of a node that have not applied the current records at these store keys yet. Asks in batches, and
   * stops at the first batch that finds any.
   */
  async lagging(nodeId: string, keys: readonly string[], signal: AbortSignal): Promise<Enforcer[]> {
    const isEnforcer = (name: unknown): name is Enforcer => typeof name === 'string' && Object.hasOwn(enforcers, name);
    for (let at = 0; at < keys.length; at += maxEnforcedKeys) {
      const found = await this.#askForFound(nodeId, enforcementPath(keys.slice(at, at + maxEnforcedKeys)), signal);
      if (!Array.isArray(found) || !found.every(isEnforcer))
        throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent no valid response`);
      if (found.length > 0) return [...new Set(found)];
    }
    return [];
  }

  async volumes(nodeId: string, signal: AbortSignal): Promise<NodeVolume[]> {
    const found: NodeVolume[] = [];
    const ask = (request: AgentRequest) => readVolumes({ ...request, answerMs: usageAnswerMs });
    for await (const batch of this.#ask(nodeId, volumesPath, signal, ask)) found.push(...batch);
    return found;
  }

  /** Asks a node which of the query's sources have data that is not the cluster's. Sends the sources in batches. */
  async findData(nodeId: string, query: DataQuery, signal: AbortSignal): Promise<ForeignData[]> {
    const all = [] as ForeignData[];
    const rest = [...query.sources];
    do {
      const found = await this.#askForFound(
        nodeId,
        dataPath({ ...query, sources: rest.splice(0, sourcesAtOnce) }),
        signal,
      );
      if (!Array.isArray(found) || !found.every(isForeignData))
        throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent no valid response`);
      all.push(...found);
    } while (rest.length > 0);
    return all;
  }

  async findContainers(
    nodeId: string,
    query: Omit<DataQuery, 'sources'>,
    signal: AbortSignal,
  ): Promise<ComposeContainer[]> {
    const found = await this.#askForFound(nodeId, dataPath({ ...query, sources: [], containers: true }), signal);
    if (Array.isArray(found) && found.every(isComposeContainer)) return found;
    throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent no valid response`);
  }

  /** Checks whether Docker Compose has data of a project with the stack's name on this node. */
  async hasProject(nodeId: string, stack: string, signal: AbortSignal): Promise<boolean> {
    return (await this.#askForFound(nodeId, projectPath(stack), signal)) !== false;
  }

  async externalNetworks(nodeId: string, signal: AbortSignal): Promise<ExternalNetwork[]> {
    const found = await this.#askForFound(nodeId, externalNetworksPath, signal);
    if (Array.isArray(found) && found.every(isExternalNetwork)) return found;
    throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent no valid response`);
  }

  async traefikNetworks(nodeId: string, stack: string, signal: AbortSignal): Promise<string[]> {
    const found = await this.#askForFound(nodeId, traefikPath(stack), signal);
    if (Array.isArray(found)) return found.filter((name) => typeof name === 'string');
    throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent no valid response`);
  }

  async outdatedInstances(nodeId: string, service: string, signal: AbortSignal): Promise<string[]> {
    const found = await this.#askForFound(nodeId, outdatedPath(service), signal);
    if (Array.isArray(found)) return found.filter((id) => typeof id === 'string');
    throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent no valid response`);
  }

  /** Sends a request whose response is `{found}`, and returns that value unchecked. Throws if there is none. */
  async #askForFound(nodeId: string, path: string, signal: AbortSignal): Promise<unknown> {
    for await (const [line] of this.#ask(nodeId, path, signal, readLines)) if (line) return line['found'];
    throw new PhotonError('api_unreachable', `the agent of ${nodeId} sent an empty response`);
  }

  async deleteVolume(nodeId: string, name: string, signal: AbortSignal): Promise<void> {
    const ask = (request: AgentRequest) => readVolumes({ ...request, method: 'DELETE', answerMs: deletionMs });
    for await (const _ of this.#ask(nodeId, volumePath(name), signal, ask));
  }

  /** Returns whether the node has the image. If so, the request makes it count as just pushed, so that it is kept. */
  async keepImage(nodeId: string, image: ImageOfStack, signal: AbortSignal): Promise<boolean> {
    try {
      for await (const _ of this.#ask(nodeId, imagePath(image), signal, readItems));
      return true;
    } catch (thrown) {
      if (asPhotonError(thrown).code === 'not_found') return false;
      throw thrown;
    }
  }

  async pushImage(
    nodeId: string,
    image: PushRequest & ImageContent,
    onSent: (bytes: number) => void,
    signal: AbortSignal,
  ): Promise<void> {
    await sendArchive(await this.#channel(nodeId, pushPath(image), signal), () => image.read(), onSent);
  }

  async sendArchive(
    nodeId: string,
    archive: VolumeArchive,
    openArchive: () => AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<string[]> {
    return sendArchive(await this.#channel(nodeId, archivePath(archive), signal), openArchive);
  }

  async *git(
    nodeId: string,
    stack: string | undefined,
    request: GitRequest,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    yield* askGit(await this.#channel(nodeId, gitPath(stack), signal), request);
  }

  async *builds(
    nodeId: string,
    stack: string,
    question: BuildQuestion,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    yield* askGit(await this.#channel(nodeId, buildsPath(stack), signal), question, buildCodes);
  }

  /** Resolves if the agent would allow the tunnel, without opening it. Throws the agent's refusal. */
  async checkTunnel(nodeId: string, request: TunnelRequest, signal: AbortSignal): Promise<void> {
    for await (const _ of this.#ask(nodeId, tunnelPath(request), signal, readItems)) return;
  }

  openTunnel(nodeId: string, request: TunnelRequest, signal: AbortSignal): Promise<WebSocket> {
    return this.#channel(nodeId, tunnelPath(request), signal);
  }

  openDebug({ instance_id: id, node_id: nodeId, service }: Instance, signal: AbortSignal): Promise<WebSocket> {
    return this.#channel(nodeId, debugPath(service, id), signal);
  }

  async #channel(nodeId: string, path: string, signal: AbortSignal): Promise<WebSocket> {
    const opened = this.#ask(nodeId, path, signal, async function* (request) {
      yield await openChannel(request);
    });
    return (await opened.next()).value as WebSocket;
  }

  /**
   * Yields what `read` gets from a node's agent. If the agent is unreachable before any output, and relaying is
   * allowed, a controller passes the request on; later requests to that node then go there at once.
   */
  async *#ask<T>(
    nodeId: string,
    path: string,
    signal: AbortSignal,
    read: (request: AgentRequest) => AsyncGenerator<T>,
  ): AsyncGenerator<T> {
    const own = await this.#identityFor(path);
    if (!this.#relayed.has(nodeId)) {
      let hasYielded = false;
      try {
        const server = await findAgent(this.#options, nodeId, this.#options.clock.now());
        for await (const part of read({ server, own, path, signal })) {
          hasYielded = true;
          yield part;
        }
        return;
      } catch (thrown) {
        if (!this.#mayRelay || hasYielded || signal.aborted || asPhotonError(thrown).code !== 'api_unreachable')
          throw thrown;
      }
    }
    for await (const part of read({ server: await this.#controller(), own, path: relayPath(nodeId, path), signal })) {
      this.#relayed.add(nodeId);
      yield part;
    }
    this.#relayed.add(nodeId);
  }

  /** Returns the first controller that answers. Throws `api_unreachable`. */
  #controller(): Promise<AgentServer> {
    return withController(this.#options, async (api, rootPem) => {
      const { hostname, port } = new URL(api);
      return {
        name: 'the controller',
        host: hostname.replace(/^\[|\]$/g, ''),
        port: Number(port || 443),
        certificates: { rootPem },
      };
    });
  }
}
