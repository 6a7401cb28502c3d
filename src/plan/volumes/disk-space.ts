// Decides when a disk counts as full, and how much of it a move, a dump or a restore may fill. Pure.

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

/** Returns the free bytes without the reserve for the apps: a tenth of the disk, at most 1 GiB. */
export function roomForCopies({ bavail, blocks, bsize }: Space): number {
  return Math.max(0, bavail * bsize - Math.min((blocks * bsize) / 10, 1024 ** 3));
}
