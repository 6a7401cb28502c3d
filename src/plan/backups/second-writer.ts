// Notices that a copy of this cluster writes to one of its repositories, and keeps retention from its backups (ADR 52).
// Pure.
// Guarantees: decides only from the snapshots in the repository, because a copy has all records and keys of the
// original. Once a second writer is seen, retention deletes no earlier snapshot until that writer has been silent for
// 90 days.
import type { Backup } from '#model/core/generated.ts';
import { dayMs, parseTimestamp, pastMs } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import type { OrderStatus } from '#model/volumes/orders.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import type { Catalog } from './damage.ts';
import { hasRoomForFound } from './retention.ts';

/** Much longer than the pause between two monthly backups. */
export const secondWriterDays = 90;
const reportedMs = 2 * dayMs;
const maxUpload = { baseMs: dayMs, walMs: 3_600_000 };

type Sighting = Pick<Catalog, 'second_writer_at'>;

const msOf = (time = ''): number => parseTimestamp(time) ?? 0;

/** Returns an object with only the record's `second_writer_at`, or an empty one if that is absent. */
export const sightingIn = ({ second_writer_at: at }: Sighting): Sighting =>
  at === undefined ? {} : { second_writer_at: at };

/**
 * Checks whether retention must keep a snapshot made at `atMs`, because a copy of this cluster writes to the same
 * repository and may need it. That holds for snapshots up to the last sighting of that writer, for 90 days after it.
 */
export function isSpared({ second_writer_at: seenAt }: Sighting, atMs: number, nowMs: number): boolean {
  return seenAt !== undefined && atMs <= msOf(seenAt) && nowMs < msOf(seenAt) + secondWriterDays * dayMs;
}

/**
 * Checks whether another cluster writes to a slot's repository: the agent has listed a recent snapshot that is neither
 * recorded nor the new backup `savedId`. Returns false before the first backup, and after an interrupted attempt.
 */
export function hasForeignBackup(record: Backup, status: OrderStatus, savedId: string): boolean {
  // An attempt may have left a snapshot that it has not reported.
  const wasInterrupted = record.was_cancelled || record.backup?.failures !== undefined || status.was_repeated;
  if (record.saved_at === undefined || wasInterrupted) return false;

  // A snapshot has the time of its start, so the last listing may have missed an older one. But a full record also lacks
  // those of our own attempts that the listing had.
  const fromMs = msOf(record.saved_at) - (hasRoomForFound(record.snapshots) ? dayMs : 0);
  const known = new Set([savedId, ...record.snapshots.map(({ id }) => id)]);
  return (status.snapshots ?? []).some(({ at, id }) => !known.has(id) && msOf(at) > fromMs);
}

interface Linked {
  id: string;
  atMs: number;
  parent?: string | undefined;
}

/**
 * Returns the ids of the unrecorded snapshots whose time is more than 90 days in the future. Each would pass for a
 * second writer once its time has come, long after the node that forged it has lost its access.
 *
 * If this cluster is an old copy whose clock is behind, the original's newest backups look the same. So the 90 days
 * count from the later of `since` (this cluster's time) and `clusterBackupMs` (the last backup of the cluster at this
 * target). Without such a backup, the result is empty.
 */
export function postdatedSnapshots(
  all: readonly Linked[],
  recorded: readonly string[],
  { clusterBackupMs, since }: { since: string; clusterBackupMs: number | undefined },
): string[] {
  if (clusterBackupMs === undefined) return [];
  const limitMs = Math.max(msOf(since), clusterBackupMs) + secondWriterDays * dayMs;
  return all.flatMap(({ atMs, id }) => (atMs > limitMs && !recorded.includes(id) ? id : []));
}

/** Returns these ids, and those of all their ancestors. */
function withAncestors(ids: readonly string[], all: readonly Linked[]): Set<string> {
  const parents = new Map(all.map(({ id, parent }) => [id, parent]));
  const family = new Set(ids);
  for (const id of family) family.add(parents.get(id) ?? id);
  return family;
}

/**
 * Returns the ids of the snapshots to delete from a WAL archive, and whether another cluster writes there; in that case
 * nothing is deleted. `all`: the snapshots in the repository. `keep`: the recorded ones, as of the time `since`.
 *
 * Each upload of WAL has the last recorded one as its parent. So an upload that is not recorded, as that of a failed
 * order or an idle standby, stays a dead end. Only another cluster continues from an unknown snapshot.
 */
export function surplusOfArchive(
  all: readonly Linked[],
  work: Sighting & { keep: readonly string[]; since: string },
): { surplus: string[]; hasSecondWriter: boolean } {
  const sinceMs = msOf(work.since);
  const recorded = new Set(work.keep);
  const ourLineage = withAncestors(work.keep, all);
  const unknown = new Set(all.flatMap(({ id }) => (ourLineage.has(id) ? [] : id)));

  // Retention takes no WAL of the last day out of the record.
  const recentFromMs = Math.max(sinceMs - dayMs, msOf(work.second_writer_at));
  // A snapshot with a time far ahead would stop all retention until then.
  const recent = all.filter(({ atMs }) => atMs > recentFromMs && atMs < sinceMs + dayMs);
  if (recent.some(({ id, parent = '' }) => unknown.has(id) && unknown.has(parent)))
    return { surplus: [], hasSecondWriter: true };

  // A recent unknown snapshot may be the first one of a second writer. It has the time of its start.
  const graceMs = ({ id, parent }: Linked): number => {
    if (!unknown.has(id)) return 0;
    return parent === undefined ? maxUpload.baseMs : maxUpload.walMs;
  };
  const isSurplus = (snapshot: Linked): boolean =>
    !recorded.has(snapshot.id) &&
    snapshot.atMs < sinceMs - graceMs(snapshot) &&
    !isSpared(work, snapshot.atMs, sinceMs);
  return { surplus: all.filter(isSurplus).map(({ id }) => id), hasSecondWriter: false };
}

/** Returns the reason for a second writer that was seen recently. */
export function secondWriterFindings(record: Catalog, nowMs: number): ExplainedReason[] {
  if (record.second_writer_at === undefined || nowMs - pastMs(record.second_writer_at, nowMs) > reportedMs) return [];
  const details = { slot: `${record.service}/${record.slot}`, repository: record.repository, days: secondWriterDays };
  return [explain('backups_shared', details)];
}
