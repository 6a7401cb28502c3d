// The output of this node's own programs, of the instances of all drivers, and of those that are gone.
import type { Clock, Log, Timer } from '#platform/ports.ts';
import { repeat } from '#platform/time/periodic.ts';
import { appProcessPrefix } from '#model/unit-names.ts';
import { timestamp } from '#model/time.ts';
import { type GoneInstance, type LogItem, ownPrograms } from '#api/agent-protocol.ts';
import { type AgentConfig, pathsOf } from '#agent/config.ts';
import type { Driver } from '#agent/drivers/driver.ts';
import type { LogFiles } from '#agent/processes/log-file.ts';
import { LogArchive } from '#agent/state/log-archive.ts';
import type { LogRequest, LogSource } from './logs.ts';

/** Name of the agent's own output among those of processes. */
export const agentLog = 'agent';

export class NodeLogs implements LogSource {
  readonly #processes: LogFiles;
  readonly #drivers: readonly Driver[];
  readonly #archive: LogArchive;
  readonly #clock: Clock;
  readonly #timers: readonly Timer[];

  constructor({ data_dir, logs }: AgentConfig, drivers: readonly Driver[], processes: LogFiles, ports: { clock: Clock; log: Log }) {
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

  async read(asked: LogRequest, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined> {
    const { instanceId, query, service } = asked;
    return (await this.#readCurrent(asked, signal)) ?? this.#archive.read(service, instanceId, query, signal);
  }

  async gone(name: string): Promise<GoneInstance[]> {
    if (name !== ownPrograms) return this.#archive.list(name);
    const own = (await this.#processes.names()).filter((one) => !one.startsWith(appProcessPrefix));
    return own.map((id) => ({ service: ownPrograms, instance_id: id, ended_at: timestamp(this.#clock.now()) }));
  }

  /** Call before the container or the process is removed. Never rejects. */
  keep(service: string, instanceId: string): Promise<void> {
    return this.#archive.keep(service, instanceId, (query, signal) => this.#readCurrent({ service, instanceId, query }, signal));
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  async #readCurrent({ instanceId, query, service }: LogRequest, signal: AbortSignal): Promise<AsyncGenerator<LogItem[]> | undefined> {
    if (service === ownPrograms) return this.#processes.read(instanceId, query, signal);
    for (const driver of this.#drivers) {
      const found = await driver.readLogs(instanceId, query, signal);
      if (found) return found;
    }
    return undefined;
  }
}
