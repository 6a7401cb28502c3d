// The trial of `doctor`: sends real packets to and from two containers, each on a bridge of its own, as for two
// services.
// Guarantees: needs no image but an empty one, with this program's Node.js. Removes all that it has created; after a
// kill, the running agent removes containers and networks, and the next trial the image. Calls only hosts that the
// machine's own settings name.
import { lookup } from 'node:dns/promises';
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { embed } from '#model/core/embed.ts';
import { engineSocketOf } from '#model/nodes/container-engines.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { defaultNetworkPool } from '#model/network/defaults.ts';
import { isInRange } from '#model/network/wireguard.ts';
import type { DesiredState } from '#plan/apps/instances/remembered.ts';
import { ownRangeOf } from '#plan/network/addresses/routed-containers.ts';
import { trialHost, trialMs, trialService } from '#model/network/trial.ts';
import { containerName } from '#model/apps/unit-names.ts';
import type { Trial } from '#plan/explain/doctor/facts.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import { ApiMismatch } from '#plan/apps/instances/engine-api.ts';
import { isOwnAddress } from '#platform/net/host-subnets.ts';
import type { UnitNetwork } from '#platform/ports.ts';
import { diskFiles } from '#platform/system/files.ts';
import { listDroppingChains, listTable } from '#platform/system/nftables.ts';
import { systemClock } from '#platform/time/clock.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import { savedEndpoints } from '#store/endpoint-discovery.ts';
import { dockerClient } from './client.ts';
import { labelNames, resolvConfTarget } from './container-spec.ts';
import { engineError } from '#agent/drivers/docker/api/errors.ts';
import { DockerNetworks } from './networks.ts';
import type Docker from 'dockerode';

interface Target {
  host: string;
  port: number;
}

const imageLabel = 'photoncloud.trial';
const appPort = 8080;
/** An unprivileged user that every distribution has. */
const otherUid = 65_534;
const connectMs = 2000;
const patienceMs = 45_000;
const libraries = ['/usr', '/lib', '/lib64', '/etc/ld.so.cache'];

const appScript = `require('net').createServer((socket) => socket.destroy()).listen(${appPort}); setTimeout(process.exit, ${trialMs});`;

/** Node.js itself exits with lower codes. */
const resultBase = 32;
const callerScript = embed(import.meta, './trial-caller.cjs');

/** Runs the trial. Needs root. Throws if the trial can't show anything. */
export async function tryNetwork(config: AgentConfig, signal: AbortSignal): Promise<Trial> {
  const trial = new NetworkTrial(config, signal);
  try {
    return await trial.run();
  } catch (thrown) {
    throw engineError(thrown, 'run a container');
  } finally {
    await trial.remove();
  }
}

/** Returns the range in which the agent creates bridges: a firewall may treat the pool differently. */
async function savedRange({ data_dir: dataDir, docker, node }: AgentConfig): Promise<string | undefined> {
  const saved = parseJsonObject((await diskFiles.read(pathsOf(dataDir).desired)) ?? '')?.['desired'] as
    | DesiredState
    | undefined;
  return ownRangeOf(saved?.ranges, node.node_id, docker.network_pool);
}

class NetworkTrial {
  readonly #config: AgentConfig;
  readonly #signal: AbortSignal;
  readonly #docker: Docker;
  readonly #networks: DockerNetworks;
  readonly #removals: (() => Promise<unknown>)[] = [];

