// Merges the output of several instances by time. Pure.

/** The output of one instance. */
export interface LogSource {
  /** Time of its next line, ms since 1970; undefined if it has not arrived yet. */
  nextMs: number | undefined;
  /** All lines up to now have arrived, so the others do not wait for the next one. */
  isLive: boolean;
}

/** Returns the source whose line comes next; undefined if an earlier line may still arrive, or if there is none. */
export function nextSource<S extends LogSource>(sources: Iterable<S>): S | undefined {
  let next: S | undefined;
  for (const source of sources) {
    if (source.nextMs === undefined && !source.isLive) return undefined;
    if (source.nextMs !== undefined && (next?.nextMs === undefined || source.nextMs < next.nextMs)) next = source;
  }
  return next;
}
