// Finds the file systems that this node depends on, and that are running out of space or inodes.
// Guarantees: what can't be measured is left out.
import { access, constants, stat, statfs } from 'node:fs/promises';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import type { BackupRepository } from '#model/core/generated.ts';
import { etcdPaths, installPaths } from '#model/install/installation.ts';
import type { LowDisk } from '#plan/core/node/snapshot.ts';
import { shortageOf } from '#plan/volumes/disk-space.ts';
import { diskFiles } from '#platform/system/files.ts';

/** The store and the controller, and the places of the configuration, the programs, the journal and temporary files. */
const machinePaths = [
  installPaths.store,
  etcdPaths.data,
  installPaths.controller,
  installPaths.settings,
  installPaths.current,
  '/var/log',
  '/var/tmp',
  '/tmp',
  '/run',
];

/** A node has room for 40 conditions. */
const maxDisks = 8;

/**
 * Returns the almost full disks of the agent, its pools, `paths` and the machine, each once, and then those of the
 * directory targets that the node has written to. Never rejects.
 */
export async function findLowDisks(
  { data_dir: dataDir, pools = {} }: Pick<AgentConfig, 'data_dir' | 'pools'>,
  paths: readonly string[],
): Promise<LowDisk[]> {
  const byDevice = new Map<number, LowDisk>();
  for (const path of [dataDir, ...Object.values(pools), ...paths, ...machinePaths]) {
    const low = await measure(path);
    if (low && !byDevice.has(low.device)) byDevice.set(low.device, { path, resource: low.resource });
  }

  const targets: LowDisk[] = [];
  for (const { path, target } of await notedTargets(dataDir).catch(() => [])) {
    const low = await measure(path);
    if (low) targets.push({ path, resource: low.resource, target });
  }
  return [...byDevice.values().take(maxDisks), ...targets.slice(0, maxDisks)];
}

/** Notes a directory target for `findLowDisks`, as a node learns of targets only by its orders. */
export async function noteTarget(dataDir: string, { storage, target }: BackupRepository): Promise<void> {
  const file = `${pathsOf(dataDir).backupTargets}/${target}`;
  if ((await diskFiles.read(file)) !== storage.location) await diskFiles.write(file, storage.location, 0o600);
}

/** Returns the directory targets that this node has written to. */
export async function notedTargets(dataDir: string): Promise<{ path: string; target: string }[]> {
  const directory = pathsOf(dataDir).backupTargets;
  const names = (await diskFiles.list(directory)).sort();
  return Promise.all(
    names.map(async (target) => ({ target, path: (await diskFiles.read(`${directory}/${target}`)) ?? '' })),
  );
}

/** Returns what the file system of a path is running out of; undefined if it has enough, or if that is unknown. */
async function measure(path: string): Promise<{ device: number; resource: LowDisk['resource'] } | undefined> {
  try {
    const { bavail, bfree, blocks, ffree, files } = await statfs(path);
    const resource = shortageOf({
      space: { used: blocks - bfree, free: bavail },
      inodes: { used: files - ffree, free: ffree },
    });
    // A read-only image of the system has no free space, and needs none.
    if (!resource || (await isReadOnly(path))) return undefined;
    return { device: (await stat(path)).dev, resource };
  } catch {
    return undefined;
  }
}

/** Checks whether the file system of a path is read-only. */
export async function isReadOnly(path: string): Promise<boolean> {
  // The agent's unit may make a directory read-only for the agent alone.
  return (await writeError(path)) === 'EROFS' && (await writeError(`/proc/1/root${path}`)) !== undefined;
}

function writeError(path: string): Promise<string | undefined> {
  return access(path, constants.W_OK).then(
    () => undefined,
    ({ code }: NodeJS.ErrnoException) => code,
  );
}
