// Finds file systems of /etc/fstab and of systemd's mount units that are not mounted.
import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { normalizePath } from '#model/core/path.ts';
import { branchesOf, mountPointOfUnit, mountPointsIn, unmountedAbove } from '#plan/grants/new-directories.ts';
import { unlessMissing } from './files.ts';

/** Those of the administrator. A distribution also ships units that it does not use, such as tmp.mount. */
const unitDirectories = ['/etc/systemd/system', '/run/systemd/system', '/usr/local/lib/systemd/system'];

async function pointsOfUnits(directory: string): Promise<string[]> {
  const names = (await unlessMissing(readdir(directory), [])).filter((name) => /\.(auto)?mount$/.test(name));
  // A unit with a password is readable only for root.
  const units = await Promise.all(names.map((name) => readFile(join(directory, name), 'utf8').catch(() => '')));
  return units.flatMap((unit) => mountPointOfUnit(unit) ?? []);
}

/** Returns the kernel's table of mounts. */
export function readMounts(): Promise<string> {
  return readFile('/proc/self/mounts', 'utf8');
}

/**
 * Returns the mount point above one of these paths that /etc/fstab expects, but that is not mounted. `before` is the
 * table of mounts from before the caller opened the paths, so that no mount counts that has covered them since. Throws
 * if a table can't be read.
 */
export async function unmountedDiskOf(
  paths: readonly string[],
  table = '/etc/fstab',
  before?: string,
): Promise<string | undefined> {
  const points = await expectedPoints(await unlessMissing(readFile(table, 'utf8'), ''));
  const currentMounts = await readMounts();
  // Resolving a mounted point could hang with its server.
  const listedPoints = new Set(mountPointsIn(currentMounts));
  const expected = await Promise.all(
    points.map(async (point) => (listedPoints.has(point) ? point : realpath(point).catch(() => point))),
  );
  // autofs only holds the place of a file system that is mounted on demand.
  const mounted = mountPointsIn(currentMounts.replaceAll(/^\S+ \S+ autofs .*$/gm, ''));
  return (
    unmountedAbove(paths, expected, mounted) ?? unmountedAbove(paths, expected, mountPointsIn(before ?? currentMounts))
  );
}

/**
 * Returns the missing mount above one of these paths, as `unmountedDiskOf` does. It ignores an unreadable /etc/fstab:
 * an agent that is not root must still run apps.
 */
export function missingMountAbove(paths: readonly string[], before?: string): Promise<string | undefined> {
  return unmountedDiskOf(paths, undefined, before).catch((error: NodeJS.ErrnoException) =>
    error.code === 'EACCES' ? undefined : Promise.reject(error),
  );
}

/** Returns the missing mount above a path, after a first access has started any mount on demand. */
export async function missingMountOf(path: string): Promise<string | undefined> {
  await stat(`${path}/.`).catch(() => undefined);
  return missingMountAbove([normalizePath(path), await resolved(normalizePath(path))]);
}

/**
 * Returns the missing mount of a branch, if /etc/fstab has a mergerfs union with this path: the union would show only a
 * part of its files.
 */
export async function missingBranchOf(path: string): Promise<string | undefined> {
  const table = await readFile('/etc/fstab', 'utf8').catch(() => '');
  const branches = branchesOf(table, await resolved(normalizePath(path)), await expectedPoints(table));
  for (const branch of branches) {
    const point = await missingMountOf(branch);
    if (point !== undefined) return point;
  }
  return undefined;
}

async function expectedPoints(table: string): Promise<string[]> {
  return [...mountPointsIn(table), ...(await Promise.all(unitDirectories.map(pointsOfUnits))).flat()];
}

/** Resolves the symlinks in the part of a path that exists. */
export function resolved(path: string): Promise<string> {
  const parent = join(path, '..');
  return realpath(path).catch(async () =>
    parent === path ? path : join(await resolved(parent), path.slice(parent.length)),
  );
}
