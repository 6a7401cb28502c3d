// Waits until the store would keep its quorum without the node that reboots next.
// Guarantees: a result holds only while each plan asks for it.
import type { Node } from '#model/core/generated.ts';
import { stopsStore, type Voter } from '#plan/reboots/impact.ts';
import type { Clock } from '#platform/ports.ts';

const pauseMs = 2000;

interface QuorumPorts {
  clock: Clock;
  inspector?: { voters(): Promise<Voter[]> };
}

export class QuorumCheck {
  /** As `ClusterMemory.quorumWithout`. */
  confirmed: string | undefined;
  #running: { nodeId: string; abort: AbortController } | undefined;
  readonly #ports: QuorumPorts;
  readonly #onResult: () => void;

  constructor(ports: QuorumPorts, onResult: () => void) {
    this.#ports = ports;
    this.#onResult = onResult;
  }

  /** Checks the store for this node, until a later call names another one or none. */
  ask(node: Node | undefined): void {
    if (node?.node_id === this.#running?.nodeId) return;
    this.#running?.abort.abort();
    this.confirmed = undefined;
    this.#running = node && { nodeId: node.node_id, abort: new AbortController() };
    // The loop rejects only when it is aborted.
    if (node && this.#running) this.#repeat(node, this.#running.abort.signal).catch(() => undefined);
  }

  async #repeat(node: Node, signal: AbortSignal): Promise<void> {
    const { clock, inspector } = this.#ports;
    const mustWait = async (): Promise<boolean> => stopsStore((await inspector?.voters()) ?? [], node);
    while (await mustWait().catch(() => true)) await clock.sleep(pauseMs, signal);
    signal.throwIfAborted();
    this.confirmed = node.node_id;
    this.#onResult();
  }
}
