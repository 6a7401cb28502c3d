// Decides which archived logs of removed instances are deleted. Pure.

/** The saved output of a removed instance. */
export interface ArchivedFile {
  path: string;
  service: string;
  instanceId: string;
  stack?: string | undefined;
  /** When its output began and when the instance ended, ms since 1970. */
  startedMs: number;
  endedMs: number;
  bytes: number;
}

/** How much saved output a node keeps. */
export interface ArchiveLimits {
  nowMs: number;
  keepMs: number;
  keepBytes: number;
  disk: { bytes: number; freeBytes: number };
}

/** The archive leaves this share of the disk free. */
const freeShare = 0.1;

/** Returns the oldest archived files, which must be deleted so that the others fit the limits. */
export function filesToDelete(
  files: readonly ArchivedFile[],
  { disk, keepBytes, keepMs, nowMs }: ArchiveLimits,
): ArchivedFile[] {
  const all = files.reduce((sum, { bytes }) => sum + bytes, 0);
  const missing = Math.max(0, disk.bytes * freeShare - disk.freeBytes);
  const maxKeptBytes = Math.min(keepBytes, all - missing);
  let kept = 0;
  return [...files]
    .sort((a, b) => b.endedMs - a.endedMs)
    .filter(({ bytes, endedMs }) => {
      kept += bytes;
      return kept > maxKeptBytes || nowMs - endedMs > keepMs;
    });
}
