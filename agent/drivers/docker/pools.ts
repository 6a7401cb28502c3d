// The directories of volumes in the pools of this machine: `POOL/photoncloud/CLUSTER/VOLUME/_data`.
// Guarantees: creates, finds and deletes nothing in a pool whose mount is missing. Follows no link that an app may have
// made.
import { existsSync } from 'node:fs';
import { chmod, realpath, rename, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { checkMounted, withHostPath } from '#agent/grants/host-paths.ts';
import { isEmptyDirectory } from '#agent/volumes/find-copy.ts';
import { PhotonError } from '#model/core/errors.ts';
import { isOnUnion } from '#plan/grants/new-directories.ts';
import { defaultPool, type Pool } from '#plan/volumes/pools.ts';
import type { UnitSpec } from '#platform/ports.ts';
import { runProgram, runTool } from '#platform/system/exec.ts';
import { missingBranchOf, readMounts, resolved } from '#platform/system/fstab.ts';

/** The directory of a volume, and its pool. */
export interface Place {
  pool: string;
  directory: string;
}

const field = 'volumes';

export class Pools {
  readonly #paths: ReadonlyMap<string, string>;
  readonly #clusterId: string;

  /** `paths`: by the name of the pool. */
  constructor(paths: Readonly<Record<string, string>>, clusterId: string) {
    this.#paths = new Map(Object.entries(paths));
    this.#clusterId = clusterId;
  }

  /**
   * Measures all pools. `engineDirectory`: of the default pool; undefined if it is on another machine. Never rejects.
   */
  async measure(engineDirectory: string | undefined): Promise<Pool[]> {
    const own = engineDirectory === undefined ? [] : await spaceOf(defaultPool, engineDirectory).catch(() => []);
    const others = [...this.#paths].map(([name, path]) =>
      checkPool(name, path)
        .then(() => spaceOf(name, path))
        .catch(() => ({ name })),
    );
    return [own, ...(await Promise.all(others))].flat();
  }

  /** Returns the pool and directory of a volume, if any mounted pool has it. */
  async find(volume: string): Promise<Place | undefined> {
    for (const pool of this.#paths.keys()) {
      const place = this.#placeOf(volume, pool);
      if (await checkPlace(place).then(Boolean, () => false)) return place;
    }
    return undefined;
  }

  /** Creates the directory of a volume in a pool. Throws `mount_missing` and `process_failed`. */
  async create(volume: string, pool: string): Promise<Place> {
    const place = this.#placeOf(volume, pool);
    await createPlace(place);
    return place;
  }

  #placeOf(volume: string, pool: string): Place {
    const path = this.#paths.get(pool);
    if (path !== undefined) return { pool, directory: join(path, 'photoncloud', this.#clusterId, volume, '_data') };
    throw new PhotonError('process_failed', `could not create the volume ${volume}: this node has no pool ${pool}`, {
      next: "Add it to [pools] in the agent's configuration, or correct the pool of the volume",
    });
  }
}

/** Creates the directory of a volume. Throws `mount_missing`. */
export async function createPlace(place: Place): Promise<void> {
  await checkPool(place.pool, poolPathOf(place));
  // The users of the machine must reach neither the data nor setuid files of apps.
  await inDirectory(join(place.directory, '../..'), true, (held) => chmod(held, 0o700));
  await inDirectory(place.directory, true, () => Promise.resolve());
}

/**
 * Returns the directory of a volume in a pool. Throws `mount_missing` if the pool is not mounted, or the path `needed`
 * is missing.
 */
export async function checkPlace(place: Place, needed = place.directory): Promise<string> {
  await checkPool(place.pool, poolPathOf(place));
  return inDirectory(needed, false, () => Promise.resolve(place.directory)).catch((error: PhotonError) => {
    if ((error.cause as NodeJS.ErrnoException | undefined)?.code !== 'ENOENT') throw error;
    throw new PhotonError(
      'mount_missing',
      `${field}: the pool ${place.pool} lacks the data of a volume: ${place.directory} is missing`,
      {
        next: 'Mount the disk that has it. If the data is lost, restore a backup, or delete the volume',
      },
    );
  });
}

/** Deletes the directory with its data. No container may use it. */
export async function removePlace({ directory }: Place): Promise<void> {
  const own = dirname(directory);
  const deleted = `${directory}.deleted`;
  // After a crash, the rest of the files must not count as the volume.
  await rename(directory, deleted).catch(() => undefined);
  await inDirectory(dirname(own), true, (held) =>
    runProgram('rm', ['-rf', '--one-file-system', '--', held + own.slice(dirname(own).length)]),
  );
}

export function poolPathOf({ directory }: Place): string {
  return join(directory, '../../../..');
}

/** Throws `mount_missing` unless the pool is mounted. */
export async function checkPool(pool: string, path: string): Promise<void> {
  await checkMounted({ field, path });
  const branch = await missingBranchOf(path);
  const [found, root] = await Promise.all([stat(path).catch(() => undefined), stat('/')]);
  // A disk that a user unlocks and mounts may be in no table.
  if (branch === undefined && found?.isDirectory() && found.dev !== root.dev) return;
  throw new PhotonError('mount_missing', `${field}: the pool ${pool} needs ${branch ?? path}, which is not mounted`, {
    next: 'Mount it on the node. The agent then starts the app',
    facts: { path: branch ?? path },
  });
}

/** Throws `process_failed` if a database server would create its data in a bind mount that leads to a union. */
export async function refuseDatabaseOnUnion({ volumes }: UnitSpec): Promise<void> {
  for (const { source } of volumes.filter(({ isNewDatabase }) => isNewDatabase)) {
    const real = await resolved(source);
    if (!isOnUnion(real, await readMounts())) continue;
    if (existsSync(real) && !(await isEmptyDirectory(real))) continue;
    throw new PhotonError('process_failed', `${field}: ${source} is on a mergerfs union, which takes no database`, {
      next: 'Keep the database on one disk: use a volume or a path outside of the pool',
    });
  }
}

/**
 * Throws `process_failed` if only root can use a volume. mergerfs 2.40 opens each file as its caller, and no other user
 * may pass the directory of the cluster. The unit of `node pool` lets it keep its capabilities.
 */
export async function refuseRootOnlyVolume(volume: string, { directory, pool }: Place): Promise<void> {
  if (!isOnUnion(await resolved(directory), await readMounts())) return;
  if (!(await inDirectory(dirname(directory), false, isHiddenFromUsers))) return;
  throw new PhotonError(
    'process_failed',
    `${field}: the app is not root on this machine, and only root can use the volume ${volume} in the mergerfs union of the pool ${pool}`,
    { next: 'Give the app a bind mount in that union instead, or a new volume in a pool of node pool create' },
  );
}

/** Checks whether a user in a directory cannot list its entries, although its mode allows that. */
async function isHiddenFromUsers(directory: string): Promise<boolean> {
  const { mode } = await stat(directory);
  if ((mode & 0o005) !== 0o005) return false;

  const asNobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'];
  const { error, out, status } = await runTool('env', ['-C', directory, ...asNobody, 'ls']);
  // Depending on its disks and its cache, mergerfs responds with an empty list, ENOENT or EACCES.
  return status === 0 ? out === '' : error.startsWith('ls:');
}

function inDirectory<T>(path: string, creates: boolean, use: (held: string) => Promise<T>): Promise<T> {
  return withHostPath({ kind: 'write', path, field, creates }, undefined, ({ held }) => use(held));
}

async function spaceOf(name: string, path: string): Promise<Pool> {
  const { bavail, blocks, bsize } = await statfs(path);
  const isUnion = isOnUnion(await realpath(path), await readMounts());
  return { name, size_bytes: blocks * bsize, free_bytes: bavail * bsize, ...(isUnion && { is_union: true }) };
}
