// Gives Docker a name for a file that the agent has opened: a bind mount, in a directory that only root can enter (ADR
// 14).
// Guarantees: Docker finds a pin complete or not at all, also from another mount namespace, and so never mounts an
// empty directory instead of data. Pins exist only while Docker creates or starts a container. Nothing below a pin is
// ever deleted.
import { constants, type Stats } from 'node:fs';
import { chmod, chown, type FileHandle, mkdir, open, readdir, rename, rmdir, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { OpenPath } from '#agent/grants/host-paths.ts';
import { bytesText } from '#model/core/bytes.ts';
import { PhotonError } from '#model/core/errors.ts';
import { runProgram, runTool } from '#platform/system/exec.ts';

/** Not in `data_dir`: an operator who deletes that would delete the data of apps through a pin. */
export const pinsDirectory = '/run/photoncloud-mounts';

/** Without `--no-canonicalize`, `mount` would open a held file again by its name. */
const asGiven = ['--no-mtab', '--no-canonicalize'];
const mountMs = 30_000;
/** What a container may write to its private layers. It counts as its memory. */
const layerBytes = 256 * 1024 * 1024;
/** The copy of a file counts as the agent's memory. */
const maxCopiedBytes = 1024 * 1024;

/** The pins of one container. */
export class Pins {
  readonly #directory: string;
  #isUsed = false;

  /** `name`: unique on this machine. */
  constructor(name: string) {
    this.#directory = join(pinsDirectory, name);
  }

  /** Removes what an agent that ended has left of the pins whose names begin like this. */
  static async removeAll(prefix: string): Promise<void> {
    const names = await readdir(pinsDirectory).catch(() => []);
    for (const name of names) if (name.startsWith(prefix)) await unmount(join(pinsDirectory, name));
  }

  /** Returns where Docker finds a pin after `publish`. */
  pathOf(name: string): string {
    return join(this.#directory, 'ready', name);
  }

  /** Mounts an open file or directory, with the mounts below it. `name` may have slashes. Needs root. */
  async add(name: string, { held, stats }: OpenPath): Promise<void> {
    const place = await this.#placeFor(name);
    await (stats.isDirectory() ? mkdir(place) : writeFile(place, ''));
    await run('mount', '--rbind', held, place);
    const { dev, ino } = await stat(place);
    if (dev !== stats.dev || ino !== stats.ino) throw new Error('mount has mounted another file');
  }

  /**
   * Mounts a directory below a layer in memory that takes all writes, or copies a regular file. It lacks the mounts
   * below the directory. The layer ends with the container. Needs root.
   */
  async addPrivate(name: string, path: string): Promise<void> {
    const place = await this.#placeFor(name);
    // Otherwise a lease of an app would block one of the agent's few threads.
    await using source = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const held = `/proc/${process.pid}/fd/${source.fd}`;
    const stats = await source.stat();
    if (!stats.isDirectory()) {
      if (stats.size > maxCopiedBytes) throw new Error(`the file has more than ${bytesText(maxCopiedBytes)}`);
      const { buffer, bytesRead } = await source.read(Buffer.alloc(stats.size));
      await writeFile(place, buffer.subarray(0, bytesRead));
      return takeOwnerAndMode(place, stats);
    }

    const upper = join(this.#directory, `upper-${name}`);
    const work = join(this.#directory, `work-${name}`);
    for (const directory of [place, upper, work]) await mkdir(directory);
    // The top directory has the owner and the mode of the upper one.
    await takeOwnerAndMode(upper, stats);
    const options = `nodev,nosuid,lowerdir=${held},upperdir=${upper},workdir=${work}`;
    // Without `metacopy`, an entrypoint that runs `chown -R` would copy all data. But the kernel refuses it in a user
    // namespace, as of an unprivileged LXC container, and needs `userxattr` there.
    await mountOverlay(`metacopy=on,${options}`, place).catch(() => mountOverlay(`userxattr,${options}`, place));
  }

  /** Returns the path for a new pin. The first call mounts the tmpfs that holds this container's pins. */
  async #placeFor(name: string): Promise<string> {
    if (!this.#isUsed) {
      this.#isUsed = true;
      await unmount(this.#directory);
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      const options = `mode=700,size=${layerBytes}`;
      await run('mount', '--types', 'tmpfs', '--options', options, 'photoncloud', this.#directory);
    }
    const place = join(this.#directory, 'new', name);
    await mkdir(dirname(place), { recursive: true });
    return place;
  }

  /** Makes all pins visible to Docker at once, by a rename. */
  async publish(): Promise<void> {
    if (this.#isUsed) await rename(join(this.#directory, 'new'), this.pathOf(''));
  }

  /** Unmounts the pins. A running container keeps its own mounts. */
  async remove(): Promise<void> {
    if (this.#isUsed) await unmount(this.#directory);
  }
}

/**
 * Calls `use` with a directory that shows these layers, top first, as overlayfs joins them. `name`: as for `Pins`.
 * Needs root.
 */
export async function withLayers<T>(
  name: string,
  layers: readonly string[],
  use: (root: string) => Promise<T>,
): Promise<T> {
  const root = join(pinsDirectory, name);
  const handles: FileHandle[] = [];
  try {
    for (const layer of layers) handles.push(await open(layer));
    await mkdir(root, { recursive: true, mode: 0o700 });
    // The real paths of many layers are too long for the options of a mount.
    const lower = handles.map(({ fd }) => `/proc/${process.pid}/fd/${fd}`).join(':');
    await mountOverlay(`ro,nodev,noexec,nosuid,lowerdir=${lower}`, root);
    return await use(root);
  } finally {
    await Promise.all(handles.map((handle) => handle.close()));
    await unmount(root, false);
  }
}

/**
 * Checks whether an overlay with this top layer may still exist. One that Docker has unmounted does, while any process
 * keeps a file of it open. With `index=on` the kernel refuses a layer in use, before it refuses the `workdir`. So
 * nothing is mounted. Needs root.
 */
export async function isLayerInUse(upper: string, lower: string): Promise<boolean> {
  const options = `index=on,lowerdir=${lower},upperdir=${upper},workdir=/proc`;
  const { error } = await runTool('mount', [
    '--no-mtab',
    '--types',
    'overlay',
    '--options',
    options,
    'photoncloud',
    lower,
  ]);
  // Only the refusal of the `workdir` shows that the layer is free.
  return !/wrong fs type|same mount|invalid argument/i.test(error);
}

async function takeOwnerAndMode(path: string, { gid, mode, uid }: Stats): Promise<void> {
  await chown(path, uid, gid);
  await chmod(path, mode);
}

async function mountOverlay(options: string, place: string): Promise<void> {
  // Since util-linux 2.39, `mount` prefers system calls that take only 256 bytes for an option.
  const settings = { env: { LIBMOUNT_FORCE_MOUNT2: 'always' }, signal: AbortSignal.timeout(mountMs) };
  await runProgram('mount', [...asGiven, '--types', 'overlay', '--options', options, 'photoncloud', place], settings);
}

/** Unmounts a directory below `pinsDirectory` if it is a mount point, and removes it. */
async function unmount(directory: string, mayHavePins = true): Promise<void> {
  const found = await stat(directory).catch(() => undefined);
  if (!found) return;
  if (found.dev !== (await stat(pinsDirectory)).dev) {
    // Otherwise the kernel would also unmount the machine's own mounts below a pinned directory.
    if (mayHavePins) await run('mount', '--make-rprivate', directory);
    await run('umount', '--lazy', directory);
  }
  // This also ends the copies in other mount namespaces.
  await rmdir(directory);
}

async function run(tool: string, ...args: string[]): Promise<void> {
  const { error, status } = await runTool(tool, [...asGiven, ...args]);
  if (status !== 0) throw new PhotonError('process_failed', error.split('\n')[0] ?? '');
}
