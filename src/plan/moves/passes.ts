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

/**
 * Returns the time after which a file counts as changed during a copy pass that begins now. It is a little in the past,
 * because the times of files and the clock are inexact.
 */
export function passMark(nowMs: number): number {
  return nowMs - marginMs;
}

/** Returns the state while the target is still empty. */
export function firstPassState(nowMs: number, missingBytes: number): PassState {
  return { firstMs: passMark(nowMs), sinceMs: 0, bootedMs: 0, peerBoot: '', missingBytes, found: [], linked: [] };
}

/**
 * Returns the sender's state for a copy pass that begins now. `saved`: its state after the previous pass. `boots`: the
 * current boots of both machines.
 *
 * `sinceMs: 0` means that no file on the target is known to be current: that holds after a reboot of either machine, or
 * a step of the clock. Without `saved`, the target may also have files of passes that the sender has forgotten, so
 * `firstMs: 0` compares all files by checksum.
 */
export function stateForPass(
  saved: PassState | undefined,
  nowMs: number,
  boots: Pick<PassState, 'bootedMs' | 'peerBoot'>,
): PassState {
  const markMs = passMark(nowMs);
  if (!saved) return { ...firstPassState(nowMs, 0), ...boots, firstMs: 0 };
  const isFirstPass = saved.peerBoot === '';
  if (isFirstPass) return { ...saved, ...boots, firstMs: markMs, sinceMs: markMs };

  // After a power cut, a file may have its size and time, but not its content.
  const areBootsSame = saved.peerBoot === boots.peerBoot && Math.abs(saved.bootedMs - boots.bootedMs) < clockStepMs;
  if (areBootsSame) return saved;
  return { ...saved, ...boots, firstMs: Math.min(saved.firstMs, markMs), sinceMs: 0 };
}

const shortPassMs = 1500;
const maxPasses = 10;

/**
 * Checks whether the apps should stop for the final copy pass, because another pass while they run would not shorten
 * their downtime much: the last one was short, or hardly faster than the previous one, or there were ten. `tookMs`: the
 * duration of each pass so far, oldest first.
 */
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
