// The columns that describe the backups of a volume or a slot.
import { contentWords } from '#model/backups/words.ts';
import type { BackupAges } from '#plan/backups/findings.ts';
import { ageOf } from './columns.ts';

/** Returns the age and the content of the newest backup, and the age of the newest checked one with its result. */
export function backupCells(ages: BackupAges, nowMs: number): [string, string, string] {
  const { backup_at: last, backup_content: content, readable_backup_at: readable, verified_backup_at: verified } = ages;
  const checked = readable === undefined ? '' : `${readable === verified ? 'verified' : 'readable'}, ${ageOf(readable, nowMs)} old`;
  return [ageOf(last, nowMs), content ? contentWords[content] : '', checked];
}
