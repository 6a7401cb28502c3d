// The directories that an order fills: for a dump, for a verification, and for a restore until they take the place of
// the volumes.
// Guarantees: each has the mark `incoming` before it exists, so that it is found after a crash. It is on the disk of
// its volume.
import { mkdir, stat, statfs } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { withHostPath } from '#agent/grants/host-paths.ts';
import type { Copies, OpenCopy } from '#agent/volumes/orders/copies.ts';
import type { Mark, Marks } from '#agent/volumes/orders/marks.ts';
import { bytesText } from '#model/core/bytes.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isScratchName, type OrderVolume } from '#model/volumes/orders.ts';
import { normalizePath } from '#model/core/path.ts';
import { roomForCopies } from '#plan/volumes/disk-space.ts';
import type { Clock, VolumeDirectories } from '#platform/ports.ts';
import { runProgram } from '#platform/system/exec.ts';

const checkSpaceEveryMs = 50;

/** Returns the name of a scratch directory: a named volume, or a directory beside a path of the machine. */
export function scratchOf(orderId: string, source: string, beside = source): string {
  const name = `photoncloud-scratch-${sha256Hex(`${orderId} ${source}`).slice(0, 16)}.slot-0`;
  return source.startsWith('/') ? normalizePath(`${dirname(beside)}/.${name}`) : name;
}

/** Opens a directory of the machine that no service names, without a check against the node's policy. */
export function withDirectory<T>(path: string, use: (found: OpenCopy) => Promise<T>, creates = false): Promise<T> {
  return withHostPath({ kind: 'write', path, field: 'volumes', creates }, undefined, use);
}

export class Scratch {
  readonly #copies: Copies;
  readonly #marks: Marks;
  readonly #named: VolumeDirectories | undefined;

  constructor(copies: Copies, marks: Marks, named: VolumeDirectories | undefined) {
    this.#copies = copies;
    this.#marks = marks;
    this.#named = named;
  }

  /**
   * Creates the scratch directory of an order for a volume, and returns its name. `beside`: the volume whose pool or
   * parent directory it shares.
   */
  async create(orderId: string, volume: OrderVolume, beside = volume): Promise<string> {
    const source = scratchOf(orderId, volume.source, beside.source);
    // This checks the grant.
    await this.#copies.withDirectory(volume, async () => undefined);
    await this.createMarked({ source, state: 'incoming', order: orderId }, { ...beside, service: volume.service });
    return source;
  }

  /** Sets a mark, and creates its directory, or its volume in the pool of `beside`. */
  async createMarked(mark: Mark, beside: OrderVolume): Promise<void> {
    const { source } = mark;
    await this.#marks.set(mark);
    if (source.startsWith('/'))
      await withDirectory(dirname(source), ({ held }) => mkdir(`${held}/${basename(source)}`, 0o755), true);
    else {
      const existing = (await this.#named?.list(new Set([beside.source])))?.find(({ name }) => name === beside.source);
      const { pool } = existing ?? beside;
      await this.#copies.create({ source, service: beside.service, ...(pool && { pool }) });
    }
  }

  /**
   * Calls `use` while a scratch directory is open. `source`: its path, or the name of its volume. Throws if it is
   * missing.
   */
  async with<T>(source: string, use: (copy: OpenCopy) => Promise<T>): Promise<T> {
    if (source.startsWith('/')) return withDirectory(source, use);
    const found = await this.#copies.withDirectory({ source, service: '' }, async (copy) => [await use(copy)] as const);
    if (found) return found[0];
    throw new PhotonError('process_failed', `another program has deleted the volume ${source}`);
  }

  /** Removes the scratch directories of the selected orders, and their marks. */
  async remove(isSelected: (orderId: string) => boolean): Promise<void> {
    for (const { order, source } of this.#marks.list()) {
      if (!isScratchName(source) || !isSelected(order)) continue;
      if (source.startsWith('/')) {
        const remove = ({ held }: OpenCopy) =>
          runProgram('rm', ['-rf', '--one-file-system', `${held}/${basename(source)}`]);
        await withDirectory(dirname(source), remove, true);
        await this.#marks.remove(source);
      } else await this.#copies.remove(source);
    }
  }
}

/** Returns the free bytes of each disk of these directories, without a reserve for the apps. */
async function roomOf(directories: readonly string[]): Promise<number[]> {
  const disks = new Map<number, number>();
  for (const directory of directories) {
    const [{ dev }, space] = await Promise.all([stat(directory), statfs(directory)]);
    disks.set(dev, roomForCopies(space));
  }
  return [...disks.values()];
}

const freeSpace = { next: 'Free some space on its disk' };

/** Throws `disk_full` unless the disks of these directories together have room, and keep some for the apps. */
export async function requireSpace(directories: readonly string[], bytes: number, what: string): Promise<void> {
  const free = (await roomOf(directories)).reduce((sum, bytes) => sum + bytes, 0);
  if (free < bytes)
    throw new PhotonError(
      'disk_full',
      `${what} needs ${bytesText(bytes)} more, and the node has room for ${bytesText(free)}`,
      freeSpace,
    );
}

/**
 * Runs work of unknown size. Aborts it, and throws `disk_full`, once a disk of these directories has only the reserve
 * for the apps.
 */
export async function whileSpaceLasts<T>(
  { clock, directories, what }: { clock: Clock; directories: readonly string[]; what: string },
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const full = new AbortController();
  const ended = new AbortController();
  const watch = async (): Promise<void> => {
    while (!(await roomOf(directories)).includes(0)) await clock.sleep(checkSpaceEveryMs, ended.signal);
    throw new PhotonError(
      'disk_full',
      `${what} was stopped, because it would have filled the disk of the node`,
      freeSpace,
    );
  };
  const watching = watch().catch((thrown: unknown) => ended.signal.aborted || full.abort(thrown));
  try {
    return await work(full.signal);
  } catch (thrown) {
    throw full.signal.aborted ? full.signal.reason : thrown;
  } finally {
    ended.abort();
    await watching;
  }
}
