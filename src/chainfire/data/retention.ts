// Decides how much history automatic compaction keeps. Pure.

/** The time in ms, or the number of revisions. */
export type Keep = { ms: number } | { revisions: number };

export class RetentionPolicy {
  readonly #keep: Keep;
  /** The newest revision at several points in time. */
  readonly #marks: { atMs: number; revision: number }[] = [];

  constructor(keep: Keep) {
    this.#keep = keep;
  }

  /**
   * Notes the current revision, and returns the revision up to which the store may compact; 0 if none. For a retention
   * by time, that is the newest noted revision that is old enough. Call it regularly.
   */
  note(atMs: number, revision: number): number {
    if ('revisions' in this.#keep) return Math.max(0, revision - this.#keep.revisions);
    this.#marks.push({ atMs, revision });
    let target = 0;
    while ((this.#marks[0]?.atMs ?? atMs) <= atMs - this.#keep.ms) target = this.#marks.shift()?.revision ?? 0;
    return target;
  }
}