  constructor(config: AgentConfig, signal: AbortSignal) {
    const { cluster, docker, node } = config;
    this.#config = config;
    this.#signal = signal;
    const socket = engineSocketOf(docker);
    this.#docker = dockerClient({ ...socket, timeout: patienceMs });
    const pool = { networkPool: docker.network_pool ?? defaultNetworkPool, networkPrefix: docker.network_prefix };
    this.#networks = new DockerNetworks(this.#docker, {
      clusterId: cluster.cluster_id,
      nodeId: node.node_id,
      ...pool,
      ...socket,
    });
  }

  /** Creates two networks, and tests a call between them. Returns a refusal if the engine can't create them. */
  async run(): Promise<Trial> {
    const nowMs = systemClock.now();
    const networks: UnitNetwork[] = [];
    const range = await savedRange(this.#config);
    try {
      for (const role of ['app', 'caller'] as const) {
        const network = await this.#networks.ensure(trialService(role, nowMs), false, range);
        this.#removals.push(() => this.#networks.remove(network.name));
        networks.push(network);
      }
    } catch (thrown) {
      const { code, message, next } = asPhotonError(thrown);
      if (code === 'engine_failed' || thrown instanceof ApiMismatch) return { refusal: message, advice: next };
      throw thrown;
    }
    return this.#testCalls(...(networks as [UnitNetwork, UnitNetwork]), range);
  }

  async remove(): Promise<void> {
    for (const remove of this.#removals.toReversed()) await remove().catch(() => undefined);
  }

  /** Starts an app and a caller in test containers, and reports which calls and DNS queries get through. */
  async #testCalls(appNetwork: UnitNetwork, callerNetwork: UnitNetwork, range: string | undefined): Promise<Trial> {
    const { data_dir: dataDir, mesh } = this.#config;
    const [image, outside] = await Promise.all([this.#emptyImage(), reachableHosts(this.#config)]);
    // Its labels make the agent look at the networks now.
    const server = await this.#create(image, appNetwork, [appScript]);
    // So does its removal, which therefore follows that of the networks if the engine allows that.
    for (const { name } of [appNetwork, callerNetwork]) this.#removals.push(() => this.#networks.remove(name));
    this.#removals.push(() => server.stop());
    await this.#awaitRules([appNetwork, callerNetwork]);
    await server.start();
    const host = (await server.inspect()).NetworkSettings.Networks[appNetwork.name]?.IPAddress ?? '';
    const app = { host, port: appPort };
    const byRoot = await this.#until(async () => (await connects(app)) || !(await server.inspect()).State.Running);
    const byUser = await asOtherUser(() => connects(app));
    const hasSidecar = mesh.isolation === 'node' || (await diskFiles.list(pathsOf(dataDir).meshConfig)).length > 0;
    const input = { app, outside, hasSidecar, trialHost, connectMs, resultBase };
    const caller = await this.#create(image, callerNetwork, [callerScript, JSON.stringify(input)]);
    await caller.start();
    const { StatusCode: code } = (await caller.wait({ abortSignal: this.#signal })) as { StatusCode: number };
    // The caller exits with `resultBase` plus one bit for each of its four tests.
    if (code >> 4 !== resultBase >> 4 || !(await server.inspect()).State.Running)
      throw new PhotonError(
        'process_failed',
        `${process.execPath} does not run in a container with this machine's libraries`,
      );
    const bit = (at: number): boolean => (code & (1 << at)) !== 0;
    return {
      hasBridge: appNetwork.bridge !== undefined,
      pool:
        range !== undefined && isInRange(range, callerNetwork.gateway)
          ? range
          : (this.#config.docker.network_pool ?? defaultNetworkPool),
      app: { byRoot, byUser, byService: bit(0) },
      ...(hasSidecar && { names: { resolves: bit(1), calls: bit(2) } }),
      droppingChains: { input: await listDroppingChains('input'), forward: await listDroppingChains('forward') },
      outside: { hosts: outside.map((target) => `${target.host}:${target.port}`), isReached: bit(3) },
    };
  }

  /** Imports an empty image for the trial and returns its name. It first removes those of old trials. */
  async #emptyImage(): Promise<string> {
    const remove = (name: string): Promise<unknown> => this.#docker.getImage(name).remove();
    for (const { Created, Id } of await this.#docker.listImages({ filters: { label: [imageLabel] } }))
      if (systemClock.now() - 1000 * Created > trialMs) await remove(Id).catch(() => undefined);
    const repo = 'localhost/photoncloud-doctor';
    const tag = String(systemClock.now());
    this.#removals.push(() => remove(`${repo}:${tag}`));
    const emptyArchive = Readable.from([Buffer.alloc(1024)]);
    await text(
      await this.#docker.importImage(emptyArchive, { repo: `${repo}:${tag}`, changes: `LABEL ${imageLabel}=true` }),
    );
    return `${repo}:${tag}`;
  }

  /** Creates a container that runs a Node.js script on a network, and registers its removal. */
  async #create(image: string, { name: network, service }: UnitNetwork, script: string[]): Promise<Docker.Container> {
    this.#signal.throwIfAborted();
    const { cluster, data_dir: dataDir, node } = this.#config;
    const name = containerName(cluster.cluster_id, service);
    const mounts = [
      ...libraries.map((path) => [path, path]),
      [process.execPath, '/node'],
      [pathsOf(dataDir).resolvConf, resolvConfTarget],
    ];
    this.#removals.push(() => this.#docker.getContainer(name).remove({ force: true }));
    const body: Docker.ContainerCreateOptions = {
      Image: image,
      Cmd: ['/node', '-e', ...script],
      User: `${otherUid}:${otherUid}`,
      StopSignal: 'SIGKILL',
      Labels: {
        [labelNames.cluster]: cluster.cluster_id,
        [labelNames.node]: node.node_id,
        [labelNames.service]: service,
        [labelNames.instance]: service,
      },
      HostConfig: {
        NetworkMode: network,
        CapDrop: ['ALL'],
        // With SELinux, a container may not read the machine's libraries.
        SecurityOpt: ['no-new-privileges', 'label=disable'],
        Mounts: mounts.flatMap(([Source = '', Target = '']) =>
          existsSync(Source) ? { Type: 'bind', Source, Target, ReadOnly: true } : [],
        ),
      },
    };
    return this.#docker.createContainer({ _query: { name }, _body: body } as Docker.ContainerCreateOptions);
  }

  /**
   * Waits for the rules of the bridges: the agent starts no container before its bridge has them, unless it can have
   * none.
   */
  async #awaitRules(networks: readonly UnitNetwork[]): Promise<void> {
    const { cluster, node } = this.#config;
    const hasRules = async (): Promise<boolean> => {
      const listed = await listTable(tableOf(cluster.cluster_id, node.node_id)).catch(() => undefined);
      return networks.every(({ bridge }) => bridge === undefined || listed?.bridges.includes(bridge) !== false);
    };
    if (!(await this.#until(hasRules)))
      throw new PhotonError('filter_failed', 'the agent wrote no rules for a new bridge', {
        next: 'check that the agent runs and reaches the store',
      });
  }

  /** Polls `isDone` until it is true. Returns false after `patienceMs`. */
  async #until(isDone: () => Promise<boolean>): Promise<boolean> {
    for (
      const endMs = systemClock.monotonic() + patienceMs;
      systemClock.monotonic() < endMs;
      await systemClock.sleep(100, this.#signal)
    )
      if (await isDone()) return true;
    return false;
  }
}

function connects(target: Target): Promise<boolean> {
  const socket = connect({ ...target, timeout: connectMs });
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true));
    for (const failure of ['timeout', 'error']) socket.on(failure, () => resolve(false));
  }).finally(() => socket.destroy());
}

/**
 * Runs `work` as another user: the firewall knows a socket by its creator. Nothing else may run in this process
 * meanwhile.
 */
async function asOtherUser<T>(work: () => Promise<T>): Promise<T> {
  process.seteuid?.(otherUid);
  try {
    return await work();
  } finally {
    process.seteuid?.(0);
  }
}

/** Returns the members of the store and the DNS servers that are on other machines, and that this machine reaches. */
async function reachableHosts({ cluster, data_dir: dir }: AgentConfig): Promise<Target[]> {
  const endpoints = savedEndpoints(
    parseJsonObject((await diskFiles.read(pathsOf(dir).storePlace)) ?? ''),
    cluster.endpoints,
  );
  const files = await Promise.all(
    ['/etc/resolv.conf', '/run/systemd/resolve/resolv.conf'].map((path) => diskFiles.read(path)),
  );
  const servers = [...files.join('\n').matchAll(/^nameserver\s+([\d.]+)(?:\s|$)/gm)];
  const urls = new Set([...endpoints, ...servers.map(([, host]) => `dns://${host}:53`)]);
  const reached = [...urls].map(async (url): Promise<Target[]> => {
    const { hostname, port } = new URL(url);
    const target = { host: (await lookup(hostname, 4)).address, port: Number(port) };
    return !target.host.startsWith('127.') && !(await isOwnAddress(target.host)) && (await connects(target))
      ? [target]
      : [];
  });
  return (await Promise.all(reached.map((targets) => targets.catch(() => [])))).flat();
}
