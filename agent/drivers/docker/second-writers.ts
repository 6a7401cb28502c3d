// Kills the containers that `docker compose up` starts on the data of the services that have replaced them, and
// remembers them for the report.
// Guarantees: kills only containers of a takeover. A failed kill is retried, and delays no other. What it remembers
// survives a restart.
import type Docker from 'dockerode';
import { messageOf, statusOf } from '#agent/drivers/docker/api/errors.ts';
import type { LastKnown } from '#agent/network/firewall/last-known.ts';
import { timestamp } from '#model/core/time.ts';
import type { OldContainer } from '#model/stacks/takeover.ts';
import type { SecondWriter } from '#plan/core/unit.ts';
import { isRevived, recentWriters, type TakenOver } from '#plan/volumes/refuse-start.ts';
import type { NodePorts, Timer } from '#platform/ports.ts';
import { labelsOf } from './container-spec.ts';
import { placeInCompose, writersAmong } from './foreign-data.ts';
import { writtenBy } from './mounts.ts';

export interface SavedWriters {
  takenOver: LastKnown<TakenOver>;
  writers: LastKnown<SecondWriter>;
}

interface Options extends Pick<NodePorts, 'clock' | 'clusterId' | 'log' | 'nodeId'> {
  docker: Docker;
  saved: SavedWriters | undefined;
  /** Whether the event stream is connected. If not, its next connection is the retry. */
  isLive: () => boolean;
  onChange: () => void;
}

const retryMs = 5000;

const isSame = (a: SecondWriter, b: SecondWriter): boolean => a.container === b.container && a.service === b.service;

export class SecondWriters {
  readonly #options: Options;
  #takenOver: readonly TakenOver[] = [];
  #writers: readonly SecondWriter[] = [];
  #loaded: Promise<void> | undefined;
  #saving: Promise<unknown> = Promise.resolve();
  #retry: Timer | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  async list(): Promise<readonly SecondWriter[]> {
    await this.#load();
    return this.#writers;
  }

  /**
   * Records which Compose services the successors of these containers have replaced, in place of earlier entries.
   * `replaced` is empty after the project was handed back to Docker Compose.
   */
  async noteTakeover(
    containers: readonly Pick<OldContainer, 'service'>[],
    replaced: readonly TakenOver[],
  ): Promise<void> {
    await this.#load();
    this.#takenOver = [
      ...this.#takenOver.filter(({ successor }) => !containers.some(({ service }) => service === successor)),
      ...replaced,
    ];
    await this.#save();
  }

  /** Kills the second writers that run now. Never rejects. */
  async killAll(): Promise<void> {
    const { clock, isLive, log } = this.#options;
    const isDone = await this.#killAll().catch((err: unknown) => {
      if (isLive()) log.warn({ err }, 'could not look for second writers; the agent retries');
      return false;
    });
    if (isDone || !isLive()) return;
    this.cancelRetry();
    this.#retry = clock.after(retryMs, () => void this.killAll());
  }

  cancelRetry(): void {
    this.#retry?.cancel();
  }

  /**
   * Kills the containers of Docker Compose that run on the data of the services that have replaced them, and clears the
   * problem of earlier failed kills whose container is no longer found. Returns false if a kill has failed.
   */
  async #killAll(): Promise<boolean> {
    const { docker } = this.#options;
    await this.#load();
    const failed = this.#writers.filter(({ problem }) => problem !== undefined);
    const running = await docker.listContainers();
    const results = await Promise.allSettled(running.map((container) => this.#killBeside(container, running)));
    const found = results.flatMap((result) => {
      if (result.status === 'rejected') throw result.reason;
      return result.value;
    });
    // The operator has stopped it, or its successor. A writer that was found again has a new entry.
    for (const writer of failed.filter((writer) => this.#writers.includes(writer))) {
      const { problem: _problem, ...ended } = writer;
      this.#note(ended);
    }
    await this.#saving;
    return found.every(({ problem }) => problem === undefined);
  }

  /** Kills the replaced containers that run again and write to the data of this container. Returns them. */
  async #killBeside(
    { Id: id, Labels: labels }: Docker.ContainerInfo,
    running: readonly Docker.ContainerInfo[],
  ): Promise<SecondWriter[]> {
    const { clusterId, docker, nodeId } = this.#options;
    const { cluster, node, service } = labelsOf(labels);
    if (cluster !== clusterId || node !== nodeId) return [];
    const revived = running.filter((container) => isRevived(placeInCompose(container), service, this.#takenOver));
    if (revived.length === 0) return [];
    const writers = await writersAmong(revived, writtenBy(await docker.getContainer(id).inspect()));
    return Promise.all(writers.map((writer) => this.#kill(writer, service)));
  }

  /**
   * Kills a container of Docker Compose that runs on the data of a service, and records that. It gets no orderly stop,
   * which would write more.
   */
  async #kill(listed: Docker.ContainerInfo, service: string): Promise<SecondWriter> {
    const { clock, docker, log } = this.#options;
    const writer: SecondWriter = {
      container: placeInCompose(listed).container,
      service,
      seen_at: timestamp(clock.now()),
    };
    try {
      await docker.getContainer(listed.Id).kill();
      log.error(writer, 'killed a container of Docker Compose that was started on the data of a service');
    } catch (error) {
      // With these, it has exited meanwhile.
      if (statusOf(error) !== 404 && statusOf(error) !== 409) {
        writer.problem = messageOf(error);
        log.error(
          writer,
          'could not kill a container of Docker Compose that runs on the data of a service; the agent retries',
        );
      }
    }
    this.#note(writer);
    return writer;
  }

  #note(writer: SecondWriter): void {
    const { clock, onChange } = this.#options;
    this.#writers = recentWriters(
      [...this.#writers.filter((candidate) => !isSame(candidate, writer)), writer],
      clock.now(),
    );
    void this.#save();
    onChange();
  }

  /** Loads the saved takeovers and second writers, once. After a failure, the next call tries again. */
  #load(): Promise<void> {
    const { saved } = this.#options;
    return (this.#loaded ??= Promise.all([saved?.takenOver.after(undefined), saved?.writers.after(undefined)]).then(
      ([takenOver = [], writers = []]) => void ([this.#takenOver, this.#writers] = [takenOver, writers]),
      (error: unknown) => {
        this.#loaded = undefined;
        throw error;
      },
    ));
  }

  /** Saves the containers that were taken over and the second writers, after any earlier save. Never rejects. */
  #save(): Promise<unknown> {
    const { saved } = this.#options;
    return (this.#saving = this.#saving.then(() =>
      Promise.all([saved?.takenOver.after(this.#takenOver), saved?.writers.after(this.#writers)]),
    ));
  }
}
