// Runs the steps of operations whose duration a user's input decides: parsing and converting in a worker, and
// checks and previews here.
// Guarantees: a step ends after a few seconds of processor time. A user's long steps take about a third of this
// thread, and those of all principals together half. A brief step never queues behind the long ones.
// Callers must: call `close`.
import { PhotonError } from '#model/core/errors.ts';
import type { Clock } from '#platform/ports.ts';
import { runWithin } from '#platform/time/time-limit.ts';
import { ParserWorker } from './parser/worker.ts';
import { tooCostly } from './parser/limits.ts';

export interface ComputationPorts {
  clock: Clock;
  /** By default, no lease is renewed during a step. */
  runWithin?: typeof runWithin | undefined;
}

const defaultMaxMs = 3000;
/** A step that needs more starts again in the queue of the long steps. */
const briefMs = 250;
/** A shorter step needs no pause. */
const freeMs = 50;
/** A pause of the whole process looks like a long step too. */
const maxPauseMs = 10_000;

/** Runs a step, and says how long the next step of its queue must wait after it. */
type Step<T> = (pause: { ms: number }) => Promise<T>;

export class Computations {
  readonly #clock: Clock;
  readonly #runWithin: typeof runWithin;
  readonly #maxMs: number;
  readonly #worker: ParserWorker;
  /** By queue: the end of the pause after its last step. */
  readonly #last = new Map<string, Promise<void>>();

  constructor(ports: ComputationPorts, maxMs = defaultMaxMs) {
    this.#clock = ports.clock;
    this.#runWithin = ports.runWithin ?? runWithin;
    this.#maxMs = maxMs;
    this.#worker = new ParserWorker(ports.clock);
  }

  /**
   * Runs pure `work` on this thread, first with a brief time limit and, if that is exceeded, again with `maxMs`. So it
   * may be interrupted anywhere. Throws `too_large` after that, and `aborted` if the user left during a long wait.
   */
  run<T>(principal: string, signal: AbortSignal, work: () => T, maxMs = this.#maxMs): Promise<T> {
    return this.#forUser(`run ${principal}`, signal, async (pause) => {
      const done =
        (await this.#tryHere('brief', briefMs, work, pause)) ?? (await this.#tryHere('long', maxMs, work, pause));
      if (!done) throw tooCostly('in time');
      return done.result;
    });
  }

  /** Runs a parser of src/ops/write/parsers.ts in the worker. Throws what the parser throws, and as `run`. */
  parse(principal: string, signal: AbortSignal, name: string, input: unknown[]): Promise<unknown> {
    return this.#forUser(`run ${principal}`, signal, () => this.#worker.run({ name, input, maxMs: this.#maxMs }));
  }

  /**
   * Runs a step that holds much memory. It may call `run`, so these steps have their own turns. Throws as `work`, and
   * `aborted` as `run`.
   */
  hold<T>(principal: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    return this.#forUser(`hold ${principal}`, signal, work);
  }

  close(): void {
    this.#worker.close();
  }

  /**
   * Runs work on this thread; undefined if it exceeds its time. The queue then pauses for as long as the work has
   * blocked the thread, and the user for twice that.
   */
  #tryHere<T>(
    queue: 'brief' | 'long',
    maxMs: number,
    work: () => T,
    pauseOfUser: { ms: number },
  ): Promise<{ result: T } | undefined> {
    return this.#enqueue(queue, async (pause) => {
      await new Promise(setImmediate);
      const beginMs = this.#clock.monotonic();
      try {
        return this.#runWithin(
          maxMs,
          () => ({ result: work() }),
          () => undefined,
        );
      } finally {
        pause.ms = Math.max(0, this.#clock.monotonic() - beginMs - freeMs);
        pauseOfUser.ms += 2 * pause.ms;
      }
    });
  }

  /** Runs a step in one of a user's queues. Throws `aborted` instead if it has waited long and the client has left. */
  #forUser<T>(queue: string, signal: AbortSignal, step: Step<T>): Promise<T> {
    const askedMs = this.#clock.monotonic();
    return this.#enqueue(queue, async (pause) => {
      // Its input no longer counts for the user, so such steps must not pile up.
      const isLeft = signal.aborted && this.#clock.monotonic() - askedMs > defaultMaxMs;
      if (isLeft) throw new PhotonError('aborted', 'the client has left');
      return step(pause);
    });
  }

  /** Runs a step after the previous one of its queue, and after that one's pause. */
  #enqueue<T>(queue: string, step: Step<T>): Promise<T> {
    const pause = { ms: 0 };
    const result = Promise.resolve(this.#last.get(queue)).then(() => step(pause));
    const pauseAndRelease = async (): Promise<void> => {
      if (pause.ms > 0) await this.#clock.sleep(Math.min(pause.ms, maxPauseMs));
      if (this.#last.get(queue) === queueTail) this.#last.delete(queue);
    };
    const queueTail = result.then(pauseAndRelease, pauseAndRelease);
    this.#last.set(queue, queueTail);
    return result;
  }
}
