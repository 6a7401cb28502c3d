// The output of this node's own programs, of the instances of all drivers, and of those that are gone.
import type { Clock, Log, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { appProcessPrefix } from '#model/apps/unit-names.ts';
import { sameJson } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import { type GoneInstance, type LogItem, type LogQuery, ownPrograms } from '#api/agent-protocol.ts';
import { type AgentConfig, pathsOf } from '#agent/config/config.ts';
import type { Driver } from '#agent/core/driver.ts';
import type { LogFiles } from '#agent/processes/log-file.ts';
import { type Archived, LogArchive } from '#agent/logs/log-archive.ts';
import type { LogRequest, LogSource } from '#agent/logs/source.ts';

/** Name of the agent's own output among those of processes. */
export const agentLog = 'agent';

export class NodeLogs implements LogSource {
  readonly #processes: LogFiles;
  readonly #drivers: readonly Driver[];
  readonly #archive: LogArchive;
  readonly #clock: Clock;
  readonly #timers: readonly Timer[];

  constructor(
    { data_dir, logs }: AgentConfig,
    drivers: readonly Driver[],
    processes: LogFiles,
    ports: { clock: Clock; log: Log },
  ) {
    this.#processes = processes;
    this.#drivers = drivers;
    const limits = { keepMs: logs.keep_h * 3_600_000, keepBytes: logs.keep_mb * 1_000_000 };
    this.#archive = new LogArchive({ dir: pathsOf(data_dir).logs, ...limits, ...ports });
    this.#clock = ports.clock;
    this.#timers = [
      repeat(ports.clock, 3_600_000, 'log_archive', () => this.#archive.prune()),
      repeat(ports.clock, 1000, 'agent_log', () => processes.look(agentLog)),
    ];
  }

  /** Returns the output of an instance from its unit, from the archive, or from both in order. */
  async read(asked: LogRequest, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined> {
    const { instanceId, query, service } = asked;
    const instance = { service, instanceId, stack: query.stack };
    const readArchived = (rest: LogQuery) => this.#archive.read(instance, rest, signal);
    if (query.archived) return readArchived(query);
    const readCurrent = async (rest: LogQuery) => {
      const current = await this.#readCurrent({ ...asked, query: rest }, signal);
      return current && continueAfterRemoval(current, rest, readArchived);
    };
    if (await this.#archive.begins(instance, query, signal)) {
      // Until its removal, a container has the same lines as the archive.
      const archived = await firstLineOf(await this.#archive.readLast(instance, signal));
      if (!archived || !sameJson(archived, await firstLineOf(await readCurrent({ follow: false }))))
        return archivedThenCurrent(query, readArchived, readCurrent);
    }
    return (await readCurrent(query)) ?? readArchived(query);
  }

  /**
   * Lists the removed instances with archived logs of the comma-separated services in `name`. For `ownPrograms`, it
   * lists the logs of the node's own daemons as if they were such instances.
   */
  async gone(name: string): Promise<GoneInstance[]> {
    if (name !== ownPrograms) return this.#archive.list(name.split(','));
    const own = (await this.#processes.names()).filter((name) => !name.startsWith(appProcessPrefix));
    return own.map((id) => ({
      service: ownPrograms,
      instance_id: id,
      started_at: timestamp(0),
      ended_at: timestamp(this.#clock.now()),
    }));
  }

  /** Archives the output of an instance. Call before the container or the process is removed. Never rejects. */
  keep(instance: Archived): Promise<void> {
    return this.#archive.keep(instance, (query, signal) => this.#readCurrent({ ...instance, query }, signal));
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  async #readCurrent(
    { instanceId, query, service }: LogRequest,
    signal: AbortSignal,
  ): Promise<AsyncGenerator<LogItem[]> | undefined> {
    if (service === ownPrograms) return this.#processes.read(instanceId, query, signal);
    for (const driver of this.#drivers) {
      const found = await driver.readLogs(instanceId, query, signal);
      if (found) return found;
    }
    return undefined;
  }
}

type Read = (query: LogQuery) => Promise<AsyncGenerator<LogItem[]> | undefined>;

async function firstLineOf(output: AsyncGenerator<LogItem[]> | undefined): Promise<LogItem | undefined> {
  for await (const items of output ?? []) for (const item of items) if ('at' in item) return item;
  return undefined;
}

/** Yields the archived output, and that of a later container or process of the same instance, as after a boot. */
async function* archivedThenCurrent(query: LogQuery, readArchived: Read, readCurrent: Read): AsyncGenerator<LogItem[]> {
  const { after: _after, ...later } = query;
  let { tail } = query;
  // The current lines count towards `tail`; the archive supplies the remainder.
  if (tail !== undefined)
    for await (const items of (await readCurrent({ ...later, follow: false })) ?? [])
      tail -= items.filter((item) => 'at' in item).length;
  yield* (await readArchived({ ...query, ...(tail !== undefined && { tail: Math.max(0, tail) }) })) ?? [];
  yield* (await readCurrent(later)) ?? [];
}

/**
 * Yields `current`. If that throws `not_found` because its container is removed, yields the remaining lines from the
 * archive.
 */
export async function* continueAfterRemoval(
  current: AsyncGenerator<LogItem[]>,
  query: LogQuery,
  readArchived: Read,
): AsyncGenerator<LogItem[]> {
  let rest = query;
  try {
    for await (const items of current) {
      const last = items.findLast((item) => 'at' in item);
      if (last) rest = { follow: query.follow, after: last.at };
      yield items;
    }
  } catch (thrown) {
    if (asPhotonError(thrown).code !== 'not_found') throw thrown;
    const archived = await readArchived(rest);
    if (archived) yield* archived;
    // A follower has received the lines as they were written.
    else if (!query.follow) throw thrown;
  }
}
