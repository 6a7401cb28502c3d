// Runs the steps of operations whose duration a person's input decides: parsing, converting and previewing.
// Guarantees: a step ends after a few seconds of processor time. A person's steps run one at a time, with a pause after a long one, so
// the controller keeps its leases and answers others.
import { createContext, runInContext } from 'node:vm';
import { PhotonError } from '#model/errors.ts';
import type { Clock } from '#platform/ports.ts';

/** A fifth of the leader's lease. */
const longestMs = 3000;
/** A shorter step needs no pause. */
const shortMs = 250;

export class Computations {
  readonly #clock: Clock;
  readonly #longestMs: number;
  /** By person: the end of the pause after the last step. */
  readonly #last = new Map<string, Promise<void>>();

  constructor(clock: Clock, mostMs = longestMs) {
    this.#clock = clock;
    this.#longestMs = mostMs;
  }

  /** `work` must be pure: it may be ended anywhere, and repeated. Throws `too_large`, and `aborted` if the person left during a long wait. */
  run<T>(person: string, signal: AbortSignal, work: () => T): Promise<T> {
    const [previous, askedMs] = [this.#last.get(person), this.#clock.monotonic()];
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const step = async (): Promise<void> => {
      await previous;
      // Its input no longer counts for the person, so such steps must not pile up.
      const isLeft = previous && signal.aborted && this.#clock.monotonic() - askedMs > longestMs;
      // Other work runs between two steps.
      await new Promise(setImmediate);
      const beginMs = processorMs();
      try {
        if (isLeft) throw new PhotonError('aborted', 'the client has left');
        resolve(runWithin(this.#longestMs, work));
      } catch (thrown) {
        reject(thrown);
      }
      const pauseMs = processorMs() - beginMs - shortMs;
      if (pauseMs > 0) await new Promise<void>((end) => void this.#clock.after(2 * pauseMs, end));
      if (this.#last.get(person) === own) this.#last.delete(person);
    };
    const own = step();
    this.#last.set(person, own);
    return promise;
  }
}

function processorMs(): number {
  const { system, user } = process.threadCpuUsage();
  return (system + user) / 1000;
}

/** Only a script has a timeout. One context for all: each takes a millisecond and much memory. */
let scope: { work?: () => unknown } | undefined;

function runWithin<T>(mostMs: number, work: () => T): T {
  scope ??= createContext();
  // The timeout counts the time of other programs too, so a step that got little of it runs again.
  const beginMs = processorMs();
  for (let timeout = mostMs; ; timeout *= 2) {
    try {
      scope.work = work;
      return runInContext('work()', scope, { timeout, displayErrors: false }) as T;
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw thrown;
    } finally {
      delete scope.work;
    }
    if (processorMs() - beginMs >= mostMs / 2)
      throw new PhotonError('too_large', 'the controller could not process this input in time; nothing was written', {
        next: 'Split it into smaller files or stacks, or use direct access to the store',
      });
  }
}
