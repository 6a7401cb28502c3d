// Remembers the paths of the machine that instances have mounted for writing. No engine lists them, and a restored
// cluster may not know that data has moved there.
// Guarantees: looks into a path when its last instance has left, when its disk is mounted, and once an hour.
import { pathsOf } from '#agent/config/config.ts';
import { parseJson } from '#model/core/json.ts';
import { isWithin } from '#model/core/path.ts';
import { mountPointsIn } from '#plan/grants/new-directories.ts';
import type { Clock } from '#platform/ports.ts';
import { runTool } from '#platform/system/exec.ts';
import { diskFiles } from '#platform/system/files.ts';
import { readMounts } from '#platform/system/fstab.ts';

/** The limit of the schema. */
const maxPaths = 256;
/** Each look starts a sleeping disk, or mounts an automount. */
const lookEveryMs = 3_600_000;

/**
 * Returns a function that notes the `current` bind mounts, and returns the earlier ones that are directories with files.
 * It never rejects, even if the note can't be read or written.
 */
export function previousBindMountFinder(
  dataDir: string,
  clock: Pick<Clock, 'monotonic'>,
  readTable = readMounts,
): (current: readonly string[]) => Promise<string[]> {
  const looks = new Map<string, { atMs: number; hasFiles: boolean; mounts: number }>();
  const countMountsAbove = async (path: string): Promise<number> =>
    mountPointsIn(await readTable().catch(() => '')).filter((point) => isWithin(path, point)).length;

  return async (current) => {
    const noted = await notePaths(pathsOf(dataDir).usedPaths, current).catch(() => []);
    const previous = noted.filter((path) => !current.includes(path));
    for (const path of looks.keys()) if (!previous.includes(path)) looks.delete(path);

    for (const path of previous) {
      const last = looks.get(path);
      const isRecent = last !== undefined && clock.monotonic() - last.atMs < lookEveryMs;
      if (isRecent && (last.hasFiles || (await countMountsAbove(path)) <= last.mounts)) continue;

      const found = await hasFiles(path).catch(() => last?.hasFiles === true);
      // After the look, which may have started an automount.
      const mounts = await countMountsAbove(path);
      looks.set(path, { atMs: clock.monotonic(), hasFiles: found, mounts });
    }
    return previous.filter((path) => looks.get(path)?.hasFiles).sort();
  };
}

/** Adds paths to the file, which keeps the latest ones, and returns all of them. */
async function notePaths(file: string, paths: readonly string[]): Promise<string[]> {
  const parsed = parseJson((await diskFiles.read(file)) ?? '');
  const noted = Array.isArray(parsed) ? parsed.filter((path) => typeof path === 'string' && path.startsWith('/')) : [];
  const latest = paths.slice(0, maxPaths);
  if (latest.every((path) => noted.includes(path))) return noted;

  const all = [...new Set([...latest, ...noted])].slice(0, maxPaths);
  await diskFiles.write(file, JSON.stringify(all), 0o600);
  return all;
}

/** Asks another process, which a hung file server can block in place of a thread of the agent. Rejects if it hangs. */
async function hasFiles(path: string): Promise<boolean> {
  const search = ['-mindepth', '1', '-maxdepth', '1', '!', '-name', 'lost+found', '-print', '-quit'];
  return (await runTool('find', ['-H', path, ...search])).out !== '';
}
