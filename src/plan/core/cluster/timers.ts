// Measures timeouts and ages from the times in records, although the wall clock may be wrong (ADR 61). Pure.
// Guarantees: a jump of the controller's clock ends no timeout early, and a time in the future does not delay one.
import { isAhead, parseTimestamp } from '#model/core/time.ts';
import type { CoreContext } from './context.ts';
import type { ClusterSnapshot } from './snapshot.ts';

/** Returns the time by which things are deleted for their age: it does not follow a jump forward at once. */
export function trustedNowMs({ memory, nowMs }: ClusterSnapshot): number {
  return Math.min(nowMs, memory.trustedMs ?? nowMs);
}

/** Returns when the controller's clock last jumped, by its present time; minus infinity if it never has. */
export function lastJumpMs({ memory, monotonicMs, nowMs }: ClusterSnapshot): number {
  return nowMs - (monotonicMs - (memory.clockJumpedMs ?? Number.NEGATIVE_INFINITY));
}

/**
 * Returns the time from which a timeout counts that began at the recorded time `since`; undefined without a valid one.
 * A jump of the clock starts each timeout again. A time in the future counts from the first plan that saw it.
 */
export function timeoutStartMs(
  { snapshot, timesAhead }: Pick<CoreContext, 'snapshot' | 'timesAhead'>,
  since: string | undefined,
): number | undefined {
  const { memory, monotonicMs, nowMs } = snapshot;
  const sinceMs = parseTimestamp(since ?? '');
  if (sinceMs === undefined) return undefined;

  const firstSeenMs = memory.aheadSinceMs?.get(sinceMs);
  if (firstSeenMs === undefined && !isAhead(sinceMs, nowMs)) return Math.max(sinceMs, lastJumpMs(snapshot));

  timesAhead.add(sinceMs);
  return nowMs - (monotonicMs - (firstSeenMs ?? monotonicMs));
}

/** Returns the next `aheadSinceMs`: since when plans have seen each of a plan's `timesAhead`. It forgets all others. */
export function firstSeenAhead(
  before: ReadonlyMap<number, number>,
  timesAhead: ReadonlySet<number>,
  monotonicMs: number,
): Map<number, number> {
  return new Map([...timesAhead].map((atMs) => [atMs, before.get(atMs) ?? monotonicMs]));
}
