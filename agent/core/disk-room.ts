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

async function freeSpaceOf(path: string): Promise<FreeSpace> {
  const { bavail, bsize, ffree, files } = await statfs(path);
  return { bytes: bavail * bsize, inodes: files === 0 ? 1 : ffree / files };
}

/**
 * Calls `work` with a signal that fires if the disk becomes too full, and with the bytes that it may use. Throws
 * `disk_full` then, or before.
 */
export async function withRoom<R>(room: Room, work: (full: AbortSignal, roomBytes: number) => Promise<R>): Promise<R> {
  const { clock, limitBytes = Infinity, path, shrink } = room;
  const full = new AbortController();
  const stop = (problem: string | undefined): void => {
    if (problem !== undefined)
      full.abort(new PhotonError('disk_full', problem, { next: `Free space on the disk of ${path}` }));
  };
  if (diskShortage(await freeSpaceOf(path)) !== undefined) await shrink();
  const first = await freeSpaceOf(path);
  stop(diskShortage(first));
  full.signal.throwIfAborted();
  const running = { firstBytes: first.bytes, limitBytes };
  const watch = repeat(clock, watchEveryMs, 'disk_room', async () =>
    stop(diskShortage(await freeSpaceOf(path), running)),
  );
  try {
    return await work(full.signal, Math.min(limitBytes, first.bytes - reservedSpace.bytes));
  } catch (thrown) {
    throw full.signal.reason ?? thrown;
  } finally {
    watch.cancel();
  }
}
