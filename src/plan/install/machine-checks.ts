// Decides whether a machine can become a node, and what must change on it first.
// Guarantees: keeps every setting of the machine's owner. Only ufw gets rules, and only for public ports: the agent
// opens the others (ufw.ts). For other firewalls the operator gets the list of ports.
import { timestamp } from '#model/core/time.ts';
import { commandLine } from '#model/core/advice.ts';
import { portRangeOf } from '#model/nodes/defaults.ts';
import { dependencies } from '#model/install/dependencies.ts';
import { installPaths, installPorts, routePorts, type UnitProgram } from '#model/install/installation.ts';
import { parseJsonObject } from '#model/core/json.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import type { Trouble } from '#plan/core/finding.ts';
import { apiMismatchOf } from '#plan/apps/instances/engine-api.ts';
import { earliestPlausibleMs } from '#plan/certificates/lifetime.ts';
import type { LxcFacts, MachineFacts } from './facts.ts';
import { checkProxmoxInstall } from './proxmox.ts';
import { freeRange, networkPools } from './ranges.ts';
import { isTested, type TestedProgram, testedVersions } from './tested-versions.ts';
import { containersRule } from './ufw.ts';
import { wireguardInterface, wireguardPort } from '#model/network/wireguard.ts';

export type MachineChange =
  | { change: 'link_release' | 'disable_caddy_unit' | 'start_docker' | 'start_podman' }
  | { change: 'live_restore'; settings: string }
  | { change: 'open_firewall'; rules: string[] };

export interface Planned<Change> {
  /** With a `fail` among them, nothing may change. */
  troubles: Trouble[];
  changes: Change[];
}

/** What the machine will run. */
export interface MachineRole {
  programs: readonly UnitProgram[];
  /** Whether it becomes an ingress node now. */
  isIngress: boolean;
  /** Whether its cluster has a WireGuard mesh. */
  isInMesh?: boolean;
}

export const daemonJson = '/etc/docker/daemon.json';
const withoutRoutes = 'or serve no routes here: --no-ingress, or node add without the role ingress';
const minBytes = 2 ** 29;
const recommendedBytes = 5 * 2 ** 30;

const portsOf: Partial<Record<UnitProgram, number[]>> = {
  'photoncloud-chainfire': [installPorts.store],
  'photoncloud-etcd': [installPorts.store, installPorts.storePeers],
  'photoncloud-controller': [installPorts.controller],
  'photoncloud-agent': [installPorts.agentHealth, installPorts.agent],
};

export const failure = (message: string, advice: string): Trouble => ({ result: 'fail', message, advice });
export const warning = (message: string, advice: string): Trouble => ({ result: 'warn', message, advice });

/**
 * Returns the configured daemons that can start. A failed move to etcd leaves both stores enabled, but systemd starts
 * only one.
 */
export const startablePrograms = (configured: readonly UnitProgram[]): UnitProgram[] =>
  configured.filter((program) => program !== 'photoncloud-chainfire' || !configured.includes('photoncloud-etcd'));

/** Checks a machine for an install, and returns its troubles and the changes that prepare it. */
export function planMachine(facts: MachineFacts, role: MachineRole): Planned<MachineChange> {
  const served = { ...role, isIngress: role.isIngress || facts.node?.servesRoutes === true };
  const parts: Partial<Planned<MachineChange>>[] = [
    { changes: facts.hasRelease ? [] : [{ change: 'link_release' }] },
    { troubles: checkSystem(facts) },
    { troubles: checkProxmoxInstall(facts, served.isIngress) },
    planPorts(facts, role),
    facts.podman ? planPodman(facts.podman) : planDocker(facts),
    planFirewall(facts, served),
    { troubles: checkVersions(facts, served) },
  ];
  return {
    troubles: parts.flatMap(({ troubles = [] }) => troubles),
    changes: parts.flatMap(({ changes = [] }) => changes),
  };
}

