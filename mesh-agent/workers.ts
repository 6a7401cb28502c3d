// Runs several processes with the same services on the same ports, to use several cores. The kernel distributes
// connections among them (SO_REUSEPORT); each has its own copy of the records, its own connections and its own
// balancing.
// Guarantees: a service counts as served if every process serves it; an ended or hung process is restarted; if this
// process ends or is killed, all others end too, after their open streams.
import { type ChildProcess, fork } from 'node:child_process';
import { AggregatorRegistry, type Registry } from 'prom-client';
import { contain } from '#platform/exceptions.ts';
import type { Clock, Log } from '#platform/ports.ts';
import { watchForHang } from '#platform/system/hangs.ts';
import { isStopped } from '#platform/system/procfs.ts';
import type { CallView, ConnectionView, EndpointsView, PoliciesView, RecordText } from '#model/network/sidecar-view.ts';
import type { CountedRequests } from '#plan/explain/usage/requests.ts';
import type { Refusal } from '#plan/network/policies/refusal-counts.ts';
import { countedTogether, type InboundCount, type ServedService } from './admin.ts';
import type { MeshAgent } from './agent.ts';
import { type Line, openLine } from '#mesh-agent/io/process-messages.ts';
import { type Listening, listeningAt, reclaimPaths, workerVariable } from '#mesh-agent/io/listen.ts';
import { listeningBefore, type Serving } from './handover.ts';

/** Answers the parent process. Resolves `orphaned` when the parent has ended. */
export function serveParent(agent: MeshAgent, registry: Registry): { orphaned: Promise<void>; parent: Line } {
  const { promise: orphaned, resolve } = Promise.withResolvers<void>();
  const parent = openLine(process, {
    services: () => agent.services(),
    connections: (service: string, instance: string | undefined) => agent.connections(service, instance),
    live: (service: string) => agent.live(service),
    endpoints: (service: string) => agent.endpoints(service),
    policies: (service: string) => agent.policies(service),
    takeRefusals: () => agent.takeRefusals(),
    takeRequests: () => agent.takeRequests(),
    seenCalls: () => agent.seenCalls(),
    recordTexts: (keys: string[]) => agent.recordTexts(keys),
    reload: () => agent.reload(),
    unready: () => agent.unready(),
    metrics: () => registry.getMetricsAsJSON(),
    hold: (isHeld: boolean) => agent.hold(isHeld),
    hasBegun: () => agent.hasBegun(),
    leave: (withinMs: number) => agent.leave(withinMs),
    listeningAt,
  });
  process.once('disconnect', () => resolve());
  return { orphaned, parent };
}

const againMs = 1000;

interface WorkersOptions {
  count: number;
  log: Log;
  clock: Clock;
}

interface Worker {
  child: ChildProcess;
  line: Line;
}

export class Workers implements Serving {
  readonly #options: WorkersOptions;
  readonly #running = new Map<number, Worker>();
  #stopping = false;

  constructor(options: WorkersOptions) {
    this.#options = options;
  }

