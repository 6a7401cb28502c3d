// Notices that a directory target has lost the newest backup that this node has saved in one of its repositories.
// Guarantees: only lists a directory of the target. A directory that can't be read has lost nothing.
import { readdir } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { pathsOf } from '#agent/config/config.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { BackupRepository } from '#model/core/generated.ts';
import { resticLocation } from '#plan/backups/repository.ts';
import { diskFiles, unlessMissing } from '#platform/system/files.ts';

/** The limit of the schema. */
const maxLost = 256;

/** Notes the newest backup of a repository in a directory target, by its short id. */
export async function noteBackup(dataDir: string, repository: BackupRepository, id: string): Promise<void> {
  const location = resticLocation(repository);
  await diskFiles.write(
    `${pathsOf(dataDir).savedBackups}/${sha256Hex(location)}`,
    `${location}/snapshots/${id}`,
    0o600,
  );
}

/** Returns the ids of the noted backups that are missing in their directory, sorted. Never rejects. */
export async function findLostBackups(dataDir: string): Promise<string[]> {
  const directory = pathsOf(dataDir).savedBackups;
  const lost: string[] = [];
  for (const name of await diskFiles.list(directory).catch(() => [])) {
    const id = await lostIdIn(`${directory}/${name}`).catch(() => undefined);
    if (id !== undefined) lost.push(id);
  }
  return lost.sort().slice(0, maxLost);
}

/** Returns the id of the backup in a note, if its directory lacks it. */
async function lostIdIn(noteFile: string): Promise<string | undefined> {
  const path = (await diskFiles.read(noteFile)) ?? '';
  const id = basename(path);
  if (!/^[0-9a-f]{8}$/.test(id)) return undefined;

  const snapshots = await unlessMissing(readdir(dirname(path)), []);
  return snapshots.some((snapshot) => snapshot.startsWith(id)) ? undefined : id;
}
