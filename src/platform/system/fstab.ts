// Finds disks of /etc/fstab that are not mounted.
import { readFile, realpath } from 'node:fs/promises';
import { mountPointsIn, unmountedAbove } from '#plan/access/new-directories.ts';

/** The mount point of such a disk that has one of these paths. Throws if a table can't be read. */
export async function unmountedDiskOf(paths: readonly string[], table = '/etc/fstab'): Promise<string | undefined> {
  const listed = await readFile(table, 'utf8').catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? '' : Promise.reject(error),
  );
  const expected = await Promise.all(mountPointsIn(listed).map((point) => realpath(point).catch(() => point)));
  return unmountedAbove(paths, expected, mountPointsIn(await readFile('/proc/self/mounts', 'utf8')));
}
