// Starts a pass when a container or a process of this node changes.
import { listEngines } from '#agent/core/engines.ts';
import type { AgentInterfaces } from '#agent/core/interfaces.ts';
import type { Part } from '#agent/core/part.ts';

/** Subscribes to the engines and the process starter. `onChange` gets the name of what has changed, as a hint. */
export class MachineWatch implements Part {
  readonly #interfaces: AgentInterfaces;
  readonly #onChange: (name: string) => void;
  readonly #subscriptions: { cancel(): void }[] = [];

  constructor(interfaces: AgentInterfaces, onChange: (name: string) => void) {
    this.#interfaces = interfaces;
    this.#onChange = onChange;
  }

  start(): void {
    const { engines, processes } = this.#interfaces;
    this.#subscriptions.push(processes.subscribe((name) => this.#onChange(`process/${name}`)));
    for (const engine of listEngines(engines)) {
      this.#subscriptions.push(engine.subscribe((instance) => this.#onChange(instance ?? engine.driver)));
    }
  }

  close(): void {
    for (const subscription of this.#subscriptions) subscription.cancel();
  }
}
