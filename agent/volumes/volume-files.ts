// Reads and replaces single files of a volume, while a hostile app may change them.
// Guarantees: follows no symlink, opens only regular files, and writes to no file of the volume. It deletes none: a
// replaced file moves out of the volume, and so keeps what an app still writes to it.
import { randomUUID } from 'node:crypto';
import { constants, createReadStream, type Stats } from 'node:fs';
import { chmod, lchown, link, lstat, open, readdir, readlink, rename, rmdir, stat, unlink } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { withRegularFile } from '#agent/grants/host-paths.ts';
import { directoryId, parentOf } from '#plan/stacks/changed-files.ts';
import { syncPath } from '#platform/system/files.ts';
import { fileId, symlinkId } from './sent-archive.ts';

/** What a volume has at a path. */
export interface FoundEntry {
  /** As in `SentEntry`. */
  id: string;
  stats: Stats;
}

/** A new file, symlink or directory beside the volume. Without `mode`, it gets that of the file that it replaces. */
export interface Staged {
  path: string;
  mode: number | undefined;
}

/** The id of what differs from each sent entry. */
export const otherId = 'other';

/** The errors that mean that the app has something else at a path, or that no file can have it. */
const occupied = ['EEXIST', 'EINVAL', 'ELOOP', 'ENAMETOOLONG', 'ENOENT', 'ENOTDIR', 'ENOTEMPTY'];

function unlessOccupied<T>(work: Promise<T>): Promise<T | undefined> {
  return work.catch((error: NodeJS.ErrnoException) =>
    occupied.includes(error.code ?? '') ? undefined : Promise.reject(error),
  );
}

/** Returns what is at a path. A file of more than `maxBytes` is not read, and so has the id of no sent one. */
async function identify(path: string, maxBytes: number): Promise<FoundEntry> {
  const stats = await lstat(path);
  if (stats.isDirectory()) return { id: directoryId, stats };
  if (stats.isSymbolicLink()) return { id: symlinkId(await readlink(path)), stats };

  const read = () => withRegularFile(path, ({ held }) => fileId(createReadStream(held, { end: maxBytes })));
  return { id: (stats.size <= maxBytes ? await read() : undefined) ?? otherId, stats };
}

export class VolumeFiles {
  readonly #directory: string;
  readonly #replaced: string;

  /** `replaced`: a directory on the same file system, which no app sees. */
  constructor(directory: string, replaced: string) {
    this.#directory = directory;
    this.#replaced = replaced;
  }

  /** Returns what is at a relative path; undefined if it is missing, or if one of its directories is none. */
  find(path: string, maxBytes: number): Promise<FoundEntry | undefined> {
    return this.#inParent(path, (parent) => identify(join(parent, basename(path)), maxBytes));
  }

  /**
   * Replaces `found` with `staged`, which gets its owner, or else that of its directory. Without `staged`, it only
   * removes. Returns false if the app has changed the path meanwhile, or has files in such a directory.
   */
  async replace(path: string, found: FoundEntry | undefined, staged?: Staged): Promise<boolean> {
    const isDone = await this.#inParent(path, async (parent) => {
      const place = join(parent, basename(path));
      const moveIn = staged && (await prepare(staged, found?.stats, await stat(parent)));

      if (found && (await identify(place, found.stats.size)).id !== found.id) return false;
      if (found?.id === directoryId) await rmdir(place);
      else if (found) await rename(place, join(this.#replaced, `${found.stats.size}.${found.id}.${randomUUID()}`));

      await moveIn?.(place);
      await syncPath(parent);
      return true;
    });
    return isDone === true;
  }

  /** Deletes the files that `replace` has moved out of the volume, unless an app has written to them since. */
  async deleteReplaced(): Promise<void> {
    for (const name of await readdir(this.#replaced)) {
      const [size, id] = name.split('.');
      const path = join(this.#replaced, name);
      if ((await identify(path, Number(size))).id === id) await unlink(path);
    }
  }

  /** Calls `use` with a path below /proc that leads to the open directory of an entry. */
  #inParent<T>(path: string, use: (parent: string) => Promise<T>): Promise<T | undefined> {
    const descend = async (directory: string, [name, ...rest]: string[]): Promise<T> => {
      await using handle = await open(directory, constants.O_DIRECTORY | constants.O_NOFOLLOW);
      const held = `/proc/${process.pid}/fd/${handle.fd}`;
      return await (name ? descend(`${held}/${name}`, rest) : use(held));
    };
    return unlessOccupied(descend(this.#directory, parentOf(path).split('/')));
  }
}

/** Gives a staged entry its owner and mode, and returns a function that moves it to a free place. */
async function prepare({ mode, path }: Staged, previous: Stats | undefined, parent: Stats) {
  // Many entrypoints give the volume to the app's user.
  const { gid, uid } = previous ?? parent;
  await lchown(path, uid, gid);

  const stats = await lstat(path);
  if (!stats.isSymbolicLink()) await chmod(path, (mode ?? previous?.mode ?? stats.mode) & 0o777);
  return (place: string): Promise<void> => (stats.isDirectory() ? rename(path, place) : link(path, place));
}
