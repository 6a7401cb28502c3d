// Stops the containers of Docker Compose that a stack replaces, and starts them again.
// Guarantees: removes nothing, and changes only containers of Docker Compose. A container has no restart policy from
// before its stop until its service has no container here: otherwise Docker would start one with `restart: always`
// after a reboot.
import type Docker from 'dockerode';
import type { OldContainers } from '#agent/core/driver.ts';
import { failedTo } from '#agent/drivers/docker/api/errors.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { type OldContainer, stagesOf, takenOverSuffix } from '#model/stacks/takeover.ts';
import type { NodePorts } from '#platform/ports.ts';
import { dockerClient, type EngineSocket } from './client.ts';
import { labelsOf } from './container-spec.ts';
import { placeInCompose, restartOf } from './foreign-data.ts';
import type { SecondWriters } from './second-writers.ts';

type Options = Pick<NodePorts, 'clock' | 'clusterId' | 'nodeId'> & EngineSocket & { secondWriters?: SecondWriters };

const againMs = 250;
/** How long a container waits for the health of those that it depends on. */
const healthMs = 120_000;
/** A container that can't run usually exits within this time. */
const settleMs = 2000;

export class DockerOldContainers implements OldContainers {
  readonly #options: Options;
  readonly #docker: Docker;
  /** Without a timeout: a container has its own time to stop. */
  readonly #patient: Docker;

  constructor(options: Options) {
    this.#options = options;
    this.#docker = dockerClient({ ...options, timeout: 120_000 });
    this.#patient = dockerClient(options);
  }

  /**
   * Stops the containers of Compose for a takeover, in reverse order of their stages. It first renames them and turns
   * off their restarts.
   */
  async stop(containers: readonly OldContainer[], signal: AbortSignal): Promise<void> {
    const listed = await this.#list();
    const replaced = containers.flatMap((container) => {
      const { project, service } = requireOfCompose(container, listed);
      return container.service === undefined ? [] : { project, service, successor: container.service };
    });
    await this.#options.secondWriters?.noteTakeover(containers, replaced);
    for (const container of containers)
      await this.#setRestartAndName(container, 'no', container.name + takenOverSuffix);
    for (const stage of stagesOf(containers).reverse())
      await Promise.all(
        stage.map(async (container) => {
          if (!(await this.#inspect(container)).State.Running) return;
          const stopped = this.#patient.getContainer(container.id).stop({ abortSignal: signal });
          // It may have exited meanwhile.
          await stopped.catch(
            async (error: unknown) =>
              (await this.#inspect(container)).State.Running && failedTo(`stop container ${container.name}`)(error),
          );
        }),
      );
  }

  /**
   * Hands a project back to Docker Compose: waits until the containers that replaced it are gone, then starts its
   * containers stage by stage. Throws at the end if some have failed to start or have exited.
   */
  async start(containers: readonly OldContainer[], signal: AbortSignal): Promise<void> {
    const { clock, clusterId, nodeId } = this.#options;
    const isSuccessor = ({ Labels }: Docker.ContainerInfo): boolean => {
      const { cluster, node, service } = labelsOf(Labels);
      return cluster === clusterId && node === nodeId && containers.some((container) => container.service === service);
    };
    // The controller deletes the records of instances on a lost node, which still runs them when it returns.
    while ((await this.#list()).some(isSuccessor)) await clock.sleep(againMs, signal);
    await this.#options.secondWriters?.noteTakeover(containers, []);
    const problems = new Map<OldContainer, string>();
    const attempt = (container: OldContainer, step: () => Promise<void>): Promise<unknown> =>
      step().catch((thrown: unknown) => {
        const { code, message } = asPhotonError(thrown);
        if (signal.aborted || code === 'engine_unreachable') throw thrown;
        problems.set(container, message);
      });
    for (const stage of stagesOf(containers)) {
      const hasDependents = containers.some(
        (other) => other.is_running && stage.every((container) => container.stage < other.stage),
      );
      await Promise.all(
        stage.map((container) => attempt(container, () => this.#restore(container, hasDependents, signal))),
      );
    }
    await clock.sleep(settleMs, signal);
    for (const container of containers.filter((other) => other.is_running && !problems.has(other))) {
      const { ExitCode: code, Restarting: isRestarting, Running: isRunning } = (await this.#inspect(container)).State;
      if (!isRunning || isRestarting) problems.set(container, `container ${container.name} has exited with ${code}`);
    }
    if (problems.size > 0) throw new PhotonError('process_failed', [...problems.values()].join('; '));
  }

  /**
   * Gives a container its name and restart policy back, and starts it if it ran. With `hasDependents`, waits for its health
   * check.
   */
  async #restore(container: OldContainer, hasDependents: boolean, signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const listed = await this.#list();
    // A stopped container may have been pruned, and is not missed.
    if (!container.is_running && !listed.some(({ Id }) => Id === container.id)) return;
    requireOfCompose(container, listed);
    await this.#setRestartAndName(container, container.restart, container.name);
    if (!container.is_running) return;
    if (!(await this.#inspect(container)).State.Running)
      await this.#docker
        .getContainer(container.id)
        .start()
        .catch(failedTo(`start container ${container.name}`));
    const untilMs = clock.monotonic() + (hasDependents ? healthMs : 0);
    while (clock.monotonic() < untilMs && (await this.#inspect(container)).State.Health?.Status === 'starting')
      await clock.sleep(againMs, signal);
  }

  async #setRestartAndName(oldContainer: OldContainer, restart: string, name: string): Promise<void> {
    const found = await this.#inspect(oldContainer);
    const container = this.#docker.getContainer(oldContainer.id);
    const [policy, retries = 0] = restart.split(':');
    if (restartOf(found.HostConfig) !== restart)
      await container
        .update({ RestartPolicy: { Name: policy, MaximumRetryCount: Number(retries) } })
        .catch(failedTo(`change the restart policy of container ${oldContainer.name}`));
    if (found.Name !== `/${name}`) await container.rename({ name }).catch(failedTo(`rename a container to ${name}`));
  }

  #inspect({ id, name }: OldContainer): Promise<Docker.ContainerInspectInfo> {
    return this.#docker
      .getContainer(id)
      .inspect()
      .catch(failedTo(`inspect container ${name}`));
  }

  #list(): Promise<Docker.ContainerInfo[]> {
    return this.#docker.listContainers({ all: true }).catch(failedTo('list the containers'));
  }
}

/** Returns the place of a container in Docker Compose. Throws `not_found` if it has none. */
function requireOfCompose(
  { id, name }: OldContainer,
  listed: readonly Docker.ContainerInfo[],
): { project: string; service: string } {
  const [place] = listed.filter(({ Id }) => Id === id).map(placeInCompose);
  if (place && place.service !== '') return place;
  throw new PhotonError('not_found', `container ${name} of Docker Compose was removed or replaced`);
}
