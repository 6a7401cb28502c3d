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

/**
 * Returns the archived log files to delete: those older than `keepMs`, and as many of the oldest as needed for the rest
 * to fit into `keepBytes` and to leave `freeShare` of the disk free.
 */
export function filesToDelete(
  files: readonly ArchivedFile[],
  { disk, keepBytes, keepMs, nowMs }: ArchiveLimits,
): ArchivedFile[] {
  const totalBytes = files.reduce((sum, { bytes }) => sum + bytes, 0);
  const bytesToFree = Math.max(0, disk.bytes * freeShare - disk.freeBytes);
  const maxKeptBytes = Math.min(keepBytes, totalBytes - bytesToFree);

  const newestFirst = [...files].sort((a, b) => b.endedMs - a.endedMs);
  const toDelete: ArchivedFile[] = [];
  let bytesSoFar = 0;
  for (const file of newestFirst) {
    bytesSoFar += file.bytes;
    if (bytesSoFar > maxKeptBytes || nowMs - file.endedMs > keepMs) toDelete.push(file);
  }
  return toDelete;
}
