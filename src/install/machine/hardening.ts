// Hardens this machine: the proxy of the Docker socket, and Docker's userns-remap.
// Guarantees: Docker is remapped only if it has just said that it has no data, and it never runs with a setting that
// its next start would change. If it does not start remapped, it gets its previous settings back.
import { rm } from 'node:fs/promises';
import { asPhotonError, exitCodes, PhotonError } from '#model/core/errors.ts';
import { dockerProxy } from '#model/install/installation.ts';
import { containerEngines } from '#model/nodes/container-engines.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import type { Trouble } from '#plan/core/finding.ts';
import type { DockerState, HardeningFacts } from '#plan/install/facts.ts';
import {
  describeHardening,
  type HardeningChange,
  notRemapped,
  planHardening,
  planRemap,
} from '#plan/install/hardening.ts';
import { daemonJson, withSetting } from '#plan/install/machine-checks.ts';
import { requiredPackagesScript } from '#plan/install/node-add.ts';
import { readTable } from '#platform/config.ts';
import { askEngine, readEngineVersion } from '#platform/system/engine-request.ts';
import { hasTool, runProgram } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import { readLxc } from '#platform/system/lxc.ts';
import { startUnit } from '#platform/system/release.ts';
import { readUnitState, systemctl } from '#platform/system/systemd.ts';
import type { InstallHost } from '#install/context.ts';
import { insist } from './admin.ts';
import { isRunning, tryTool } from './facts.ts';
import { printTroubles, requireRoot, writeDaemonJson } from './machine.ts';
import { changeSettings } from './settings.ts';

interface AgentSettings {
  cluster?: { cluster_id?: string };
  docker?: { enabled?: boolean; engine?: string; socket?: string };
}

/** Undefined without a valid configuration, which the agent reports. */
const readAgentSettings = (): Promise<AgentSettings | undefined> => readTable(defaultConfigFile).catch(() => undefined);

export async function usesDockerProxy(): Promise<boolean> {
  return (await readAgentSettings())?.docker?.socket === dockerProxy.socket;
}

export async function readHardening(): Promise<HardeningFacts> {
  const settings = await readAgentSettings();
  const { enabled, engine, socket } = settings?.docker ?? {};
  const hasDocker = await hasTool('dockerd');
  return {
    docker: hasDocker ? { settings: await diskFiles.read(daemonJson), state: await readDockerState() } : undefined,
    agent: settings && { usesDocker: enabled !== false && engine !== 'podman', socket },
    hasApt: await hasTool('apt-get'),
    hasHaproxy: await hasTool('haproxy'),
    isProxyRunning: await isRunning(dockerProxy.unit),
    isLxc: (await readLxc()) !== undefined,
  };
}

interface DockerInfo {
  Containers: number;
  Images: number;
  SecurityOptions?: string[];
  Swarm?: { LocalNodeState?: string };
}

/** Asks Docker what it has; undefined if it is stopped. Throws `engine_unreachable`. */
async function readDockerState(): Promise<DockerState | undefined> {
  if (!(await readUnitState('docker.service')).isActive) return undefined;

  const ask = <T>(path: string): Promise<T> => askEngine<T>(containerEngines.docker.socket, path);
  const info = await ask<DockerInfo>('/info');
  const networks = await ask<{ Name: string }[]>('/networks');
  const counts = {
    containers: info.Containers,
    images: info.Images,
    volumes: (await ask<{ Volumes: unknown[] | null }>('/volumes')).Volumes?.length,
    networks: networks.filter(({ Name }) => !['bridge', 'host', 'none'].includes(Name)).length,
    plugins: (await ask<unknown[] | null>('/plugins'))?.length,
    swarm: (info.Swarm?.LocalNodeState ?? 'inactive') !== 'inactive',
  };
  return {
    isRemapped: info.SecurityOptions?.includes('name=userns') === true,
    data: Object.entries(counts).flatMap(([kind, count]) => (count ? [kind] : [])),
  };
}

