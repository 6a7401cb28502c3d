// Agents in memory, for tests of operations and commands.
import {
  type GoneInstance,
  goneNamesOf,
  type LogItem,
  type LogQuery,
  type VolumeArchive,
} from '#api/agent-protocol.ts';
import type { GitRequest } from '#api/git-protocol.ts';
import type { BuildQuestion } from '#api/build-protocol.ts';
import type { ImageOfStack, PushRequest } from '#api/image-protocol.ts';
import type { TunnelRequest } from '#api/tunnel-protocol.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import type { Agents, PlacedInstance } from '#ops/core/agents.ts';
import type { ImagesContext } from '#ops/images/push.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { Enforcer } from '#plan/access/enforcement.ts';
import type { OsFacts } from '#plan/reboots/needs-reboot.ts';
import type { PathFacts } from '#plan/explain/doctor/pairs.ts';
import type { InstanceCalls } from '#plan/explain/usage/error-rates.ts';
import { type HistoryQuery, type NodeHistory, seriesOfMinute } from '#plan/explain/usage/history.ts';
import type { NodeLoad } from '#plan/explain/usage/usage.ts';
import type { ExternalNetwork } from '#plan/stacks/external-networks.ts';
import type { ComposeContainer, DataQuery, ForeignData } from '#plan/volumes/outside-writers.ts';
import type { NodeVolume } from '#plan/volumes/report.ts';
import { putAs } from './context.ts';

/** What the agent of one node knows. */
export interface MemoryNode {
  /** By instance id. */
  logs?: Record<string, (query: LogQuery, signal: AbortSignal) => Iterable<LogItem[]> | AsyncIterable<LogItem[]>>;
  gone?: GoneInstance[];
  load?: NodeLoad;
  calls?: InstanceCalls[];
  volumes?: NodeVolume[];
  /** The paths of its volumes that an app has changed. */
  conflicts?: string[];
  /** The paths that the app changes only after that check. */
  unapplied?: string[];
  foreign?: ForeignData[];
  networks?: ExternalNetwork[];
  containers?: ComposeContainer[];
  traefikNetworks?: string[];
  /** The ids of the instances whose tag names another image. */
  outdated?: string[];
  system?: OsFacts;
  paths?: (peers: readonly string[]) => PathFacts[];
  lagging?: Enforcer[];
  /** Ids of pushed images. */
  images?: string[];
  /** The log of its last build. */
  buildLog?: string[];
  /** Those that each image exposes. */
  imagePorts?: number[];
  /** Why its builds fail. */
  buildFailure?: PhotonError | undefined;
  /** Such as a `MemoryGit`. */
  git?: { answer(stack: string | undefined, request: GitRequest): AsyncIterable<Uint8Array> };
}

/** The agents of other nodes than `nodes` do not respond. They allow tunnels, but have no channels. */
export class MemoryAgents implements Agents<never> {
  readonly nodes: Record<string, MemoryNode>;
  /** Each as `NAME on NODE`. */
  readonly deleted: string[] = [];
  /** Archives, in the same form. */
  readonly received: string[] = [];
  /** Calls of `openAgents` without `close`. */
  opened = 0;

  constructor(nodes: Record<string, MemoryNode> = {}) {
    this.nodes = nodes;
  }

  readonly openAgents = async (): Promise<this> => {
    this.opened++;
    return this;
  };

  async *logs(
    { instance_id: id, node_id: nodeId }: PlacedInstance,
    query: LogQuery,
    signal: AbortSignal,
  ): AsyncGenerator<LogItem[]> {
    const read = this.#node(nodeId).logs?.[id];
    if (!read) throw new PhotonError('not_found', 'no output');
    yield* read(query, signal);
  }

  async goneInstances(nodeId: string, name: string): Promise<GoneInstance[]> {
    return (this.#node(nodeId).gone ?? []).filter((instance) =>
      name.split(',').some((asked) => goneNamesOf(instance).includes(asked)),
    );
  }

