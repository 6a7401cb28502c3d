// Reads the configuration and the data_dir of this machine's agent, for doctor.
import { readFile, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { TomlError } from 'smol-toml';
import { type ClusterSection, readTable } from '#platform/config.ts';
import { systemClock } from '#platform/time/clock.ts';
import { type ContainerEngineName, engineSocketOf } from '#model/nodes/container-engines.ts';
import { PhotonError } from '#model/core/errors.ts';
import { defaultConfigFile, pathsOf } from '#model/nodes/node-files.ts';
import { rootIdOf } from '#pki/ca/authority.ts';
import type { AgentFacts } from '#plan/explain/doctor/facts.ts';
import { isKnown } from '#plan/core/finding.ts';
import { tableOf } from '#plan/network/firewall/table-names.ts';
import { savedEndpoints } from '#store/endpoint-discovery.ts';
import { TlsPin } from '#store/tls-pin.ts';
import { nodeHolder, rootsIn, serviceHolders } from './certificates.ts';
import { known } from '#ops/store/known.ts';
import { gatherMachine, type MachineSettings } from './machine.ts';
import { readClusterKeys, secretsBelow } from './key-files.ts';

/** The agent's settings that doctor needs. */
export interface AgentSettings extends MachineSettings {
  nodeId: string;
  cluster: ClusterSection;
}

/** Reads the agent's configuration. Throws `invalid_config` if the file is missing or incomplete. */
export async function readAgentSettings(
  file: string,
  env: Readonly<Record<string, string | undefined>>,
): Promise<AgentSettings> {
  const table = (await readTable(file)) as {
    data_dir?: string;
    node?: { node_id?: string };
    cluster?: Partial<ClusterSection>;
    docker?: { enabled?: boolean; engine?: ContainerEngineName; socket?: string };
    mesh?: { enabled?: boolean; packet_filter?: boolean };
  };
  const { cluster, data_dir: dataDir, docker, mesh, node } = table;
  const { cluster_id: clusterId, endpoints } = cluster ?? {};
  if (dataDir === undefined || node?.node_id === undefined || clusterId === undefined || endpoints === undefined) {
    throw new PhotonError('invalid_config', 'data_dir, node_id, cluster_id or endpoints is missing', {
      where: file,
      expected: 'the configuration of an agent',
    });
  }
  const defaultSocket = env['DOCKER_HOST']?.replace(/^unix:\/\//, '') || '/var/run/docker.sock';
  const socket = docker?.enabled === false ? undefined : (engineSocketOf(docker ?? {}).socketPath ?? defaultSocket);
  const filter = { table: mesh?.packet_filter === false ? undefined : tableOf(clusterId, node.node_id) };
  const settings = {
    file,
    dataDir,
    nodeId: node.node_id,
    cluster: { ...cluster, cluster_id: clusterId, endpoints },
    socket,
  };
  return { ...settings, ...(mesh?.enabled !== false && { filter }) };
}

/** Where to find this machine's agent. */
export interface AgentOptions {
  /** Its configuration file, if that is not the default one. */
  agentConfig?: string | undefined;
  env: Readonly<Record<string, string | undefined>>;
}

/**
 * Returns the store of this machine's agent, for commands that name no store. Throws `invalid_config` if `agentConfig`
 * is not a valid configuration, or if the default file has a syntax error, with which no agent starts.
 */
export async function storeOfAgent(
  { agentConfig, env }: AgentOptions,
  defaultFile = defaultConfigFile,
): Promise<ClusterSection | undefined> {
  const settings = await readAgentSettings(agentConfig ?? defaultFile, env).catch((thrown: unknown) => {
    if (agentConfig !== undefined || (thrown as Error).cause instanceof TomlError) throw thrown;
    // The default file may be missing, or this user can't read it.
    return undefined;
  });
  return settings && storeOf(settings, systemClock.now());
}

/**
 * Returns the store as the agent reaches it: at its last known endpoints, with the node's own certificate if none is
 * configured.
 */
async function storeOf({ cluster, dataDir, nodeId }: AgentSettings, nowMs: number): Promise<ClusterSection> {
  const paths = pathsOf(dataDir);
  const savedPlace = await known(async () => JSON.parse(await readFile(paths.storePlace, 'utf8')) as unknown);
  const tls = new TlsPin(dataDir, cluster.cluster_id);
  const endpoints = [
    ...tls.secured(savedEndpoints(isKnown(savedPlace) ? savedPlace.value : undefined, cluster.endpoints)),
  ];
  if (cluster.cert_file !== undefined || !endpoints.some((endpoint) => endpoint.startsWith('https:')))
    return { ...cluster, endpoints };
  const { certificate } = await nodeHolder(
    { clusterId: cluster.cluster_id, kind: 'node', name: nodeId },
    paths.identity,
    nowMs,
  );
  const nodeCertificateFiles = isKnown(certificate) ? certificate.value?.files : undefined;
  return {
    ca_file: paths.bundle,
    ...(nodeCertificateFiles && { cert_file: nodeCertificateFiles.cert, key_file: nodeCertificateFiles.key }),
    ...cluster,
    endpoints,
  };
}

/** Reads what the doctor checks about the agent of this machine: its key files, certificates and roots. */
export async function gatherAgent(settings: AgentSettings, nowMs: number): Promise<AgentFacts> {
  const { cluster, dataDir, nodeId } = settings;
  const paths = pathsOf(dataDir);
  const clusterId = cluster.cluster_id;
  const { uid } = await stat(dataDir);
  return {
    nodeId,
    uid,
    secrets: await known(async () => [
      ...(await secretsBelow(paths.identity)),
      ...(await secretsBelow(dirname(paths.secretsKey))),
      ...(await secretsBelow(paths.certificates, await sidecarGidOf(paths.meshConfig))),
    ]),
    ...(settings.file === defaultConfigFile && { clusterKeys: await known(readClusterKeys) }),
    holders: [
      await nodeHolder({ clusterId, kind: 'node', name: nodeId }, paths.identity, nowMs),
      ...(await serviceHolders(clusterId, paths, nowMs)),
    ],
    roots: await known(async () => (await rootsIn(paths.bundle)).map(rootIdOf)),
    machine: await gatherMachine(settings),
  };
}

/** Returns the group that may read the sidecars' configuration; undefined if they run as the agent's user. */
async function sidecarGidOf(meshConfig: string): Promise<number | undefined> {
  const found = await stat(meshConfig).catch(() => undefined);
  return found && (found.mode & 0o040) !== 0 ? found.gid : undefined;
}
