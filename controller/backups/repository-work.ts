// Runs the prunes or the maintenance that the planner asks for, and keeps their results for it.
// Guarantees: work is interrupted once a plan no longer names it.
import { asPhotonError } from '#model/core/errors.ts';

/** Returns undefined if this controller has no keys. */
type Worker<W, R> = (work: W, signal: AbortSignal) => Promise<R> | undefined;

export class RepositoryWork<W, R> {
  /** For `ClusterMemory`. */
  readonly results = new Map<string, R | { problem: string }>();
  readonly #running = new Map<string, AbortController>();
  readonly #worker: Worker<W, R>;
  readonly #onResult: () => void;

  constructor(worker: Worker<W, R>, onResult: () => void) {
    this.#worker = worker;
    this.#onResult = onResult;
  }

  ask(all: ReadonlyMap<string, W>): void {
    for (const [id, running] of this.#running) {
      if (all.has(id)) continue;
      running.abort();
      this.#running.delete(id);
      this.results.delete(id);
    }
    for (const [id, work] of all) if (!this.#running.has(id)) void this.#run(id, work);
  }

  async #run(id: string, work: W): Promise<void> {
    const running = new AbortController();
    this.#running.set(id, running);
    const result = await this.#worker(work, running.signal)?.catch((thrown: unknown) => {
      const error = asPhotonError(thrown);
      // This controller stops, and the next leader does the work.
      if (error.code === 'aborted') running.abort();
      return { problem: error.explain() };
    });
    if (running.signal.aborted) return;
    this.results.set(id, result ?? { problem: 'the leading controller has no CA, and so no keys' });
    this.#onResult();
  }
}