  async usage(nodeId: string): Promise<NodeLoad> {
    return this.#node(nodeId).load ?? { resources: {}, disks: [], instances: [] };
  }

  /** The current usage, as the only minute of the range. */
  async history(nodeId: string, { service, sinceMs, stepMs }: HistoryQuery): Promise<NodeHistory> {
    const load = await this.usage(nodeId);
    const stacks = new Map(load.instances.map((instance) => [instance.service, '']));
    const runs = load.instances.map((instance) => ({ ...instance, share: 1 }));
    const all = seriesOfMinute({ load: { ...load, runs }, stacks, restarted: [], requests: [], routes: new Map() });
    const series = all.filter((series) => (service === undefined ? series.service !== '' : series.service === service));
    return { stepMs, points: [{ atMs: sinceMs, sums: { ...series[0]?.sums, minutes: 1 } }], series };
  }

  async calls(nodeId: string): Promise<InstanceCalls[]> {
    return this.#node(nodeId).calls ?? [];
  }

  async system(nodeId: string): Promise<OsFacts> {
    return this.#node(nodeId).system ?? { kernel: '6.1', is_flagged: false };
  }

  async lagging(nodeId: string): Promise<Enforcer[]> {
    return this.#node(nodeId).lagging ?? [];
  }

  async tryPaths(nodeId: string, peers: readonly string[]): Promise<PathFacts[]> {
    return this.#node(nodeId).paths?.(peers) ?? [];
  }

  async volumes(nodeId: string): Promise<NodeVolume[]> {
    return this.#node(nodeId).volumes ?? [];
  }

  async findData(nodeId: string, { projects, sources }: DataQuery): Promise<ForeignData[]> {
    const { foreign = [] } = this.#node(nodeId);
    return foreign.filter(
      ({ source, uses }) => sources.includes(source) || uses.some(({ project }) => projects.includes(project)),
    );
  }

  async findContainers(nodeId: string, { projects }: Omit<DataQuery, 'sources'>): Promise<ComposeContainer[]> {
    return (this.#node(nodeId).containers ?? []).filter(
      (container) => container.is_here || projects.includes(container.project),
    );
  }

  async hasProject(nodeId: string, stack: string): Promise<boolean> {
    return (await this.findData(nodeId, { projects: [stack], sources: [], directory: '/' })).length > 0;
  }

  async externalNetworks(nodeId: string): Promise<ExternalNetwork[]> {
    return this.#node(nodeId).networks ?? [];
  }

  async traefikNetworks(nodeId: string): Promise<string[]> {
    return this.#node(nodeId).traefikNetworks ?? [];
  }

  async outdatedInstances(nodeId: string): Promise<string[]> {
    return this.#node(nodeId).outdated ?? [];
  }

