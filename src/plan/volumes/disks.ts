// Decides when a disk counts as full. Pure.

/** A disk seldom has exactly 0 bytes left: the write that filled it fails, and its file is removed. */
const leastFreeBytes = 64 * 1024 * 1024;

/** Checks whether a file system is full, from the kernel's figures. The space that only root can use does not count as free. */
export function isFull({
  bavail,
  blocks,
  bsize,
  ffree,
  files,
}: Record<'bavail' | 'blocks' | 'bsize' | 'ffree' | 'files', number>): boolean {
  // Some file systems count no inodes.
  return bavail < Math.min(blocks / 100, leastFreeBytes / bsize) || (files > 0 && ffree === 0);
}
