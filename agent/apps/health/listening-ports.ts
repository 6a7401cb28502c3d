// Observes at which ports the containers of stacks listen.
// Guarantees: a container is read again when its health changes, so that the report of a ready instance has the ports
// that are open by then. A later port is found after about `slowestMs`. While the engine does not respond, known
// containers are still read.
import { sameJson } from '#model/core/json.ts';
import { runKey, sharedPauseMs } from '#plan/apps/health/readiness-and-crashes.ts';
import { reachablePorts } from '#plan/apps/health/probing.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { ProbeState } from '#plan/core/node/snapshot.ts';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Prober, Timer } from '#platform/ports.ts';
import type { Part } from '#agent/core/part.ts';

/** Most ports open soon after the start, so later reads are rare. */
const fastestMs = 50;
const slowestMs = 5000;
const slowdown = 1.1;

interface Watched {
  /** The run of the container, with its health. */
  state: string;
  address: string;
  listeners: ReturnType<Prober['followListeners']>;
  ports: readonly number[];
  timer?: Timer;
}

export interface ListeningPortsOptions {
  clock: Clock;
  prober: Pick<Prober, 'followListeners'>;
  /** Called when the ports of an instance have changed between two passes. */
  onChange: (name: string) => void;
}

export class ListeningPorts implements Part {
  readonly #options: ListeningPortsOptions;
  readonly #watched = new Map<string, Watched>();

  constructor(options: ListeningPortsOptions) {
    this.#options = options;
  }

  /**
   * Watches exactly the running containers of stacks in `work`. Returns the instances with `memory.listening` set to
   * the ports at which each listens; unset if there are none.
   */
  observe(work: readonly LocalInstance[], probes: ReadonlyMap<string, ProbeState>): LocalInstance[] {
    const names = new Set(work.map(({ name }) => name));
    for (const name of this.#watched.keys()) if (!names.has(name)) this.#drop(name);
    return work.map((instance) => {
      this.#follow(instance, probes.get(instance.name));
      const { listening: _previous, ...memory } = instance.memory;
      const listening = this.#watched.get(instance.name)?.ports ?? [];
      return { ...instance, memory: listening.length === 0 ? memory : { ...memory, listening } };
    });
  }

  close(): void {
    for (const name of this.#watched.keys()) this.#drop(name);
  }

  /** Starts or stops watching the ports at which an instance listens. A change of its state starts the watch again. */
  #follow({ assignment, name, unit }: LocalInstance, probe: ProbeState | undefined): void {
    if (!unit.known) return;
    const found = assignment.mesh.every_port && unit.value?.state === 'running' ? unit.value : undefined;
    if (found?.pid === undefined || found.address === undefined) return this.#drop(name);
    const state = `${runKey(found)} ${found.health?.state} ${probe?.ready}`;
    if (this.#watched.get(name)?.state === state) return;
    this.#drop(name);
    const listeners = this.#options.prober.followListeners(found.pid, found.address);
    const watched: Watched = { state, address: found.address, listeners, ports: [] };
    this.#watched.set(name, watched);
    this.#read(name, watched, fastestMs);
  }

  /** Reads an instance's ports now, and again after `pauseMs`. Each further pause is longer, up to `slowestMs`. */
  #read(name: string, watched: Watched, pauseMs: number): void {
    const { clock, onChange } = this.#options;
    const again = (): void => {
      const before = watched.ports;
      this.#read(name, watched, Math.min(slowestMs, pauseMs * slowdown));
      if (!sameJson(before, watched.ports)) onChange(name);
    };
    // First, so that an exception skips only one read.
    watched.timer = clock.after(sharedPauseMs(pauseMs, clock.monotonic()), contain('probe', undefined, again));
    watched.ports = reachablePorts(watched.listeners(), watched.address);
  }

  #drop(name: string): void {
    this.#watched.get(name)?.timer?.cancel();
    this.#watched.delete(name);
  }
}
