// Named volumes of the Docker engine.
// Guarantees: a container gets another program's volume only as an external one. Deletes only volumes that this node's agent has created,
// and none that a container uses, running or not.
import { hostname } from 'node:os';
import type Docker from 'dockerode';
import { PhotonError } from '#model/errors.ts';
import type { EngineVolume, VolumeStore } from '#platform/ports.ts';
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

  async list(names: ReadonlySet<string>): Promise<EngineVolume[]> {
    try {
      const [{ Volumes: volumes }, host] = await Promise.all([this.#docker.listVolumes(), this.#options.host()]);
      return volumes
        .map((volume) => ({
          name: volume.Name,
          isOwn: this.#isOwn(volume),
          ...(host === hostname() && { path: volume.Mountpoint }),
        }))
        .filter(({ isOwn, name }) => isOwn || names.has(name));
    } catch (error) {
      throw engineError(error, 'list the volumes');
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
   * cluster, or missing. Docker creates a missing one with the cluster's label. Returns the directory of the cluster's volume, if that exists.
   */
  async checkUse(name: string, isExternal: boolean): Promise<string | undefined> {
    const found = await this.#docker
      .getVolume(name)
      .inspect()
      .catch((error: unknown) => (statusOf(error) === 404 ? undefined : Promise.reject(engineError(error, `inspect the volume ${name}`))));
    if (isExternal && !found)
      throw new PhotonError('process_failed', `the external volume ${name} does not exist on this node`, {
        next: `Create it there with docker volume create ${name}, or choose its node with placement`,
      });
    if (isExternal || !found) return undefined;
    const isPlain = found.Driver === 'local' && Object.keys(found.Options ?? {}).length === 0;
    if (isPlain && labelsOf(found.Labels).cluster === this.#options.clusterId) return found.Mountpoint;
    throw new PhotonError('process_failed', `the volume ${name} exists on this node, but the cluster did not create it`, {
      next: "Choose another name. To use its data, set external: true for it in run.volumes, which needs an operator's grant",
    });
  }

  #isOwn({ Labels: labels }: Docker.VolumeInspectInfo): boolean {
    const { clusterId, nodeId } = this.#options;
    const { cluster, node } = labelsOf(labels);
    return cluster === clusterId && node === nodeId;
  }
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
