// Moves restored files into a volume, while a hostile app may change it.
// Guarantees: follows no symlink, opens only directories and regular files, and neither overwrites nor deletes an entry
// of the volume: a replaced one moves out of it. Each file appears whole, with its owner and mode. If the file system can
// exchange two entries, a replaced one is never absent.
import { constants, createReadStream, type Stats } from 'node:fs';
import { link, lstat, mkdir, open, readdir, readlink, rename } from 'node:fs/promises';
import { withRegularFile } from '#agent/grants/host-paths.ts';
import { fileId } from '#agent/volumes/sent-archive.ts';
import { PhotonError } from '#model/core/errors.ts';
import { tryExchange } from '#platform/system/exchange.ts';
import { unlessMissing } from '#platform/system/files.ts';

/** Calls `use` with a path that leads to a directory while it is open. */
export type WithDirectory = <T>(use: (held: string) => Promise<T>) => Promise<T>;

/** The same directory in three trees, which are on one file system. */
export interface Trees {
  restored: string;
  live: string;
  /** Gets the replaced entries. The first call creates it. */
  kept: WithDirectory;
}

/** A name is a buffer, because it need not be UTF-8. */
const entryOf = (directory: string, name: Buffer): Buffer => Buffer.concat([Buffer.from(`${directory}/`), name]);

const statsOf = (path: Buffer): Promise<Stats | undefined> => unlessMissing(lstat(path), undefined);

async function within<T>(directory: string, name: Buffer, use: (held: string) => Promise<T>): Promise<T> {
  await using handle = await open(entryOf(directory, name), constants.O_DIRECTORY | constants.O_NOFOLLOW);
  return await use(`/proc/${process.pid}/fd/${handle.fd}`);
}

/** Checks whether a directory has an entry at the end of these names, and only directories on the way. */
export async function hasEntry(directory: string, [name, ...rest]: readonly Buffer[]): Promise<boolean> {
  if (!name) return true;
  const stats = await statsOf(entryOf(directory, name));
  if (!stats || rest.length === 0) return stats !== undefined;
  return stats.isDirectory() && within(directory, name, (held) => hasEntry(held, rest));
}

/** Checks whether a directory has something other than a directory on the way to the last of these names. */
export async function isWayBlocked(directory: string, [name, ...rest]: readonly Buffer[]): Promise<boolean> {
  if (!name || rest.length === 0) return false;
  const stats = await statsOf(entryOf(directory, name));
  if (!stats) return false;
  return !stats.isDirectory() || within(directory, name, (held) => isWayBlocked(held, rest));
}

/**
 * Moves the restored entry at the end of these names into the live tree, or all entries without a name. A directory is
 * merged with an existing one. Returns whether anything has changed. Throws `conflict` if the way has something other
 * than a directory.
 */
export async function mergeFiles(
  trees: Trees,
  [name, ...rest]: readonly Buffer[],
  signal: AbortSignal,
): Promise<boolean> {
  signal.throwIfAborted();
  if (name) return mergeEntry(trees, name, rest, signal);

  let hasChanged = false;
  for (const entry of await readdir(trees.restored, 'buffer'))
    if (await mergeFiles(trees, [entry], signal)) hasChanged = true;
  return hasChanged;
}

async function mergeEntry(trees: Trees, name: Buffer, rest: readonly Buffer[], signal: AbortSignal): Promise<boolean> {
  const from = entryOf(trees.restored, name);
  const to = entryOf(trees.live, name);
  const saved = await lstat(from);
  const present = await statsOf(to);
  if (saved.isDirectory() && present?.isDirectory())
    return descend(trees, name, (inner) => mergeFiles(inner, rest, signal));

  if (present && rest.length > 0)
    throw new PhotonError('conflict', `${JSON.stringify(String(name))} on the way to it is now a symlink or a file`, {
      next: 'Rename that, or restore that directory itself',
    });
  if (present && (await isSame(from, saved, to, present))) return false;

  if (present) await trees.kept((held) => replace(from, saved, to, entryOf(held, name)));
  else await add(from, saved, to);
  return true;
}

/** Puts a restored entry at a free name. Throws if the app has put data there meanwhile. */
function add(from: Buffer, saved: Stats, to: Buffer): Promise<void> {
  return saved.isDirectory() ? rename(from, to) : link(from, to);
}

/**
 * Puts a restored entry in the place of `to`, which moves to `kept`. A hard link and a rename would lose a file that the
 * app saves between them.
 */
async function replace(from: Buffer, saved: Stats, to: Buffer, kept: Buffer): Promise<void> {
  // The app's entry must never be in the restored tree, which is deleted after a crash.
  await rename(from, kept);
  if (await tryExchange(kept, to)) return;

  await rename(kept, from);
  await rename(to, kept);
  await add(from, saved, to);
}

/** Calls `use` with a subdirectory of the trees. */
function descend<T>(trees: Trees, name: Buffer, use: (inner: Trees) => Promise<T>): Promise<T> {
  let isCreated = false;
  const kept: WithDirectory = (useKept) =>
    trees.kept(async (held) => {
      if (!isCreated) await mkdir(entryOf(held, name));
      isCreated = true;
      return within(held, name, useKept);
    });
  return within(trees.restored, name, (restored) => within(trees.live, name, (live) => use({ restored, live, kept })));
}

/** Checks whether two entries have the same type, mode, owner and content. */
async function isSame(from: Buffer, saved: Stats, to: Buffer, present: Stats): Promise<boolean> {
  if ((['mode', 'uid', 'gid', 'size'] as const).some((key) => saved[key] !== present[key])) return false;
  if (saved.isSymbolicLink()) return (await readlink(from, 'buffer')).equals(await readlink(to, 'buffer'));

  // The app may append to its file without end.
  const idOf = (path: Buffer) =>
    withRegularFile(path, ({ held }) => fileId(createReadStream(held, { end: saved.size })));
  return (await idOf(from)) === (await idOf(to));
}
