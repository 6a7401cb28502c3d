// The output of this node's containers, from the engine's own logs.
// Guarantees: a reader that is slow affects neither the container nor other readers. After a lost connection, and when
// the container starts again, a follower continues after the last line. If the engine stops at a damaged part of its
// file, the reader gets a mark and the rest.
import type Docker from 'dockerode';
import type { NodePorts } from '#platform/ports.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { LogItem, LogQuery } from '#api/agent-protocol.ts';
import { DockerFrames, positionOf, sinceFor } from '#plan/logs/docker-frames.ts';
import { dockerClient, type EngineSocket } from './client.ts';
import { isAttached, labelNames } from './container-spec.ts';
import { engineError, failedTo, statusOf } from '#agent/drivers/docker/api/errors.ts';
import { openLogs } from './stream.ts';

export type DockerLogsOptions = Pick<NodePorts, 'clock' | 'clusterId' | 'nodeId'> & EngineSocket;

/** Pause before the engine is asked again whether the container exists, and has new output. */
const againMs = 500;
/** The position of the last line can depend on the lines before it. */
const lastLines = 100;
/** More than the files of a container have. */
const maxLines = 2 ** 24;
/** The engine responds with 409 during a removal, and after one that failed. */
const removedStatuses = new Set([404, 409]);

const removed = ({ id }: Docker.Container): PhotonError =>
  new PhotonError('not_found', `could not read the output of container ${id}: it is removed, or being removed`);

export class DockerLogs {
  readonly #options: DockerLogsOptions;
  readonly #docker: Docker;

  constructor(options: DockerLogsOptions) {
    this.#options = options;
    this.#docker = dockerClient(options);
  }

