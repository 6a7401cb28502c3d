// Explains the backups of a service.
import { changingFilesAdvice } from '#model/backups/words.ts';
import { age } from '#model/core/duration.ts';
import type { Backup } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { archivesOf, describeWindow, windowsOf } from '#plan/backups/archives.ts';
import { agesOf } from '#plan/backups/findings.ts';
import { nextAttemptMs } from '#plan/backups/schedule.ts';
import { backupSettingsOf } from '#plan/backups/settings.ts';
import { unsavedData } from '#plan/backups/unsaved.ts';
import { recordsOf } from '#plan/explain/findings/facts.ts';
import { type Why } from './parts.ts';

const maxSlots = 8;

/** Adds the backups of a service to an explanation: their schedule, the last ones, and the data that has none. */
export function explainBackups(why: Why, name: string): void {
  const { answer, tables } = why;
  const { nowMs } = why.snapshot;
  const records = recordsOf(tables.backups.get(name)).sort((a, b) => Number(a.slot) - Number(b.slot));
  const service = tables.services.get(name)?.record;
  const { schedule, target } = (service && records.length > 0 && backupSettingsOf(service, tables)) || {};
  if (schedule) answer.desired.push(`backups on the schedule ${schedule.cron}${target ? `, to ${target.name}` : ''}`);

  const volumes = [...tables.volumes.values()].flatMap(recordsOf);
  const unsaved = unsavedData(recordsOf(tables.services), volumes, tables).get(name) ?? [];
  answer.actual.push(...unsaved.map(({ message }) => message));
  const archives = archivesOf(tables, name);
  for (const window of windowsOf(archives, tables))
    answer.actual.push(`it can be restored to any time ${describeWindow(window)}`);

  const ageOf = (at: string | undefined): string =>
    at === undefined ? 'none' : `${age(nowMs - (parseTimestamp(at) ?? nowMs))} old`;
  for (const record of records.slice(0, maxSlots)) {
    const running = record.running ?? record.verifying;
    const slot = `${name}/${record.slot}`;
    const {
      backup_at: lastBackupAt,
      backup_content: content,
      has_backup_failed: hasFailed,
      readable_backup_at: readableAt,
      verified_backup_at: verifiedAt,
    } = agesOf([record]);
    const checkedText = `last ${readableAt === verifiedAt ? 'verified' : 'readable'} one: ${ageOf(readableAt)}`;
    const runningText = running
      ? `; a ${running.task === 'backup' ? 'backup' : 'verification'} runs since ${running.started_at}`
      : '';
    answer.actual.push(
      `last backup of ${slot}: ${ageOf(lastBackupAt)}${hasFailed ? ', failed' : ''}; ${checkedText}${runningText}${content === 'files' ? `; ${changingFilesAdvice}` : ''}`,
    );
    followAttempts(why, record);
  }
}

const verbs = { backup: 'backs up', verify: 'verifies the backup of' };

/** Adds to the next steps of an explanation the backup or verification that runs, or else when each is due. */
function followAttempts(why: Why, record: Backup): void {
  const { obstacle } = record;
  const running = record.running ?? record.verifying;
  const slot = `${record.service}/${record.slot}`;
  if (running) return why.follow(`node ${running.node_id} ${verbs[running.task]} ${slot}`, 'now');

  const { tables } = why.snapshot;
  const { schedule } = backupSettingsOf(tables.services.get(record.service)?.record ?? {}, tables);
  const whenDue = obstacle === undefined ? why.soon : 'when nothing prevents it';
  for (const task of ['backup', 'verify'] as const) {
    const atMs = nextAttemptMs(record, task, why.snapshot.nowMs, schedule);
    if (atMs !== undefined)
      why.follow(`the controller ${verbs[task]} ${slot}`, atMs > why.snapshot.nowMs ? timestamp(atMs) : whenDue);
  }
}
