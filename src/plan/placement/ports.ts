// The ports of one machine: which are used at which address, and which is allocated next.
// Guarantees: the number of an allocated port is used at no other address of the machine; a fixed port must only be
// free at its own address. Allocation continues upwards from the highest port in use and wraps around, so that a
// released port is not allocated again at once.

import type { Assignment, Node, ReasonDetails, ServiceInstance, StreamRoute } from '#model/core/generated.ts';
import { type MachinePort, machinePortsOf } from '#model/network/publish.ts';
import { readReason } from '#model/explain/reasons.ts';
import { Checkpoint } from './checkpoint.ts';

const wildcardAddresses: ReadonlySet<string> = new Set(['0.0.0.0', '::']);

/** Returns the number by which `MachinePorts` knows a port. UDP has ports of its own, above those of TCP. */
export function portKeyOf({ port, protocol }: MachinePort): number {
  return protocol === 'udp' ? 65_536 + port : port;
}

/** Returns the port of a TCP or UDP route. It counts for all addresses: only its node knows at which it listens. */
export function machinePortOf({ listen: port, protocol }: StreamRoute): MachinePort {
  return { addr: '0.0.0.0', port, protocol };
}

/** Returns the ports that an assignment publishes, or has for routes. */
export function publicPortsOf(mesh: Assignment['mesh'], run: Assignment['run']): readonly MachinePort[] {
  return mesh.streams?.map(machinePortOf) ?? machinePortsOf(run);
}

/** Both ends are included. */
export interface PortRange {
  from: number;
  to: number;
}

/** The used ports of one machine. A checkpoint can revert its changes. */
export class MachinePorts {
  /** port → address → number of users. Records that were written by hand may share a port. */
  #used = new Map<number, Map<string, number>>();
  readonly #avoided: ReadonlySet<number>;
  readonly #onUnknownMachines: ReadonlySet<number>;
  /** Where the search for a free port continues, by range. */
  #next = new Map<string, number>();
  readonly #checkpoint: Checkpoint;

  /**
   * Starts with no port in use. `onUnknownMachines`: ports in use on an unknown machine. They are not allocated, but allowed as
   * fixed ports.
   */
  constructor(avoided: Iterable<number>, onUnknownMachines: ReadonlySet<number>, checkpoint = new Checkpoint()) {
    this.#avoided = new Set(avoided);
    this.#onUnknownMachines = onUnknownMachines;
    this.#checkpoint = checkpoint;
  }

  take(addr: string, port: number): void {
    this.#save();
    let holders = this.#used.get(port);
    if (!holders) {
      holders = new Map();
      this.#used.set(port, holders);
    }
    holders.set(addr, (holders.get(addr) ?? 0) + 1);
  }

  release(addr: string, port: number): void {
    const holders = this.#used.get(port);
    const count = holders?.get(addr);
    if (!holders || count === undefined) return;
    this.#save();
    if (count > 1) holders.set(addr, count - 1);
    else holders.delete(addr);
    if (holders.size === 0) this.#used.delete(port);
  }

  /**
   * Checks whether a fixed port is free at an address. An avoided one counts as free: the other process may have ended.
   */
  isFree(addr: string, port: number): boolean {
    const holders = this.#used.get(port);
    if (!holders) return true;
    if (wildcardAddresses.has(addr)) return false;
    for (const holder of holders.keys()) if (holder === addr || wildcardAddresses.has(holder)) return false;
    return true;
  }

  /** Checks whether a port has several users at an address. */
  isShared(addr: string, port: number): boolean {
    return (this.#used.get(port)?.get(addr) ?? 0) > 1;
  }

  /** Checks whether another process has recently used a port, so that it is not allocated. */
  isAvoided(port: number): boolean {
    return this.#avoided.has(port);
  }

  /** Checks whether at least `count` ports of the range are free; stops counting there. */
  hasFree(range: PortRange, count: number): boolean {
    const size = range.to - range.from + 1;
    if (size - this.#used.size - this.#avoided.size - this.#onUnknownMachines.size >= count) return true;
    let found = 0;
    for (let port = range.from; port <= range.to && found < count; port++) if (this.#isUnused(port)) found++;
    return found >= count;
  }

  /** Takes the next free port of the range at an address; undefined if none is left. */
  allocate(addr: string, range: PortRange): number | undefined {
    const name = `${range.from}-${range.to}`;
    const start = this.#next.get(name) ?? this.#afterHighest(range);
    const size = range.to - range.from + 1;
    for (let step = 0; step < size; step++) {
      const port = range.from + ((start - range.from + step) % size);
      if (!this.#isUnused(port)) continue;
      this.take(addr, port);
      this.#next.set(name, port === range.to ? range.from : port + 1);
      return port;
    }
    return undefined;
  }

  #save(): void {
    this.#checkpoint.save(this, () => {
      const used = new Map([...this.#used].map(([port, holders]) => [port, new Map(holders)]));
      const next = new Map(this.#next);
      return () => {
        this.#used = used;
        this.#next = next;
      };
    });
  }

  #isUnused(port: number): boolean {
    return !this.#used.has(port) && !this.#avoided.has(port) && !this.#onUnknownMachines.has(port);
  }

  #afterHighest(range: PortRange): number {
    let highest = range.from - 1;
    for (const port of this.#used.keys()) if (port <= range.to && port > highest) highest = port;
    return highest >= range.to ? range.from : highest + 1;
  }
}

/** Returns the ports of an instance on its node: those of the app, each with that of the sidecar. */
export function portPairsOf({
  extra_ports: extra = [],
  mesh_port,
  port,
}: Pick<ServiceInstance, 'port' | 'mesh_port' | 'extra_ports'>): {
  app: number;
  mesh: number | undefined;
}[] {
  return [{ app: port, mesh: mesh_port }, ...extra.map((port) => ({ app: port.app_port, mesh: port.mesh_port }))];
}

/** How long a port that another process used is not allocated. */
export const avoidPortMs = 600_000;

/** Returns the ports of an instance that another process uses, according to the agent. */
export function portsTaken({
  reason_code,
  reason_details,
}: Pick<ServiceInstance, 'reason_code' | 'reason_details'>): number[] {
  return portOfReason(reason_code, reason_details);
}

/** Returns the ports of a node's routes that another process uses, according to the agent's conditions. */
export function routePortsTaken({ conditions = [] }: Pick<Node, 'conditions'>): number[] {
  return conditions.flatMap(({ reason, details }) => portOfReason(reason, details));
}

function portOfReason(code: string | undefined, details: ReasonDetails | undefined): number[] {
  const reason = readReason(code, details);
  const port = reason?.code === 'port_taken' ? reason.details.port : undefined;
  // The node reports this number, so it may be any.
  return port !== undefined && Number.isInteger(port) && port > 0 && port < 65_536 ? [port] : [];
}
