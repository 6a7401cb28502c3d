// Records that a repository may be damaged, and other work that it needs (ADR 52). Pure.
// Guarantees: a node's report of damage leads only to a check. After one that finds nothing, the next waits an hour.
import type { Archive, Backup, VolumeOrder } from '#model/core/generated.ts';
import { dayMs, isAhead, parseTimestamp, pastMs, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { replace } from '#plan/core/cluster/context.ts';
import { type ClusterSnapshot, entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';

/** A record that lists the snapshots of a slot. */
export type Catalog = Archive | Backup;
export type Work = NonNullable<Backup['maintenance']>[number];
/** A repository at a target. */
export type Place = Pick<Work, 'node_id' | 'repository' | 'target'>;

const afterIntactMs = 3_600_000;
/** The longest pause before work on a repository. */
export const maxMaintenanceWaitMs = dayMs;
/** The limit of the schemas. */
const maxWork = 32;
const maxNamed = 5;

/** Checks whether two values name the same repository at the same backup target. */
export const isAt = (place: Place, other: Place): boolean =>
  place.target === other.target && place.repository === other.repository;

export const distinctPlaces = (places: readonly Place[]): Place[] =>
  places.filter((place, at) => places.findIndex((other) => isAt(place, other)) === at);

/** Returns the backups or the base backups of a record. */
export const listedIn = (record: Catalog): (Archive['bases'] | Backup['snapshots'])[number][] =>
  'bases' in record ? record.bases : record.snapshots;

/** Returns the target and the repository path of a backup. One without a path is in its record's repository. */
export function placeOf(record: Catalog, { repository, target }: Partial<Place> & Pick<Place, 'target'>): Place {
  return { target, repository: repository ?? record.repository };
}

/**
 * Checks whether a repair has found a snapshot damaged. The target must match too, so that what a node reports about
 * its own directory cannot mark a backup at another target.
 */
export const isDamaged = ({ damaged = [] }: Catalog, { id, target }: { id: string; target: string }): boolean =>
  damaged.some((snapshot) => snapshot.id === id && snapshot.target === target);

/** Checks whether a repair has found every backup of a record damaged. */
export const areAllDamaged = (record: Backup): boolean =>
  record.snapshots.every((snapshot) => isDamaged(record, snapshot));

/** Returns the ids of the snapshots in a repository that a repair has found damaged. */
export const damagedAt = ({ damaged = [] }: Catalog, place: Place): string[] =>
  damaged.flatMap((snapshot) => (isAt(snapshot, place) ? snapshot.id : []));

export const isDeletion = ({ work }: Work): boolean => work.startsWith('delete_');

/** Checks whether work is retried after a failure. A user waits for the result of a deletion, and decides that. */
export const isRetried = (work: Work): boolean => !isDeletion(work) || work.is_index_stale === true;

export const dueMsOf = (work: Work): number => parseTimestamp(work.due_at) ?? 0;

/**
 * Checks whether it is time for maintenance work on a repository, which may already be under way.
 */
export function isDue(work: Work, nowMs: number): boolean {
  // No work is scheduled that far ahead, except by a wrong clock.
  const isTime = dueMsOf(work) <= nowMs || isAhead(dueMsOf(work), nowMs + maxMaintenanceWaitMs);
  return isTime && (work.problem === undefined || isRetried(work));
}

/** Checks whether maintenance is due or running on the repository that a record writes to. Backups wait for it. */
export function awaitsMaintenance({ maintenance = [], repository }: Catalog, nowMs: number): boolean {
  return maintenance.some((task) => task.repository === repository && isDue(task, nowMs));
}

/**
 * Returns the deletion that has left the index of a slot's repository at `target` stale, if there is one. A directory
 * counts only on the slot's node.
 */
export function staleIndexAt(record: Backup, target: string): Work | undefined {
  return record.maintenance?.find(
    (task) =>
      task.is_index_stale &&
      isAt(task, placeOf(record, { target })) &&
      (task.node_id ?? record.node_id) === record.node_id,
  );
}

/**
 * Returns the record with a maintenance task of this kind for a repository, due at `dueMs`. If the record already has
 * such a task, a deletion is replaced, and any other task stays as it is. `more`: further fields of the task.
 */
export function withWork<R extends Catalog>(
  record: R,
  kind: Work['work'],
  { node_id: node, repository, target }: Place,
  dueMs: number,
  more: Pick<Work, 'expired' | 'is_index_stale'> = {},
): R {
  const work: Work = {
    work: kind,
    target,
    repository,
    ...(node && { node_id: node }),
    due_at: timestamp(dueMs),
    ...more,
  };
  const { maintenance = [] } = record;
  const others = maintenance.filter((task) => task.work !== kind || !isAt(task, work));
  const isAlreadyPlanned = others.length < maintenance.length;
  if (isAlreadyPlanned && !isDeletion(work)) return record;
  return { ...record, maintenance: [...others, work].slice(-maxWork) };
}

/**
 * Returns the record with a repair scheduled for a repository: now, but no sooner than an hour after a repair that
 * found no damage. If the repository is already known to have damaged backups, a repair is scheduled only with
 * `hasFailed`, which says that an operation has failed because of the damage.
 */
export function withRepair<R extends Catalog>(record: R, place: Place, nowMs: number, { hasFailed = false } = {}): R {
  if (!hasFailed && damagedAt(record, place).length > 0) return record;
  const dueMs = Math.max(nowMs, pastMs(record.intact_at, nowMs) + afterIntactMs);
  return withWork(record, 'repair', place, dueMs);
}

/**
 * Returns the record with a recheck scheduled, if its repository at `target` has damaged backups. It is for the time
 * after a new backup, which may have stored their missing data again.
 */
export function withRecheck<R extends Catalog>(record: R, target: string, nowMs: number): R {
  const place = placeOf(record, { target });
  return damagedAt(record, place).length > 0 ? withWork(record, 'recheck', place, nowMs) : record;
}

/**
 * Returns the record with a repair scheduled, if the agent has reported a damaged repository during this order. The
 * failure to read a snapshot that is known to be damaged is expected, and causes no new repair.
 */
export function withReportedDamage<R extends Catalog>(record: R, order: VolumeOrder | undefined, nowMs: number): R {
  const status = order && statusOfStep(order);
  if (!status?.is_damaged || !order?.repository) return record;
  const place = { target: order.repository.target, repository: order.repository.path, node_id: order.node_id };
  const snapshotId = status.snapshot?.id ?? order.snapshot ?? '';
  const isFailureExpected = !order.skips_damaged && damagedAt(record, place).includes(snapshotId);
  return withRepair(record, place, nowMs, { hasFailed: status.state === 'failed' && !isFailureExpected });
}

type Snapshot = Backup['snapshots'][number];

/** Returns a backup without the results of its last verification. */
export const unchecked = ({
  failed_at: _failed,
  readable_at: _read,
  serves_run: _servesRun,
  verified_at: _verified,
  ...snapshot
}: Snapshot): Snapshot => snapshot;

/** Returns the record in which `check` replaces the verification results of the backup `id`. */
export function withCheck(
  record: Backup,
  id: string | undefined,
  check: Pick<Snapshot, 'failed_at' | 'readable_at' | 'serves_run' | 'verified_at'>,
): Backup {
  return {
    ...record,
    snapshots: record.snapshots.map((snapshot) =>
      snapshot.id === id ? { ...unchecked(snapshot), ...check } : snapshot,
    ),
  };
}

/**
 * Returns the write that records what a failed restore has shown, or none. If the backup was the cause, it is marked as
 * failed; if the agent has met damage, a repair is scheduled. For a WAL archive, only the repair applies.
 */
export function failedRestoreWrites({ nowMs, tables }: ClusterSnapshot, order: VolumeOrder): RecordWrite[] {
  const { inconclusive, is_damaged: hasMetDamage, snapshot } = statusOfStep(order) ?? {};
  const hasRepository = ({ record }: { record: Catalog }): boolean =>
    [record, ...listedIn(record)].some(({ repository }) => repository === order.repository?.path) ||
    ('snapshots' in record && record.previous_repository === order.repository?.path);
  if (order.archive) {
    const entry = entriesOf(tables.archives).find(hasRepository);
    return entry && hasMetDamage ? [replace(entry, withReportedDamage(entry.record, order, nowMs))] : [];
  }

  const entry = entriesOf(tables.backups).find(hasRepository);
  const isBackupAtFault = hasMetDamage || inconclusive === false;
  if (!entry || !isBackupAtFault) return [];
  const checked = withCheck(entry.record, snapshot?.id ?? order.snapshot, { failed_at: timestamp(nowMs) });
  return [replace(entry, withReportedDamage(checked, order, nowMs))];
}

/** Returns the reasons for the failed repairs and the damaged backups in the repository that a record writes to. */
export function damageFindings(record: Catalog): ExplainedReason[] {
  const slot = `${record.service}/${record.slot}`;
  const isOwn = ({ repository }: Place): boolean => repository === record.repository;
  const problem = record.maintenance?.filter(isOwn).find((task) => task.work === 'repair' && task.problem)?.problem;
  const damaged = record.damaged?.filter(isOwn) ?? [];
  const ids = damaged.slice(0, maxNamed).map(({ id }) => id);
  return [
    ...(problem === undefined ? [] : [explain('backups_not_repaired', { slot, problem })]),
    ...(damaged.length === 0 ? [] : [explain('backups_damaged', { slot, number: damaged.length, ids })]),
  ];
}
