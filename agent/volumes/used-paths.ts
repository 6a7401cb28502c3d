// Remembers the paths of the machine that instances have mounted for writing. No engine lists them, and a restored
// cluster may not know that data has moved there.
import { stat } from 'node:fs/promises';
import { pathsOf } from '#agent/config/config.ts';
import { parseJson } from '#model/core/json.ts';
import { diskFiles } from '#platform/system/files.ts';
import { isEmptyDirectory } from './find-copy.ts';

/** The limit of the schema. */
const maxPaths = 256;

/**
 * Notes the `current` bind mounts, and returns the earlier ones that are directories with files. Never rejects, even if
 * the note can't be read or written.
 */
export async function findPreviousBindMounts(dataDir: string, current: readonly string[]): Promise<string[]> {
  const noted = await notePaths(pathsOf(dataDir).usedPaths, current).catch(() => []);
  const withFiles: string[] = [];
  for (const path of noted) if (!current.includes(path) && (await hasFiles(path))) withFiles.push(path);
  return withFiles.sort();
}

/** Adds paths to the file, which keeps the latest ones, and returns all of them. */
async function notePaths(file: string, paths: readonly string[]): Promise<string[]> {
  const parsed = parseJson((await diskFiles.read(file)) ?? '');
  const noted = Array.isArray(parsed) ? parsed.filter((path) => typeof path === 'string') : [];
  const latest = paths.slice(0, maxPaths);
  if (latest.every((path) => noted.includes(path))) return noted;

  const all = [...new Set([...latest, ...noted])].slice(0, maxPaths);
  await diskFiles.write(file, JSON.stringify(all), 0o600);
  return all;
}

async function hasFiles(path: string): Promise<boolean> {
  const stats = await stat(path).catch(() => undefined);
  return stats?.isDirectory() === true && !(await isEmptyDirectory(path));
}
