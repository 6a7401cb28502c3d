// Finds out whether the machines of lost nodes still answer: their apps may run on after the agent has died.
// Guarantees: a machine counts as silent only from the first to the last of an unbroken series of attempts without an
// answer.
import type { AgentAddress } from '#plan/nodes/stated-address.ts';
import type { Clock } from '#platform/ports.ts';
import type { NodeNetwork } from './address-checks.ts';

const pauseMs = 3000;

export class MachineProbes {
  /** As `ClusterMemory.silentForMs`. */
  readonly silentForMs = new Map<string, number | 'answers'>();
  readonly #running = new Map<string, AbortController>();
  readonly #clock: Clock;
  readonly #network: NodeNetwork | undefined;
  readonly #onResult: () => void;

  constructor({ clock, network }: { clock: Clock; network?: NodeNetwork }, onResult: () => void) {
    this.#clock = clock;
    this.#network = network;
    this.#onResult = onResult;
  }

  /** Probes these machines until a later call leaves them out. `addresses`: by node id. */
  ask(addresses: ReadonlyMap<string, AgentAddress>): void {
    for (const [nodeId, running] of this.#running) {
      if (addresses.has(nodeId)) continue;
      running.abort();
      this.#running.delete(nodeId);
      this.silentForMs.delete(nodeId);
    }
    for (const [nodeId, address] of addresses) {
      if (!this.#network || this.#running.has(nodeId)) continue;
      const running = new AbortController();
      this.#running.set(nodeId, running);
      // The loop ends only when it is aborted.
      this.#repeat(this.#network, nodeId, address, running.signal).catch(() => undefined);
    }
  }

  async #repeat(network: NodeNetwork, nodeId: string, address: AgentAddress, signal: AbortSignal): Promise<never> {
    let sinceMs: number | undefined;
    for (;;) {
      const startedMs = this.#clock.monotonic();
      const answers = await network.machineAnswers(address);
      signal.throwIfAborted();
      sinceMs = answers ? undefined : (sinceMs ?? startedMs);
      const before = this.silentForMs.get(nodeId);
      this.silentForMs.set(nodeId, sinceMs === undefined ? 'answers' : this.#clock.monotonic() - sinceMs);
      if (!answers || before !== 'answers') this.#onResult();
      await this.#clock.sleep(pauseMs, signal);
    }
  }
}
