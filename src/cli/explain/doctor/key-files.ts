// Finds the key files below a directory, and the directories that contain them.
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isWithin } from '#model/core/path.ts';
import { etcdPaths, installPaths } from '#model/install/installation.ts';
import type { FileFacts } from '#plan/explain/doctor/facts.ts';
import { unlessMissing } from '#platform/system/files.ts';

/**
 * Lists key files and their directories by path; empty if the directory does not exist. `readerGid`: the group that
 * uses the keys.
 */
export async function secretsBelow(directory: string, readerGid?: number): Promise<FileFacts[]> {
  const own = await fileFacts(directory, true, readerGid);
  if (!own) return [];
  const found = [own];
  const entries = await readdir(directory, { withFileTypes: true });
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) found.push(...(await secretsBelow(path, readerGid)));
    else if (entry.name.endsWith('.key') || entry.name === 'key.pem')
      found.push(...[(await fileFacts(path, false, readerGid)) ?? []].flat());
  }
  return found;
}

/** Lists the keys of an installation that are neither the agent's nor the CA's, and the directories that have one. */
export async function readClusterKeys(): Promise<FileFacts[]> {
  const etcdGid = (await unlessMissing(stat(etcdPaths.data), undefined))?.gid;
  const directories = [installPaths.settings, installPaths.store, installPaths.controller];
  const found = (await Promise.all(directories.map((directory) => secretsBelow(directory, etcdGid)))).flat();
  const keys = found.filter(({ directory, path }) => !directory && !isWithin(path, installPaths.ca));
  return found.filter(({ path }) => keys.some((key) => isWithin(key.path, path)));
}

/** Reads the mode and owner of a file; undefined if it no longer exists, as agents replace certificates. */
async function fileFacts(
  path: string,
  directory: boolean,
  readerGid: number | undefined,
): Promise<FileFacts | undefined> {
  try {
    const { gid, mode, uid } = await stat(path);
    return { path, directory, mode: mode & 0o777, uid, ...(gid === readerGid && { isForGroup: true }) };
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw thrown;
  }
}
