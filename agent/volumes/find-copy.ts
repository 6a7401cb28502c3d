// Reads the identity of a copy from the disk (ADR 28).
// Guarantees: writes nothing into a volume, and nothing at all for a path of the machine. No identity changes with a
// boot.
import { randomBytes } from 'node:crypto';
import { mkdir, opendir, readFile, rm, stat, statfs, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { FindCopy } from '#agent/core/interfaces.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { PhotonError } from '#model/core/errors.ts';
import { anyCopy, databaseSuffix, type FoundCopy, uncheckedCopy } from '#plan/volumes/copy-ids.ts';
import type { VolumeStore } from '#platform/ports.ts';
import { runTool } from '#platform/system/exec.ts';
import { type OpenPath, withHostPath } from '#agent/grants/host-paths.ts';
import { syncPath } from '#platform/system/files.ts';

/**
 * The file systems that keep the inode and the birth time of a directory. On others, such as FUSE, these may differ
 * after each mount.
 */
const withBirthTimes = Object.values({
  ext4: 0xef53,
  xfs: 0x58465342,
  btrfs: 0x9123683e,
  zfs: 0x2fc12fc1,
  f2fs: 0xf2f52010,
  overlay: 0x794c7630,
});
export const tmpfs = 0x01021994;

const serverFiles = ['PG_VERSION', 'ibdata1', 'aria_log_control', 'WiredTiger'];
const sqliteFiles = ['*.db', '*.sqlite', '*.sqlite3'];

const isAbsent = (error: unknown): boolean => (error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';

/**
 * Returns a function that finds this node's copy of a named volume or a host path, and resolves with its id, or with
 * undefined if there is none. The id `anyCopy` means that it can't be identified. With `identifies`, a named volume
 * without an id gets one.
 */
export function copyFinder(named: VolumeStore | undefined, machineId: string): FindCopy {
  return async (source, identifies) => {
    if (source.startsWith('/'))
      return withHostPath({ kind: 'read', path: source, field: 'volumes' }, undefined, (found) =>
        identifyHostPath(found, machineId, identifies),
      ).catch((error: PhotonError) => {
        if (error.code === 'mount_missing') throw error;
        // The driver explains a path that can't be opened, and may have more rights than the agent.
        return isAbsent(error.cause) ? undefined : { id: anyCopy };
      });
    const id = await named?.identityOf?.(source, identifies);
    if (id === undefined) return undefined;
    const path =
      id === anyCopy ? undefined : (await named?.list(new Set([source])))?.find(({ name }) => name === source)?.path;
    return path === undefined ? { id } : withContent(id, path, identifies);
  };
}

/** Identifies the copy at a host path by its machine, its file system and its creation. */
async function identifyHostPath({ held, stats }: OpenPath, machineId: string, identifies: boolean): Promise<FoundCopy> {
  const { type } = await statfs(held);
  if (type === tmpfs) return { id: uncheckedCopy };
  // Editors replace a file.
  if (!stats.isDirectory()) return { id: anyCopy };
  // A new directory may get the inode of a deleted one, and a mount point the birth time of its source.
  const birth = withBirthTimes.includes(type) ? `${stats.ino} ${stats.birthtimeMs}` : '';
  return withContent(
    `${sha256Hex(machineId).slice(0, 8)}.${sha256Hex(`${type} ${birth}`).slice(0, 12)}`,
    held,
    identifies,
  );
}

/**
 * Adds facts about a directory's content to the id of its copy. With `identifies`, the id gets a suffix if there are
 * database files. Otherwise `hasFiles` says whether there is a visible file that is not empty; true if that is unknown.
 */
async function withContent(id: string, directory: string, identifies: boolean): Promise<FoundCopy> {
  if (identifies)
    return { id: (await hasFileNamed(directory, [...serverFiles, ...sqliteFiles])) ? id + databaseSuffix : id };
  const search = ['-mindepth', '1', '-name', '.*', '-prune', '-o', '-type', 'f', '-size', '+0', '-print', '-quit'];
  return { id, hasFiles: (await hasMatch(directory, search)) ?? true };
}

/**
 * Returns whether a directory has files of PostgreSQL, MariaDB, MySQL or MongoDB near its top; undefined if that is
 * unknown.
 */
export function hasDatabaseFiles(directory: string): Promise<boolean | undefined> {
  return hasFileNamed(directory, serverFiles);
}

function hasFileNamed(directory: string, patterns: readonly string[]): Promise<boolean | undefined> {
  const names = patterns.flatMap((name) => ['-o', '-name', name, '-type', 'f', '-size', '+0', '-print', '-quit']);
  // Windows leaves this file in shared directories, which an app may empty.
  const ignored = ['-name', '.*', '-prune', '-o', '-name', 'Thumbs.db'];
  // PostgreSQL 18 keeps its data two directories below the volume.
  return hasMatch(directory, ['-mindepth', '1', '-maxdepth', '3', ...ignored, ...names]);
}

/** Checks whether `find` prints anything for these arguments; undefined if it fails. */
async function hasMatch(path: string, search: readonly string[]): Promise<boolean | undefined> {
  const found = await runTool('find', ['-H', path, ...search]).catch(() => undefined);
  if (found?.out) return true;
  return found?.status === 0 ? false : undefined;
}

/** Checks whether a directory is empty. Returns false if it can't be read. */
export async function isEmptyDirectory(path: string): Promise<boolean> {
  try {
    for await (const { name } of await opendir(path)) if (name !== 'lost+found') return false;
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns the path of the identity, beside a named volume's directory: no container sees it, and it is deleted and
 * copied with that.
 */
function identityFile(directory: string): string {
  return join(directory, '../photoncloud-copy');
}

/**
 * Reads the id of a named volume's copy from the file beside its directory; with `identifies`, it creates a missing id.
 * Returns undefined if the directory is missing, `new` if it has no id yet, and `anyCopy` if the id can't be read.
 */
export async function identityBeside(directory: string, identifies: boolean): Promise<string | undefined> {
  const failure = await stat(directory).then(
    () => undefined,
    (error: unknown) => error,
  );
  if (failure) return isAbsent(failure) ? undefined : anyCopy;
  try {
    if (identifies) await writeIdentity(identityFile(directory));
    return /^[0-9a-f]{16}$/.exec(await readFile(identityFile(directory), 'utf8'))?.[0] ?? anyCopy;
  } catch (error) {
    return isAbsent(error) && !identifies ? 'new' : anyCopy;
  }
}

/** Creates an identity and syncs it: after a power cut, the disk must have each one that the agent has reported. */
async function writeIdentity(file: string): Promise<void> {
  await writeFile(file, randomBytes(8).toString('hex'), { flag: 'wx' }).catch(() => undefined);
  for (const path of [file, dirname(file)]) await syncPath(path);
}

/** Creates the directory of a named volume if it is missing, without the identity of the previous one. */
export async function replaceIfMissing(
  directory: string,
  create: () => Promise<unknown> = () => mkdir(directory, { recursive: true, mode: 0o755 }),
): Promise<void> {
  if (!(await stat(directory).then(() => false, isAbsent))) return;
  await rm(identityFile(directory), { force: true });
  await create();
}
