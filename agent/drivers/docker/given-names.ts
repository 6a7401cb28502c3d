// Gives containers the names in `run.container_name`. A container is created under the name of its instance, and
// renamed when it starts.
// Guarantees: takes a name only from a container of the same service, which gets it back if its successor is removed
// first.
import type Docker from 'dockerode';
import { containerName } from '#model/apps/unit-names.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Log } from '#platform/ports.ts';
import { failedTo } from '#agent/drivers/docker/api/errors.ts';
import { givenNameLabel, labelsOf } from './container-spec.ts';

export class GivenNames {
  readonly #docker: Docker;
  readonly #log: Log;
  /** By the id of the container that has taken a name: the container that had it. */
  readonly #previous = new Map<string, { id: string; name: string }>();

  constructor(docker: Docker, log: Log) {
    this.#docker = docker;
    this.#log = log;
  }

  /**
   * Gives a container that is about to start its `container_name`. A container of the same service that has the name is
   * renamed first. Throws `process_failed` if another program or service has the name, and engine_*.
   */
  async give({ Config: { Labels: labels }, Id: id, Name: current }: Docker.ContainerInspectInfo): Promise<void> {
    const name = labels[givenNameLabel];
    if (!name || current === `/${name}`) return;
    const listed = await this.#docker.listContainers({ all: true }).catch(failedTo('list the containers'));
    const holder = listed.find(({ Names: names }) => names.includes(`/${name}`));
    if (holder) {
      const own = labelsOf(labels);
      const other = labelsOf(holder.Labels);
      if (other.cluster === '')
        throw new PhotonError(
          'process_failed',
          `the container name ${name} is in use by a container that is not of the cluster`,
          {
            next: `On its machine, run docker rename ${name} ${name}-old; or change container_name`,
          },
        );
      // Several agents share a daemon only in development.
      if (own.cluster !== other.cluster || own.node !== other.node)
        return this.#log.warn(
          { instance: own.instance, name, holder: other.instance },
          'another node has the name of the container',
        );
      if (own.service !== other.service)
        throw new PhotonError(
          'process_failed',
          `the container name ${name} is in use by the service ${other.service}`,
          {
            next: 'Delete that service, or change container_name',
          },
        );
      await this.#rename(holder.Id, containerName(other.cluster, other.instance));
      this.#previous.set(id, { id: holder.Id, name });
    }
    await this.#rename(id, name);
  }

  /**
   * Returns the name of a removed container to its predecessor, if that still exists, as after a failed update. Never
   * rejects.
   */
  async release(id: string): Promise<void> {
    const previous = this.#previous.get(id);
    this.#previous.delete(id);
    if (previous) await this.#rename(previous.id, previous.name).catch(() => undefined);
  }

  async #rename(id: string, name: string): Promise<void> {
    await this.#docker
      .getContainer(id)
      .rename({ name })
      .catch(failedTo(`rename container ${id.slice(0, 12)} to ${name}`));
  }
}
