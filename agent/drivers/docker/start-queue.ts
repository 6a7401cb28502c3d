// Limits how many containers the engine starts at once.
// Guarantees: the first caller starts first; a start that hangs delays the others only for `maxTurnMs`.
import PQueue from 'p-queue';
import type { Clock } from '#platform/ports.ts';

/** With more at once, the last container is ready no sooner, and all others are ready later. */
const startsPerCpu = 2;
const maxTurnMs = 10_000;

export class StartQueue {
  readonly #clock: Clock;
  readonly #queue = new PQueue({ concurrency: 2 * startsPerCpu });

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Number of the engine's CPUs. */
  set cpus(count: number) {
    this.#queue.concurrency = Math.max(1, count) * startsPerCpu;
  }

  /**
   * Calls `start` when the queue has room, and returns its result. After `maxTurnMs` it no longer counts against the
   * limit.
   */
  run<T>(start: () => Promise<T>): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    void this.#queue.add(async () => {
      const turn = new AbortController();
      const started = start().finally(() => turn.abort());
      started.then(resolve, reject);
      await this.#clock.sleep(maxTurnMs, turn.signal).catch(() => undefined);
    });
    return promise;
  }
}
