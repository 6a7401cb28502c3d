// Reads the instances of the services that apps wait for after a boot, and tries the ports of those on other nodes.
// Guarantees: reads only while an app waits and the store is trusted. No pass waits for it.
import type { ServiceInstance } from '#model/core/generated.ts';
import { awaitedServices, calledAddressOf } from '#plan/apps/instances/boot.ts';
import type { DependencyView } from '#plan/core/node/snapshot.ts';
import type { Timer } from '#platform/ports.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';
import { getRecords } from '#store/read.ts';

const everyMs = 1000;

interface DependenciesOptions extends Pick<AgentInterfaces, 'clock' | 'log' | 'prober' | 'store'> {
  clusterId: string;
  nodeId: string;
  onRead: () => void;
}

export class Dependencies implements Part {
  readonly #options: DependenciesOptions;
  readonly #closed = new AbortController();
  #views: ReadonlyMap<string, readonly DependencyView[]> = new Map();
  /** Set from the start of a read until the pause after it has ended. */
  #isBusy = false;
  #timer: Timer | undefined;

  constructor(options: DependenciesOptions) {
    this.#options = options;
  }

  get views(): ReadonlyMap<string, readonly DependencyView[]> {
    return this.#views;
  }

  follow({ snapshot, work }: PassResult): void {
    const services = snapshot.trustLevel === 'trusted' ? awaitedServices(work) : [];
    if (services.length === 0) this.#views = new Map();
    else if (!this.#isBusy) void this.#read(services);
  }

  close(): void {
    this.#closed.abort();
    this.#timer?.cancel();
  }

  /** Reads the instances of the services on which local instances depend, and pauses before the next read. */
  async #read(services: readonly string[]): Promise<void> {
    const { clock, log, onRead } = this.#options;
    this.#isBusy = true;
    try {
      this.#views = new Map(
        await Promise.all(services.map(async (service) => [service, await this.#instancesOf(service)] as const)),
      );
    } catch (thrown) {
      log.debug({ err: thrown }, 'could not read the dependencies; the agent retries');
    }
    if (this.#closed.signal.aborted) return;
    onRead();
    this.#timer = clock.after(everyMs, () => {
      this.#isBusy = false;
      onRead();
    });
  }

  async #instancesOf(service: string): Promise<DependencyView[]> {
    const records = await getRecords(this.#options, 'instance', service);
    return Promise.all(records.map(async (record) => ({ record, isReachable: await this.#isReachable(record) })));
  }

  /**
   * Checks whether an instance accepts a TCP connection. One on this node, or without an address, counts as reachable.
   */
  async #isReachable(record: ServiceInstance): Promise<boolean> {
    const { nodeId, prober } = this.#options;
    const address = record.node_id === nodeId ? undefined : calledAddressOf(record);
    return (
      !address ||
      (await prober.probe({ type: 'tcp', ...address, path: '', timeoutMs: everyMs }, this.#closed.signal)).ok
    );
  }
}
