// Decides which backups of a slot stay. Pure.
// Guarantees: the last readable and the last verified backup stay, the last one with each database, and the target's
// minimum retention, whatever `keep` says.
// Periods count only if they have a backup, so a pause deletes nothing.
import type { Backup, BackupSettings, BackupTarget } from '#model/core/generated.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';

export type Snapshot = Backup['snapshots'][number];
type Keep = NonNullable<BackupSettings['keep']>;
type Retention = { keep: Keep; minDays: number };

const hourMs = 3_600_000;
const dayMs = 86_400_000;

/** In UTC. Weeks begin on Monday, and 1970 began on a Thursday. */
const periodOf: Record<keyof Keep, (atMs: number, index: number) => number | string> = {
  last: (_, index) => index,
  hourly: (atMs) => Math.floor(atMs / hourMs),
  daily: (atMs) => Math.floor(atMs / dayMs),
  weekly: (atMs) => Math.floor((atMs + 3 * dayMs) / (7 * dayMs)),
  monthly: (atMs) => timestamp(atMs).slice(0, 7),
};

/** Returns the number of days whose first backup a target keeps. */
export const minRetentionDaysOf = ({ min_retention_days: days = 7 }: BackupTarget): number => days;

/**
 * Returns the backups to delete after a new one. `snapshots`: of one target, newest first. `needed`: the time a restore
 * must reach.
 */
export function surplusSnapshots(
  snapshots: readonly Snapshot[],
  retention: Retention,
  nowMs: number,
  needed?: string,
): Snapshot[] {
  const recorded = snapshots.filter((snapshot) => snapshot.found_at === undefined);
  const surplus = surplusByTime(recorded, retention, nowMs, needed);
  // The time of a found backup may be forged. So it displaces no recorded one, and stays until it is certainly older
  // than all of them.
  const oldest = recorded.findLast((snapshot) => !surplus.includes(snapshot))?.at ?? '';
  const found = surplusByTime(snapshots, retention, nowMs, needed).filter(
    (snapshot) => snapshot.found_at !== undefined && snapshot.found_at < oldest,
  );
  return [...surplus, ...found];
}

/**
 * Returns the snapshots that no rule of the retention keeps. The rules count as if a new backup were made now, at index
 * 0.
 */
function surplusByTime(
  snapshots: readonly Snapshot[],
  { keep, minDays }: Retention,
  nowMs: number,
  needed?: string,
): Snapshot[] {
  const times = [nowMs, ...snapshots.map(({ at }) => parseTimestamp(at) ?? 0)];
  const kept = new Set(
    (['readable_at', 'verified_at'] as const).map(
      (check) => 1 + snapshots.findIndex((snapshot) => snapshot[check] !== undefined),
    ),
  );
  // The first one of each day, because an intruder can add later ones.
  const days = Map.groupBy(times.keys(), (index) => periodOf.daily(times[index] ?? 0, index));
  for (const day of [...days.values()].slice(0, minDays)) kept.add(day.at(-1) ?? 0);
  if (needed !== undefined)
    kept.add(1 + snapshots.findIndex(({ at }) => (parseTimestamp(at) ?? 0) <= (parseTimestamp(needed) ?? 0)));
  for (const [name, period] of Object.entries(periodOf)) {
    const periods = Map.groupBy(times.keys(), (index) => period(times[index] ?? 0, index));
    for (const [newest = 0] of [...periods.values()].slice(0, keep[name as keyof Keep] ?? 0)) kept.add(newest);
  }
  return snapshots.filter((_, index) => !kept.has(index + 1));
}

/** Checks whether a record takes a snapshot that an agent has found. Those must not push recorded backups out of it. */
export const hasRoomForFound = (recorded: readonly Snapshot[]): boolean => recorded.length < 200;

/**
 * Returns those of the ids that are not the last backup with some database. Only the new backup shows which databases
 * are missing. `snapshots`: newest first, with the new one.
 */
export function sparingLastDumps(
  forget: readonly string[],
  snapshots: readonly Pick<Snapshot, 'id' | 'lacks'>[],
): string[] {
  const complete = snapshots.findIndex(({ lacks }) => lacks === undefined);
  const recent = complete === -1 ? snapshots : snapshots.slice(0, complete + 1);
  // The last backup with a database is the newest of those that lack the same others.
  const kept = [...Map.groupBy(recent, ({ lacks }) => lacks).values()].map(([newest]) => newest?.id);
  return forget.filter((id) => !kept.includes(id));
}

/**
 * Returns the backups of a slot, each with the volumes of which it is the last backup once a new one has saved
 * `volumes`.
 */
export function withLastOf(
  { saved_sources: saved = [], snapshots }: Backup,
  volumes: readonly { source: string }[],
): Snapshot[] {
  const newest = snapshots.findIndex((snapshot) => snapshot.found_at === undefined);
  return snapshots.map(({ last_of: own = [], ...snapshot }, index) => {
    const sources = (index === newest ? saved : own).filter(
      (source) => !volumes.some((volume) => volume.source === source),
    );
    return { ...snapshot, ...(sources.length > 0 && { last_of: sources }) };
  });
}
