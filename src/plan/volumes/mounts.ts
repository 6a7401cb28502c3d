// Finds which copies of volumes an app mounts on its node.
import { mountedVolumes, runOfSlot } from '#model/volumes/mounts.ts';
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
