// Chooses the port where each sidecar process accepts connections to virtual addresses.
// Guarantees: a port stays the same as long as no other process uses it, also after a restart of the agent. A full disk changes nothing else.
import type { PacketFilter, Random } from '#platform/ports.ts';
import { asJson, type StateFiles } from '#platform/system/state-files.ts';

/**
 * Once the agent has chosen one of these ports, its packet filter drops other connections to it, even while no sidecar listens there.
 * No app gets them, so they end below popular ones, such as 15672 of RabbitMQ.
 */
export const namesPortRange = { first: 15_001, count: 299 };

export interface SidecarState {
  process: string;
  /** The port that the running process was started with. */
  running: number | undefined;
  /** Whether another process uses that port. */
  isTaken: boolean;
  /** Whether the process runs, starts or is unknown: a port that is in use may then be its own. */
  isActive: boolean;
}

export class NamesPorts {
  readonly #files: Pick<StateFiles, 'readAs' | 'write'>;
  readonly #path: string;
  readonly #random: Random;
  #ports: Map<string, number> | undefined;
  #saved = '';

  constructor(files: Pick<StateFiles, 'readAs' | 'write'>, path: string, random: Random) {
    this.#files = files;
    this.#path = path;
    this.#random = random;
  }

  /** The port of each process. */
  async choose(sidecars: readonly SidecarState[], { isFree }: Pick<PacketFilter, 'isFree'>): Promise<ReadonlyMap<string, number>> {
    const before = (this.#ports ??= await this.#load());
    const ports = new Map<string, number>();
    for (const { process, running, isTaken, isActive } of sidecars) {
      const known = before.get(process);
      const own = isTaken ? (known === running ? undefined : known) : (running ?? known);
      const used = new Set([...ports.values(), ...[...before].filter(([name]) => name !== process).map(([, port]) => port)]);
      ports.set(process, isActive && own !== undefined ? own : await this.#freePort(own, used, isFree));
    }
    this.#ports = ports;
    const text = `${JSON.stringify(Object.fromEntries(ports))}\n`;
    if (text !== this.#saved)
      await this.#files.write(this.#path, text, 0o600).then(
        () => (this.#saved = text),
        () => undefined,
      );
    return ports;
  }

  async #load(): Promise<Map<string, number>> {
    const value = (await this.#files.readAs(this.#path, asJson)) ?? {};
    return new Map(Object.entries(value).filter((entry): entry is [string, number] => Number.isInteger(entry[1])));
  }

  /** Begins at a random port, as several agents on one machine may choose at the same time. */
  async #freePort(preferred: number | undefined, used: ReadonlySet<number>, isFree: PacketFilter['isFree']): Promise<number> {
    if (preferred !== undefined && (await isFree(preferred))) return preferred;
    const start = Math.floor(this.#random.next() * namesPortRange.count);
    for (let step = 0; step < namesPortRange.count; step++) {
      const port = namesPortRange.first + ((start + step) % namesPortRange.count);
      if (!used.has(port) && (await isFree(port))) return port;
    }
    return namesPortRange.first;
  }
}
