// Decides which backups of a slot have expired: after a new backup, or without one for an operator. Pure.
// Guarantees: without a new backup, the newest intact one and all later ones stay, and the present time decides only
// for a deleted stack.
import type { Backup, BackupTarget, ExpiredBackups } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { awaitedSnapshots } from '#plan/volumes/mixed-data.ts';
import { damagedAt, isAt, placeOf, staleIndexAt, withWork, type Work } from './damage.ts';
import { isOwnAt } from './inherited.ts';
import { precedesLoss } from './missing-databases.ts';
import { isInherited, isRemote } from './repository.ts';
import { minRetentionDaysOf, type Snapshot, sparingLastDumps, surplusSnapshots } from './retention.ts';
import { timesOfOpenUpdates } from './rollback-backups.ts';
import { isSpared } from './second-writer.ts';
import { backupSettingsOf } from './settings.ts';
import { hasInvalidStack, type Subject } from './slot-data.ts';
import { expiryOfDeleted, isDeleted, keptRuns } from './stack-retention.ts';

/** How many backups of a server all its stacks keep together. A full record would lose its oldest ones, of any stack. */
const maxKeptForStacks = 600;

/** What the retention needs to know of a slot. */
interface Retained {
  settings: Pick<Subject['settings'], 'keep'>;
  volume: Pick<Subject['volume'], 'sources'>;
}

/** The expired backups of a slot at one target. */
export interface Expiry {
  target: BackupTarget;
  expired: ExpiredBackups;
}

/**
 * Returns the ids of the backups at a target that expire with a backup of the time `newestMs`. `record` has the earlier
 * backups, and their `last_of` already counts that one. Backups after `trustedMs` may be from a wrong clock, and stay.
 */
export function expiringWith(
  tables: ClusterTables,
  { settings, volume }: Retained,
  record: Backup,
  target: BackupTarget,
  { newestMs, trustedMs }: { newestMs: number; trustedMs: number },
): string[] {
  const ownRuns = new Set(record.snapshots.flatMap(({ found_at: foundAt, run }) => (!foundAt && run) || []));
  const stacks = new Set([...ownRuns].flatMap((run) => run.split('/', 1)));
  const share = Math.ceil(maxKeptForStacks / stacks.size);
  const keptFor = (stack: string) => [...keptRuns(tables, stack, trustedMs)].filter((run) => ownRuns.has(run));
  const runs = new Set([...stacks].flatMap((stack) => keptFor(stack).slice(0, share)));
  const awaited = awaitedSnapshots(tables);

  // Despite the slot's retention, a backup stays if it is a part of a stack's backup that stays, if the restore of a
  // stack needs it, if it may be the only one with a volume or a missing database, or if another cluster that writes to
  // the repository may need it.
  const mustStay = (backup: Snapshot): boolean =>
    runs.has(backup.run ?? '') ||
    awaited.has(backup.id) ||
    backup.last_of?.some((source) => volume.sources.includes(source)) ||
    precedesLoss(record, backup) ||
    isSpared(record, parseTimestamp(backup.at) ?? 0, trustedMs);

  const backupsAtTarget = record.snapshots.filter((backup) => isOwnAt(backup, target.name));
  const retention = { keep: settings.keep, minDays: minRetentionDaysOf(target), trustedMs };
  const surplus = surplusSnapshots(backupsAtTarget, retention, newestMs, timesOfOpenUpdates(tables, record.service));
  return surplus.flatMap((backup) => (mustStay(backup) ? [] : backup.id));
}

/**
 * Returns the backups of a slot that would have expired with its newest intact one at each target, under the present
 * retention. Those of a deleted stack expire by their age at `nowMs`.
 */
export function expiriesOf(tables: ClusterTables, record: Backup, nowMs: number): Expiry[] {
  const hasDeletedStack = record.stack !== undefined && isDeleted(tables, record.stack);
  const subject = hasDeletedStack ? { settings: { keep: {} }, volume: record } : retainedOf(tables, record);
  if (!subject || !tables.meta || isInherited(tables.meta.record, record.repository)) return [];
  // Nodes take no locks, so a prune would delete the data of another cluster's running backup.
  if (record.second_writer_at !== undefined && record.second_writer_at >= (record.saved_at ?? '')) return [];

  const isOld = expiryOfDeleted(tables, record.stack ?? '', nowMs);
  return [...tables.backupTargets.values()].flatMap(({ record: target }) => {
    const recorded = record.snapshots.filter((backup) => isOwnAt(backup, target.name) && backup.found_at === undefined);
    const newest = recorded.find((backup) => isIntact(record, backup));
    if (!newest) return [];

    const earlier = record.snapshots
      .slice(record.snapshots.indexOf(newest) + 1)
      .map((backup) => withoutChecksOf(newest, backup));
    const newestMs = parseTimestamp(newest.at) ?? 0;
    const times = { newestMs, trustedMs: hasDeletedStack ? nowMs : newestMs };
    const expiring = expiringWith(tables, subject, { ...record, snapshots: earlier }, target, times);
    const young = hasDeletedStack ? earlier.filter(({ at }) => !isOld(at)) : [];
    const old = expiring.filter((id) => !young.some((backup) => backup.id === id));
    const forget = sparingLastDumps(old, recorded);
    const isNeeded = forget.length > 0 || staleIndexAt(record, target.name) !== undefined;
    return isNeeded ? [{ target, expired: { saved: newest.id, forget } }] : [];
  });
}

/** Returns the settings and the volumes of a slot; undefined if they are unknown, as for a deleted service. */
function retainedOf(tables: ClusterTables, record: Backup): Retained | undefined {
  const service = tables.services.get(record.service)?.record;
  const volume = tables.volumes.get(record.service)?.get(record.slot)?.record;
  if (!service || !volume || service.stack !== record.stack || hasInvalidStack(tables, service)) return undefined;
  return { settings: backupSettingsOf(service, tables), volume };
}

function isIntact(record: Backup, backup: Snapshot): boolean {
  return backup.failed_at === undefined && !damagedAt(record, placeOf(record, backup)).includes(backup.id);
}

/** Returns a backup without the checks that `newest` has passed too, as it is not the last one to pass them. */
function withoutChecksOf(newest: Snapshot, backup: Snapshot): Snapshot {
  const remaining = { ...backup };
  for (const check of ['readable_at', 'verified_at'] as const) if (newest[check] !== undefined) delete remaining[check];
  return remaining;
}

/** Returns the record with the task that deletes these backups. */
export function withDeletion(record: Backup, { expired, target }: Expiry, nowMs: number): Backup {
  const place = { ...placeOf(record, { target: target.name }), ...(!isRemote(target) && { node_id: record.node_id }) };
  const more = { expired, ...(staleIndexAt(record, target.name) && { is_index_stale: true }) };
  return withWork(record, 'delete_expired', place, nowMs, more);
}

/** Returns the record without the backups that this task has deleted. */
export function withoutExpired(record: Backup, work: Work): Backup {
  const stays = (backup: Pick<Snapshot, 'id' | 'repository' | 'target'>): boolean =>
    !isAt(placeOf(record, backup), work) || !work.expired?.forget.includes(backup.id);
  return {
    ...record,
    snapshots: record.snapshots.filter(stays),
    ...(record.damaged && { damaged: record.damaged.filter(stays) }),
  };
}
