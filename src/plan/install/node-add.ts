// Decides how `node add` treats a machine, from what the machine says about itself. The machine may lie.
import { advise, commandFor, commandLine } from '#model/core/advice.ts';
import { embed } from '#model/core/embed.ts';
import { withVariables } from '#model/core/shell-word.ts';
import { dockerSnapUnit } from '#model/nodes/container-engines.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Node } from '#model/core/generated.ts';
import { dependencies } from '#model/install/dependencies.ts';
import { type Architecture, architectures, installPaths } from '#model/install/installation.ts';
import { defaultConfigFile } from '#model/nodes/node-files.ts';
import { nodeIdOf } from '#plan/nodes/join-admission.ts';

/** The Debian packages that a node needs, by a command or library of each. */
const packageOf = {
  ...Object.fromEntries(dependencies.map(({ tool, deb }) => [tool, deb])),
  dockerd: 'docker.io',
  caddy: 'caddy',
  wg: 'wireguard-tools',
};
const forBackups = 'backups need';
/**
 * A node runs without them. It may become a controller, an ingress node or a builder later. `tool`: a command of the
 * package.
 */
const optionalPackages = [
  { name: 'restic', tool: 'restic', use: forBackups },
  { name: 'rclone', tool: 'rclone', use: forBackups },
  { name: 'sqlite3', tool: 'sqlite3', use: forBackups },
  { name: 'keepalived', tool: 'keepalived', use: 'a floating address needs' },
  { name: 'git', tool: 'git', use: 'a builder needs' },
  { name: 'rsync', tool: 'rsync', use: 'moves of volumes need' },
  { name: 'openssh-client', tool: 'ssh', use: 'backups over SFTP and git over SSH need' },
  { name: 'iputils-ping', tool: 'ping', use: 'doctor needs' },
  { name: 'bsdutils', tool: 'script', use: 'debug needs for a process' },
  // Ubuntu's kernel lists its connections only to this program.
  { name: 'conntrack', tool: 'conntrack', use: 'calls between local containers may need' },
];
const tools = [...Object.keys(packageOf), ...optionalPackages.map(({ tool }) => tool)];
const maxSkewS = 30;

const describeMachine = embed(import.meta, './describe-machine.sh');
const findRepository = embed(import.meta, './find-repository.sh');
const findTools = embed(import.meta, './find-tools.sh');
const installPackages = embed(import.meta, './install-packages.sh');

/** Returns a script that prints `NAME=yes` for each of these commands and shared libraries that a machine has. */
export const findToolsScript = (names: readonly string[]): string =>
  withVariables(findTools, { tools: names.join(' ') });

/** Returns a script that prints `missing` if a machine has apt, but no source for the repository with these files. */
export const findRepositoryScript = (keyFile: string, sourceFile: string): string =>
  withVariables(findRepository, { key_file: keyFile, source_file: sourceFile });

/** Prints what `readRemote` reads. Changes nothing. */
export const describeScript = [
  findToolsScript(['apt-get', 'podman', ...tools]),
  withVariables(describeMachine, {
    docker_snap_unit: dockerSnapUnit,
    agent_config: defaultConfigFile,
    current_release: installPaths.current,
  }),
].join('\n');

export interface RemoteMachine {
  system: string;
  arch: Architecture;
  hostname: string;
  machineId: string;
  isProxmox: boolean;
  /** Absent unless its agent has settings. `releaseId`: empty without a current release. */
  installed?: { nodeId: string; releaseId: string };
  /** Debian's names. */
  missing: string[];
}

/**
 * Parses the lines `NAME=VALUE` that `describeScript` has printed on a machine, and returns its facts with the Debian
 * packages that it lacks. A tool is installed if its name has a line. Throws `unsupported` if the machine can't become
 * a node. `nowMs`: when the script ran, by this machine's clock.
 */
export function readRemote(
  output: string,
  { isIngress, isInMesh = false, nowMs }: { isIngress: boolean; isInMesh?: boolean; nowMs: number },
): RemoteMachine {
  const reported = new Map(output.split('\n').map((line) => line.split(/=(.*)/, 2) as [string, string]));
  // The machine may be hostile, and these values appear in messages.
  const text = (name: string): string => (reported.get(name) ?? '').replaceAll(/[^ -~]/g, '').slice(0, 100);
  const arch = Object.entries(architectures).find(([name]) => name === text('arch'))?.[1];
  if (!arch)
    throw unsupported(`there is no release for its architecture ${text('arch')}`, 'Use a machine with amd64 or arm64');
  const [, major = 0, minor = 0] = (/^glibc (\d+)\.(\d+)/.exec(text('glibc')) ?? []).map(Number);
  if (major * 1000 + minor < 2034)
    throw unsupported(`${text('system')} has no glibc 2.34`, 'Use Debian 12, Ubuntu 22.04, or a newer system');
  if (!reported.has('systemd'))
    throw unsupported('systemd does not run there', 'Join it by hand: docs/guides/install-by-hand.md');
  const skewS = Math.round(Number(text('now')) - nowMs / 1000);
  // Negated, so that a missing or invalid time (NaN) is refused too.
  if (!(Math.abs(skewS) <= maxSkewS))
    throw unsupported(
      `its clock differs from this one by ${skewS} s`,
      'Run on both machines: timedatectl set-ntp true',
    );

  // Tools that are not listed here are always needed.
  // Beside a snap, the package of Docker would take its socket. `machine prepare` says what to do.
  const isNeeded: Record<string, boolean> = {
    caddy: isIngress,
    wg: isInMesh,
    dockerd: !reported.has('podman') && !reported.has('snap'),
  };
  const missing = Object.entries(packageOf).flatMap(([tool, name]) =>
    reported.has(tool) || isNeeded[tool] === false ? [] : [name],
  );
  if (missing.length > 0 && !reported.has('apt-get'))
    throw unsupported(
      `it has no apt, and lacks ${missing.join(', ')}`,
      'Install them with its package manager, then run the command again',
    );
  if (reported.has('apt-get'))
    missing.push(...optionalPackages.flatMap(({ name, tool }) => (reported.has(tool) ? [] : name)));
  const installed = reported.has('node') && { installed: { nodeId: text('node'), releaseId: text('release') } };
  return {
    system: text('system'),
    arch,
    hostname: text('name'),
    machineId: text('id'),
    isProxmox: reported.has('proxmox'),
    missing,
    ...installed,
  };
}

