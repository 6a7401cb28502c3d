// The port through which operations reach the agents of nodes. `src/api/cluster-agents.ts` is its real implementation.
import PQueue from 'p-queue';
import type { GoneInstance, LogItem, LogQuery, VolumeArchive } from '#api/agent-protocol.ts';
import type { BuildQuestion } from '#api/build-protocol.ts';
import type { GitRequest } from '#api/git-protocol.ts';
import type { ImageContent, ImageOfStack, PushRequest } from '#api/image-protocol.ts';
import type { TunnelRequest } from '#api/tunnel-protocol.ts';
import type { ServiceInstance } from '#model/core/generated.ts';
import type { OpContext } from './context.ts';
import type { Enforcer } from '#plan/access/enforcement.ts';
import type { OsFacts } from '#plan/reboots/needs-reboot.ts';
import type { PathFacts } from '#plan/explain/doctor/pairs.ts';
import type { InstanceCalls } from '#plan/explain/usage/error-rates.ts';
import type { HistoryQuery, NodeHistory } from '#plan/explain/usage/history.ts';
import type { NodeLoad } from '#plan/explain/usage/usage.ts';
import type { ExternalNetwork } from '#plan/stacks/external-networks.ts';
import type { ComposeContainer, DataQuery, ForeignData } from '#plan/volumes/outside-writers.ts';
import type { NodeVolume } from '#plan/volumes/report.ts';
import { asPhotonError, type PhotonError } from '#model/core/errors.ts';

/** An instance, and the node whose agent is asked about it. */
export type PlacedInstance = Pick<ServiceInstance, 'service' | 'instance_id' | 'node_id'>;

/**
 * One user's access to the agents. Each request throws `api_unreachable` if it gets no response or its signal fires,
 * `api_denied` or `policy_refused` if the agent refuses it, and `unsupported` if the agent serves no API. Operations
 * only pass a `Channel` on.
 */
