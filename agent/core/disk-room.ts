// Keeps fetches and builds from filling a disk.
// Guarantees: only the free space of the file system decides, so deleted files that are still open count too.
import { statfs } from 'node:fs/promises';
import { PhotonError } from '#model/core/errors.ts';
import { reservedSpace } from '#plan/images/pushes.ts';
import { diskShortage, type FreeSpace } from '#plan/images/stack-builds.ts';
import type { Clock } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';

interface Room {
  clock: Clock;
  path: string;
  /** What the disk may lose. */
  limitBytes?: number;
  /** Removes caches. */
  shrink: () => Promise<unknown>;
}

const watchEveryMs = 100;

/** Returns the free bytes of a file system, and the free fraction of its inodes. */
async function freeSpaceOf(path: string): Promise<FreeSpace> {
  const { bavail, bsize, ffree, files } = await statfs(path);
  return { bytes: bavail * bsize, inodes: files === 0 ? 1 : ffree / files };
}

/**
 * Calls `work` with a signal that fires if the disk becomes too full, and with the bytes that it may use. If space is
 * short at the start, it removes caches first. Throws `disk_full` if that does not help, or if `work` fails after the
 * signal.
 */
export async function withRoom<R>(room: Room, work: (full: AbortSignal, roomBytes: number) => Promise<R>): Promise<R> {
  const { clock, limitBytes = Infinity, path, shrink } = room;
  const full = new AbortController();
  const abortOnShortage = (problem: string | undefined): void => {
    if (problem !== undefined)
      full.abort(new PhotonError('disk_full', problem, { next: `Free space on the disk of ${path}` }));
  };
  if (diskShortage(await freeSpaceOf(path)) !== undefined) await shrink();
  const freeAtStart = await freeSpaceOf(path);
  abortOnShortage(diskShortage(freeAtStart));
  full.signal.throwIfAborted();
  const running = { firstBytes: freeAtStart.bytes, limitBytes };
  const watch = repeat(clock, watchEveryMs, 'disk_room', async () =>
    abortOnShortage(diskShortage(await freeSpaceOf(path), running)),
  );
  try {
    return await work(full.signal, Math.min(limitBytes, freeAtStart.bytes - reservedSpace.bytes));
  } catch (thrown) {
    throw full.signal.reason ?? thrown;
  } finally {
    watch.cancel();
  }
}