/**
 * Throws `invalid_argument` if the machine is a node already, with another id or with another release than the operator
 * has requested. `requestedRelease`: undefined without `--release`.
 */
export function refuseOtherInstallation(
  { installed }: RemoteMachine,
  nodeId: string,
  requestedRelease: string | undefined,
): void {
  if (!installed) return;
  if (installed.nodeId !== nodeId)
    throw new PhotonError(
      'invalid_argument',
      `it is node/${installed.nodeId} already, and would not become node/${nodeId}`,
      {
        next: advise`To keep that id: ${commandFor('addNodes', { hosts: ['HOST'], node: installed.nodeId })}. For another id, first remove the node: docs/guides/add-machines.md#remove-or-replace-a-machine`,
      },
    );
  const hasRelease = installed.releaseId !== '';
  if (requestedRelease !== undefined && hasRelease && installed.releaseId !== requestedRelease)
    throw new PhotonError(
      'invalid_argument',
      `--release would have no effect: it is a node already, with the release ${installed.releaseId}`,
      {
        next: `Name the package of that release. To change the release: ${commandLine('upgrade')}`,
      },
    );
}

const unsupported = (message: string, next: string): PhotonError => new PhotonError('unsupported', message, { next });

/**
 * Returns a script that installs missing packages and keeps the machine's settings. It prints `WARN …` for each failed
 * optional one.
 */
export function packagesScript({ isProxmox, missing }: Pick<RemoteMachine, 'isProxmox' | 'missing'>): string {
  const optional = optionalPackages.filter(({ name }) => missing.includes(name));
  const needed = missing.filter((name) => !optional.some((program) => program.name === name));
  return withVariables(installPackages, {
    needed: needed.join(' '),
    optional: optional.map(({ name, use }) => `${name} ${use}`).join('\n'),
    // If Docker must turn forwarding on, it also drops all packets that no rule accepts, such as those of virtual
    // machines.
    enables_forwarding: isProxmox && missing.includes('docker.io'),
  });
}

/** Returns a script that installs all these packages or fails, even if `node add` could do without one of them. */
export function requiredPackagesScript(names: readonly string[]): string {
  return withVariables(installPackages, { needed: names.join(' '), optional: '', enables_forwarding: false });
}

/**
 * Returns the node id that a machine gets: that of `--node`, or else one from its host name. `isNew` is false if the
 * machine is that node already, and true if the id is unused or the machine takes the node over. Throws
 * `already_exists` if the id belongs to another machine, or if only the machine's own claim says that it is that node.
 * `wasAddedThere`: this user has added that node at the same SSH destination.
 */
export function nodeOfRemote(
  { hostname, machineId }: RemoteMachine,
  nodes: readonly (Pick<Node, 'node_id' | 'machine_id'> & { wasAddedThere: boolean })[],
  { node: requestedId, replace = false }: { node?: string | undefined; replace?: boolean | undefined },
): { nodeId: string; isNew: boolean } {
  const nodeId = requestedId ?? nodeIdOf(hostname);
  if (nodeId === undefined)
    throw new PhotonError('invalid_argument', 'its host name gives no node id', { next: 'Name one with --node' });
  const existing = nodes.find((node) => node.node_id === nodeId);
  if (!existing) return { nodeId, isNew: true };

  // Only the operator may choose the node that a machine takes over.
  const takesOver = requestedId !== undefined && (replace || existing.machine_id === undefined);
  if (takesOver) return { nodeId, isNew: true };

  if (existing.machine_id === machineId) {
    // The machine id alone proves nothing: every node can read those of the others.
    if (requestedId !== undefined || existing.wasAddedThere) return { nodeId, isNew: false };
    throw new PhotonError(
      'already_exists',
      `it claims to be node/${nodeId}, which you have not added at this address`,
      {
        next: `If it is that node, add --node ${nodeId}`,
      },
    );
  }
  throw new PhotonError('already_exists', `node/${nodeId} exists already, and is not this machine`, {
    next: `Choose another id with --node. If this machine takes its place: --node ${nodeId} --replace`,
  });
}