const managesCaddy = ({ node }: MachineFacts): boolean => (node?.caddyMode ?? 'managed') === 'managed';

/** Checks a node that gets the role ingress. `missing`: the packages to install first, if that is possible. */
export function planIngressNode(
  facts: MachineFacts,
  canInstall: boolean,
): Planned<MachineChange> & { missing: string[] } {
  const { firewall, missingTools, node } = facts;
  const role = { programs: [], isIngress: true };
  const isManaged = managesCaddy(facts);
  const missing = isManaged && canInstall && missingTools.includes('caddy') ? ['caddy'] : [];
  const factsAfterInstall = { ...facts, missingTools: missingTools.filter((tool) => !missing.includes(tool)) };
  const { changes, troubles }: Planned<MachineChange> = isManaged
    ? planPorts(factsAfterInstall, role)
    : { changes: [], troubles: [] };
  if (node?.caddyMode === 'off')
    troubles.push(
      failure(`caddy.mode is off in ${defaultConfigFile}`, `remove that line and restart the agent, ${withoutRoutes}`),
    );
  troubles.push(...checkProxmoxInstall(facts, true));
  if (firewall && firewall.name !== 'ufw')
    troubles.push(warning(`${firewall.name} is active`, `let it accept the TCP ports ${routePorts.join(' and ')}`));
  return { missing, troubles, changes: [...changes, ...(planFirewall(facts, role).changes ?? [])] };
}

/** Returns what is wrong with this machine for a node, such as its kernel, tools, free space and address ranges. */
function checkSystem(facts: MachineFacts): Trouble[] {
  const { configured, docker, freeBytes, isClockSynchronized, kernel, lxc, missingTools, networks, podman } = facts;
  // A machine that is a node already must still get its other changes.
  const troubles = lxc ? checkLxc(lxc, configured.includes('photoncloud-agent') ? warning : failure) : [];
  const [major = 0, minor = 0] = kernel.split('.').map((part) => Number.parseInt(part));
  const isKernelTooOld = major * 1000 + minor < 5010;
  if (isKernelTooOld) troubles.push(failure(`Linux ${kernel} is too old`, 'install Linux 5.10 or newer'));
  for (const { tool, deb } of dependencies)
    if (missingTools.includes(tool)) troubles.push(failure(`${tool} is not installed`, `install the package ${deb}`));
  if (freeBytes < recommendedBytes)
    troubles.push(
      (freeBytes < minBytes ? failure : warning)(
        `/var/lib has only ${Math.floor(freeBytes / 2 ** 20)} MiB free`,
        'free 5 GiB there',
      ),
    );
  const setClock = `run${lxc ? ' on the host of this LXC container' : ''}: timedatectl set-ntp true`;
  // A CA that is created at such a time may have expired once the clock is right.
  if (facts.nowMs < earliestPlausibleMs)
    troubles.push(failure(`the clock shows ${timestamp(facts.nowMs)}, which is in the past`, setClock));
  else if (isClockSynchronized === false)
    troubles.push(warning('the clock is not synchronized, and certificates depend on it', setClock));
  if (
    (docker ?? podman) &&
    !configured.includes('photoncloud-agent') &&
    freeRange(networkPools, networks) === undefined
  )
    troubles.push(
      failure(
        `the networks of this machine use all ranges for containers: ${networkPools.join(', ')}`,
        'free one of them',
      ),
    );
  return troubles;
}

/**
 * By default, Caddy, the sidecar, git and apps that are processes run with ids in this range. `to` is the first one
 * above it.
 */
const ownIds = { from: 65_900, to: 80_000 };

