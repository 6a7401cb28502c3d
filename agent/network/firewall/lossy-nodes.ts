// Measures the MTU of the path to each node that this node calls in the kernel, or in plaintext through the sidecars.
// The test packets of `LocalPath` and those that open a connection are small, and pass where a call hangs.
// Guarantees: no pass waits for it. Nothing is sent to a node that no service here has called.
import { isIP } from 'node:net';
import PQueue from 'p-queue';
import { sameJson } from '#model/core/json.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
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
  readonly #queue = new PQueue({ concurrency: atOnce });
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
    if (this.#options.clock.monotonic() >= this.#dueMs) void this.#measureAll(snapshot);
  }

  /** Starts no further measurement. */
  close(): void {
    this.#queue.pause();
  }

  async #measureAll(snapshot: NodeSnapshot): Promise<void> {
    const { clock, onChange } = this.#options;
    this.#dueMs = Infinity;
    const paths = [...(await this.#calledAddresses(snapshot))];
    const results = await Promise.all(paths.map(([ip, node]) => this.#queue.add(() => this.#isLossy(node, ip))));
    const lossy = [...new Set(paths.filter((_, index) => results[index]).map(([, node]) => node))].sort();
    this.#dueMs = clock.monotonic() + everyMs;
    if (sameJson(lossy, this.#nodes)) return;

    this.#nodes = lossy;
    onChange();
  }

  /** Returns the IP addresses of the paths that calls take, each with its node. */
  async #calledAddresses({ firewall, mesh }: NodeSnapshot): Promise<Map<string, string>> {
    const { recentCalls, wireguard } = this.#options;
    const plainCalls = [...mesh.served.values()].flatMap((served) => served.plainCalls ?? []);
    // The sidecar is trusted less than the agent, which passes the address to `ping`.
    const addresses = new Map(plainCalls.filter(({ ip }) => isIP(ip)).map(({ ip, node }) => [ip, node]));

    const calledInKernel = firewall?.ranges?.hasWireguard ? calledNodes(firewall.ranges, await recentCalls()) : [];
    for (const { address, name, type } of wireguard?.peers() ?? [])
      if (type === 'node' && calledInKernel.includes(name)) addresses.set(address, name);
    return addresses;
  }

  /** Measures a path to a node. Without a clear result, the previous one stays. */
  async #isLossy(node: string, ip: string): Promise<boolean> {
    const mtu = await this.#options.measureMtu?.(ip);
    return typeof mtu === 'object' ? mtu.is_silent : this.#nodes.includes(node);
  }
}
