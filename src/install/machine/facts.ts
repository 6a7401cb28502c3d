// Reads the facts about this machine that an installation depends on. Changes nothing.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { release } from 'node:os';
import { basename } from 'node:path';
import { parse } from 'smol-toml';
import { containerEngines, dockerSnapUnit } from '#model/nodes/container-engines.ts';
import { defaultNetworkPool } from '#model/network/defaults.ts';
import { dependencies } from '#model/install/dependencies.ts';
import {
  installPaths,
  type Unit,
  type UnitProgram,
  unitProgramNames,
  unitPrograms,
} from '#model/install/installation.ts';
import { defaultConfigFile, defaultDataDir, pathsOf } from '#model/nodes/node-files.ts';
import type { DockerFacts, MachineFacts } from '#plan/install/facts.ts';
import { daemonJson, startablePrograms } from '#plan/install/machine-checks.ts';
import { hostSubnets } from '#platform/net/host-subnets.ts';
import { hasDocker } from '#platform/system/docker-presence.ts';
import { askEngine, readEngineVersion } from '#platform/system/engine-request.ts';
import { hasTool, runProgram } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import { readLxc } from '#platform/system/lxc.ts';
import { boundPorts, processWithSocket } from '#platform/system/procfs.ts';
import { hasProxmoxFirewall, readProxmox } from '#platform/system/proxmox.ts';
import { currentRelease, unitFileOf, unitIn } from '#platform/system/release.ts';
import { hasSystemd, readUnitState } from '#platform/system/systemd.ts';

/** Returns the output of a tool; undefined if it is missing or fails. */
export const tryTool = (name: string, ...args: string[]): Promise<string | undefined> =>
  runProgram(name, args, { signal: AbortSignal.timeout(30_000) }).catch(() => undefined);

async function select<T>(items: readonly T[], isSelected: (item: T) => Promise<boolean>): Promise<T[]> {
  const answers = await Promise.all(items.map(isSelected));
  return items.filter((_, at) => answers[at]);
}

const configuredPrograms = (): UnitProgram[] =>
  unitProgramNames.filter((program) => existsSync(unitPrograms[program].settings));

/** Returns the programs that systemd starts at each boot, in the order of their start. */
export async function enabledPrograms(): Promise<UnitProgram[]> {
  return hasSystemd()
    ? select(startablePrograms(configuredPrograms()), async (program) => (await readUnitState(program)).isEnabled)
    : [];
}

/** Gathers the facts of this machine from which an installation is planned. */
export async function readMachine(): Promise<MachineFacts> {
  const hasRelease = (await currentRelease()) !== undefined;
  const { bavail, bsize } = await statfs('/var/lib');
  const [docker, caddyUnit, firewall, clock, lxc, proxmox] = await Promise.all([
    readDocker(),
    readCaddyUnit(),
    readFirewall(),
    tryTool('timedatectl', 'show', '--property=NTPSynchronized', '--value'),
    readLxc(),
    readProxmox(),
  ]);
  const podman = docker || (await hasDocker()) ? undefined : await readPodman();
  const node = await readNode();
  return {
    kernel: release(),
    missingTools: await select(
      [...dependencies.filter(({ isLibrary }) => !isLibrary).map(({ tool }) => tool), 'caddy'],
      async (tool) => !(await hasTool(tool)),
    ),
    ...(docker && { docker }),
    ...(podman && { podman }),
    ...((await hasTool('caddy')) && { caddyVersion: versionIn(await tryTool('caddy', 'version')) }),
    ...(caddyUnit && { caddyUnit }),
    ...(firewall && { firewall }),
    ...(lxc && { lxc }),
    ...(proxmox && { proxmox }),
    ...(node && { node }),
    listeners: await Promise.all(
      boundPorts('tcp').flatMap(({ inode, port }) => (port < 10_000 ? [ownerOf(port, inode)] : [])),
    ),
    networks: await hostSubnets(),
    freeBytes: bavail * bsize,
    nowMs: Date.now(),
    isClockSynchronized: clock === undefined ? undefined : clock.trim() === 'yes',
    configured: configuredPrograms(),
    running: hasRelease ? await select(unitProgramNames, isRunning) : [],
    hasRelease,
  };
}

/** Reads the agent's settings that an install depends on. Returns undefined without a valid configuration. */
async function readNode(): Promise<MachineFacts['node']> {
  const text = await diskFiles.read(defaultConfigFile);
  if (text === undefined) return undefined;
  let settings: { data_dir?: string; docker?: { network_pool?: string }; caddy?: { mode?: string } };
  try {
    settings = parse(text);
  } catch {
    // The agent reports that when it starts.
    return undefined;
  }
  const servesRoutes = await isAccepted(connect(pathsOf(settings.data_dir ?? defaultDataDir).caddySocket));
  return {
    networkPool: settings.docker?.network_pool ?? defaultNetworkPool,
    servesRoutes,
    caddyMode: settings.caddy?.mode,
  };
}