/** Checks what an LXC container allows, and names the setting of its host for each refusal. */
export function checkLxc({ dockerError, firewallError, gidMap, uidMap }: LxcFacts, trouble = failure): Trouble[] {
  const troubles: Trouble[] = [];
  const add = (message: string, setting: string): number =>
    troubles.push(trouble(message, `on the host, ${setting}. Then restart this container. See docs/guides/lxc.md`));
  const uids = readIdMap(uidMap);
  const gids = readIdMap(gidMap);
  if (!uids.hasOwnIds || !gids.hasOwnIds)
    add(
      `this LXC container lacks the user and group ids ${ownIds.from} to ${ownIds.to - 1}, so Caddy and the sidecar would run as root`,
      `set lxc.idmap = u 0 ${uids.root} ${ownIds.to} and lxc.idmap = g 0 ${gids.root} ${ownIds.to}, and allow these ranges in /etc/subuid and /etc/subgid`,
    );
  if (firewallError !== undefined)
    add(
      `nftables does not work in this LXC container: ${firewallError}`,
      'remove net_admin from lxc.cap.drop, and run modprobe nf_tables',
    );
  if (dockerError !== undefined) {
    // runc names the cause last, and Docker's client adds a hint after it.
    const cause = dockerError
      .replace(/^.*(container init|Error response from daemon): /, '')
      .replace(/;.*/, '')
      .replace(/(: unknown)?\.?$/, '');
    add(`Docker can't run a container in this LXC container: ${cause}`, lxcSettingFor(cause));
  }
  return troubles;
}

/**
 * Parses a uid_map or gid_map, whose lines have an id inside, its id on the host, and a count. Returns the host's id
 * for root, and whether all of `ownIds` are mapped.
 */
function readIdMap(text: string): { root: number; hasOwnIds: boolean } {
  const ranges = [...text.matchAll(/\b(\d+) +(\d+) +(\d+)/g)].map((match) => match.slice(1).map(Number));
  const overlaps = ranges.map(([from = 0, , count = 0]) =>
    Math.max(0, Math.min(from + count, ownIds.to) - Math.max(from, ownIds.from)),
  );
  return {
    root: ranges.find(([from]) => from === 0)?.[1] ?? 0,
    hasOwnIds: overlaps.reduce((sum, count) => sum + count, 0) === ownIds.to - ownIds.from,
  };
}

function lxcSettingFor(dockerError: string): string {
  const device = /failed to write "([^"]+)".{0,1000}devices\.allow/.exec(dockerError)?.[1];
  if (device !== undefined) return `add lxc.cgroup.devices.allow = ${device}`;
  if (dockerError.includes('session key'))
    return 'allow the system call keyctl in lxc.seccomp.profile (Proxmox VE: the feature keyctl)';
  return 'check that nesting is on: lxc.apparmor.profile = generated and lxc.apparmor.allow_nesting = 1 (Proxmox VE: the feature nesting)';
}

/** Checks that the ports of the daemons and of routes are free, and plans to disable the unit of Caddy's package. */
function planPorts(facts: MachineFacts, { isIngress, programs }: MachineRole): Planned<MachineChange> {
  const { caddyUnit, listeners, missingTools } = facts;
  const ownerOf = (port: number): string | undefined => listeners.find((listener) => listener.port === port)?.owner;
  const troubles = programs.flatMap((program) =>
    (portsOf[program] ?? []).flatMap((port) => {
      const owner = ownerOf(port);
      // A program with settings may have other ports.
      if (owner === undefined || facts.configured.includes(program)) return [];
      return [
        failure(`port ${port} is in use by ${owner}, and ${program} needs it`, `stop ${owner}, or use another machine`),
      ];
    }),
  );
  // apt starts the unit with the package that ours recommends. At a boot, it could take port 80 from another proxy.
  if (!isIngress)
    return { troubles, changes: caddyUnit?.isUnused && managesCaddy(facts) ? [{ change: 'disable_caddy_unit' }] : [] };
  const routePortOwners = routePorts.map(
    (port) => ownerOf(port) ?? (port === installPorts.routes ? caddyUnit && 'caddy.service' : undefined),
  );
  const disablesCaddyUnit = caddyUnit?.isUnused === true && routePortOwners[0] === 'caddy.service';
  const conflictIndex = routePortOwners.findIndex(
    (owner) => owner !== undefined && !(disablesCaddyUnit && owner === 'caddy.service'),
  );
  if (missingTools.includes('caddy'))
    troubles.push(
      failure('caddy is not installed, and an ingress node needs it', `install the package caddy, ${withoutRoutes}`),
    );
  else if (conflictIndex >= 0)
    troubles.push(
      failure(
        `port ${routePorts[conflictIndex]} is in use by ${routePortOwners[conflictIndex]}, and routes need it`,
        `stop ${routePortOwners[conflictIndex]}, ${withoutRoutes}`,
      ),
    );
  return { troubles, changes: disablesCaddyUnit ? [{ change: 'disable_caddy_unit' }] : [] };
}

