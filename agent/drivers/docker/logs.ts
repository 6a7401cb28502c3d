// The output of this node's containers, from the engine's own logs.
// Guarantees: a reader that is slow affects neither the container nor other readers. After a lost connection, and when the container starts
// again, a follower continues after the last line.
import type Docker from 'dockerode';
import type { Clock } from '#platform/ports.ts';
import { containerName } from '#model/unit-names.ts';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { DockerFrames, positionOf, sinceFor } from '#plan/logs/docker-frames.ts';
import { dockerClient } from './client.ts';
import { isAttached, labelsOf } from './container-spec.ts';
import { engineError, statusOf } from './errors.ts';
import { openLogs } from './stream.ts';

export interface DockerLogsOptions {
  /** Default: DOCKER_HOST, or Docker's default socket. */
  socketPath?: string;
  clusterId: string;
  nodeId: string;
  clock: Clock;
}

/** Pause before the engine is asked again whether the container exists, and has new output. */
const againMs = 500;
/** The position of the last line can depend on the lines before it. */
const lastLines = 100;

export class DockerLogs {
  readonly #options: DockerLogsOptions;
  readonly #docker: Docker;

  constructor(options: DockerLogsOptions) {
    this.#options = options;
    this.#docker = dockerClient({ socketPath: options.socketPath });
  }

  /** Undefined if this node has no container of the instance. Ends after the current output, or with `follow` when the container is removed. */
  async read(instanceId: string, query: LogQuery, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined> {
    const container = this.#docker.getContainer(containerName(this.#options.clusterId, instanceId));
    return (await this.#hasLogs(container)) ? this.#items(container, query, signal) : undefined;
  }

  async *#items(container: Docker.Container, query: LogQuery, signal: AbortSignal): AsyncGenerator<LogItem[]> {
    const { follow, sinceMs, tail } = query;
    const start = sinceMs === undefined ? undefined : positionOf(sinceMs);
    let at = tail === 0 ? await this.#lastPosition(container, start, signal) : query.after;
    let atBefore: string | undefined;
    for (let turn = 0; !signal.aborted; turn++) {
      const isFirst = turn === 0;
      // Only once for each position: an exited container is asked twice a second.
      const since = at === undefined ? start : at === atBefore ? at : sinceFor(at);
      const options = { since, follow: !isFirst, ...(isFirst && tail !== undefined && { tail }) };
      atBefore = at;
      for await (const lines of this.#lines(container, options, signal)) {
        // The engine returns the last known lines again.
        const fresh = lines.filter((line) => at === undefined || line.at > at);
        at = fresh.at(-1)?.at ?? at;
        if (fresh.length > 0) yield fresh;
      }
      if (!follow || (!isFirst && !(await this.#hasLogs(container)))) return;
      if (isFirst) yield [{ live: true }];
      else await this.#options.clock.sleep(againMs, signal).catch(() => undefined);
    }
  }

  async #lastPosition(container: Docker.Container, since: string | undefined, signal: AbortSignal): Promise<string | undefined> {
    let at: string | undefined;
    for await (const lines of this.#lines(container, { since, follow: false, tail: lastLines }, signal)) at = lines.at(-1)?.at ?? at;
    return at;
  }

  async *#lines(
    container: Docker.Container,
    { since, ...options }: { since: string | undefined; follow: boolean; tail?: number },
    signal: AbortSignal,
  ): AsyncGenerator<ReturnType<DockerFrames['push']>> {
    const frames = new DockerFrames();
    try {
      const stream = await openLogs(container, { ...options, ...(since !== undefined && { since }), timestamps: true }, signal);
      for await (const chunk of stream) yield frames.push(chunk as Buffer);
    } catch (error) {
      if (signal.aborted || statusOf(error) === 404) return;
      // The connection of a follower may end at any time.
      if (!options.follow) throw engineError(error, `read the output of container ${container.id}`);
    }
  }

  async #hasLogs(container: Docker.Container): Promise<boolean> {
    try {
      const found = await container.inspect();
      const { cluster, node } = labelsOf(found.Config.Labels);
      return cluster === this.#options.clusterId && node === this.#options.nodeId && !isAttached(found);
    } catch (error) {
      if (statusOf(error) === 404) return false;
      throw engineError(error, `inspect container ${container.id}`);
    }
  }
}