  /**
   * Returns the output of an instance; undefined if this node has no container of the instance. Without `follow`, the
   * output ends after the current lines. It throws `not_found` if the removal of the container interrupts it.
   */
  async read(instanceId: string, query: LogQuery, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined> {
    const { clusterId, nodeId } = this.#options;
    const label = [
      `${labelNames.cluster}=${clusterId}`,
      `${labelNames.node}=${nodeId}`,
      `${labelNames.instance}=${instanceId}`,
    ];
    const [found] = await this.#docker
      .listContainers({ all: true, filters: { label } })
      .catch(failedTo('list the containers'));
    const container = found && this.#docker.getContainer(found.Id);
    return container && (await this.#hasLogs(container)) ? this.#items(container, query, signal) : undefined;
  }

  /**
   * Yields the output of a container in batches. The first round reads what exists. With `follow`, it then marks the
   * output as live, and each further round follows it. `dropped` marks lines that are lost.
   */
  async *#items(container: Docker.Container, query: LogQuery, signal: AbortSignal): AsyncGenerator<LogItem[]> {
    const { follow, sinceMs, tail } = query;
    const start = sinceMs === undefined ? undefined : positionOf(sinceMs);
    /** The position of the last line that the caller has. */
    let position = tail === 0 ? await this.#endOf(container, start, signal) : query.after;
    let previousPosition: string | undefined;
    /** If the file is damaged: how many lines at its end the engine can read. */
    let readableTail: number | undefined;

    for (let isFirst = true; !signal.aborted;) {
      const last = await this.#lastPosition(container, start, 1, signal);
      if (readableTail !== undefined && last !== undefined)
        readableTail = await this.#readableLines(container, last, readableTail, signal);

      // Only once for each position: an exited container is asked twice a second.
      const since = position === undefined ? start : position === previousPosition ? position : sinceFor(position);
      const count = readableTail ?? (isFirst ? tail : undefined);
      previousPosition = position;

      let hasLines = false;
      for await (const lines of this.#lines(
        container,
        { since, follow: !isFirst, ...(count !== undefined && { tail: count }) },
        signal,
      )) {
        // Even the known line is missing: the engine has deleted its file.
        if (
          !hasLines &&
          isFirst &&
          position !== undefined &&
          count === undefined &&
          (lines[0]?.at ?? position) > position
        )
          yield [{ dropped: true }];
        hasLines ||= lines.length > 0;
        // The engine returns the last known lines again.
        const fresh = lines.filter((line) => position === undefined || line.at > position);
        position = fresh.at(-1)?.at ?? position;
        if (fresh.length > 0) yield fresh;
      }

      // After a power cut the file can have null bytes. The engine stops there or skips to the end, mostly without an
      // error.
      const hasStoppedEarly = (position ?? '') < (last ?? '');
      if (
        readableTail === undefined &&
        (hasStoppedEarly || (isFirst && follow)) &&
        (await this.#isDamaged(container, last, signal))
      ) {
        readableTail = 1;
        // Otherwise the damage precedes the requested lines.
        if (hasStoppedEarly && (hasLines || since === undefined)) yield [{ dropped: true }];
        continue;
      }

      if (!follow) return;
      if (!isFirst && !(await this.#hasLogs(container))) throw removed(container);
      if (isFirst) yield [{ live: true }];
      else await this.#options.clock.sleep(againMs, signal).catch(() => undefined);
      isFirst = false;
    }
  }

  /** Returns the position after all present lines. */
  async #endOf(
    container: Docker.Container,
    since: string | undefined,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const ends = [
      await this.#lastPosition(container, since, lastLines, signal),
      await this.#lastPosition(container, since, 1, signal),
    ];
    return ends
      .filter((end) => end !== undefined)
      .sort()
      .at(-1);
  }

  /**
   * Returns the position of the last line that the engine sends for this `since` and `tail`; undefined if it sends
   * none.
   */
  async #lastPosition(
    container: Docker.Container,
    since: string | undefined,
    tail: number,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    let at: string | undefined;
    for await (const lines of this.#lines(container, { since, follow: false, tail }, signal))
      at = lines.at(-1)?.at ?? at;
    return at;
  }

  /**
   * Checks whether the engine gets from the start of the last `tail` lines to the line at `last`. It skips earlier
   * lines without reading them.
   */
  async #reaches(
    container: Docker.Container,
    last: string | undefined,
    tail: number,
    signal: AbortSignal,
  ): Promise<boolean> {
    return (await this.#lastPosition(container, last, tail, signal)) !== undefined;
  }

  /**
   * Checks whether the log file is damaged before `last`. A follower also misses lines after a lost connection or a
   * removal.
   */
  async #isDamaged(container: Docker.Container, last: string | undefined, signal: AbortSignal): Promise<boolean> {
    return !(await this.#reaches(container, last, maxLines, signal)) && this.#reaches(container, last, 1, signal);
  }

  /** Returns the number of lines after the last damage, of which there are at least `known`. */
  async #readableLines(container: Docker.Container, last: string, known: number, signal: AbortSignal): Promise<number> {
    let count = known;
    let step = 1;
    // A binary search: the step doubles while the lines are readable, and then halves.
    for (; count < maxLines && (await this.#reaches(container, last, count + step, signal)); step *= 2) count += step;
    for (step /= 2; step >= 1; step /= 2) if (await this.#reaches(container, last, count + step, signal)) count += step;
    return count;
  }

  /**
   * Sends one request for a container's output, and yields its lines. With `follow`, a lost connection just ends them.
   */
  async *#lines(
    container: Docker.Container,
    { since, ...options }: { since: string | undefined; follow: boolean; tail?: number },
    signal: AbortSignal,
  ): AsyncGenerator<ReturnType<DockerFrames['push']>> {
    const frames = new DockerFrames();
    try {
      const stream = await openLogs(
        container,
        { ...options, ...(since !== undefined && { since }), timestamps: true },
        signal,
      );
      for await (const chunk of stream) yield frames.push(chunk as Buffer);
    } catch (error) {
      if (signal.aborted) return;
      if (removedStatuses.has(statusOf(error) ?? 0)) throw removed(container);
      // The connection of a follower may end at any time.
      if (!options.follow) throw engineError(error, `read the output of container ${container.id}`);
    }
  }

  async #hasLogs(container: Docker.Container): Promise<boolean> {
    try {
      return !isAttached(await container.inspect());
    } catch (error) {
      if (statusOf(error) === 404) return false;
      throw engineError(error, `inspect container ${container.id}`);
    }
  }
}
