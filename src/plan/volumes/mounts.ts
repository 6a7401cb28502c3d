// Finds which copies of volumes an app mounts on its node.
import { dataVolumes, isMachineFile, mountedVolumes, runOfSlot } from '#model/volumes/mounts.ts';
import { isImageVolume } from '#model/volumes/slot-volumes.ts';
import type { Assignment } from '#model/core/generated.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';

type Mounting = Pick<Assignment, 'run' | 'slot'>;

export function mountsOf({ run, slot }: Mounting): string[] {
  return mountedVolumes(runOfSlot(run, slot));
}

/** Checks whether an app mounts a copy, or a path below it. */
export function usesCopy(assignment: Mounting, source: string): boolean {
  if (!source.startsWith('/')) return isImageVolume(source, assignment) || mountsOf(assignment).includes(source);
  return mountsOf(assignment).some((one) => one.startsWith('/') && isWithin(normalizePath(one), normalizePath(source)));
}

/** Checks whether two apps on one node can write to the same copy, or one to a path below that of the other. */
export function writeSameData(first: Mounting, second: Mounting): boolean {
  const prefix = first.run?.image_volumes;
  if (prefix !== undefined && prefix === second.run?.image_volumes && first.slot === second.slot) return true;

  const [a, b] = [withOnlyData(first), withOnlyData(second)];
  return mountsOf(a).some((source) => usesCopy(b, source)) || mountsOf(b).some((source) => usesCopy(a, source));
}

function withOnlyData(app: Mounting): Mounting {
  const volumes = dataVolumes(app.run).filter(({ source }) => !isMachineFile(source));
  return { ...app, run: { ...app.run, volumes } };
}
