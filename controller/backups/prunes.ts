// Runs the prunes that the planner asks for, and keeps their results for it.
// Guarantees: a prune is interrupted once a plan no longer names it.
import { asPhotonError } from '#model/core/errors.ts';
import type { Prune, PruneResult } from '#model/backups/backups.ts';
import type { Repositories } from './repositories.ts';

export class Prunes {
  /** As `ClusterMemory.pruned`. */
  readonly results = new Map<string, PruneResult>();
  readonly #running = new Map<string, AbortController>();
  readonly #repositories: Pick<Repositories, 'prune'> | undefined;
  readonly #onResult: () => void;

  constructor(repositories: Pick<Repositories, 'prune'> | undefined, onResult: () => void) {
    this.#repositories = repositories;
    this.#onResult = onResult;
  }

  ask(prunes: ReadonlyMap<string, Prune>): void {
    for (const [id, running] of this.#running) {
      if (prunes.has(id)) continue;
      running.abort();
      this.#running.delete(id);
      this.results.delete(id);
    }
    for (const [id, prune] of prunes) if (!this.#running.has(id)) void this.#run(id, prune);
  }

  async #run(id: string, prune: Prune): Promise<void> {
    const running = new AbortController();
    this.#running.set(id, running);
    const result = await this.#repositories?.prune(prune, running.signal).then(
      (staying) => ({ staying }),
      (thrown: unknown) => {
        const error = asPhotonError(thrown);
        // This controller stops, and the next leader prunes.
        if (error.code === 'aborted') running.abort();
        return { problem: error.explain() };
      },
    );
    if (running.signal.aborted) return;
    this.results.set(id, result ?? { problem: 'the leading controller has no CA, and so no keys' });
    this.#onResult();
  }
}
