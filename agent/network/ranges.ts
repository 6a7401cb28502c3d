// Follows the ranges of the nodes' containers, for the snapshot and for new bridges.
// Guarantees: a new bridge does not miss the node's range because the controller wrote both in the same pass.
import type { AgentConfig } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { StoreReading } from '#agent/core/part.ts';
import type { ContainerRanges } from '#plan/core/node/network-view.ts';
import type { Subnet } from '#plan/core/subnet.ts';
import { containerRangesOf } from '#plan/network/addresses/routed-containers.ts';

/** From the first assignment that needs a bridge. No record says that the cluster's ranges are used up. */
const rangeTimeoutMs = 5000;

type Interfaces = Pick<AgentInterfaces, 'addresses' | 'clock' | 'wireguard'>;

export class NodeRanges {
  readonly #interfaces: Interfaces;
  readonly #config: AgentConfig;
  /** Resolves when the node has its range, or has waited for it once. */
  readonly #settled = Promise.withResolvers<void>();
  #nodeRange: string | undefined;
  /** Cached until the next full pass. */
  #machineNetworks: readonly Subnet[] | undefined;

  constructor(interfaces: Interfaces, config: AgentConfig) {
    this.#interfaces = interfaces;
    this.#config = config;
  }

  /**
   * Returns the address ranges of the nodes' containers from the last known records, and remembers this node's range
   * for `forNewBridge`. A `full` pass lists the machine's networks again instead of using the cache.
   */
  async observe({ desired: { ranges: records = [] } }: StoreReading, full: boolean): Promise<ContainerRanges> {
    const { addresses, wireguard } = this.#interfaces;
    const nodeId = this.#config.node.node_id;
    const pool = this.#config.docker.network_pool;
    if (full) this.#machineNetworks = undefined;
    if (records.some(({ node_id: id }) => id !== nodeId)) this.#machineNetworks ??= await addresses.networks?.();
    const ranges = containerRangesOf({
      records,
      nodeId,
      pool,
      networks: this.#machineNetworks ?? [],
      direct: wireguard?.directRanges(),
    });
    this.#nodeRange = ranges.own;
    if ((ranges.own ?? pool) !== undefined) this.#settled.resolve();
    return ranges;
  }

  /**
   * Returns the range from which a new bridge gets its subnet; undefined if it is to use the local pool. While this
   * node has neither a range nor a configured pool, it waits for the range, but only once and for `rangeTimeoutMs`.
   */
  async forNewBridge(): Promise<string | undefined> {
    const timer = this.#interfaces.clock.after(rangeTimeoutMs, () => this.#settled.resolve());
    await this.#settled.promise;
    timer.cancel();
    return this.#nodeRange;
  }
}
