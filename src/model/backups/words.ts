// Describes the content of a backup and the remedy for a full target, in the same words everywhere.
import { advise, commandFor } from '#model/core/advice.ts';
import { age } from '#model/core/duration.ts';
import type { BackupContent } from '#model/core/generated.ts';

export const contentWords: Record<BackupContent, string> = {
  dump: 'dump',
  sqlite: 'SQLite, other files changing',
  stopped: 'files of the stopped app',
  files: 'changing files',
};

export const changingFilesAdvice =
  'a copy of changing files may be inconsistent; to stop the app briefly for it, set backup.stop: true';

/** Says whether the parts of a stack's backup are from one instant. `spread_s`: the time between their beginnings. */
export function describeInstant(backup: { parts?: readonly unknown[]; spread_s: number }): string {
  if (backup.parts?.length === 1) return 'it has one part';
  return `its parts are not from one instant: they began within ${age(1000 * Math.max(1, backup.spread_s))}`;
}

export const freeTargetAdvice = advise`add space to it, or lower backup.keep, as in keep: {last: 1}, and run: ${commandFor('deleteExpiredBackups')}`;

/** Returns a line with that advice if one of these backups needs it, else an empty text. */
export function changingFilesNote(rows: readonly { backup_content?: BackupContent }[]): string {
  return rows.some(({ backup_content: content }) => content === 'files' || content === 'sqlite')
    ? `note: ${changingFilesAdvice}\n`
    : '';
}
