// Follows the ranges of the nodes' containers, for the snapshot and for new bridges.
// Guarantees: a new bridge does not miss the node's range because the controller wrote both in the same pass.
import type { AgentConfig } from '#agent/config/config.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { StoreReading } from '#agent/core/part.ts';
import type { ContainerRanges } from '#plan/core/node/network-view.ts';
import type { Subnet } from '#plan/core/subnet.ts';
import { containerRangesOf } from '#plan/network/addresses/routed-containers.ts';

/** From the first assignment that needs a bridge. No record says that the cluster's ranges are used up. */
const patienceMs = 5000;

type Interfaces = Pick<AgentInterfaces, 'addresses' | 'clock' | 'wireguard'>;

export class NodeRanges {
  readonly #interfaces: Interfaces;
  readonly #config: AgentConfig;
  /** Resolves when the node has its range, or has waited for it once. */
  readonly #settled = Promise.withResolvers<void>();
  #own: string | undefined;
  /** Each full pass forgets them. */
  #networks: readonly Subnet[] | undefined;

  constructor(interfaces: Interfaces, config: AgentConfig) {
    this.#interfaces = interfaces;
    this.#config = config;
  }

  /** Returns the last known ranges. */
  async observe({ desired: { ranges: records = [] } }: StoreReading, full: boolean): Promise<ContainerRanges> {
    const { addresses, wireguard } = this.#interfaces;
    const nodeId = this.#config.node.node_id;
    const pool = this.#config.docker.network_pool;
    if (full) this.#networks = undefined;
    if (records.some(({ node_id: id }) => id !== nodeId)) this.#networks ??= await addresses.networks?.();
    const ranges = containerRangesOf({
      records,
      nodeId,
      pool,
      networks: this.#networks ?? [],
      direct: wireguard?.directRanges(),
    });
    this.#own = ranges.own;
    if ((ranges.own ?? pool) !== undefined) this.#settled.resolve();
    return ranges;
  }

  /** Returns the range for a new bridge; undefined if it belongs into the pool. */
  async forNewBridge(): Promise<string | undefined> {
    const timer = this.#interfaces.clock.after(patienceMs, () => this.#settled.resolve());
    await this.#settled.promise;
    timer.cancel();
    return this.#own;
  }
}