/** Checks whether a new connection is accepted, and ends it. */
export async function isAccepted(socket: Socket): Promise<boolean> {
  const [connecting] = await Promise.allSettled([once(socket, 'connect')]);
  socket.destroy();
  return connecting.status === 'fulfilled';
}

/** Checks whether a program's unit is active and enabled, and has the unit file of the current release. */
export async function isRunning(program: Unit): Promise<boolean> {
  const { isActive, isEnabled } = await readUnitState(program);
  return (
    isActive &&
    isEnabled &&
    (await diskFiles.read(unitFileOf(program))) === (await unitIn(installPaths.current, program))
  );
}

/** Names the systemd unit, or else the process, that has the listening socket with this inode. */
async function ownerOf(port: number, inode: string): Promise<{ port: number; owner: string }> {
  const found = processWithSocket(inode);
  if (!found) return { port, owner: 'another process' };
  const [cgroups = '', line = ''] = await Promise.all(
    ['cgroup', 'cmdline'].map((name) => diskFiles.read(`/proc/${found.pid}/${name}`)),
  );
  const unit = /system\.slice\/([^/\n]+\.service)$/m.exec(cgroups)?.[1];
  // A container's published port belongs to a child of dockerd.
  const isUnit = unit !== undefined && !['docker.service', 'ssh.service'].includes(unit);
  return { port, owner: isUnit ? unit : `${basename(line.split('\0')[0] ?? '')} (process ${found.pid})` };
}

/** Returns the version and the settings of Docker, without starting it; undefined if it is not installed. */
async function readDocker(): Promise<DockerFacts | undefined> {
  // Its dockerd has a unit of another name, and takes the socket even if a package is installed too.
  if (existsSync(dockerSnapUnit)) return { version: 'unknown', isSnap: true };
  if (!(await hasTool('dockerd'))) return undefined;
  const settings = await diskFiles.read(daemonJson);
  const { isActive } = await readUnitState('docker.service');
  // A question to the socket would start dockerd.
  const api = isActive ? await readEngineVersion(containerEngines.docker.socket).catch(() => undefined) : undefined;
  const info = api && (await askDocker());
  const version = api?.Version ?? versionIn(await tryTool('dockerd', '--version'));
  return { version, ...(settings !== undefined && { settings }), ...(api && { api }), ...(info && { info }) };
}

const versionIn = (output = ''): string => /(?<!\d)\d+\.\d+[^\s,]*/.exec(output)?.[0] ?? 'unknown';

async function readPodman(): Promise<MachineFacts['podman']> {
  const answer = await tryTool('podman', 'info', '--format={{.Version.Version}} {{.Host.NetworkBackend}}');
  if (answer === undefined) return undefined;
  const [version = '', backend] = answer.trim().split(' ');
  const { isActive, isEnabled } = await readUnitState('podman.socket');
  return { version, hasNetavark: backend === 'netavark', isListening: isActive && isEnabled };
}

/** Asks dockerd for its settings; undefined if it does not respond. */
export async function askDocker(): Promise<DockerFacts['info']> {
  const info = await askEngine(containerEngines.docker.socket, '/info').catch(() => undefined);
  const swarm = info?.['Swarm'] as { LocalNodeState?: string } | undefined;
  return info && { liveRestore: info['LiveRestoreEnabled'] === true, isInSwarm: swarm?.LocalNodeState === 'active' };
}

/**
 * Reads the distribution's Caddy unit; undefined if it is off. It `isUnused` if it runs the package's unchanged
 * Caddyfile.
 */
async function readCaddyUnit(): Promise<MachineFacts['caddyUnit']> {
  const { isActive, isEnabled } = await readUnitState('caddy');
  if (!isActive && !isEnabled) return undefined;
  const file = '/etc/caddy/Caddyfile';
  const digest = createHash('md5').update((await diskFiles.read(file)) ?? '');
  const packaged = await tryTool('dpkg-query', '--show', '--showformat=${Conffiles}', 'caddy');
  // A drop-in may give it another file, or `--resume`.
  const command = await tryTool('systemctl', 'show', '--property=ExecStart', '--value', 'caddy');
  const readsFile = command?.includes(`caddy run --environ --config ${file} ;`) === true;
  return { isUnused: readsFile && packaged?.includes(`${file} ${digest.digest('hex')}`) === true };
}

export async function readFirewall(): Promise<MachineFacts['firewall']> {
  if ((await tryTool('ufw', 'status'))?.includes('Status: active'))
    return { name: 'ufw', rules: (await tryTool('ufw', 'show', 'added')) ?? '' };
  if (await hasProxmoxFirewall()) return { name: 'pve-firewall' };
  if ((await readUnitState('firewalld')).isActive) return { name: 'firewalld' };
  return /hook input .{0,200}policy drop/.test((await tryTool('nft', 'list', 'chains')) ?? '')
    ? { name: 'nftables' }
    : undefined;
}
