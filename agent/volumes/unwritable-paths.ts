// Finds the paths of the machine to which no container can write, because Docker has userns-remap.
// Guarantees: changes nothing, and follows no symlink that an app could have created.
import type { Stats } from 'node:fs';
import { lstat, realpath } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { ReadIdRemap } from '#agent/core/engines.ts';
import { type Ceiling, type OpenPath, withHostPath } from '#agent/grants/host-paths.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import type { UnwritablePath } from '#plan/core/unit.ts';
import { type IdRemap, isRemappedUser, letsContainersWrite } from '#plan/volumes/id-remap.ts';
import { runTool } from '#platform/system/exec.ts';
import { isEmpty } from '#platform/system/files.ts';
import { notedTargets } from './low-disks.ts';

const sticky = 0o1000;
const groupMayWrite = 0o020;

/**
 * Returns those of `sources` that are unwritable; undefined if the engine does not respond. Never rejects. `storage`:
 * the directories with the data of all apps, besides the agent's `dataDir`.
 */
export async function findUnwritablePaths(
  sources: readonly string[],
  readIdRemap: ReadIdRemap,
  ceiling: Ceiling,
  dataDir: string,
  storage: readonly string[],
): Promise<UnwritablePath[] | undefined> {
  if (sources.length === 0) return [];
  const engine = await readIdRemap().then(
    (remap) => ({ remap }),
    () => undefined,
  );
  if (!engine) return undefined;
  const { remap } = engine;
  if (!remap) return [];

  const targets = await backupDirectories(dataDir).catch(() => undefined);
  if (!targets) return undefined;
  const protectedDirectories = [dataDir, ...storage, ...targets].map(normalizePath);

  const paths: UnwritablePath[] = [];
  for (const source of sources) {
    // If a path can't be opened, the start of its container says why.
    await withHostPath({ kind: 'write', path: source, field: 'volumes' }, ceiling, async (found) => {
      if (!(await isUnwritable(found, remap))) return;

      const { real: path, stats } = found;
      const hasStorage = protectedDirectories.some((directory) => isWithin(directory, path));
      const keepsOwner = hasStorage || (await isReplaceable(path, remap));
      paths.push({ source, path, owner: { uid: stats.uid, gid: stats.gid }, remap, keepsOwner });
    }).catch(() => undefined);
  }
  return paths;
}

/** Returns the directory targets that this node has written to, without symlinks. */
async function backupDirectories(dataDir: string): Promise<string[]> {
  const directories: string[] = [];
  for (const { path } of await notedTargets(dataDir)) directories.push(await realpath(path).catch(() => path));
  return directories;
}

async function isUnwritable({ held, stats }: OpenPath, remap: IdRemap): Promise<boolean> {
  if ((!stats.isDirectory() && !stats.isFile()) || letsContainersWrite(remap, stats)) return false;
  // The start of a container gives it an empty directory.
  if (stats.isDirectory() && (await isEmpty(held))) return false;

  return !(await isWritable(held, stats, remap)) && (await isRefused(held, remap));
}

/** Checks whether an app could put a symlink on the way to a path. A later `chown` would follow it. */
async function isReplaceable(path: string, remap: IdRemap): Promise<boolean> {
  for (let directory = dirname(path); directory !== '/'; directory = dirname(directory)) {
    const stats = await lstat(directory);
    // With the sticky bit, as in /tmp, only the owner replaces the entries of others.
    const isOpen = stats.mode & sticky ? isRemappedUser(remap, stats.uid) : await isWritable(directory, stats, remap);
    if (isOpen) return true;
  }
  return false;
}

/** Checks whether the owner, the mode or the ACL of a path let a user of the containers write. */
async function isWritable(path: string, stats: Stats, remap: IdRemap): Promise<boolean> {
  // Without this bit, no entry of an ACL allows writing.
  if ((stats.mode & groupMayWrite) === 0) return letsContainersWrite(remap, stats);
  // A machine without this program has no setfacl either.
  const acl = await runTool('getfacl', ['--numeric', path]).catch(() => undefined);
  return letsContainersWrite(remap, stats, acl?.out);
}

/** Asks the kernel whether root of the containers may write: a file server may ignore the owner and the mode. */
async function isRefused(path: string, { gid, uid }: IdRemap): Promise<boolean> {
  const asRootOfContainers = ['setpriv', `--reuid=${uid}`, `--regid=${gid}`, '--clear-groups'];
  // That user may not pass the directories above it, so it gets an open file.
  const withOpenFile = ['-c', 'exec "$@" 3<"$0"', path];
  const { status } = await runTool('sh', [...withOpenFile, ...asRootOfContainers, 'test', '-w', '/proc/self/fd/3']);
  return status !== 0;
}
