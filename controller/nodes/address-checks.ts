// Connects to the addresses that nodes state, while the controller plans.
// Guarantees: a node causes at most one connection at a time, and one in ten seconds. It never learns why a connection
// failed, so it cannot use the controller to scan ports. A success counts for ten seconds.
import type { AddressFacts, AgentAddress } from '#plan/nodes/stated-address.ts';
import type { Clock, Log } from '#platform/ports.ts';

/** The network, as the controller sees it. */
export interface NodeNetwork {
  storeEndpoints(): readonly string[];
  /** Addresses of this machine. */
  ownAddresses(): readonly string[];
  /**
   * Resolves if the server there has the key of a valid certificate of the node. Rejects otherwise, within a time
   * limit.
   */
  reachAgent(nodeId: string, address: AgentAddress): Promise<void>;
  /** Checks whether a machine accepts or refuses a connection there, within a time limit. */
  machineAnswers(address: AgentAddress): Promise<boolean>;
}

interface Options {
  clock: Clock;
  log: Log;
  network?: NodeNetwork;
  onResult: (nodeId: string) => void;
}

const pauseMs = 10_000;

export class AddressChecks {
  readonly #options: Options;
  readonly #results = new Map<string, AgentAddress & { isThere: boolean }>();
  /** Node id → when it may cause the next connection; never while one is open. */
  readonly #nextMs = new Map<string, number>();

  constructor(options: Options) {
    this.#options = options;
  }

  /**
   * Returns the facts for deciding about the nodes' new addresses. It first drops successful checks that have expired.
   */
  facts(): AddressFacts {
    const { clock, network } = this.#options;
    for (const [nodeId, nextMs] of this.#nextMs) {
      if (nextMs > clock.monotonic()) continue;
      this.#nextMs.delete(nodeId);
      if (this.#results.get(nodeId)?.isThere) this.#results.delete(nodeId);
    }
    return {
      nowMs: clock.now(),
      storeEndpoints: network?.storeEndpoints() ?? [],
      // Few passes need them.
      get ownAddresses() {
        return network?.ownAddresses() ?? [];
      },
      connections: this.#results,
    };
  }

  /** Starts the connections that are due. `addresses`: by node id. */
  connect(addresses: ReadonlyMap<string, AgentAddress>): void {
    const { network } = this.#options;
    for (const [nodeId, address] of addresses)
      if (network && !this.#nextMs.has(nodeId)) void this.#check(network, nodeId, address);
  }

  /** Tries to reach a node's agent at the address that it states, and keeps the result. */
  async #check(network: NodeNetwork, nodeId: string, address: AgentAddress): Promise<void> {
    const { clock, log, onResult } = this.#options;
    this.#nextMs.set(nodeId, Number.POSITIVE_INFINITY);
    try {
      await network.reachAgent(nodeId, address);
      this.#results.set(nodeId, { ...address, isThere: true });
    } catch (thrown) {
      log.warn({ node_id: nodeId, ...address, err: thrown }, 'could not reach a node at the address that it states');
      this.#results.set(nodeId, { ...address, isThere: false });
    }
    this.#nextMs.set(nodeId, clock.monotonic() + pauseMs);
    onResult(nodeId);
  }
}
