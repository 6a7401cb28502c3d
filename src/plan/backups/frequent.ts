// What differs for a schedule with several backups in an hour. Pure.
// Guarantees: such backups do not displace those of the last hours, and their cost does not include a verification and a
// prune each. At a remote target, no scheduled verification delays them.
import type { BackupSettings, BackupTarget } from '#model/core/generated.ts';
import type { Schedule } from '#plan/core/cluster/snapshot.ts';
import { isRemote } from './repository.ts';

const defaultKeep = { last: 3, daily: 7, weekly: 4, monthly: 6 };

/** The default schedule for verifications of frequent backups. */
export const frequentVerifyCron = '@daily';

/** With the default retention, a repository then stays below the 100 snapshots that an agent lists. */
const prunedAtOnce = 20;

/** The longest pause after failed backups. A longer one would lose more than the outage of the target. */
export const maxFrequentPauseMs = 300_000;

/** Checks whether a schedule has several times in one hour: its first field names more than one minute. */
export function isFrequent(schedule: Pick<Schedule, 'cron'> | undefined): boolean {
  const [minutes = ''] = schedule?.cron.trim().split(/\s/, 1) ?? [];
  return /[*,/-]/.test(minutes);
}

/** Checks whether scheduled verifications run beside the backups. In a directory, restic's locks prevent that. */
export function verifiesBeside(settings: { isFrequent: boolean; target: BackupTarget | undefined }): boolean {
  return settings.isFrequent && settings.target !== undefined && isRemote(settings.target);
}

/** Returns the retention and the schedule of verifications, with the defaults that suit the schedule of backups. */
export function withFrequentDefaults({ keep, schedule = '', verify }: BackupSettings): {
  keep: NonNullable<BackupSettings['keep']>;
  verify: string | undefined;
} {
  if (!isFrequent({ cron: schedule })) return { keep: keep ?? defaultKeep, verify };
  return { keep: { hourly: 24, ...(keep ?? { ...defaultKeep, last: 10 }) }, verify: verify ?? frequentVerifyCron };
}

/** Returns the expired backups that are deleted now. A prune costs more than a small backup, so frequent ones wait. */
export function dueForDeletion(settings: { isFrequent: boolean }, expired: string[]): string[] {
  return settings.isFrequent && expired.length < prunedAtOnce ? [] : expired;
}