/** machine harden: hardens a machine that joins a hardened cluster, and prints each change and what it leaves out. */
export async function harden({ signal, terminal }: InstallHost): Promise<number> {
  requireRoot();
  const { changes, troubles } = planHardening(await readHardening());
  const [failed] = troubles.filter(({ result }) => result === 'fail');
  if (failed) throw new PhotonError('unsupported', failed.message, { next: failed.advice });

  for (const change of changes) {
    terminal.out(`${describeHardening(change)}\n`);
    troubles.push(...(await applyHardening(change, signal)));
  }
  // Its callers pass on only this stream.
  printTroubles({ ...terminal, err: terminal.out }, troubles);
  return exitCodes.done;
}

/** Carries out one change. Returns warnings if it had to leave it out. */
export async function applyHardening({ change }: HardeningChange, signal: AbortSignal): Promise<Trouble[]> {
  if (change === 'remap_users') return remapUsers(signal);

  if (change === 'install_haproxy') await installHaproxy();
  else if (change === 'start_proxy') await startProxy(signal);
  else await useProxy(signal);
  return [];
}

async function installHaproxy(): Promise<void> {
  await runProgram('sh', ['-c', requiredPackagesScript(['haproxy'])]).catch((thrown: unknown) => {
    throw new PhotonError('process_failed', `could not install haproxy: ${asPhotonError(thrown).message}`, {
      next: 'Install it with apt-get install haproxy, then run the command again',
    });
  });
  // The package starts a HAProxy of its own, which serves nothing.
  await tryTool('systemctl', 'disable', '--now', 'haproxy.service');
}

async function startProxy(signal: AbortSignal): Promise<void> {
  await startUnit(dockerProxy.unit, 'restart');
  await awaitProxy(signal);
}

/** Waits until Docker responds through the proxy. */
async function awaitProxy(signal: AbortSignal): Promise<void> {
  await insist(signal, 'the socket proxy', () => readEngineVersion(dockerProxy.socket)).catch((thrown: unknown) => {
    throw new PhotonError('engine_unreachable', `the socket proxy does not work: ${asPhotonError(thrown).message}`, {
      next: 'Check that Docker runs, and that the group docker may use /run/docker.sock. Then run the command again',
    });
  });
}

async function useProxy(signal: AbortSignal): Promise<void> {
  await awaitProxy(signal);
  const clusterId = (await readAgentSettings())?.cluster?.cluster_id ?? '';
  await changeSettings(defaultConfigFile, clusterId, { docker: { socket: dockerProxy.socket } });
  await restartAgent();
}

async function restartAgent(): Promise<void> {
  if ((await readUnitState('photoncloud-agent')).isActive) await systemctl('restart', 'photoncloud-agent');
}

async function remapUsers(signal: AbortSignal): Promise<Trouble[]> {
  // Docker may have been stopped when the change was planned, or may have got data since.
  await systemctl('start', 'docker.service');
  const facts = await readHardening();
  const { changes, troubles } = planRemap(facts);
  if (changes.length === 0 || !facts.docker?.state) return troubles;

  const before = facts.docker.settings;
  const state = await restartDocker(withSetting(before ?? '', 'userns-remap', 'default'))
    .then(() => insist(signal, 'Docker', readDockerState))
    .catch(() => undefined);
  if (!state?.isRemapped) {
    await restartDocker(before);
    return [notRemapped('Docker did not start with it', 'read its log: journalctl -u docker')];
  }
  await restartAgent();
  return [];
}

/** Restarts Docker with this text as its daemon.json, or without that file. */
async function restartDocker(settings: string | undefined): Promise<void> {
  // The socket would start it again.
  await tryTool('systemctl', 'stop', 'docker.socket');
  await systemctl('stop', 'docker.service');
  if (settings !== undefined) await writeDaemonJson(settings);
  else await rm(daemonJson, { force: true });
  // Docker's unit allows only three starts in a minute.
  await tryTool('systemctl', 'reset-failed', 'docker.service', 'docker.socket');
  await systemctl('start', 'docker.service');
}
