// Named volumes of the Docker engine.
// Guarantees: a container gets another program's volume only as an external one. Deletes only volumes that this node's
// agent has created, and none that a container uses, running or not. A volume in a pool is one that Docker binds to its
// directory there.
import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import type Docker from 'dockerode';
import { sha256Hex } from '#model/core/digest.ts';
import { PhotonError } from '#model/core/errors.ts';
import { volumePrefixOf } from '#model/volumes/slot-volumes.ts';
import type { EngineVolume, UnitSpec, VolumeStore } from '#platform/ports.ts';
import { runTool } from '#platform/system/exec.ts';
import { checkMounted } from '#agent/grants/host-paths.ts';
import { defaultPool, type Pool } from '#plan/volumes/pools.ts';
import { identityBeside, replaceIfMissing } from '#agent/volumes/find-copy.ts';
import { anyCopy } from '#plan/volumes/copy-ids.ts';
import { boundTo, labelsOf, volumeLabelsOf } from './container-spec.ts';
import { engineError, statusOf } from '#agent/drivers/docker/api/errors.ts';
import { isNetworkVolume } from './network-volumes.ts';
import {
  checkPlace,
  checkPool,
  createPlace,
  type Place,
  poolPathOf,
  Pools,
  refuseRootOnlyVolume,
  removePlace,
} from './pools.ts';

const poolLabel = 'photoncloud.pool';

export interface DockerVolumesOptions {
  clusterId: string;
  nodeId: string;
  /** Directories, by the name of their pool. */
  pools?: Readonly<Record<string, string>> | undefined;
  /** A client with a longer time limit, for deletions. */
  forFiles: Docker;
  /** Host name of the engine's machine. */
  host: () => Promise<string | undefined>;
}

export class DockerVolumes implements VolumeStore {
  readonly #docker: Docker;
  readonly #options: DockerVolumesOptions;
  readonly #pools: Pools;
  #engineDirectory: string | undefined;
  /** New volumes that have no mark yet. Docker lists their container before that. */
  readonly #unmarked = new Set<string>();

  constructor(docker: Docker, options: DockerVolumesOptions) {
    this.#docker = docker;
    this.#options = options;
    this.#pools = new Pools(options.pools ?? {}, options.clusterId);
  }

  async pools(): Promise<Pool[]> {
    const ask = async (): Promise<string | undefined> => {
      const { DockerRootDir: root, Name: host } = (await this.#docker.info()) as {
        DockerRootDir?: string;
        Name?: string;
      };
      return root !== undefined && host === hostname() ? join(root, 'volumes') : undefined;
    };
    this.#engineDirectory ??= await ask().catch(() => undefined);
    return this.#pools.measure(this.#engineDirectory);
  }

  /** Creates an empty volume, unless it exists, in whichever pool. Throws `mount_missing` and `process_failed`. */
  async create(name: string, pool = defaultPool): Promise<void> {
    await this.adopt(name);
    if (!(await this.#inspect(name)))
      await this.#register(name, pool === defaultPool ? undefined : await this.#pools.create(name, pool));
  }

  /**
   * Registers a volume with Docker again if its files are still in a pool, as after `docker volume rm` or a new
   * installation. If Docker knows the volume and its directory in the pool is missing, creates that.
   */
  async adopt(name: string): Promise<void> {
    const place = await this.#pools.find(name);
    const found = await this.#inspect(name);
    if (place && !found) await this.#register(name, place);
    const known = found && this.#isOwn(found) ? placeOf(found) : undefined;
    // After the disk of a pool was replaced, a restore or an empty start needs the directory.
    if (known)
      await checkPool(known.pool, poolPathOf(known)).then(() =>
        replaceIfMissing(known.directory, () => createPlace(known)),
      );
  }

  /**
   * Returns the identity of a volume's data, which is stored beside its directory; with `identifies`, a volume without
   * one gets one. Returns undefined if the volume is missing, and `anyCopy` if the agent can't see its files.
   */
  async identityOf(name: string, identifies: boolean): Promise<string | undefined> {
    const found = await this.#inspect(name);
    const place = found ? placeOf(found) : await this.#pools.find(name);
    if (place) return checkPool(place.pool, poolPathOf(place)).then(() => identityBeside(place.directory, identifies));
    if (!found) return undefined;
    const isVisible =
      isPlain(found) && (await this.#options.host()) === hostname() && existsSync(join(found.Mountpoint, '../..'));
    return isVisible ? identityBeside(found.Mountpoint, identifies) : anyCopy;
  }

  async #register(name: string, place: Place | undefined): Promise<void> {
    const { clusterId: cluster, nodeId: node } = this.#options;
    const labels = { ...volumeLabelsOf({ cluster, node }), ...(place && { [poolLabel]: place.pool }) };
    await this.#docker.createVolume({
      Name: name,
      Labels: labels,
      ...(place && { DriverOpts: boundTo(place.directory) }),
    });
  }

