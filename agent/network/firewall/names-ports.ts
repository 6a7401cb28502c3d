// Chooses the port where each sidecar process accepts connections to virtual addresses.
// Guarantees: a port stays the same as long as no other process uses it, even after a restart of the agent. A full disk
// changes nothing else. Two agents of a machine never choose the same port: their sidecars have the same user, and
// would share it without an error.
import type { Firewall, Random } from '#platform/ports.ts';
import { asJson, type StateFiles } from '#platform/system/state-files.ts';

/**
 * Once the agent has chosen one of these ports, its firewall drops other connections to it, even while no sidecar
 * listens there.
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

type MachinePorts = Pick<Firewall, 'isFree' | 'lockPort'>;

export class NamesPorts {
  readonly #files: Pick<StateFiles, 'readAs' | 'write'>;
  readonly #path: string;
  readonly #random: Random;
  readonly #locks = new Map<number, { cancel(): void }>();
  #ports: Map<string, number> | undefined;
  #saved = '';

  constructor(files: Pick<StateFiles, 'readAs' | 'write'>, path: string, random: Random) {
    this.#files = files;
    this.#path = path;
    this.#random = random;
  }

  /**
   * Chooses the port at which each sidecar process accepts connections to virtual addresses, and returns the ports by
   * process name. A sidecar keeps its port unless another process uses it. Releases the locks of ports that are no
   * longer chosen, and saves the choice; a failed write is retried at the next call.
   */
  async choose(sidecars: readonly SidecarState[], machine: MachinePorts): Promise<ReadonlyMap<string, number>> {
    this.#ports ??= await this.#load();
    const previousPorts = this.#ports;
    const ports = new Map<string, number>();
    for (const { process, running: runningPort, isTaken, isActive } of sidecars) {
      const previousPort = previousPorts.get(process);
      // If the two differ, an earlier call has already replaced the port that is in use.
      const replacement = previousPort === runningPort ? undefined : previousPort;
      const preferred = isTaken ? replacement : (runningPort ?? previousPort);
      const portsOfOthers = new Set([
        ...ports.values(),
        ...[...previousPorts].filter(([name]) => name !== process).map(([, port]) => port),
      ]);
      // An active sidecar may listen on its port itself, so that the port would not test as free.
      if (isActive && preferred !== undefined) ports.set(process, preferred);
      else ports.set(process, await this.#freePort(preferred, portsOfOthers, machine));
    }

    const chosen = new Set(ports.values());
    for (const [port, lock] of this.#locks) {
      if (chosen.has(port)) continue;
      lock.cancel();
      this.#locks.delete(port);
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

  /**
   * Finds a free port and locks it against the other agents of this machine: `preferred` if possible, else one that is
   * not in `used`. The search begins at a random port, to avoid those that stopped agents have in their rules. If no
   * port can be locked, it returns a free one without a lock, or else the first of the range.
   */
  async #freePort(preferred: number | undefined, used: ReadonlySet<number>, machine: MachinePorts): Promise<number> {
    let unlocked = preferred !== undefined && (await machine.isFree(preferred)) ? preferred : undefined;
    if (unlocked !== undefined && (await this.#lock(unlocked, machine))) return unlocked;
    const start = Math.floor(this.#random.next() * namesPortRange.count);
    for (let step = 0; step < namesPortRange.count; step++) {
      const port = namesPortRange.first + ((start + step) % namesPortRange.count);
      if (used.has(port) || !(await machine.isFree(port))) continue;
      if (await this.#lock(port, machine)) return port;
      unlocked ??= port;
    }
    // Any local user could take all locks, and must not be able to stop the sidecars that way.
    return unlocked ?? namesPortRange.first;
  }

  /** Locks a port among the agents of this machine, and returns whether this agent has the lock now. */
  async #lock(port: number, machine: MachinePorts): Promise<boolean> {
    const lock = this.#locks.get(port) ?? (await machine.lockPort(port));
    if (lock) this.#locks.set(port, lock);
    return lock !== undefined;
  }
}
