// What several commands print about backups: their columns, and how to read a restored volume.
import { commandLine } from '#model/core/advice.ts';
import { contentWords } from '#model/backups/words.ts';
import type { BackupAges } from '#plan/backups/findings.ts';
import { ageOf } from './columns.ts';

/** Says how to get data out of a volume that no service mounts. */
export const readingAdvice = `To copy files from it, see: ${commandLine('explainTopic', { topic: 'restore-files' })}\n`;

/**
 * Returns three table cells: the age of the newest backup, its content, and the result of the restore tests, such as
 * `failed; earlier one verified, 2d old`.
 */
export function backupCells(ages: BackupAges, nowMs: number): [string, string, string] {
  const { backup_at: last, backup_content: content, readable_backup_at: readable, verified_backup_at: verified } = ages;
  const checked =
    readable === undefined ? '' : `${readable === verified ? 'verified' : 'readable'}, ${ageOf(readable, nowMs)} old`;
  const results = [ages.has_backup_failed ? 'failed' : '', checked].filter(Boolean);
  return [ageOf(last, nowMs), content ? contentWords[content] : '', results.join('; earlier one ')];
}
