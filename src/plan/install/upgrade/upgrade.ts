// Decides which machines an upgrade or a rollback switches, and in which order, from what each machine says about
// itself.
// Guarantees: refuses before the first machine changes. A machine that lies can stop an upgrade, but chooses no release
// for another one.
import { advise, commandLine } from '#model/core/advice.ts';
import { embed } from '#model/core/embed.ts';
import { withVariables } from '#model/core/shell-word.ts';
import { PhotonError } from '#model/core/errors.ts';
import { adviceOnOlderFormat, formatMisfit } from '#model/store/format.ts';
import {
  type Architecture,
  installPaths,
  isReleaseId,
  type ReleaseInfo,
  unitProgramNames,
  unitPrograms,
} from '#model/install/installation.ts';

const describeInstallation = embed(import.meta, './describe-installation.sh');

/** Prints what `readInstalled` reads. Changes nothing. */
export const installedScript = withVariables(describeInstallation, {
  current: installPaths.current,
  previous: installPaths.previous,
  revert_unit: installPaths.revertUnit,
  ca: installPaths.ca,
  settings: unitProgramNames.map((program) => `${program}=${unitPrograms[program].settings}`).join(' '),
});

export interface Installed {
  nodeId: string;
  /** Undefined if the programs were installed by hand. */
  current: ReleaseInfo | undefined;
  previous: ReleaseInfo | undefined;
  /** The current release has not become ready yet. */
  isOnTrial: boolean;
  /** It has a controller and its CA, which an export needs. */
  canExport: boolean;
  /** The place of its first program in the order of their start. */
  rank: number;
}

/** Parses the lines `NAME=VALUE` in which a machine describes its releases and programs. */
export function readInstalled(nodeId: string, output: string): Installed {
  const reported = new Map(output.split('\n').map((line) => line.split(/=(.*)/, 2) as [string, string]));
  const rank = unitProgramNames.findIndex((program) => reported.has(program));
  return {
    nodeId,
    current: releaseIn(reported.get('current')),
    previous: releaseIn(reported.get('previous')),
    isOnTrial: reported.has('trial'),
    canExport: reported.has('ca') && reported.has('photoncloud-controller'),
    rank: rank < 0 ? unitProgramNames.length : rank,
  };
}

/** Parses the JSON in which a machine describes a release; undefined if it is missing, malformed or unsafe to print. */
function releaseIn(text = ''): ReleaseInfo | undefined {
  try {
    const { arch, format, id, version } = JSON.parse(text) as ReleaseInfo;
    // These become words of scripts and of messages.
    const isValid = isReleaseId(id) && isReleaseId(version) && /^\w+$/.test(arch) && Number.isSafeInteger(format);
    return isValid ? { arch, format, id, version } : undefined;
  } catch {
    return undefined;
  }
}

/** Compares two versions; negative if the first is older. `2.0.0-rc1` is older than `2.0.0`. */
export function compareVersions(a: string, b: string): number {
  const [baseA = '', prereleaseA] = a.split(/[-~]/);
  const [baseB = '', prereleaseB] = b.split(/[-~]/);
  const compare = (left: string, right: string): number => left.localeCompare(right, 'en', { numeric: true });
  const prereleaseFirst = Number(prereleaseB !== undefined) - Number(prereleaseA !== undefined);
  return compare(baseA, baseB) || prereleaseFirst || compare(a, b);
}

/** One machine gets one release. */
export interface Switch<M, R = ReleaseInfo> {
  machine: M;
  from: ReleaseInfo;
  to: R;
}

/**
 * Sorts machines for an upgrade: stores first, then controllers, then the others. Throws `unsupported` if one has no
 * release.
 */
function inOrder<M extends Installed>(machines: readonly M[]): { machine: M; from: ReleaseInfo }[] {
  return machines
    .toSorted((machine, other) => machine.rank - other.rank || (machine.nodeId < other.nodeId ? -1 : 1))
    .map((machine) => {
      if (machine.current) return { machine, from: machine.current };
      throw new PhotonError('unsupported', `its programs are not in ${installPaths.current}`, {
        where: `node/${machine.nodeId}`,
        next: 'Upgrade this cluster by hand: docs/guides/upgrade.md#upgrade-by-hand',
      });
    });
}

