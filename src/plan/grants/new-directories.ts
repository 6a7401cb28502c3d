// Decides whether the agent creates a missing directory that a container mounts. Pure.
// Guarantees: creates nothing without a grant, nothing in place of a socket or device, and nothing that would stand in
// for a missing disk.
import { isWithin, normalizePath } from '#model/core/path.ts';
import { harmlessFiles } from './host-access.ts';

/**
 * A directory would keep the kernel or a program from creating its own file there. `/dev/shm` is an ordinary directory.
 */
const systemPaths = /^\/(proc|sys|dev(?!\/shm\/))(\/|$)|\.sock(et)?$/;

/**
 * Checks whether the agent may create a missing directory. `named`: the path in the service; `real`: the same without
 * symlinks.
 */
export function mayCreate(named: string, real: string): boolean {
  return [normalizePath(named), real].every((path) => !harmlessFiles.includes(path) && !systemPaths.test(path));
}

/** The directories that a boot empties, the innermost first. Desktops mount disks below /run/media. */
const emptiedAtBoot = /^(\/tmp|\/run\/lock|\/run(?!\/media(?:\/|$))|\/dev\/shm)\//;

/**
 * Checks whether a boot may delete a directory with its files, as below /tmp. One on a file system of its own is only
 * hidden until that is mounted again. `real`: its path without symlinks. `mounted`: the current mount points.
 */
export function isScratch(real: string, mounted: readonly string[]): boolean {
  const top = emptiedAtBoot.exec(real)?.[1];
  return top !== undefined && !mounted.some((point) => point.startsWith(`${top}/`) && isWithin(real, point));
}

/** Returns the mount points in a table like /etc/fstab or /proc/mounts. */
export function mountPointsIn(table: string): string[] {
  return table.split('\n').flatMap((line) => {
    const [device = '', point = '', type] = line.trim().split(/\s+/);
    if (device.startsWith('#') || !point.startsWith('/') || type === 'swap') return [];
    return decodeMountPoint(point);
  });
}

/** Returns the path that a table of mounts has with octal escapes. */
export function decodeMountPoint(point: string): string {
  return normalizePath(
    point.replaceAll(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8))),
  );
}

/**
 * Finds the mergerfs pool in `fstab` that contains `path`, and returns those of `mountPoints` on which its branches
 * are. A branch may be a glob pattern.
 */
export function branchesOf(fstab: string, path: string, mountPoints: readonly string[]): string[] {
  return fstab.split('\n').flatMap((line) => {
    const [device = '', , type = ''] = line.trim().split(/\s+/);
    if (!/^(fuse\.)?mergerfs$/.test(type) || !mountPointsIn(line).some((point) => isWithin(path, point))) return [];
    return device.split(':').flatMap((branch) => {
      // A branch may end with its mode, such as `=RW`.
      const names = normalizePath(branch.replace(/=.*/, '')).split('/');
      const patterns = names.map(
        (name) => new RegExp(`^${name.replaceAll(/[.+^$(){}|\\]/g, '\\$&').replaceAll(/[*?]/g, '.$&')}$`),
      );
      return mountPoints.filter((point) => point.split('/').every((name, index) => patterns[index]?.test(name)));
    });
  });
}

/** Checks whether a path without symlinks is on a mergerfs union, by the kernel's table of mounts. */
export function isOnUnion(real: string, mounts: string): boolean {
  const unions = mounts.split('\n').filter((line) => line.split(' ')[2] === 'fuse.mergerfs');
  return mountPointsIn(unions.join('\n')).some((point) => isWithin(real, point));
}

/** Returns the mount point of a mount unit or an automount unit of systemd. */
export function mountPointOfUnit(unit: string): string | undefined {
  const point = [...unit.matchAll(/^[ \t]*Where[ \t]*=[ \t]*(\/.*)/gm)].at(-1)?.[1]?.trimEnd();
  return point === undefined ? undefined : normalizePath(point.replaceAll('%%', '%'));
}

/** Returns an expected mount point above one of these paths that is not mounted. */
export function unmountedAbove(
  paths: readonly string[],
  expected: readonly string[],
  mounted: readonly string[],
): string | undefined {
  return expected.find(
    (point) => point !== '/' && !mounted.includes(point) && paths.some((path) => isWithin(path, point)),
  );
}
