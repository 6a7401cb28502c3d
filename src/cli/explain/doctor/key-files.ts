// Finds the key files below a directory, and the directories that contain them.
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { FileFacts } from '#plan/explain/doctor/facts.ts';

/**
 * Lists key files and their directories by path; empty if the directory does not exist. `sidecarGid`: group of the
 * sidecars.
 */
export async function secretsBelow(directory: string, sidecarGid?: number): Promise<FileFacts[]> {
  const own = await fileFacts(directory, true, sidecarGid);
  if (!own) return [];
  const found = [own];
  const entries = await readdir(directory, { withFileTypes: true });
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) found.push(...(await secretsBelow(path, sidecarGid)));
    else if (entry.name.endsWith('.key') || entry.name === 'key.pem')
      found.push(...[(await fileFacts(path, false, sidecarGid)) ?? []].flat());
  }
  return found;
}

/** Reads the mode and owner of a file; undefined if it no longer exists, as agents replace certificates. */
async function fileFacts(
  path: string,
  directory: boolean,
  sidecarGid: number | undefined,
): Promise<FileFacts | undefined> {
  try {
    const { gid, mode, uid } = await stat(path);
    return { path, directory, mode: mode & 0o777, uid, ...(gid === sidecarGid && { isForSidecars: true }) };
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw thrown;
  }
}
