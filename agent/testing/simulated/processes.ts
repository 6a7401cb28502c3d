// Simulated detached processes. They continue without the agent that started them, but only that agent gets their exit
// code.
import { PhotonError } from '#model/core/errors.ts';
import type { ObservedProcess, ProcessSpec, ProcessStarter, Timer } from '#platform/ports.ts';
import type { Life } from './gate.ts';
import type { SimulatedMachine } from './machine.ts';

interface Process {
  observed: ObservedProcess;
  parent: Life;
  timer?: Timer | undefined;
  ignoresSignals: boolean;
  healthyAt: number;
  output: string;
}

const killedExitCode = 137;
const appPrefix = 'app-';

export class SimulatedProcesses {
  /** Programs that are not on the machine. */
  readonly missingCommands = new Set<string>();
  readonly #host: SimulatedMachine;
  readonly #processes = new Map<string, Process>();
  readonly #subscribers = new Set<{ life: Life; tell: (name: string) => void }>();
  #pids = 5_000;

  constructor(host: SimulatedMachine) {
    this.#host = host;
  }

  starter(life: Life): ProcessStarter {
    const pass = <T>(call: string, effect: () => T | Promise<T>): Promise<T> =>
      this.#host.gate.pass(life, `process.${call}`, 'process_failed', effect);
    return {
      list: () =>
        pass('list', () => [...this.#processes.values()].map((process) => this.#seenBy(process, life)).sort(byName)),
      start: (spec) => pass('start', () => this.#start(spec, life)),
      replace: async (spec, handOver) => {
        await handOver(spec);
        return pass('replace', () => this.#replace(spec, life));
      },
      check: ({ name }) =>
        pass('check', () => {
          const found = this.#processes.get(name);
          const instance = name.slice(appPrefix.length);
          const isHealthy = found && !this.#host.unhealthy.has(instance) && this.#host.clock.now() >= found.healthyAt;
          return isHealthy ? undefined : { exitCode: 1, output: `${instance} is not healthy\n` };
        }),
      signal: (name, signal) => pass('signal', () => this.#signal(name, signal)),
      stop: (name, _signal, timeoutS) =>
        pass('stop', () => {
          this.#host.stops.push(name.startsWith(appPrefix) ? name.slice(appPrefix.length) : name);
          return this.#stop(name, timeoutS);
        }),
      output: (name) => pass('output', () => ({ text: this.#processes.get(name)?.output ?? '', cut: false })),
      remove: (name) => pass('remove', () => this.#remove(name)),
      subscribe: (onChange) => {
        const subscriber = { life, tell: onChange };
        this.#subscribers.add(subscriber);
        return { cancel: () => void this.#subscribers.delete(subscriber) };
      },
    };
  }

  /** Returns the running process of that name. */
  running(name: string): ObservedProcess | undefined {
    const found = this.#processes.get(name);
    return found?.observed.state === 'running' ? found.observed : undefined;
  }

  /** Returns the running processes of all agents. */
  all(): ObservedProcess[] {
    return [...this.#processes.values()].map(({ observed }) => observed).filter(({ state }) => state === 'running');
  }

  listenerAt(port: number): string | undefined {
    return this.all()
      .find(({ name, spec }) => name.startsWith(appPrefix) && spec.env['PORT'] === String(port))
      ?.name.slice(appPrefix.length);
  }

  healthyAt(instance: string): number | undefined {
    return this.#processes.get(appPrefix + instance)?.healthyAt;
  }

  crash(name: string, exitCode: number): void {
    const process = this.#processes.get(name);
    if (process) this.#exited(process, exitCode);
  }

  stopAll(): void {
    for (const process of this.#processes.values()) {
      this.#exited(process, killedExitCode);
      delete process.observed.exitCode;
    }
  }

  /** Returns a process as this agent sees it: only the parent gets an exit code, unless the spec has `keepExit`. */
  #seenBy({ observed, parent }: Process, life: Life): ObservedProcess {
    const { exitCode, ...rest } = observed;
    return { ...rest, ...(exitCode !== undefined && (parent === life || rest.spec.keepExit) ? { exitCode } : {}) };
  }

  #start(spec: ProcessSpec, life: Life): ObservedProcess {
    const existing = this.#processes.get(spec.name);
    if (existing?.observed.state === 'running') return this.#seenBy(existing, life);
    if (this.missingCommands.has(spec.command))
      throw new PhotonError('process_failed', `no executable program ${spec.command} on this node`);
    const now = this.#host.clock.now();
    const instance = spec.name.startsWith(appPrefix) ? spec.name.slice(appPrefix.length) : spec.name;
    const behaviour = this.#host.behaviour(instance, undefined);
    const pid = this.#pids++;
    const process: Process = {
      observed: {
        name: spec.name,
        pid,
        startTime: String(Math.round(this.#host.clock.monotonic() / 10)),
        state: 'running',
        startedAt: now,
        spec: structuredClone(spec),
      },
      parent: life,
      ignoresSignals: behaviour.ignoresSignals ?? false,
      healthyAt: now + (behaviour.healthyAfterMs ?? 0),
      output: `${existing?.output ?? ''}${instance} starts\n`,
    };
    this.#processes.set(spec.name, process);
    this.#host.starts.push({ instance, atMs: this.#host.clock.monotonic() });
    if (behaviour.exitAfterMs !== undefined) {
      process.timer = this.#host.clock.after(behaviour.exitAfterMs, () =>
        this.#exited(process, behaviour.exitCode ?? 1, behaviour.oomKills),
      );
    }
    this.#changed(spec.name);
    return this.#seenBy(process, life);
  }

  #replace(spec: ProcessSpec, life: Life): ObservedProcess {
    const process = this.#processes.get(spec.name);
    if (process?.observed.state !== 'running')
      throw new PhotonError('process_failed', `could not replace process ${spec.name}: it is not running`);
    Object.assign(process.observed, { spec: structuredClone(spec), pid: this.#pids++ });
    this.#changed(spec.name);
    return this.#seenBy(process, life);
  }

  #exited(process: Process, exitCode: number, oomKills = 0): void {
    process.timer?.cancel();
    process.timer = undefined;
    if (process.observed.state !== 'running') return;
    process.output += `ends with ${exitCode}\n`;
    Object.assign(process.observed, { state: 'exited', exitCode, oomKills, endedAt: this.#host.clock.now() });
    this.#changed(process.observed.name);
  }

  #signal(name: string, signal: string): void {
    const process = this.#processes.get(name);
    if (process?.observed.state !== 'running')
      throw new PhotonError('process_failed', `could not signal process ${name}: it is not running`);
    if (signal === 'SIGKILL' || (signal === 'SIGTERM' && !process.ignoresSignals))
      this.#exited(process, signal === 'SIGKILL' ? killedExitCode : 0);
  }

  async #stop(name: string, timeoutS: number): Promise<void> {
    const process = this.#processes.get(name);
    if (process?.observed.state !== 'running') return;
    if (process.ignoresSignals) await this.#host.clock.sleep(timeoutS * 1_000);
    this.#exited(process, process.ignoresSignals || timeoutS === 0 ? killedExitCode : 0);
  }

  #remove(name: string): void {
    const process = this.#processes.get(name);
    if (process?.observed.state === 'running')
      throw new PhotonError('process_failed', `could not remove process ${name}: it is running`);
    if (this.#processes.delete(name)) this.#changed(name);
  }

  #changed(name: string): void {
    for (const { life, tell } of this.#subscribers) if (life.alive) tell(name);
  }
}

function byName(a: ObservedProcess, b: ObservedProcess): number {
  return a.name < b.name ? -1 : 1;
}
