// Observes at which ports the containers of stacks listen.
// Guarantees: a container is read again when its health changes, so that the report of a ready instance has the ports
// that are open by then. A later port is found within `slowestMs`. While the engine does not respond, known containers
// are still read.
import { sameJson } from '#model/core/json.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { reachablePorts } from '#plan/apps/health/probing.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { ProbeState } from '#plan/core/node/snapshot.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Prober, Timer } from '#platform/ports.ts';
import type { Part } from '#agent/core/part.ts';

/**
 * Most ports open soon after the start. Each read walks through the kernel's table of connections, so later ones are
 * rare.
 */
const fastestMs = 200;
const slowestMs = 5000;
const slowdown = 1.1;

interface Watched {
  /** The run of the container, with its health. */
  state: string;
  pid: number;
  address: string;
  ports: readonly number[];
  timer?: Timer;
}

export interface ListeningPortsOptions {
  clock: Clock;
  prober: Pick<Prober, 'listeners'>;
  /** Called when the ports of an instance have changed between two passes. */
  onChange: (name: string) => void;
}

export class ListeningPorts implements Part {
  readonly #options: ListeningPortsOptions;
  readonly #watched = new Map<string, Watched>();

  constructor(options: ListeningPortsOptions) {
    this.#options = options;
  }

  /** Watches exactly the running containers of stacks in `work`. Returns `work` with their ports in its memory. */
  observe(work: readonly LocalInstance[], probes: ReadonlyMap<string, ProbeState>): LocalInstance[] {
    const names = new Set(work.map(({ name }) => name));
    for (const name of this.#watched.keys()) if (!names.has(name)) this.#drop(name);
    return work.map((one) => {
      this.#follow(one, probes.get(one.name));
      const { listening: _previous, ...memory } = one.memory;
      const listening = this.#watched.get(one.name)?.ports ?? [];
      return { ...one, memory: listening.length === 0 ? memory : { ...memory, listening } };
    });
  }

  close(): void {
    for (const name of this.#watched.keys()) this.#drop(name);
  }

  #follow({ assignment, name, unit }: LocalInstance, probe: ProbeState | undefined): void {
    if (!unit.known) return;
    const found = assignment.mesh.every_port && unit.value?.state === 'running' ? unit.value : undefined;
    if (found?.pid === undefined || found.address === undefined) return this.#drop(name);
    const state = `${runKey(found)} ${found.health?.state} ${probe?.ready}`;
    if (this.#watched.get(name)?.state === state) return;
    this.#drop(name);
    const watched: Watched = { state, pid: found.pid, address: found.address, ports: [] };
    this.#watched.set(name, watched);
    this.#read(name, watched, fastestMs);
  }

  #read(name: string, watched: Watched, pauseMs: number): void {
    const { clock, onChange, prober } = this.#options;
    const again = (): void => {
      const before = watched.ports;
      this.#read(name, watched, Math.min(slowestMs, pauseMs * slowdown));
      if (!sameJson(before, watched.ports)) onChange(name);
    };
    // First, so that an exception skips only one read.
    watched.timer = clock.after(pauseMs, contain('probe', undefined, again));
    watched.ports = reachablePorts(prober.listeners(watched.pid, watched.address), watched.address);
  }

  #drop(name: string): void {
    this.#watched.get(name)?.timer?.cancel();
    this.#watched.delete(name);
  }
}
