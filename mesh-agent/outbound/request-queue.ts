// Queues calls that wait for a free, returning or new instance, with limits of number and time.
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';

export class Waiting {
  readonly #clock: Clock;
  /** Limit per service. */
  readonly #maxPerService: number;
  /** By service, the oldest first. */
  readonly #waiting = new Map<string, Set<() => void>>();

  constructor(clock: Clock, maxPerService: number) {
    this.#clock = clock;
    this.#maxPerService = maxPerService;
  }

  /** Checks whether another call may wait for the service. */
  hasRoom(service: string): boolean {
    return (this.#waiting.get(service)?.size ?? 0) < this.#maxPerService;
  }

  /** Resolves after `ms`, or earlier if something changed for the service. */
  wait(service: string, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const queue = this.#waiting.get(service) ?? new Set();
      this.#waiting.set(service, queue);
      const wake = (): void => {
        timer.cancel();
        queue.delete(wake);
        if (queue.size === 0) this.#waiting.delete(service);
        resolve();
      };
      // If the timer's callback throws, nothing else would wake the call.
      const timer = this.#clock.after(ms, contain('call', { destroy: wake }, wake));
      queue.add(wake);
    });
  }

  /** Wakes one call, as an instance can accept it. */
  wakeOne(service: string): void {
    const [first] = this.#waiting.get(service) ?? [];
    first?.();
  }

  wakeAll(): void {
    for (const queue of this.#waiting.values()) for (const wake of queue) wake();
  }
}
