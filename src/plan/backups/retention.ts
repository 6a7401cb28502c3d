// Decides which backups of a slot stay. Pure.
// Guarantees: the last readable and the last verified backup stay, the last one with each database, and the target's
// minimum retention, whatever `keep` says.
// Periods count only if they have a backup, so a pause deletes nothing.
import type { Backup, BackupSettings, BackupTarget } from '#model/core/generated.ts';
import { isAhead, parseTimestamp, timestamp } from '#model/core/time.ts';

export type Snapshot = Backup['snapshots'][number];
type Keep = NonNullable<BackupSettings['keep']>;
/** `trustedMs`: a backup with a later time may be from a wrong clock, so it stays, and displaces no other. */
type Retention = { keep: Keep; minDays: number; trustedMs: number };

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

const daysOfPeriod: Record<keyof Keep, number> = { last: 0, hourly: 1 / 24, daily: 1, weekly: 7, monthly: 30.5 };

/** Returns how many days a retention reaches back. `intervalMs`: the time between two backups. */
export function reachInDays(keep: Keep, intervalMs: number): number {
  const reaches = Object.entries(daysOfPeriod).map(
    ([name, days]) => (keep[name as keyof Keep] ?? 0) * Math.max(days, intervalMs / dayMs),
  );
  return Math.ceil(Math.max(...reaches));
}

/** Returns the number of days whose first backup a target keeps. */
export const minRetentionDaysOf = ({ min_retention_days: days = 7 }: BackupTarget): number => days;

/**
 * Returns the backups that the retention deletes once a new one is made. `snapshots`: those of one target, newest
 * first. `neededAt`: times that must stay restorable.
 *
 * A backup with `found_at` was only listed by a node; the others were recorded by a controller when they were made.
 */
export function surplusSnapshots(
  snapshots: readonly Snapshot[],
  retention: Retention,
  nowMs: number,
  neededAt: readonly string[] = [],
): Snapshot[] {
  const recorded = snapshots.filter((snapshot) => snapshot.found_at === undefined);
  const surplus = surplusByTime(recorded, retention, nowMs, neededAt);
  // The time of a found backup may be forged. So it displaces no recorded one, and stays until it is certainly older
  // than all of them.
  const oldestKeptAt = recorded.findLast((snapshot) => !surplus.includes(snapshot))?.at ?? '';
  const foundSurplus = surplusByTime(snapshots, retention, nowMs, neededAt).filter(
    (snapshot) => snapshot.found_at !== undefined && snapshot.found_at < oldestKeptAt,
  );
  return [...surplus, ...foundSurplus];
}

/**
 * Returns the snapshots (newest first) that no retention rule keeps. The rules keep the newest readable and the newest
 * verified one, the first of each of the last `minDays` days, the newest one up to each of `neededAt`, and the newest of each
 * period that `keep` counts. They count as if a new backup were made now.
 */
function surplusByTime(
  all: readonly Snapshot[],
  { keep, minDays, trustedMs }: Retention,
  nowMs: number,
  neededAt: readonly string[],
): Snapshot[] {
  const snapshots = all.filter(({ at }) => !isAhead(parseTimestamp(at) ?? 0, trustedMs));
  // Indexes refer to `times`: 0 is the new backup, and 1 is `snapshots[0]`. A search without a match gives 0.
  const times = [nowMs, ...snapshots.map(({ at }) => parseTimestamp(at) ?? 0)];
  const keptIndexes = new Set(
    (['readable_at', 'verified_at'] as const).map(
      (check) => 1 + snapshots.findIndex((snapshot) => snapshot[check] !== undefined),
    ),
  );

  const skipped = isAhead(nowMs, trustedMs) ? 1 : 0;
  for (const index of keptByTime(times.slice(skipped), keep, minDays)) keptIndexes.add(index + skipped);

  for (const time of neededAt)
    keptIndexes.add(1 + snapshots.findIndex(({ at }) => (parseTimestamp(at) ?? 0) <= (parseTimestamp(time) ?? 0)));
  return snapshots.filter((_, index) => !keptIndexes.has(index + 1));
}

/**
 * Returns the indexes of the times (newest first) that stay: the first of each of the last `minDays` days, and the
 * newest of each period that `keep` counts.
 */
export function keptByTime(times: readonly number[], keep: Keep, minDays: number): Set<number> {
  const groupedBy = (period: (typeof periodOf)[keyof Keep]): number[][] => [
    ...Map.groupBy(times.keys(), (index) => period(times[index] ?? 0, index)).values(),
  ];

  // The first one of each day, because an intruder can add later ones.
  const kept = new Set<number>();
  for (const day of groupedBy(periodOf.daily).slice(0, minDays)) kept.add(day.at(-1) ?? 0);

  for (const [name, period] of Object.entries(periodOf))
    for (const [newest = 0] of groupedBy(period).slice(0, keep[name as keyof Keep] ?? 0)) kept.add(newest);
  return kept;
}

/**
 * Checks whether a record has room for a snapshot that an agent has found in the repository. The limit is below that of
 * the schema, so that found snapshots push no recorded backup out.
 */
export const hasRoomForFound = (recorded: readonly Snapshot[]): boolean => recorded.length < 200;

/**
 * Returns the ids to delete (`forget`), without the backups that are the last ones to contain some database.
 * `snapshots`: newest first, with the new backup, as only that shows which databases are missing now. `lacks` is set on
 * an incomplete backup.
 */
export function sparingLastDumps(
  forget: readonly string[],
  snapshots: readonly Pick<Snapshot, 'id' | 'lacks'>[],
): string[] {
  const completeIndex = snapshots.findIndex(({ lacks }) => lacks === undefined);
  const sinceComplete = completeIndex === -1 ? snapshots : snapshots.slice(0, completeIndex + 1);
  // The last backup with a database is the newest of those that lack the same others.
  const keptIds = [...Map.groupBy(sinceComplete, ({ lacks }) => lacks).values()].map(([newest]) => newest?.id);
  return forget.filter((id) => !keptIds.includes(id));
}

/**
 * Returns a slot's backups with `last_of` updated for a new backup of `volumes`. `last_of` lists the volumes of a
 * backup that no later backup contains.
 */
export function withLastOf(
  { saved_sources: newestSources = [], snapshots }: Backup,
  volumes: readonly { source: string }[],
): Snapshot[] {
  const newestIndex = snapshots.findIndex((snapshot) => snapshot.found_at === undefined);
  return snapshots.map(({ last_of: lastOf = [], ...snapshot }, index) => {
    const sources = (index === newestIndex ? newestSources : lastOf).filter(
      (source) => !volumes.some((volume) => volume.source === source),
    );
    return { ...snapshot, ...(sources.length > 0 && { last_of: sources }) };
  });
}
