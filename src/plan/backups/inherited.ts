// Keeps the backups from before a restore of the cluster apart from its own (ADR 52). Pure.
// Guarantees: each inherited backup names its repository, so no retention counts or deletes it.
import type { Backup, ClusterMeta } from '#model/core/generated.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { type Catalog, distinctPlaces, isAt, listedIn, type Place, placeOf, withWork } from './damage.ts';
import { isInherited, previousPathsOf, repositoryPathOf } from './repository.ts';

/**
 * Checks whether a backup is at this target, in the repository that its record writes to. Only a backup that is
 * inherited from before a restore of the cluster names a `repository`.
 */
export const isOwnAt = (place: Partial<Place>, target: string | undefined): boolean =>
  place.target === target && place.repository === undefined;

/**
 * Returns a slot's backup record after a restore of the cluster. New backups go to a repository of the restored
 * cluster, each existing backup notes its old repository, and a pending deletion of old backups is dropped. A node
 * lists the old repository at each of the `targets`, because any of them may have later backups.
 */
export function withOwnRepository(
  meta: ClusterMeta,
  { later_snapshots: _later, prune: _prune, ...record }: Backup,
  targets: readonly string[],
  nowMs: number,
): Backup {
  const inherited: Backup = {
    ...record,
    repository: repositoryPathOf(meta, record),
    previous_repository: record.previous_repository ?? record.repository,
    snapshots: record.snapshots.map((snapshot) => ({ repository: record.repository, ...snapshot })),
  };
  // After two restores without a backup between them, the later backups may be in several repositories.
  if (record.snapshots.length === 0 || record.previous_repository !== undefined) return inherited;
  return withListings(inherited, targets, [record.repository], nowMs);
}

/** Returns the record with a listing of each of the repositories at each of the targets. */
function withListings(
  record: Backup,
  targets: readonly string[],
  repositories: readonly string[],
  nowMs: number,
): Backup {
  const places = targets.flatMap((target) => repositories.map((repository) => ({ target, repository })));
  return places.reduce((next, place) => withWork(next, 'list', place, nowMs), record);
}

/** Returns the `targets` that no node has listed for a slot since the restore of the cluster. */
export function unlistedTargets({ later_snapshots: later = [] }: Backup, targets: readonly string[]): string[] {
  return targets.filter((name) => !later.some(({ target }) => target === name));
}

/**
 * Returns the backups that a node has found after a restore of the cluster, and that are later than the recorded ones,
 * the newest first.
 */
export function laterSnapshotsOf({
  later_snapshots: later,
  previous_repository: repository,
  snapshots: recorded,
}: Backup): Backup['snapshots'] {
  // They are deleted with the recorded ones.
  if (!later || repository === undefined || recorded.length === 0) return [];
  return later
    .flatMap(({ found_at, snapshots, target }) =>
      snapshots.map((snapshot) => ({ ...snapshot, target, repository, found_at })),
    )
    .sort((a, b) => (parseTimestamp(b.at) ?? 0) - (parseTimestamp(a.at) ?? 0));
}

/**
 * Returns the record after a backup to `target`. After the first backup of a restored cluster (`previous_repository` is
 * still set), it schedules a listing of each earlier repository, which may have backups that the record lacks: at
 * `target`, and at each other target that is known to have backups of the slot.
 */
export function withInheritedListed(
  meta: ClusterMeta | undefined,
  { later_snapshots: later = [], previous_repository: previous, ...record }: Backup,
  target: string,
  nowMs: number,
): Backup {
  if (previous === undefined) return record;
  const known = [...record.snapshots, ...later.filter(({ snapshots }) => snapshots.length > 0)];
  const targets = [...new Set([target, ...known.map((backup) => backup.target)])];
  return withListings(record, targets, [previous, ...previousPathsOf(meta, record)], nowMs);
}

/** Returns the repositories with the inherited backups of a record. */
export function inheritedPlacesOf(meta: ClusterMeta | undefined, record: Catalog): Place[] {
  const places = listedIn(record)
    .map((backup) => placeOf(record, backup))
    .filter(({ repository }) => isInherited(meta, repository));
  return distinctPlaces(places);
}

/** Returns the record without the backups, the damage reports and the maintenance tasks of one repository. */
export function withoutPlace<R extends Catalog>(record: R, place: Place): R {
  const isElsewhere = (candidate: Partial<Place> & Pick<Place, 'target'>): boolean =>
    !isAt(placeOf(record, candidate), place);
  const { damaged, maintenance } = record;
  return {
    ...record,
    ['bases' in record ? 'bases' : 'snapshots']: listedIn(record).filter(isElsewhere),
    ...(damaged && { damaged: damaged.filter(isElsewhere) }),
    ...(maintenance && { maintenance: maintenance.filter(isElsewhere) }),
  };
}
