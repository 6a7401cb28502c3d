// Containers with `run.attached`, whose start waits for a user.
// Guarantees: such a container never starts without a user, so none of its output is lost. A user starts only what
// the planner has decided to start, with all checks of the engine.
import { PhotonError } from '#model/core/errors.ts';
import type { Clock } from '#platform/ports.ts';

const patienceMs = 30_000;

export class HeldStarts {
  readonly #clock: Clock;
  /** By the id of the container. */
  readonly #waiting = new Map<string, () => Promise<void>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `start` when a user has connected. Throws its error, or `process_failed` if no user connects in time. */
  async hold(id: string, start: () => Promise<void>): Promise<void> {
    const { promise: connected, reject, resolve } = Promise.withResolvers<void>();
    const started = connected.then(start);
    this.#waiting.set(id, () => {
      resolve();
      return started;
    });
    const timer = this.#clock.after(patienceMs, () =>
      reject(
        new PhotonError(
          'process_failed',
          `no operator connected within ${patienceMs / 1000} s, which run.attached requires`,
        ),
      ),
    );
    try {
      await started;
    } finally {
      timer.cancel();
      this.#waiting.delete(id);
    }
  }

  has(id: string): boolean {
    return this.#waiting.has(id);
  }

  /**
   * Returns the function that starts a waiting container. Only one user gets it. Throws `conflict` if the container
   * does not wait.
   */
  take(id: string): () => Promise<void> {
    const start = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (start) return start;
    throw new PhotonError('conflict', 'the container no longer waits for a connection', {
      next: 'Run the command again',
    });
  }
}