/** Warns of each program whose version is outside the tested range. */
function checkVersions({ caddyVersion, docker, podman }: MachineFacts, { isIngress }: MachineRole): Trouble[] {
  const found = {
    Docker: docker?.isSnap ? undefined : docker?.version,
    Podman: podman?.version,
    Caddy: isIngress ? caddyVersion : undefined,
  };
  return (Object.keys(testedVersions) as TestedProgram[]).flatMap((program) => {
    const version = found[program];
    const { newest, oldest } = testedVersions[program];
    if (version === undefined || isTested(program, version)) return [];
    const message = `${program} ${version} is outside the tested range, ${oldest} to ${newest}`;
    return warning(
      message,
      `it may work: check the machine with ${commandLine('diagnoseCluster')}. See docs/getting-started/install.md#what-was-tested`,
    );
  });
}

/** Such a Docker does not see the agent's mounts, and is reported to refuse `init` and `no-new-privileges`. */
const snapProblem = {
  message: 'Docker comes from a snap, whose confinement keeps many containers from starting',
  advice:
    'copy the data of its volumes elsewhere, because snap remove docker deletes them. Then remove it, and install the package docker.io or docker-ce',
};

/** Checks that Docker is fit, and plans to start it and to turn on live restore. */
function planDocker({ configured, docker }: MachineFacts): Partial<Planned<MachineChange>> {
  if (!docker)
    return {
      troubles: [
        warning(
          'Docker is not installed, so this machine runs no containers',
          `install it, and set enabled = true under [docker] in ${defaultConfigFile}`,
        ),
      ],
    };
  const unfit = docker.isSnap ? snapProblem : docker.api && apiMismatchOf(docker.api);
  // A machine that is a node already must still get its other changes.
  if (unfit)
    return { troubles: [(configured.includes('photoncloud-agent') ? warning : failure)(unfit.message, unfit.advice)] };
  const { info, settings = '{}\n' } = docker;
  const parsed = parseSettings(settings);
  if (!parsed)
    return { troubles: [failure(`${daemonJson} is not a JSON object, so dockerd cannot start`, 'correct the file')] };
  const start: MachineChange[] = info ? [] : [{ change: 'start_docker' }];
  // A swarm does not allow it. `doctor` reports it if it is off.
  if (info?.liveRestore === true || info?.isInSwarm === true || 'live-restore' in parsed) return { changes: start };
  return {
    changes: [...start, { change: 'live_restore', settings: withSetting(settings, 'live-restore', true) }],
  };
}

/** Plans to start Podman's socket, or warns that this Podman can't run the cluster's containers. */
function planPodman({
  hasNetavark,
  isListening,
  version,
}: NonNullable<MachineFacts['podman']>): Partial<Planned<MachineChange>> {
  const unusable = (problem: string, advice: string): Partial<Planned<MachineChange>> => ({
    troubles: [
      warning(`${problem}, so it can't run the cluster's containers`, `${advice}, and see docs/guides/podman.md`),
    ],
  });
  if (version.localeCompare('4.3', 'en', { numeric: true }) < 0)
    return unusable(`Podman ${version} is too old`, 'install Podman 4.3 or newer');
  if (!hasNetavark) return unusable('Podman does not use netavark', 'install the packages netavark and iptables');
  return { changes: isListening ? [] : [{ change: 'start_podman' }] };
}