/** Checks that a release works in a cluster of this format. Throws `invalid_argument` otherwise. */
export function checkFit({ format, version }: Pick<ReleaseInfo, 'format' | 'version'>, clusterFormat: number): void {
  const misfit = formatMisfit(clusterFormat, format);
  if (misfit === undefined) return;
  throw new PhotonError(
    'invalid_argument',
    `PhotonCloud ${version} has format ${format}, but the cluster has format ${clusterFormat}`,
    {
      next: advise`Nothing was changed. ${misfit === 'too_old' ? 'Use a newer release: the format of a cluster never returns' : advise`To continue, ${adviceOnOlderFormat(clusterFormat)}`}`,
    },
  );
}

/**
 * Returns the machines to switch to a release, in order: stores, controllers, then the others, or the reverse if all of
 * them are downgraded. A machine that has the release is skipped, unless it has not become ready with it yet.
 * `releases`: one for each architecture. Throws if one is missing, or does not fit the cluster's format.
 */
export function planUpgrade<M extends Installed, R extends ReleaseInfo>(
  machines: readonly M[],
  releases: readonly R[],
  clusterFormat: number,
): Switch<M, R>[] {
  const releaseFor = (arch: Architecture, nodeId: string): R => {
    const found = releases.find((release) => release.arch === arch);
    if (found) return found;
    throw new PhotonError('invalid_argument', `node/${nodeId} needs a package for ${arch}`, {
      next: 'Name one for each architecture',
    });
  };
  const switches = inOrder(machines)
    .map(({ from, machine }) => ({ machine, from, to: releaseFor(from.arch, machine.nodeId) }))
    .filter(({ from, machine, to }) => from.id !== to.id || machine.isOnTrial);
  for (const { to } of switches) checkFit(to, clusterFormat);
  const isDowngrade = switches.every(({ from, to }) => compareVersions(to.version, from.version) < 0);
  return isDowngrade ? switches.reverse() : switches;
}

/** Checks that the packages are of one release. Throws `invalid_argument` otherwise. */
export function checkPackages(releases: readonly ReleaseInfo[]): void {
  const ids = [...new Set(releases.map(({ id }) => id))];
  if (ids.length > 1)
    throw new PhotonError('invalid_argument', `the packages are of different releases: ${ids.join(', ')}`, {
      expected: 'one package of the same release for each architecture',
    });
}

/**
 * Returns the machines that can export the store before an upgrade. It returns all of them, so that a lying one cannot
 * prevent the export. Throws `unsupported` if none can.
 */
export function planExports<M extends Installed>(machines: readonly M[]): M[] {
  const able = machines.filter(({ canExport }) => canExport);
  if (able.length > 0) return able;
  throw new PhotonError('unsupported', `could not export the store: no node has a controller with ${installPaths.ca}`, {
    next: 'Nothing was changed. Export it yourself, and upgrade each machine with its package manager',
  });
}

/**
 * Returns the machines to switch to their previous release, in the reverse order of an upgrade. Only those with the
 * newest version roll back, so that an interrupted rollback can be repeated. Throws `invalid_argument` if one has no
 * older release, or if that does not fit the cluster's format.
 */
export function planRollback<M extends Installed>(machines: readonly M[], clusterFormat: number): Switch<M>[] {
  const all = inOrder(machines).reverse();
  return all
    .filter(({ from }) => all.every((other) => compareVersions(other.from.version, from.version) <= 0))
    .map(({ from, machine }) => {
      const to = machine.previous;
      if (!to || compareVersions(to.version, from.version) >= 0)
        throw new PhotonError(
          'invalid_argument',
          `node/${machine.nodeId} runs ${from.version}, and keeps no older release`,
          {
            next: `Nothing was changed. To install one: ${commandLine('upgrade', { files: ['FILE'] })}`,
          },
        );
      checkFit(to, clusterFormat);
      return { machine, from, to };
    });
}

/** Throws `conflict` if a machine may still roll back to its previous release. */
export function checkNoTrial(machines: readonly Installed[]): void {
  const machine = machines.find(({ isOnTrial }) => isOnTrial);
  if (machine)
    throw new PhotonError('conflict', `the new release of node/${machine.nodeId} is not ready yet`, {
      next: `Nothing was changed. Complete the upgrade first: ${commandLine('upgrade', { files: ['FILE'] })}`,
    });
}
