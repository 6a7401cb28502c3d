// Merges the output of several instances by time. Pure.

/** The output of one instance. */
export interface LogSource {
  /** Time of its next line, ms since 1970; undefined if it has not arrived yet. */
  nextMs: number | undefined;
  /** All lines up to now have arrived, so the others do not wait for the next one. */
  isLive: boolean;
}

/**
 * Returns the source whose next line is the oldest. Returns undefined if no source has a line, or if a source without
 * one has not caught up yet (`isLive` is false), so that an older line may still arrive.
 */
export function nextSource<S extends LogSource>(sources: Iterable<S>): S | undefined {
  let next: S | undefined;
  for (const source of sources) {
    if (source.nextMs === undefined && !source.isLive) return undefined;
    if (source.nextMs !== undefined && (next?.nextMs === undefined || source.nextMs < next.nextMs)) next = source;
  }
  return next;
}