  async deleteVolume(nodeId: string, name: string): Promise<void> {
    if (!this.#node(nodeId).volumes?.some(({ source }) => source === name))
      throw new PhotonError('not_found', 'no such volume');
    this.deleted.push(`${name} on ${nodeId}`);
  }

  async keepImage(nodeId: string, { id }: ImageOfStack): Promise<boolean> {
    return this.#node(nodeId).images?.includes(id) === true;
  }

  async pushImage(nodeId: string, { id }: PushRequest): Promise<void> {
    (this.#node(nodeId).images ??= []).push(id);
  }

  async sendArchive(nodeId: string, { version, volume }: VolumeArchive): Promise<string[]> {
    const { conflicts = [], unapplied = [] } = this.#node(nodeId);
    if (version === 'applied') return unapplied;
    this.received.push(`${version ? `${version} ` : ''}${volume} on ${nodeId}`);
    return version === 'changed' ? conflicts : [];
  }

  async *git(nodeId: string, stack: string | undefined, request: GitRequest): AsyncGenerator<Uint8Array> {
    const { git } = this.#node(nodeId);
    if (!git) throw new PhotonError('policy_refused', 'this node is no builder');
    yield* git.answer(stack, request);
  }

  /** The id of an image depends on its name and its commit. */
  async *builds(nodeId: string, stack: string, question: BuildQuestion): AsyncGenerator<Uint8Array> {
    const node = this.#node(nodeId);
    if (question.type === 'forget') delete node.buildLog;
    else if (question.type === 'build') {
      node.buildLog = question.builds.map(({ image }) => `building ${image} from commit ${question.commit}`);
      if (node.buildFailure) throw node.buildFailure;
      const ids = question.builds.map(
        ({ image }) => [image, `sha256:${sha256Hex(`${stack} ${image} ${question.commit}`)}`] as const,
      );
      node.images = [...new Set([...(node.images ?? []), ...ids.map(([, id]) => id)])];
      yield Buffer.from(
        JSON.stringify(
          Object.fromEntries(ids.map(([image, id]) => [image, { id, volumes: [], ports: node.imagePorts ?? [] }])),
        ),
      );
    } else if (question.type === 'inspect')
      yield Buffer.from(JSON.stringify({ volumes: [], ports: node.imagePorts ?? [] }));
    else if (question.type === 'log' && node.buildLog) yield Buffer.from(`${node.buildLog.join('\n')}\n`);
    else if (question.type === 'image' && node.images?.includes(question.id))
      yield* ['2', '{}'].map((text) => Buffer.from(text));
    else throw new PhotonError('not_found', 'the node does not have it');
  }

  async checkTunnel(nodeId: string, _request: TunnelRequest): Promise<void> {
    this.#node(nodeId);
  }

  async openTunnel(): Promise<never> {
    throw new PhotonError('not_found', 'the app is not running');
  }

  openDebug(): Promise<never> {
    return this.openTunnel();
  }

  async close(): Promise<void> {
    this.opened--;
  }

  #node(nodeId: string): MemoryNode {
    const node = this.nodes[nodeId];
    if (!node) throw new PhotonError('api_unreachable', 'no response');
    return node;
  }
}

/** Writes the cluster, its nodes, and a service `web` with a ready instance `web-NODE` on each. */
export async function putWebOn(context: OpContext, ...nodeIds: string[]): Promise<void> {
  await putAs(context, keyOf('demo', 'cluster'), {
    cluster_id: 'demo',
    environment: 'dev',
    created_at: '2026-11-01T00:00:00Z',
  });
  await putAs(context, keyOf('demo', 'service', 'web'), { name: 'web', protocol: 'http', ports: { http: 80 } });
  for (const node_id of nodeIds) {
    await putAs(context, keyOf('demo', 'node', node_id), { node_id, ip: '10.0.0.1', api_port: 9102 });
    const instance = {
      instance_id: `web-${node_id}`,
      service: 'web',
      node_id,
      ip: '10.0.0.1',
      port: 1,
      state: 'ready',
    };
    await putAs(context, keyOf('demo', 'instance', 'web', instance.instance_id), instance);
  }
}

/** Returns a line that an app wrote `ms` after 1970, which is also its position. */
export function lineAt(ms: number, text: string): LogItem {
  return { time: new Date(ms).toISOString(), text, at: String(ms) };
}

/** Writes the session of a node's agent. */
export async function putAlive(context: OpContext, nodeId: string): Promise<void> {
  const session = {
    session: 'b7b0c7d4',
    agent_uid: '6d0f2b0c',
    machine_id: nodeId,
    boot_id: '4b1e',
    address: '10.0.0.1',
    version: '0.1.0',
  };
  const lease = await context.store.leaseGrant(3600);
  await context.store.transact(
    [],
    [{ type: 'put', key: keyOf('demo', 'liveness', nodeId), value: JSON.stringify(session), lease }],
  );
}

/** Finds images without content. `ids`: by name. */
export function imagesOf(ids: Readonly<Record<string, string>>): ImagesContext['findImage'] {
  return async (name) => ({
    id: ids[name] ?? '',
    name,
    open: async () => ({ sizes: [0], read: async function* () {} }),
  });
}
