// Named volumes of the Docker engine.
// Guarantees: a container gets another program's volume only as an external one. Deletes only volumes that this node's agent has created,
// and none that a container uses, running or not.
import { readFile, rm, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import type Docker from 'dockerode';
import { sha256Hex } from '#model/digest.ts';
import { PhotonError } from '#model/errors.ts';
import { volumePrefixOf } from '#model/slot-volumes.ts';
import type { EngineVolume, UnitSpec, VolumeStore } from '#platform/ports.ts';
import { runTool } from '#platform/system/exec.ts';
import { checkMounted } from '#agent/drivers/host-paths.ts';
import { labelsOf } from './container-spec.ts';
import { engineError, statusOf } from './errors.ts';

export interface DockerVolumesOptions {
  clusterId: string;
  nodeId: string;
  /** Host name of the engine's machine. */
  host: () => Promise<string | undefined>;
}

export class DockerVolumes implements VolumeStore {
  readonly #docker: Docker;
  readonly #options: DockerVolumesOptions;
  /** New volumes that have no mark yet. Docker lists their container before that. */
  readonly #unmarked = new Set<string>();

  constructor(docker: Docker, options: DockerVolumesOptions) {
    this.#docker = docker;
    this.#options = options;
  }

  list(names: ReadonlySet<string>): Promise<EngineVolume[]> {
    return this.#select(({ isOwn, name }) => isOwn || names.has(name));
  }

  async #select(isSelected: (volume: EngineVolume) => boolean): Promise<EngineVolume[]> {
    try {
      const [{ Volumes: volumes }, host] = await Promise.all([this.#docker.listVolumes(), this.#options.host()]);
      return volumes
        .map((volume) => ({
          name: volume.Name,
          isOwn: this.#isOwn(volume),
          ...(host === hostname() && { path: volume.Mountpoint }),
        }))
        .filter(isSelected);
    } catch (error) {
      throw engineError(error, 'list the volumes');
    }
  }

  async withData(isSelected: (name: string) => boolean): Promise<string[]> {
    const written: string[] = [];
    for (const { name, path } of await this.#select((volume) => isSelected(volume.name)))
      if (!this.#unmarked.has(name) && (path === undefined || !(await isUnwritten(path)))) written.push(name);
    return written;
  }

  /** Calls `create`, which creates and fills the missing volumes, and marks those without a name of their own as unwritten. */
  async marking<T>(volumes: UnitSpec['volumes'], create: () => Promise<T>): Promise<T> {
    const names = volumes.map(({ source }) => source).filter((source) => volumePrefixOf(source) !== undefined);
    if (names.length === 0) return create();
    const before = await this.#select(({ name }) => names.includes(name));
    const added = names.filter((name) => !before.some((one) => one.name === name));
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

  async remove(name: string): Promise<boolean> {
    const volume = this.#docker.getVolume(name);
    try {
      if (!this.#isOwn(await volume.inspect())) throw notOwn(name);
      await volume.remove();
      return true;
    } catch (error) {
      if (error instanceof PhotonError) throw error;
      if (statusOf(error) === 404) return false;
      if (statusOf(error) === 409) throw inUse(name, error);
      throw engineError(error, `delete the volume ${name}`);
    }
  }

  /**
   * Throws `process_failed` unless a container may mount this volume: an external one must exist, any other must be a plain volume of this
   * cluster, or missing. Returns the directory of the cluster's volume, if that exists.
   */
  async checkUse(name: string, isExternal: boolean): Promise<string | undefined> {
    const found = await this.#inspect(name);
    if (isExternal && !found)
      throw new PhotonError('process_failed', `the external volume ${name} does not exist on this node`, {
        next: `Create it there with docker volume create ${name}, or choose its node with placement`,
      });
    const { device = '', o: options = '' } = found?.Options ?? {};
    if (isExternal && /\br?bind\b/.test(options) && device.startsWith('/')) await checkMounted({ field: 'volumes', path: device });
    if (isExternal || !found) return undefined;
    if (isPlain(found) && labelsOf(found.Labels).cluster === this.#options.clusterId) return found.Mountpoint;
    throw new PhotonError('process_failed', `the volume ${name} exists on this node, but the cluster did not create it`, {
      next: "Choose another name. To use its data, set external: true for it in run.volumes, which needs an operator's grant",
    });
  }

  /** Whether the volume exists, and this node's agent has created it. */
  async isOwn(name: string): Promise<boolean> {
    const found = await this.#inspect(name);
    return found !== undefined && this.#isOwn(found);
  }

  /** Undefined if the volume is missing, if Docker mounts something there, or if Docker runs on another machine. */
  async directoryOf(name: string): Promise<string | undefined> {
    const found = await this.#inspect(name);
    return found && isPlain(found) && (await this.#options.host()) === hostname() ? found.Mountpoint : undefined;
  }

  #inspect(name: string): Promise<Docker.VolumeInspectInfo | undefined> {
    return this.#docker
      .getVolume(name)
      .inspect()
      .catch((error: unknown) => (statusOf(error) === 404 ? undefined : Promise.reject(engineError(error, `inspect the volume ${name}`))));
  }

  #isOwn({ Labels: labels }: Docker.VolumeInspectInfo): boolean {
    const { clusterId, nodeId } = this.#options;
    const { cluster, node } = labelsOf(labels);
    return cluster === clusterId && node === nodeId;
  }
}

function isPlain({ Driver: driver, Options: options }: Docker.VolumeInspectInfo): boolean {
  return driver === 'local' && Object.keys(options ?? {}).length === 0;
}

/** Beside the volume's directory: no container sees it, and Docker deletes it with the volume. */
function markOf(path: string): string {
  return join(path, '../photoncloud-unwritten');
}

/**
 * Differs after any change of an entry, whatever the clock does; undefined if it can't be read. The directory itself does not count: many
 * entrypoints change its owner.
 */
async function fingerprintOf(path: string): Promise<string | undefined> {
  const found = await runTool('find', [path, '-xdev', '-mindepth', '1', '-printf', '%i %C@ %s %P\\0']).catch(() => undefined);
  return found?.status === 0 ? sha256Hex(found.out) : undefined;
}

async function mark(path: string): Promise<void> {
  const fingerprint = await fingerprintOf(path);
  if (fingerprint !== undefined) await writeFile(markOf(path), fingerprint);
}

async function isUnwritten(path: string): Promise<boolean> {
  const marked = await readFile(markOf(path), 'utf8').catch(() => undefined);
  if (marked === undefined) return false;
  if (marked === (await fingerprintOf(path))) return true;
  // Each later check would read the same directories again.
  await rm(markOf(path), { force: true });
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
