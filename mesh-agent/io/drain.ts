// Closes the connections of a draining instance one after another, so that its callers do not all reconnect when the
// app stops.
// Guarantees: idle connections close evenly over the drain, the longest idle first; a busy one stays until it is idle
// or the drain ends; without another instance, all stay until the end.
import { contain } from '#platform/exceptions.ts';
import type { Clock } from '#platform/ports.ts';
import type { Joined } from './splice.ts';

type Use = Pick<Joined, 'quietMs' | 'isAwaited'>;

export interface Moment {
  /** Time until the last idle connection must close, ms. */
  leftMs: number;
  /** Time since the last step, ms. */
  stepMs: number;
  /** A connection without traffic for this long is idle. */
  idleMs: number;
  /** The same limit for a connection whose caller waits for a response. */
  answerMs: number;
  /** Callers that reconnect reach another instance. */
  hasOther: boolean;
}

/**
 * Selects the idle connections to close in one step of a drain, the longest idle first. Each step closes the share of
 * them that matches its share of the remaining time, and the last step closes all. Without another instance, none
 * closes before the last step. `carried` is the fraction of a connection that rounding leaves for the next step.
 */
export function connectionsToClose<T extends Use>(
  open: readonly T[],
  { leftMs, stepMs, idleMs, answerMs, hasOther }: Moment,
  carried = 0,
): { ending: T[]; carried: number } {
  // A drain within `spareMs` is too short to show which connections are idle. The app can still finish its responses
  // after its stop signal.
  if (!hasOther && answerMs <= spareMs) return { ending: [], carried };

  // `stepMs` is added because after a blocked event loop, bytes may have arrived that are not read yet.
  const idle = open.filter(({ quietMs, isAwaited }) => quietMs >= stepMs + (isAwaited ? answerMs : idleMs));
  const isLastStep = leftMs <= stepMs;
  const gradualShare = hasOther ? stepMs / leftMs : 0;
  const share = isLastStep ? 1 : gradualShare;
  const due = carried + share * idle.length;
  const count = Math.floor(due);
  return { ending: idle.sort(byUse).slice(0, count), carried: due - count };
}

/** Sorts the longest idle first, and those whose callers wait for a response last. */
function byUse(a: Use, b: Use): number {
  return Number(a.isAwaited) - Number(b.isAwaited) || b.quietMs - a.quietMs;
}

export interface DrainOptions {
  open: () => readonly (Use & Pick<Joined, 'leave'>)[];
  /** Time until the agent stops the app, ms; undefined if unknown. */
  leftMs: () => number | undefined;
  hasOther: () => boolean;
  idleMs: number;
  clock: Clock;
}

interface Step {
  /** Monotonic, ms. */
  at: number;
  answerMs: number;
  carried: number;
}

const stepMs = 100;
/** All idle connections have closed this long before the app stops. */
const spareMs = 1000;
/**
 * Share of the remaining time that counts as a pause. It shrinks, so that a busy connection closes in one of its
 * longest pauses.
 */
const pauseShare = 0.25;

export class Drain {
  readonly #options: DrainOptions;
  #cancel: (() => void) | undefined;

  constructor(options: DrainOptions) {
    this.#options = options;
  }

  /** Starts closing connections, unless the time of the app's stop is unknown or over. */
  start(): void {
    // A drain lasts as long as the longest request: after that no response is expected.
    const answerMs = this.#options.leftMs() ?? 0;
    this.stop();
    if (answerMs > 0) this.#scheduleStep({ at: this.#options.clock.monotonic(), answerMs, carried: 0 });
  }

  stop(): void {
    this.#cancel?.();
  }

  #scheduleStep(last: Step): void {
    const next = contain('drain', { destroy: () => this.stop() }, () => this.#scheduleStep(this.#step(last)));
    this.#cancel = this.#options.clock.deadline(stepMs, next);
  }

  /** Closes the connections that are due at this moment of a drain, and returns the state for the next step. */
  #step({ at: lastAt, answerMs, carried: carriedBefore }: Step): Step {
    const { open, hasOther, idleMs } = this.#options;
    const at = this.#options.clock.monotonic();
    const untilStopMs = Math.max(0, this.#options.leftMs() ?? Number.POSITIVE_INFINITY);
    const moment: Moment = {
      leftMs: untilStopMs - spareMs,
      stepMs: at - lastAt,
      idleMs: Math.min(idleMs, untilStopMs * pauseShare),
      answerMs,
      hasOther: hasOther(),
    };
    const { ending, carried } = connectionsToClose(open(), moment, carriedBefore);
    for (const connection of ending) connection.leave();
    return { at, answerMs, carried };
  }
}
