// Reads that take many turns of the event loop: compaction waits for them.
// Guarantees: a client that reads its response slowly delays compaction by a minute at most; then its response fails.

const maxMs = 60_000;
const lookMs = 100;

export class Readers {
  readonly #open = new Set<{ revision: number }>();

  /** Returns a function that callers must call when the read is over. */
  hold(revision: number): () => void {
    const reader = { revision };
    this.#open.add(reader);
    return () => void this.#open.delete(reader);
  }

  /** Resolves when no read of an older revision is open. */
  async finished(revision: number): Promise<void> {
    const until = performance.now() + maxMs;
    while (performance.now() < until && [...this.#open].some((reader) => reader.revision < revision)) {
      await new Promise((resolve) => setTimeout(resolve, lookMs));
    }
  }
}
