// Measures the MTU of WireGuard's path to each node whose containers this node calls in the kernel. The test packets of
// `LocalPath` are small, and pass where a call hangs.
// Guarantees: no pass waits for it. Nothing is sent to a node without recent calls.
import PQueue from 'p-queue';
import { sameJson } from '#model/core/json.ts';
import type { ContainerRanges } from '#plan/core/node/network-view.ts';
import { calledNodes } from '#plan/network/cuts/node-conditions.ts';
import type { AddressPair } from '#plan/network/firewall/local-connections.ts';
import type { Clock } from '#platform/ports.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part, PassResult } from '#agent/core/part.ts';

const everyMs = 20_000;
/** A measurement of a lossy path takes about 15 s. */
const atOnce = 4;

export interface LossyNodesOptions extends Pick<AgentInterfaces, 'measureMtu'> {
  clock: Clock;
  wireguard?: Pick<NonNullable<AgentInterfaces['wireguard']>, 'peers'>;
  /** Never rejects. */
  recentCalls: () => Promise<AddressPair[]>;
  onChange: () => void;
}

export class LossyNodes implements Part {
  readonly #options: LossyNodesOptions;
  #nodes: readonly string[] = [];
  /** Infinite during a measurement. */
  #dueMs = -Infinity;

  constructor(options: LossyNodesOptions) {
    this.#options = options;
  }

  /** Returns the sorted ids of the nodes whose path loses large packets without an error. */
  list(): readonly string[] {
    return this.#nodes;
  }

  follow({ snapshot }: Pick<PassResult, 'snapshot'>): void {
    const ranges = snapshot.firewall?.ranges;
    if (ranges?.hasWireguard && this.#options.clock.monotonic() >= this.#dueMs) void this.#measureAll(ranges);
  }

  async #measureAll(ranges: ContainerRanges): Promise<void> {
    const { clock, onChange, recentCalls } = this.#options;
    this.#dueMs = Infinity;
    const called = calledNodes(ranges, await recentCalls());
    const results = await new PQueue({ concurrency: atOnce }).addAll(called.map((node) => () => this.#isLossy(node)));
    const lossy = called.filter((_, index) => results[index]);
    this.#dueMs = clock.monotonic() + everyMs;
    if (sameJson(lossy, this.#nodes)) return;

    this.#nodes = lossy;
    onChange();
  }

  /** Measures the path to a node. Without a clear result, the previous one stays. */
  async #isLossy(node: string): Promise<boolean> {
    const { measureMtu, wireguard } = this.#options;
    const peer = wireguard?.peers()?.find(({ name, type }) => type === 'node' && name === node);
    const mtu = peer && (await measureMtu?.(peer.address));
    return typeof mtu === 'object' ? mtu.is_silent : this.#nodes.includes(node);
  }
}
