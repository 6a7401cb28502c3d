// Runs the steps of operations whose duration a person's input decides: parsing and converting in a worker, and
// previewing here.
// Guarantees: a step ends after a few seconds of processor time. A person's steps run one at a time, with a pause after
// a long one, so the controller keeps its leases and answers others.
// Callers must: call `close`.
import { PhotonError } from '#model/core/errors.ts';
import type { Clock } from '#platform/ports.ts';
import { ParserWorker } from './parser/worker.ts';
import { runOrRefuse } from './parser/limits.ts';
import { processorMs } from '#platform/time/clock.ts';

/** A fifth of the leader's lease. */
const longestMs = 3000;
/** A shorter step needs no pause. */
const shortMs = 250;
/** After a longer one, all steps wait this long, so that the controller renews its leases. */
const restMs = 100;

export class Computations {
  readonly #clock: Clock;
  readonly #longestMs: number;
  readonly #worker: ParserWorker;
  /** By kind of step and person: the end of the pause after the last step. */
  readonly #last = new Map<string, Promise<void>>();
  /** Resolves when the next step of any user may block the thread. */
  #threadFree: Promise<void> = Promise.resolve();

  constructor(clock: Clock, mostMs = longestMs) {
    this.#clock = clock;
    this.#longestMs = mostMs;
    this.#worker = new ParserWorker(clock);
  }

  /**
   * Runs pure `work`, which may be ended anywhere and repeated. Throws `too_large`, and `aborted` if the user left
   * during a long wait.
   */
  run<T>(person: string, signal: AbortSignal, work: () => T, maxMs = this.#longestMs): Promise<T> {
    return this.#inTurn(`run ${person}`, signal, async () => runOrRefuse(maxMs, work));
  }

  /** Runs a parser of src/ops/write/parsers.ts in the worker. Throws what the parser throws, and as `run`. */
  parse(person: string, signal: AbortSignal, name: string, input: unknown[]): Promise<unknown> {
    return this.#inTurn(`run ${person}`, signal, () => this.#worker.run({ name, input, mostMs: this.#longestMs }));
  }

  /**
   * Runs a step that holds much memory. It may call `run`, so these steps have their own turns. Throws as `work`, and
   * `aborted` as `run`.
   */
  hold<T>(person: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    return this.#inTurn(`hold ${person}`, signal, work);
  }

  close(): void {
    this.#worker.close();
  }

  /** Waits until other work has run since the last step of any user. Returns the function that ends the turn. */
  async #takeThread(): Promise<() => void> {
    const previous = this.#threadFree;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#threadFree = promise;
    await previous;
    await new Promise(setImmediate);
    return resolve;
  }

  #inTurn<T>(queue: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const [previous, askedMs] = [this.#last.get(queue), this.#clock.monotonic()];
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const step = async (): Promise<void> => {
      await previous;
      // Its input no longer counts for the person, so such steps must not pile up.
      const isLeft = previous && signal.aborted && this.#clock.monotonic() - askedMs > longestMs;
      const freeThread = await this.#takeThread();
      const beginMs = processorMs();
      const result = isLeft ? Promise.reject(new PhotonError('aborted', 'the client has left')) : work();
      // Only the time in which the step has blocked this thread.
      const pauseMs = processorMs() - beginMs - shortMs;
      if (pauseMs > 0) this.#clock.after(restMs, freeThread);
      else freeThread();
      await result.then(resolve, reject);
      if (pauseMs > 0) await new Promise<void>((end) => void this.#clock.after(2 * pauseMs, end));
      if (this.#last.get(queue) === own) this.#last.delete(queue);
    };
    const own = step();
    this.#last.set(queue, own);
    return promise;
  }
}
