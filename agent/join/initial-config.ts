// Creates the configuration file of a machine that joins without one, from the cluster's addresses and the programs
// found on the machine.
import { realpath, stat } from 'node:fs/promises';
import { stringify } from 'smol-toml';
import { hasDocker } from '#platform/system/docker-presence.ts';
import { findBeside, findProgram } from '#platform/system/exec.ts';
import { currentRelease, ownRelease } from '#platform/system/release.ts';
import { hasSystemd } from '#platform/system/systemd.ts';
import { hostSubnets } from '#platform/net/host-subnets.ts';
import { containerEngines } from '#model/nodes/container-engines.ts';
import { dockerProxy, installPaths } from '#model/install/installation.ts';
import { freeRange, networkPools } from '#plan/install/ranges.ts';
import type { ClusterFacts } from '#api/protocol.ts';

/** Parts of this machine that the configuration names. */
export interface FoundParts {
  dockerSocket: string | undefined;
  /** Whether Podman has its socket, and the machine has no Docker. */
  hasPodman?: boolean;
  /** Whether this is an installed release under systemd, which can set up the proxy of the Docker socket. */
  canHarden?: boolean;
  /** Path of the program. */
  caddy: string | undefined;
  /** Its command. */
  meshAgent: string[] | undefined;
  /** Addresses for containers that this machine's networks do not use. */
  networkPool?: string | undefined;
}

const dockerSocket = containerEngines.docker.socket;
const podmanSocket = containerEngines.podman.socket;

/**
 * Finds what this machine has for the first configuration: a container engine, Caddy, the sidecar, a free network
 * range.
 */
export async function findParts(): Promise<FoundParts> {
  const [docker, podman] = await Promise.all(
    [dockerSocket, podmanSocket].map((path) => stat(path).catch(() => undefined)),
  );
  const isDocker = await hasDocker();
  return {
    dockerSocket: isDocker && docker?.isSocket() ? dockerSocket : undefined,
    ...(!isDocker && podman?.isSocket() && process.getuid?.() === 0 && { hasPodman: true }),
    canHarden: process.getuid?.() === 0 && hasSystemd() && (await ownRelease()) !== undefined,
    caddy: await findProgram('caddy'),
    meshAgent: await findMeshAgent(),
    networkPool: freeRange(networkPools, await hostSubnets()),
  };
}

async function findMeshAgent(): Promise<string[] | undefined> {
  const name = 'photoncloud-mesh-agent';
  // This path stays valid through upgrades.
  if ((await ownRelease()) && (await currentRelease())) return [`${installPaths.current}/${name}`];
  const program = await findBeside(name);
  // The program's first line starts the `node` from the PATH, which may differ from the one that runs this code.
  const node = await findProgram('node');
  const sameNode = node !== undefined && (await realpath(node)) === (await realpath(process.execPath));
  return program === undefined ? undefined : [...(sameNode ? [] : [process.execPath]), program];
}

export interface FirstConfig {
  dataDir: string;
  nodeId: string;
  cluster: ClusterFacts;
  /** Controllers that this machine joined through. */
  apis: readonly string[];
}

/**
 * Returns the text of the configuration file that `join` creates, with the engine and the programs that it has found.
 */
export function firstConfig({ dataDir, nodeId, cluster, apis }: FirstConfig, found: FoundParts): string {
  const { cluster_id, environment, endpoints, controllers } = cluster;
  const section = (name: string, comment: string, fields: object): string =>
    `${comment}\n[${name}]\n${stringify(fields)}`;
  const pool = (found.networkPool ?? networkPools[0]) === networkPools[0] ? {} : { network_pool: found.networkPool };
  const socket = found.hasPodman ? podmanSocket : found.dockerSocket;
  const proxy = cluster.hardened && found.canHarden && !found.hasPodman ? { socket: dockerProxy.socket } : {};
  const api = [...new Set([...apis, ...controllers])];
  return [
    `# Created by photoncloud-agent join. Edit it as needed, and restart the agent. Upgrades keep your changes.\n${stringify({ data_dir: dataDir })}`,
    section('cluster', '# The store.', { cluster_id, environment, endpoints }),
    section('node', '# Each node needs its own id.', { node_id: nodeId }),
    section('controller', '# Controllers that sign certificates.', { api }),
    socket === undefined
      ? section('docker', `# ${dockerSocket} was not found. The driver process works without Docker.`, {
          enabled: false,
        })
      : section('docker', `# ${socket} was found.`, {
          enabled: true,
          ...(found.hasPodman && { engine: 'podman' }),
          ...proxy,
          ...pool,
        }),
    found.meshAgent === undefined
      ? section(
          'mesh',
          '# photoncloud-mesh-agent was not found. Install it beside photoncloud-agent, and add: command = ["/PATH/photoncloud-mesh-agent"]',
          {},
        )
      : section('mesh', '# Found on this machine.', { command: found.meshAgent }),
    found.caddy === undefined
      ? section('caddy', '# caddy was not found in the PATH. Install it before this node gets the role ingress.', {})
      : section('caddy', '# Found in the PATH.', { mode: 'managed', command: [found.caddy] }),
  ].join('\n');
}
