// The time by which things are deleted for their age (ADR 61). It follows the wall clock, but not its jumps.
// Guarantees: it is never ahead of the wall clock. After a jump or a shutdown of more than an hour, it advances by the
// monotonic clock, until the wall clock has returned or has kept its new time for a day of running.
import { dayMs } from '#model/core/time.ts';
import type { Clock, Files, Log, Timer } from '#platform/ports.ts';
import { repeat } from './periodic.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';

/** Smaller differences come from NTP and from restarts. */
const toleratedMs = 3_600_000;
const checkEveryMs = 10_000;
const saveEveryMs = 15 * 60_000;

/** What a program keeps for its next run. */
export interface TimeState {
  /** The last trusted time, plus the running time since. */
  countedMs: number;
  /** For how long the wall clock has differed from that in one direction. Absent while they agree. */
  doubtedForMs?: number;
  /** The smallest difference in that time; positive if the wall clock is ahead. A day confirms only that much. */
  keptMs?: number;
  /** How much of the difference is from jumps that this run of the program has seen; positive if they led ahead. */
  jumpedMs?: number;
}

export class TrustedTime {
  readonly #clock: Pick<Clock, 'now' | 'monotonic'>;
  #state: TimeState;
  #last: { nowMs: number; monotonicMs: number };

  /** Trusts the present time of the clock, unless `resume` follows. */
  constructor(clock: Pick<Clock, 'now' | 'monotonic'>) {
    this.#clock = clock;
    this.#last = { nowMs: clock.now(), monotonicMs: clock.monotonic() };
    this.#state = { countedMs: this.#last.nowMs };
  }

  /** Returns the trusted time, in milliseconds since 1970. */
  now(): number {
    return Math.min(this.state().countedMs, this.#last.nowMs);
  }

  /** Reads both clocks, and returns the new state. */
  state(): TimeState {
    const nowMs = this.#clock.now();
    const monotonicMs = this.#clock.monotonic();
    const elapsedMs = monotonicMs - this.#last.monotonicMs;
    const stepMs = nowMs - this.#last.nowMs - elapsedMs;
    this.#last = { nowMs, monotonicMs };

    const before = this.#state;
    const countedMs = before.countedMs + elapsedMs;
    const jumpedMs = (before.jumpedMs ?? 0) + (Math.abs(stepMs) > toleratedMs ? stepMs : 0);
    const { doubtedForMs, keptMs } = doubtAfter(before, elapsedMs, nowMs - countedMs);

    const isConfirmed = doubtedForMs >= dayMs;
    const restMs = nowMs - countedMs - (isConfirmed ? keptMs : 0);
    if (Math.abs(restMs) <= toleratedMs) this.#state = { countedMs: nowMs };
    else if (!isConfirmed) this.#state = { countedMs, doubtedForMs, keptMs, jumpedMs };
    // The rest is from a later jump, which needs a day of its own.
    else
      this.#state = {
        countedMs: nowMs - restMs,
        doubtedForMs: 0,
        keptMs: restMs,
        jumpedMs: smallerOf(jumpedMs, restMs),
      };
    return this.#state;
  }

  /** Continues from the state of an earlier run. */
  resume({ jumpedMs: _ofEarlierRun, ...state }: TimeState): void {
    this.#state = state;
  }
}

/** Returns for how long the wall clock has kept which difference, if it now differs by `differenceMs`. */
function doubtAfter(
  before: TimeState,
  elapsedMs: number,
  differenceMs: number,
): { doubtedForMs: number; keptMs: number } {
  const { doubtedForMs, keptMs = differenceMs } = before;
  if (doubtedForMs === undefined || Math.sign(keptMs) !== Math.sign(differenceMs))
    return { doubtedForMs: 0, keptMs: differenceMs };
  return { doubtedForMs: doubtedForMs + elapsedMs, keptMs: smallerOf(keptMs, differenceMs) };
}

/** Returns the difference that is nearer to zero. */
function smallerOf(aMs: number, bMs: number): number {
  return Math.abs(aMs) < Math.abs(bMs) ? aMs : bMs;
}

/** Parses a saved state; undefined if it is damaged. */
export function parseTimeState(text: string): TimeState | undefined {
  const state = unlessThrown(() => JSON.parse(text) as TimeState | null);
  if (!state) return undefined;
  const { countedMs, doubtedForMs = 0, jumpedMs = 0, keptMs = 0 } = state;
  return [countedMs, doubtedForMs, jumpedMs, keptMs].every(Number.isFinite) ? state : undefined;
}

/**
 * Lets `time` continue from the file at `path`, and keeps that file current until the timer is cancelled. So a program
 * that starts with a wrong clock does not trust it either. Never rejects.
 */
export async function keepTrustedTime(
  time: TrustedTime,
  path: string,
  { clock, files, log }: { clock: Clock; files: Pick<Files, 'read' | 'write'>; log: Pick<Log, 'debug' | 'warn'> },
): Promise<Timer> {
  const earlier = parseTimeState((await files.read(path).catch(() => undefined)) ?? '');
  if (earlier) time.resume(earlier);

  let saved = { atMs: Number.NEGATIVE_INFINITY, jumpedMs: 0 };
  const saveIfDue = async (): Promise<void> => {
    const state = time.state();
    const { jumpedMs = 0 } = state;
    if (jumpedMs === saved.jumpedMs && clock.monotonic() - saved.atMs < saveEveryMs) return;
    if (jumpedMs !== saved.jumpedMs && jumpedMs !== 0)
      log.warn({ by_s: Math.round(jumpedMs / 1000) }, 'the clock has jumped: for a day, the jump makes nothing old');

    saved = { atMs: clock.monotonic(), jumpedMs };
    await files
      .write(path, `${JSON.stringify(state)}\n`, 0o600)
      .catch((err: unknown) => log.debug({ err, path }, 'could not save the time; retrying later'));
  };
  return repeat(clock, checkEveryMs, 'trusted_time', saveIfDue);
}
