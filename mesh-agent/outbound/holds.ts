// Holds the requests of routes while the only instance of their service is replaced.
// Guarantees: an outage holds requests for `holdMs` at most, however often its instances change. The held requests
// of a stack use at most half of the connections of its routes, and none of another stack's. A request whose client has
// left ends, and is never sent.
import type { Clock } from '#platform/ports.ts';
import type { Target } from '#mesh-agent/discovery/discovery.ts';
import { CallFailure } from '#mesh-agent/io/call-failure.ts';
import type { Limits } from '#mesh-agent/io/limits.ts';
import type { Waiting } from './request-queue.ts';

export interface HoldsOptions {
  clock: Clock;
  limits: Limits;
  waiting: Waiting;
  targetOf: (name: string) => Target | undefined;
}

/** How often a held request checks that its client still waits. */
const checkMs = 250;

export class Holds {
  readonly #options: HoldsOptions;
  /** By target: when its outage held the first request; monotonic. */
  readonly #outages = new Map<string, number>();
  /** The number of held requests, by the stack of their target. */
  readonly #counts = new Map<string | undefined, number>();

  constructor(options: HoldsOptions) {
    this.#options = options;
  }

  /**
   * Returns how much longer a request to the service `name` may wait for the successor of its only instance, after
   * `waitedMs` of waiting. Returns 0 if no replacement is under way, or the time is up.
   */
  leftMs(name: string, waitedMs: number): number {
    const { clock, limits, targetOf } = this.#options;
    const target = targetOf(name);
    if (!target?.isReplaced) return 0;

    const outageMs = clock.monotonic() - (this.#outages.get(name) ?? clock.monotonic());
    const queueMs = target.traffic?.queue_ms ?? limits.holdMs;
    return Math.max(0, Math.min(limits.holdMs - outageMs, queueMs - waitedMs));
  }

  /**
   * Waits until the only instance of the service `name` has been replaced, or the request may wait no longer. Throws
   * CallFailure if too many requests wait already, or if the client has disconnected (`hasLeft`).
   */
  async hold(name: string, waitedMs: number, hasLeft: () => boolean): Promise<void> {
    const { clock, limits, targetOf, waiting } = this.#options;
    const stack = targetOf(name)?.stack;
    const count = this.#counts.get(stack) ?? 0;
    if (!waiting.hasRoom(name) || count >= limits.clientConnections / 2)
      throw new CallFailure('no_endpoint', `no instance of ${name} is ready, and too many requests wait`);

    const startedAt = clock.monotonic();
    if (!this.#outages.has(name)) this.#outages.set(name, startedAt);
    this.#counts.set(stack, count + 1);
    try {
      while (!hasLeft()) {
        const leftMs = this.leftMs(name, waitedMs + clock.monotonic() - startedAt);
        if (leftMs === 0) return;
        await waiting.wait(name, Math.min(leftMs, checkMs));
      }
    } finally {
      const remaining = (this.#counts.get(stack) ?? 1) - 1;
      if (remaining > 0) this.#counts.set(stack, remaining);
      else this.#counts.delete(stack);
    }
    throw new CallFailure('no_endpoint', `the client left before an instance of ${name} was ready`);
  }

  /** Ends the outage of each target that has a ready instance again. Call after a change of discovery. */
  changed(): void {
    for (const name of this.#outages.keys()) {
      const target = this.#options.targetOf(name);
      if (!target || target.endpoints.some(({ isUnready }) => !isUnready)) this.#outages.delete(name);
    }
  }
}
