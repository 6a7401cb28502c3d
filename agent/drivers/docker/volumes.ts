// Named volumes of the Docker engine.
// Guarantees: a container gets another program's volume only as an external one. Deletes only volumes that this node's agent has created,
// and none that a container uses, running or not.
import { rm, stat, writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import type Docker from 'dockerode';
import { PhotonError } from '#model/errors.ts';
import type { EngineVolume, UnitSpec, VolumeStore } from '#platform/ports.ts';
import { runTool } from '#platform/system/exec.ts';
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
      if (path === undefined || !(await isUnwritten(path))) written.push(name);
    return written;
  }

  /** Calls `create`, and marks the volumes that it has created as unwritten. They get the image's files meanwhile. */
  async marking<T>(volumes: UnitSpec['volumes'], create: () => Promise<T>): Promise<T> {
    if (volumes.length === 0) return create();
    const existing = (): Promise<EngineVolume[]> => this.#select(({ name }) => volumes.some(({ source }) => source === name));
    const before = (await existing()).map(({ name }) => name);
    const result = await create();
    // Without its mark, a volume counts as written.
    for (const { name, path } of await existing().catch(() => []))
      if (path !== undefined && !before.includes(name)) await writeFile(markOf(path), '').catch(() => undefined);
    return result;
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

/** The directory itself does not count: many entrypoints change its owner. */
async function isUnwritten(path: string): Promise<boolean> {
  const mark = markOf(path);
  if (!(await stat(mark).catch(() => undefined))) return false;
  const found = await runTool('find', [path, '-xdev', '-mindepth', '1', '-cnewer', mark, '-printf', 'x', '-quit']).catch(() => undefined);
  if (found?.status === 0 && found.out === '') return true;
  // Each later check would read the same directories again.
  await rm(mark, { force: true });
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
