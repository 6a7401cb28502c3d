// The directories of the stores. Each may be a mount point, which cannot be renamed or removed, so a store is created
// in its place.
// Guarantees: deletes only what an unfinished run has written. A store counts as complete only once its mark is removed.
import { existsSync } from 'node:fs';
import { chmod, chown, mkdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { installPaths } from '#model/install/installation.ts';
import { type AsideReason, isData, type StoreMark, storeMarks } from '#plan/install/files.ts';
import { runProgram } from '#platform/system/exec.ts';
import { diskFiles, makeDirectory, syncPath } from '#platform/system/files.ts';

/** Returns the names of the entries of a directory that are data; none if it is missing. */
export async function dataIn(dir: string): Promise<string[]> {
  return (await diskFiles.list(dir)).filter(isData);
}

/** Deletes the data of a directory. */
export async function clearData(dir: string): Promise<void> {
  for (const name of await dataIn(dir)) await diskFiles.remove(join(dir, name));
}

/**
 * Renames a file or a directory, if it exists. The data of a mount point moves into a directory below it instead.
 * `uninstall --purge` still finds both.
 */
export async function setAside(path: string, reason: AsideReason): Promise<void> {
  if (!existsSync(path)) return;
  const name = `${reason}-${Date.now()}`;
  try {
    await rename(path, `${path}.${name}`);
  } catch (thrown) {
    if (!isMountPointError(thrown)) throw thrown;
    await moveDataBelow(path, name);
  }
}

async function moveDataBelow(dir: string, subdirectory: string): Promise<void> {
  const names = await dataIn(dir);
  if (names.length > 0) await mkdir(join(dir, subdirectory), { mode: 0o700 });
  for (const name of names) await diskFiles.rename(join(dir, name), join(dir, subdirectory, name));
}

/** Renames a file or a directory. Of a mount point, it moves the data. */
export async function moveEntry(from: string, to: string): Promise<void> {
  try {
    await rename(from, to);
  } catch (thrown) {
    if (!isMountPointError(thrown)) throw thrown;
    makeDirectory(to);
    for (const name of await dataIn(from)) await runProgram('mv', [join(from, name), to]);
  }
}

const isMountPointError = (thrown: unknown): boolean => (thrown as NodeJS.ErrnoException).code === 'EBUSY';

/**
 * Deletes these files and directories, in their order. A mount point among them is emptied. Throws if another mount
 * below them has files, which are not ours.
 */
export async function deletePaths(paths: readonly string[]): Promise<void> {
  for (const path of paths)
    await runProgram('rm', ['-rf', '--one-file-system', '--', path]).catch(async (thrown: unknown) => {
      // Empty mount points remain.
      if ((await runProgram('find', [path, '!', '-type', 'd', '-print', '-quit'])) !== '') throw thrown;
    });
}

/** Checks whether a run has begun to create or to restore the embedded store, and has not completed it. */
export function hasMark(mark: StoreMark, dir: string = installPaths.store): boolean {
  return existsSync(join(dir, mark));
}

/** Checks whether the directory of the embedded store has data that no unfinished run has left. */
export async function hasCompleteStore(dir: string = installPaths.store): Promise<boolean> {
  return !isUnfinished(dir) && (await dataIn(dir)).length > 0;
}

function isUnfinished(dir: string): boolean {
  return Object.values(storeMarks).some((mark) => hasMark(mark, dir));
}

/**
 * Lets `fill` write an embedded store into its directory, which has the mark until that has succeeded. It first deletes
 * the files of an unfinished run, and sets any other data aside.
 */
export async function createStore(
  mark: StoreMark,
  fill: () => Promise<unknown>,
  dir: string = installPaths.store,
): Promise<void> {
  if (isUnfinished(dir)) await clearData(dir);
  else if (await hasCompleteStore(dir)) await setAside(dir, 'old');
  makeDirectory(dir);
  // systemd gives the files to the store's user only if the directory has another owner.
  await chown(dir, process.getuid?.() ?? 0, process.getgid?.() ?? 0);
  await chmod(dir, 0o700);
  await diskFiles.write(join(dir, mark), '', 0o600);

  await fill();

  for (const name of Object.values(storeMarks)) await diskFiles.remove(join(dir, name));
  await syncPath(dir);
}