  /** Returns the pool of a volume; undefined if the volume is missing, or on Docker's own disk. */
  async poolOf(name: string): Promise<string | undefined> {
    return placeOf(await this.#inspect(name))?.pool;
  }

  list(names: ReadonlySet<string>): Promise<EngineVolume[]> {
    return this.#select(({ isOwn, name }) => isOwn || names.has(name));
  }

  /** Lists the engine's volumes that `isSelected` accepts. They have a path only if the engine is on this machine. */
  async #select(isSelected: (volume: EngineVolume) => boolean): Promise<EngineVolume[]> {
    try {
      const [{ Volumes: volumes }, host] = await Promise.all([this.#docker.listVolumes(), this.#options.host()]);
      return volumes
        .map((volume) => {
          const place = placeOf(volume);
          const path = place?.directory ?? volume.Mountpoint;
          return {
            name: volume.Name,
            isOwn: this.#isOwn(volume),
            ...(host === hostname() && { path }),
            ...(place && { pool: place.pool }),
          };
        })
        .filter(isSelected);
    } catch (error) {
      throw engineError(error, 'list the volumes');
    }
  }

  /**
   * Returns the names of the selected volumes that may have data of an app: all except those that are unchanged since
   * their creation.
   */
  async withData(isSelected: (name: string) => boolean): Promise<string[]> {
    const written: string[] = [];
    for (const { name, path } of await this.#select((volume) => isSelected(volume.name)))
      if (!this.#unmarked.has(name) && (path === undefined || !(await isUnwritten(path)))) written.push(name);
    return written;
  }

  /**
   * Calls `create`, which creates and fills the missing volumes. Each new one that only the image declares then gets a
   * mark with a hash of its entries, by which `withData` can tell that no app has written to it.
   */
  async marking<T>(volumes: UnitSpec['volumes'], create: () => Promise<T>): Promise<T> {
    const names = volumes.map(({ source }) => source).filter((source) => volumePrefixOf(source) !== undefined);
    if (names.length === 0) return create();
    const before = await this.#select(({ name }) => names.includes(name));
    const added = names.filter((name) => !before.some((volume) => volume.name === name));
    for (const name of added) this.#unmarked.add(name);
    try {
      return await create();
    } finally {
      // Without its mark, a volume counts as written.
      for (const { path } of await this.#select(({ name }) => added.includes(name)).catch(() => []))
        if (path !== undefined) await mark(path).catch(() => undefined);
      for (const name of added) this.#unmarked.delete(name);
    }
  }

  /** Deletes one of the cluster's volumes with its data. Returns false if it does not exist; throws if it is in use. */
  async remove(name: string): Promise<boolean> {
    try {
      const found = await this.#docker.getVolume(name).inspect();
      if (!this.#isOwn(found)) throw notOwn(name);
      const place = placeOf(found);
      if (place) await checkPool(place.pool, poolPathOf(place));
      await this.#options.forFiles.getVolume(name).remove();
      if (place) await removePlace(place);
      return true;
    } catch (error) {
      if (statusOf(error) === 404) return false;
      if (statusOf(error) === 409) throw inUse(name, error);
      throw engineError(error, `delete the volume ${name}`);
    }
  }

  /**
   * Throws `process_failed` unless a container may mount this volume: an external one must exist, any other must be a
   * plain volume of this cluster, or missing. Returns the directory of the cluster's volume, if that exists.
   */
  async checkUse(name: string, isExternal: boolean): Promise<string | undefined> {
    const found = await this.#inspect(name);
    // In place of a deleted volume, the engine creates one on its own disk.
    if (isNetworkVolume(name) && (!found || isPlain(found)))
      throw new PhotonError('unit_broken', `the network volume ${name} was deleted`);
    if (isExternal && !found)
      throw new PhotonError('process_failed', `the external volume ${name} does not exist on this node`, {
        next: `Create it there with docker volume create ${name}, or choose its node with placement`,
      });
    const { device = '', o: options = '' } = found?.Options ?? {};
    const place = placeOf(found);
    if (place && labelsOf(found?.Labels).cluster === this.#options.clusterId) return checkPlace(place);
    if (isExternal && /\br?bind\b/.test(options) && device.startsWith('/'))
      await checkMounted({ field: 'volumes', path: device });
    if (isExternal || !found) return undefined;
    if (isPlain(found) && labelsOf(found.Labels).cluster === this.#options.clusterId) return found.Mountpoint;
    throw new PhotonError(
      'process_failed',
      `the volume ${name} exists on this node, but the cluster did not create it`,
      {
        next: "To use its data, set external: true and this name for the volume, which needs an operator's grant. To start empty, rename it in the service",
      },
    );
  }

  /** Throws `process_failed` if one of these mounts is a volume in a pool that only root can use. */
  async refuseRootOnly(mounts: UnitSpec['volumes']): Promise<void> {
    for (const { source } of mounts.filter((mount) => !mount.source.startsWith('/'))) {
      const place = placeOf(await this.#inspect(source));
      if (place) await refuseRootOnlyVolume(source, place);
    }
  }

  /** Checks whether the volume exists, and this node's agent has created it. */
  async isOwn(name: string): Promise<boolean> {
    const found = await this.#inspect(name);
    return found !== undefined && this.#isOwn(found);
  }

  /**
   * Returns a volume's directory; undefined if it is missing, has something else mounted, or Docker is remote. Throws
   * `mount_missing`.
   */
  async directoryOf(name: string): Promise<string | undefined> {
    const found = await this.#inspect(name);
    const place = placeOf(found);
    // A crash while the copy was set aside may have left the volume without the directory of its files.
    if (place) return checkPlace(place, dirname(place.directory));
    return found && isPlain(found) && (await this.#options.host()) === hostname() ? found.Mountpoint : undefined;
  }

  #inspect(name: string): Promise<Docker.VolumeInspectInfo | undefined> {
    return this.#docker
      .getVolume(name)
      .inspect()
      .catch((error: unknown) =>
        statusOf(error) === 404 ? undefined : Promise.reject(engineError(error, `inspect the volume ${name}`)),
      );
  }

  #isOwn({ Labels: labels }: Docker.VolumeInspectInfo): boolean {
    const { clusterId, nodeId } = this.#options;
    const { cluster, node } = labelsOf(labels);
    return cluster === clusterId && node === nodeId;
  }
}

/**
 * Returns a volume's pool and directory from Docker's record, not the configuration: the data stays if a pool gets
 * another path.
 */
function placeOf(volume: Docker.VolumeInspectInfo | undefined): Place | undefined {
  const pool = volume?.Labels?.[poolLabel];
  const directory = volume?.Options?.['device'];
  return pool !== undefined && directory?.endsWith(`/${volume?.Name}/_data`) ? { pool, directory } : undefined;
}

export function isPlain({ Driver: driver, Options: options }: Docker.VolumeInspectInfo): boolean {
  return driver === 'local' && Object.keys(options ?? {}).length === 0;
}

/**
 * Returns the path of a volume's "unwritten" mark, beside its directory: no container sees it, and Docker deletes it
 * with the volume.
 */
function unwrittenMark(path: string): string {
  return join(path, '../photoncloud-unwritten');
}

/**
 * Returns a hash of a directory that differs after any change of an entry, whatever the clock does; undefined if it
 * can't be read. The directory itself does not count: many entrypoints change its owner.
 */
async function fingerprintOf(path: string): Promise<string | undefined> {
  const found = await runTool('find', [path, '-xdev', '-mindepth', '1', '-printf', '%i %C@ %s %P\\0']).catch(
    () => undefined,
  );
  return found?.status === 0 ? sha256Hex(found.out) : undefined;
}

async function mark(path: string): Promise<void> {
  const fingerprint = await fingerprintOf(path);
  if (fingerprint !== undefined) await writeFile(unwrittenMark(path), fingerprint);
}

/** Checks whether a volume's directory is unchanged since it was marked. Deletes the mark if it has changed. */
async function isUnwritten(path: string): Promise<boolean> {
  const marked = await readFile(unwrittenMark(path), 'utf8').catch(() => undefined);
  if (marked === undefined) return false;
  if (marked === (await fingerprintOf(path))) return true;
  // Each later check would read the same directories again.
  await rm(unwrittenMark(path), { force: true });
  return false;
}

export function notOwn(name: string): PhotonError {
  return new PhotonError(
    'policy_refused',
    `the agent did not create the volume ${name}, so only docker volume rm on the machine deletes it`,
  );
}

export function inUse(name: string, cause?: unknown): PhotonError {
  return new PhotonError('conflict', `a container uses the volume ${name}`, { cause });
}