/** Parses the text of daemon.json; undefined if it is invalid. */
export function parseSettings(text: string): Record<string, unknown> | undefined {
  return parseJsonObject(text.trim() || '{}');
}

/** Adds a setting to the text of daemon.json by inserting a line, so that the owner's text stays as it is. */
export function withSetting(text: string, name: string, value: string | boolean): string {
  const line = `"${name}": ${JSON.stringify(value)}`;
  const isEmpty = Object.keys(parseSettings(text) ?? {}).length === 0;
  return isEmpty ? `{\n  ${line}\n}\n` : text.replace(/\{(\s*)/, `{$1${line},$1`);
}

/** Plans the rules of ufw that this machine needs. For another firewall, it only gives advice. */
function planFirewall(
  { firewall, networks, node, configured }: MachineFacts,
  { isIngress, isInMesh, programs }: MachineRole,
): Partial<Planned<MachineChange>> {
  if (!firewall) return {};
  const { from, to } = portRangeOf({});
  const daemonPorts = programs
    .flatMap((program) => portsOf[program] ?? [])
    .filter((port) => port !== installPorts.agentHealth);
  // A machine must reach a controller before it is a node.
  const publicPorts = [
    ...daemonPorts.filter((port) => port === installPorts.controller),
    ...(isIngress ? routePorts : []),
  ];
  const containerRange = node?.networkPool ?? freeRange(networkPools, networks) ?? networkPools[0];
  if (firewall.name !== 'ufw') {
    if (configured.includes('photoncloud-agent')) return {};
    const clusterOnlyPorts = [...daemonPorts.filter((port) => !publicPorts.includes(port)), `${from}-${to}`];
    // The rules of Proxmox VE can't name interfaces by a wildcard.
    const interfaces = firewall.name === 'pve-firewall' ? '' : ', only on the interfaces br-*';
    const advice = `let it accept ${[
      `the TCP ports ${clusterOnlyPorts.join(', ')} only from the cluster's nodes and your own networks`,
      ...(publicPorts.length > 0 ? [`${publicPorts.join(', ')} from everywhere`] : []),
      ...(isInMesh ? [`the UDP port ${wireguardPort}`, `packets that ${wireguardInterface} forwards`] : []),
      `and everything from the containers${interfaces}: ${containerRange}, and this node's row of ${commandLine('getRecords', { kind: 'ranges' })}`,
    ].join('; ')}`;
    return {
      troubles: [
        warning(`${firewall.name} is active, and keeps its rules: it may refuse other nodes and containers`, advice),
      ],
    };
  }
  // The owner may have allowed a port only for some sources, or denied it.
  const missing = publicPorts.filter((port) => !new RegExp(`[ ,]${port}([/, ]|$)`, 'm').test(firewall.rules));
  const hasPool = firewall.rules.includes(` ${containerRange}`);
  const meshRules = isInMesh && !firewall.rules.includes(` ${wireguardPort}`) ? [`allow ${wireguardPort}/udp`] : [];
  const rules = [
    ...missing.map((port) => `allow ${port}/tcp`),
    ...meshRules,
    ...(hasPool ? [] : [containersRule(containerRange)]),
  ];
  return { changes: rules.length > 0 ? [{ change: 'open_firewall', rules }] : [] };
}

/** Describes a change to the machine for the operator. */
export function describeMachineChange(change: MachineChange): string {
  switch (change.change) {
    case 'link_release':
      return `copy the programs to ${installPaths.root}`;
    case 'disable_caddy_unit':
      return "disable caddy.service, which serves only its package's example: an ingress node runs its own Caddy";
    case 'start_docker':
      return 'start Docker';
    case 'start_podman':
      return 'enable podman.socket: Podman runs the containers';
    case 'live_restore':
      return `turn on live-restore in ${daemonJson}; no container restarts`;
    case 'open_firewall':
      return `add to ufw: ${change.rules.join(', ')}`;
  }
}
