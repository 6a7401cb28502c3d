// Describes the content of a backup and the remedy for a full target, in the same words everywhere.
import { advise, commandFor } from '#model/core/advice.ts';
import { age } from '#model/core/duration.ts';
import type { BackupContent, StackBackup } from '#model/core/generated.ts';

export const contentWords: Record<BackupContent, string> = {
  dump: 'dump',
  sqlite: 'SQLite, other files changing',
  stopped: 'files of the stopped app',
  paused: 'files of the paused app',
  files: 'changing files',
};

export const changingFilesAdvice =
  'a copy of changing files may be inconsistent; to pause a stack briefly for it, set backup.pause: true, or backup.stop: true to stop a service';

/** Says whether the parts of a stack's backup are from one instant. `spread_s`: the time between their beginnings. */
export function describeInstant(
  backup: Pick<StackBackup, 'is_instant' | 'paused_ms' | 'why_apart'> & {
    parts?: readonly unknown[];
    spread_s: number;
  },
): string {
  if (backup.is_instant)
    return `it is from one instant, with a pause of ${((backup.paused_ms ?? 0) / 1000).toFixed(1)} s`;
  if (backup.why_apart !== undefined) return `it is not from one instant: ${backup.why_apart}`;
  if (backup.parts?.length === 1) return 'it has the data of a single service';
  return `its parts are not from one instant: they began within ${age(1000 * Math.max(1, backup.spread_s))}`;
}

export const freeTargetAdvice = advise`add space to it, or lower backup.keep, as in keep: {last: 1}, and run: ${commandFor('deleteExpiredBackups')}`;

/** Returns a line with that advice if one of these backups needs it, else an empty text. */
export function changingFilesNote(rows: readonly { backup_content?: BackupContent }[]): string {
  return rows.some(({ backup_content: content }) => content === 'files' || content === 'sqlite')
    ? `note: ${changingFilesAdvice}\n`
    : '';
}

/** Says what a load with `--trust` allows. */
export function trustWarning(databases: readonly string[]): string {
  return `The app of ${databases.join(', ')} can become the administrator of its server, and read all databases there`;
}