export interface Agents<Channel = unknown> {
  /** Returns the output of an instance, read no faster than it is iterated. Throws `not_found` if the node has none. */
  logs(instance: PlacedInstance, query: LogQuery, signal: AbortSignal): AsyncIterable<LogItem[]>;
  /**
   * Lists deleted instances whose output the node keeps, by a name as in `gonePath`. `ownPrograms` lists our programs.
   */
  goneInstances(nodeId: string, name: string, signal: AbortSignal): Promise<GoneInstance[]>;
  /** Returns the usage of a node and its instances. */
  usage(nodeId: string, signal: AbortSignal): Promise<NodeLoad>;
  /** Returns the usage, restarts and requests that a node has recorded. */
  history(nodeId: string, query: HistoryQuery, signal: AbortSignal): Promise<NodeHistory>;
  /** Returns the recent calls of the instances of a service on a node. */
  calls(nodeId: string, service: string, signal: AbortSignal): Promise<InstanceCalls[]>;
  /** Returns the system and the kernel of a node. */
  system(nodeId: string, signal: AbortSignal): Promise<OsFacts>;
  /** Lets a node try its paths to others. `peers`: as in `AddressesRequest`. */
  tryPaths(nodeId: string, peers: readonly string[], signal: AbortSignal): Promise<PathFacts[]>;
  /** Returns parts of a node that do not enforce the current version of these records; empty if all do. */
  lagging(nodeId: string, keys: readonly string[], signal: AbortSignal): Promise<Enforcer[]>;
  volumes(nodeId: string, signal: AbortSignal): Promise<NodeVolume[]>;
  /** Finds data of other programs. It needs the role `operator` for the cluster. */
  findData(nodeId: string, query: DataQuery, signal: AbortSignal): Promise<ForeignData[]>;
  /** Lists the containers of projects of Docker Compose. It needs the same role. */
  findContainers(nodeId: string, query: Omit<DataQuery, 'sources'>, signal: AbortSignal): Promise<ComposeContainer[]>;
  /** Checks whether Docker Compose has data of a project with the name of a stack. */
  hasProject(nodeId: string, stack: string, signal: AbortSignal): Promise<boolean>;
  /** Lists the networks of other programs. It needs the role `operator` for the cluster. */
  externalNetworks(nodeId: string, signal: AbortSignal): Promise<ExternalNetwork[]>;
  /** Returns the networks of the running Traefiks of other programs. It needs the role `deployer` for the stack. */
  traefikNetworks(nodeId: string, stack: string, signal: AbortSignal): Promise<string[]>;
  /** Returns the ids of the instances of a service whose tag names another image on their node by now. */
  outdatedInstances(nodeId: string, service: string, signal: AbortSignal): Promise<string[]>;
  /** Deletes a volume with its data. Throws `not_found` if there is none, and `conflict` if a container uses it. */
  deleteVolume(nodeId: string, name: string, signal: AbortSignal): Promise<void>;
  /** Checks whether a node has a pushed image. It then keeps it as if it was pushed now. */
  keepImage(nodeId: string, image: ImageOfStack, signal: AbortSignal): Promise<boolean>;
  /**
   * Sends an image to a node; `onSent` gets the bytes so far. Throws `conflict` if it has no room, and the reason if it
   * can't load it.
   */
  pushImage(
    nodeId: string,
    image: PushRequest & ImageContent,
    onSent: (bytes: number) => void,
    signal: AbortSignal,
  ): Promise<void>;
  /** Sends the files of a volume, and returns the node's `conflicts`. Calls `read` only if the node needs them. */
  sendArchive(
    nodeId: string,
    archive: VolumeArchive,
    read: () => AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<string[]>;
  /**
   * Asks a builder about the repository of a stack, or else of a catalog. `Repository` checks the answer, and lists the
   * errors.
   */
  git(nodeId: string, stack: string | undefined, request: GitRequest, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /**
   * Asks a node about the builds of a stack, and yields the messages of its answer. It needs the role `deployer` for
   * the stack.
   */
  builds(nodeId: string, stack: string, question: BuildQuestion, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Throws if the agent would refuse the tunnel. */
  checkTunnel(nodeId: string, request: TunnelRequest, signal: AbortSignal): Promise<void>;
  /** Opens a channel for one TCP connection. Throws `not_found` if the app does not accept it. */
  openTunnel(nodeId: string, request: TunnelRequest, signal: AbortSignal): Promise<Channel>;
  /** Opens a channel for a terminal beside the app. Throws `not_found` if the app does not run. */
  openDebug(instance: PlacedInstance, signal: AbortSignal): Promise<Channel>;
  close(): Promise<void>;
}

/** The context of operations that ask agents. */
export interface AgentsContext<Channel = unknown> extends OpContext {
  /** May register a certificate in the store, so operations call it only if they need agents. Throws `api_denied`. */
  openAgents: () => Promise<Agents<Channel>>;
}

/** The requests whose bytes a user's program carries itself: terminals and tunnels. */
export type Channels<Channel> = Pick<Agents<Channel>, 'checkTunnel' | 'openTunnel' | 'openDebug' | 'close'>;

export interface ChannelsContext<Channel> {
  openAgents: () => Promise<Channels<Channel>>;
  signal: AbortSignal;
}

/** A node whose agent gave no usable answer. The operation continues without it. */
export interface Unanswered {
  node_id: string;
  /** In words; names the node. */
  message: string;
}

export type UnansweredEvent = { type: 'unanswered' } & Unanswered;

/** Opens the agents while `use` runs. */
export async function withAgents<A extends Pick<Agents, 'close'>, R>(
  context: { openAgents: () => Promise<A> },
  use: (agents: A) => Promise<R>,
): Promise<R> {
  const agents = await context.openAgents();
  try {
    return await use(agents);
  } finally {
    await agents.close();
  }
}

/** Runs `ask` with a signal that fires with that of the context, or after `limitMs`. */
export async function withTimeLimit<R>(
  { clock, signal }: OpContext,
  limitMs: number,
  ask: (signal: AbortSignal) => Promise<R>,
): Promise<R> {
  const late = new AbortController();
  const timer = clock.after(limitMs, () => late.abort());
  try {
    return await ask(AbortSignal.any([signal, late.signal]));
  } finally {
    timer.cancel();
  }
}

/**
 * Asks each node within `limitMs`, `atOnce` of them at a time. Returns the answers and the errors by node, in the order
 * of their arrival.
 */
export async function askEachNode<T>(
  context: OpContext,
  nodes: readonly string[],
  { atOnce = Infinity, limitMs }: { atOnce?: number; limitMs: number },
  ask: (nodeId: string, signal: AbortSignal) => Promise<T>,
): Promise<{ answers: Map<string, T>; errors: Map<string, PhotonError> }> {
  const answers = new Map<string, T>();
  const errors = new Map<string, PhotonError>();
  const askOne = (id: string) => (): Promise<unknown> =>
    withTimeLimit(context, limitMs, (signal) => ask(id, signal)).then(
      (answer) => answers.set(id, answer),
      (thrown: unknown) => errors.set(id, asPhotonError(thrown)),
    );
  await new PQueue({ concurrency: atOnce }).addAll(nodes.map(askOne));
  return { answers, errors };
}

/** Resolves when the signal fires, or at once if it has. */
export function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) =>
    signal.aborted ? resolve() : signal.addEventListener('abort', () => resolve(), { once: true }),
  );
}
