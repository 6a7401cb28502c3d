// The mergerfs unions of a container, which only its node can see. Pure.
import type { Assignment } from '#model/core/generated.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { runOfSlot } from '#model/volumes/mounts.ts';
import { poolOfUnionName } from '#model/volumes/pool-paths.ts';
import type { UnitSpec } from '#plan/core/unit.ts';
import { decodeMountPoint } from '#plan/grants/new-directories.ts';
import { copiesOf } from './copy-ids.ts';
import { databaseVolumesOf } from './database-detection.ts';

/** A row of /proc/PID/mountinfo. */
interface UnionMount {
  /** `MAJOR:MINOR`. No other union gets it while any mount of this one exists. */
  device: string;
  /** The directory of the union that the mount shows. */
  root: string;
  point: string;
  /** Its `fsname`. */
  name: string;
}

/** Returns the mounts of mergerfs in the text of /proc/PID/mountinfo. */
export function unionMountsIn(mountinfo: string): UnionMount[] {
  return mountinfo.split('\n').flatMap((line) => {
    const [mount = '', fileSystem = ''] = line.split(' - ');
    const [type, name = ''] = fileSystem.split(' ');
    const [, , device = '', root = '', point = ''] = mount.split(' ');
    return type === 'fuse.mergerfs' ? { device, root, point: decodeMountPoint(point), name } : [];
  });
}

/**
 * Returns the pool of `node pool` that the machine has unmounted since a container has mounted it. That mount stays
 * dead, even after the pool has returned. `targets`: those of the container's volumes.
 */
export function lostPoolOf(
  container: readonly UnionMount[],
  machine: readonly UnionMount[],
  targets: readonly string[],
): string | undefined {
  // Docker keeps its own mount of a volume's directory.
  const mounted = machine.filter(({ root }) => root === '/').map(({ device }) => device);
  const lost = container.filter((mount) => isVolume(mount, targets) && !mounted.includes(mount.device));
  return lost.flatMap(({ name }) => poolOfUnionName(name) ?? [])[0];
}

/** Checks whether a mount is a volume of its container, and has not only come along with a volume such as /. */
function isVolume({ point, root }: UnionMount, targets: readonly string[]): boolean {
  const paths = targets.map(normalizePath);
  if (paths.includes(point)) return true;
  // After a restart, an app with a volume above the pool, such as /mnt, would write to the directory that it covered.
  if (paths.some((path) => isWithin(point, path))) return false;
  // A symlink of the image has led its target here.
  return root !== '/';
}

/** Checks whether a container has a union at the target of a volume. */
export function isUnionTarget(container: readonly UnionMount[], target: string): boolean {
  return container.some(({ point }) => point === normalizePath(target));
}

/** Marks the bind mounts that would get a server's database. Only the node can see whether they lead to a union. */
export function withNewDatabases(mounts: UnitSpec['volumes'], assignment: Assignment): UnitSpec['volumes'] {
  const run = runOfSlot(assignment.run, assignment.slot);
  if (assignment.job || !run) return mounts;

  const paths = databaseVolumesOf({ run })
    .map(({ source }) => source)
    .filter((source) => source.startsWith('/') && !copiesOf(assignment).has(source));
  return mounts.map((mount) => (paths.includes(mount.source) ? { ...mount, isNewDatabase: true } : mount));
}