  start(): void {
    for (let index = 0; index < this.#options.count; index++)
      this.#start(index, (where) => listeningBefore(where, index));
  }

  async services(): Promise<ServedService[]> {
    return servedByAll(await this.#ask<ServedService[]>('services'));
  }

  async connections(service: string, instance: string | undefined): Promise<InboundCount | undefined> {
    return countedTogether(await this.#ask<InboundCount | undefined>('connections', service, instance));
  }

  async live(service: string): Promise<ConnectionView[]> {
    return (await this.#ask<ConnectionView[]>('live', service)).flat();
  }

  async endpoints(service: string): Promise<EndpointsView> {
    const all = await this.#ask<EndpointsView>('endpoints', service);
    const known = all.find(({ exists }) => exists);
    return {
      service,
      exists: known !== undefined,
      endpoints: known?.endpoints ?? [],
      ways: all.flatMap(({ ways }) => ways),
    };
  }

  async policies(service: string): Promise<PoliciesView> {
    const all = await this.#ask<PoliciesView>('policies', service);
    const pairs = new Map(all.flatMap((view) => view.pairs.map((pair) => [JSON.stringify(pair), pair])));
    return {
      pairs: [...pairs.values()],
      policies: all[0]?.policies ?? [],
      stale_ms: Math.max(0, ...all.map((view) => view.stale_ms)),
    };
  }

  async takeRefusals(): Promise<Refusal[]> {
    return (await this.#ask<Refusal[]>('takeRefusals')).flat();
  }

  async takeRequests(): Promise<CountedRequests[]> {
    return (await this.#ask<CountedRequests[]>('takeRequests')).flat();
  }

  async seenCalls(): Promise<CallView[]> {
    return (await this.#ask<CallView[]>('seenCalls')).flat();
  }

  /** Returns each worker's texts of these records; none at all unless every worker responds. */
  async recordTexts(keys: readonly string[]): Promise<RecordText[]> {
    const all = await this.#ask<RecordText[]>('recordTexts', keys);
    // A process that does not respond may still have open connections.
    return all.length < this.#running.size ? [] : all.flat();
  }

  async reload(): Promise<ServedService[]> {
    return servedByAll(await this.#ask<ServedService[]>('reload'));
  }

  async unready(): Promise<string | undefined> {
    const all = await this.#ask<string | undefined>('unready');
    const { count } = this.#options;
    const missing = count - all.length;
    const problems = new Set([
      ...all.filter((value) => value !== undefined),
      ...(missing > 0 ? [`${missing} of ${count} processes are not running`] : []),
    ]);
    return problems.size === 0 ? undefined : [...problems].join('\n');
  }

  /** Returns the sum of all processes, in the Prometheus format. */
  async metrics(): Promise<string> {
    return AggregatorRegistry.aggregate(await this.#ask<object[]>('metrics')).metrics();
  }

  /** Passes `hold` on to all workers. When the hold ends, this process first reclaims the paths of its Unix sockets. */
  async hold(isHeld: boolean): Promise<void> {
    if (!isHeld) await reclaimPaths();
    await this.#ask('hold', isHeld);
  }

  async hasBegun(): Promise<boolean> {
    const all = await this.#ask<boolean>('hasBegun');
    return all.length === this.#options.count && all.every((isTrue) => isTrue);
  }

  async leave(withinMs: number): Promise<void> {
    await this.#ask('leave', withinMs);
  }

  /**
   * Returns the listening socket of a worker, or of this process itself, which has the admin socket and the health
   * port.
   */
  async listeningAt(where: string, worker: number): Promise<Listening> {
    return (
      listeningAt(where) ?? ((await this.#running.get(worker)?.line.ask('listeningAt', where))?.answer as Listening)
    );
  }

  /** Sends SIGINT to all workers, and waits until they have exited. */
  async stop(): Promise<void> {
    this.#stopping = true;
    await Promise.all(
      [...this.#running.values()].map(
        ({ child }) => new Promise<void>((resolve) => child.once('exit', () => resolve()).kill('SIGINT')),
      ),
    );
  }

  /** Forks the worker with this index. `listeningAt` finds an existing listening socket that it can take over. */
  #start(index: number, listeningAt: (where: string) => Promise<Listening>): void {
    const [, program = ''] = process.argv;
    const child = fork(program, process.argv.slice(2), { env: { ...process.env, [workerVariable]: String(index) } });
    const line = openLine(child, { listeningAt });
    this.#running.set(index, { child, line });
    // A process that could not be forked has no exit event.
    child.on('error', (error) => (child.pid === undefined ? this.#ended(index, { err: error }) : undefined));
    child.once('exit', (code, signal) => this.#ended(index, { code, signal }));
    this.#killIfHung(index, { child, line });
  }

  /** Watches a worker, and kills it if it hangs: the kernel would still give it its share of the connections. */
  #killIfHung(index: number, { child, line }: Worker): void {
    const { clock, log } = this.#options;
    const { pid } = child;
    if (pid === undefined) return;

    let hasStarted = false;
    const ask = (): Promise<boolean> => line.ask('unready').then(() => (hasStarted = true));
    void ask();
    const watch = watchForHang(clock, {
      pid,
      // The start of a process may take any time.
      responds: async () => (hasStarted ? ask() : !isStopped(pid)),
      onHang: () => {
        log.error({ worker: index }, 'killed a process of the mesh agent, because it hung');
        child.kill('SIGKILL');
      },
    });
    child.once('exit', () => watch.cancel());
  }

  #ended(index: number, how: object): void {
    this.#running.delete(index);
    if (this.#stopping) return;
    this.#startLater(index);
    this.#options.log.error({ worker: index, ...how }, 'a process of the mesh agent exited and will be restarted');
  }

  #startLater(index: number): void {
    const start = (): void =>
      this.#stopping ? undefined : this.#start(index, (where) => this.#listeningBeside(where));
    this.#options.clock.after(againMs, contain('worker', { destroy: () => this.#startLater(index) }, start));
  }

  /**
   * Returns the listening socket of another worker. A restarted one could not always open its own: sockets share a port
   * only with those of the same user, and the existing ones may be from a sidecar that ran as root.
   */
  async #listeningBeside(where: string): Promise<Listening> {
    for (const { line } of this.#running.values()) {
      const found = (await line.ask('listeningAt', where))?.answer as Listening;
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** Returns the answers of all running processes that can answer. */
  async #ask<T>(question: string, ...args: unknown[]): Promise<T[]> {
    const answers = await Promise.all([...this.#running.values()].map(({ line }) => line.ask(question, ...args)));
    return answers.flatMap((answer) => (answer ? [answer.answer as T] : []));
  }
}

/**
 * Returns what all processes serve: a configuration, certificate or instance is in effect once every process has it.
 */
function servedByAll(all: readonly ServedService[][]): ServedService[] {
  const names = new Set(all.flatMap((services) => services.map(({ service }) => service)));
  return [...names]
    .sort((a, b) => (a < b ? -1 : 1))
    .map((service) => {
      const reports = all.map((services) => services.find((candidate) => candidate.service === service));
      const valuesInAll = (field: 'instances' | 'trusts'): string[] =>
        (reports[0]?.[field] ?? []).filter((value) => reports.every((service) => service?.[field].includes(value)));
      const valueIfAllAgree = (field: 'config_digest' | 'fingerprint_sha256'): string => {
        const value = reports[0]?.[field] ?? '';
        return reports.every((service) => service?.[field] === value) ? value : '';
      };
      const unreached = reports.flatMap((service) => service?.unreached ?? []);
      const plainCalls = reports.flatMap((service) => service?.plain_calls ?? []);
      return {
        service,
        config_digest: valueIfAllAgree('config_digest'),
        instances: valuesInAll('instances'),
        fingerprint_sha256: valueIfAllAgree('fingerprint_sha256'),
        trusts: valuesInAll('trusts'),
        problems: [...new Set(reports.flatMap((service) => service?.problems ?? []))],
        taken: [...new Set(reports.flatMap((service) => service?.taken ?? []))],
        closed_streams: reports.find((service) => service?.closed_streams)?.closed_streams,
        ...(reports[0]?.subsets && { subsets: reports[0].subsets }),
        ...(unreached.length > 0 && { unreached }),
        ...(plainCalls.length > 0 && { plain_calls: plainCalls }),
      };
    });
}
