// Decides when a disk counts as full or almost full, and how much of it a move, a dump or a restore may fill. Pure.

type Space = Record<'bavail' | 'blocks' | 'bsize' | 'ffree' | 'files', number>;

/** A disk seldom has exactly 0 bytes left: the write that filled it fails, and its file is removed. */
const minFreeBytes = 64 * 1024 * 1024;

/**
 * Checks whether a file system is full, from the kernel's figures. The space that only root can use does not count as
 * free.
 */
export function isFull({ bavail, blocks, bsize, ffree, files }: Space): boolean {
  // Some file systems count no inodes.
  return bavail < Math.min(blocks / 100, minFreeBytes / bsize) || (files > 0 && ffree === 0);
}

/** How much of something is in use, and how much of it is left for users other than root. */
interface Amount {
  used: number;
  free: number;
}

export type DiskAmounts = Record<'space' | 'inodes', Amount>;

const almostFullShare = 0.9;

/** Returns what a file system is running out of, or undefined. Some file systems count no inodes. */
export function shortageOf(amounts: DiskAmounts): keyof DiskAmounts | undefined {
  const isShort = ({ free, used }: Amount): boolean => used > 0 && used >= almostFullShare * (used + free);
  return (['space', 'inodes'] as const).find((resource) => isShort(amounts[resource]));
}

/** Returns the free bytes without the reserve for the apps: a tenth of the disk, at most 1 GiB. */
export function roomForCopies({ bavail, blocks, bsize }: Space): number {
  return Math.max(0, bavail * bsize - Math.min((blocks * bsize) / 10, 1024 ** 3));
}
