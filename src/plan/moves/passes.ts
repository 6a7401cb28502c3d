// Decides which files a pass of a move must read again, and when the live passes end. Pure.
// Guarantees: if a boot or a change of the clock makes the times of files unreliable, the next pass reads every file.

/** What a sender keeps between its passes. Times are of its wall clock, in ms since 1970. */
export interface PassState {
  /** Files that changed after this time are compared by checksum. */
  firstMs: number;
  /** The target has the content of all files that have not changed after this time. */
  sinceMs: number;
  /** When the sender's machine booted, by its current clock. */
  bootedMs: number;
  /** Empty before the first pass. */
  peerBoot: string;
  /** What the target lacks until the first pass is complete, for the progress. */
  missingBytes: number;
  /** The volumes that a pass has found. */
  found: string[];
  /** Those of them that have had hard links. */
  linked: string[];
}

/** Some file systems keep whole seconds, and the clock may be corrected by `clockStepMs` unnoticed. */
const marginMs = 2500;
const clockStepMs = 1000;

/** Returns the time after which a file counts as changed during a pass that begins now. */
export function passMark(nowMs: number): number {
  return nowMs - marginMs;
}

/** Returns the state while the target is still empty. */
export function firstPassState(nowMs: number, missingBytes: number): PassState {
  return { firstMs: passMark(nowMs), sinceMs: 0, bootedMs: 0, peerBoot: '', missingBytes, found: [], linked: [] };
}

/**
 * Returns the state for a pass that begins now. Without `saved`, the target may have files of passes that the sender
 * has forgotten.
 */
export function stateForPass(
  saved: PassState | undefined,
  nowMs: number,
  now: Pick<PassState, 'bootedMs' | 'peerBoot'>,
): PassState {
  const markMs = passMark(nowMs);
  if (!saved) return { ...firstPassState(nowMs, 0), ...now, firstMs: 0 };
  if (saved.peerBoot === '') return { ...saved, ...now, firstMs: markMs, sinceMs: markMs };
  // After a power cut, a file may have its size and time, but not its content.
  if (saved.peerBoot === now.peerBoot && Math.abs(saved.bootedMs - now.bootedMs) < clockStepMs) return saved;
  return { ...saved, ...now, firstMs: Math.min(saved.firstMs, markMs), sinceMs: 0 };
}

const shortPassMs = 1500;
const maxPasses = 10;

/** Checks whether another live pass would not shorten the stop much. `tookMs`: of each pass so far. */
export function isCopiedEnough(tookMs: readonly number[]): boolean {
  const [last = Number.POSITIVE_INFINITY, before = Number.POSITIVE_INFINITY] = tookMs.toReversed();
  return last <= shortPassMs || last > 0.75 * before || tookMs.length >= maxPasses;
}

/**
 * Returns rsync's block size: 8 KiB like database pages, or more for large files, as rsync keeps a sum of each block in
 * memory.
 */
export function blockBytes(maxFileBytes: number): number {
  return Math.min(131_072, Math.max(8192, 2 ** Math.ceil(Math.log2(maxFileBytes / 2 ** 20))));
}

/**
 * Returns the flags for how rsync writes files. `--inplace` is much faster for large ones, but would write through a
 * hard link that the source no longer has. Together with `--sparse`, rsync 3.2.7 leaves old bytes in place of zeros,
 * and exits with 0.
 */
export function writeFlags(isSparse: boolean, mayOverwrite: boolean): string[] {
  if (isSparse) return ['--partial', '--sparse'];
  return [mayOverwrite ? '--inplace' : '--partial'];
}
