// Deletes backups for an operator: inherited ones, damaged ones before their time, and expired ones without a new
// backup.
// Guarantees: nothing is deleted without a confirmation. A service that exists keeps its inherited backups until one of
// its own has passed its check. The files of another cluster stay until it has had time to show that it still runs.
import { advise, commandFor, commandName } from '#model/core/advice.ts';
import { count } from '#model/core/count.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { ClusterMeta } from '#model/core/generated.ts';
import { dayMs, parseTimestamp, timestamp } from '#model/core/time.ts';
import type { OpContext } from '#ops/core/context.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { type Catalog, distinctPlaces, type Place, placeOf, withWork } from '#plan/backups/damage.ts';
import { expiriesOf, withDeletion } from '#plan/backups/expired.ts';
import { inheritedPlacesOf, isOwnAt, withoutPlace } from '#plan/backups/inherited.ts';
import { isInherited } from '#plan/backups/repository.ts';
import { minRetentionDaysOf } from '#plan/backups/retention.ts';
import { whyReadOnly } from '#plan/backups/settings.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { slotsNamed } from './backups.ts';

export interface BackupDeletion {
  /** `SERVICE` or `SERVICE/SLOT`, also of a deleted service. Absent: all, and the inherited backups of the cluster. */
  slots?: string | undefined;
  /** `expired`: those that the present retention does not keep. Otherwise only a new backup deletes them. */
  which: 'damaged' | 'expired' | 'inherited';
  /** Only removes inherited backups from the lists, because another cluster still uses them. */
  keepFiles?: boolean | undefined;
  confirm?: boolean | undefined;
}

export interface DeletionStarted {
  /** The repositories that have such backups. Each names an activity `backup-deletion`. */
  repositories: string[];
  /** The leading controller deletes the inherited backups of the cluster itself too, after its next one. */
  includes_cluster: boolean;
}

/**
 * Starts the deletion of expired backups, or of damaged or inherited ones with those of WAL. Throws `not_found` if
 * there are none, `conflict` in a drill, for the only good backups of a service, or within the minimum retention after
 * the restore, and without `confirm` `unconfirmed`.
 * @role operator, changes
 */
export async function deleteBackups(context: OpContext, input: BackupDeletion): Promise<DeletionStarted> {
  const { keepFiles, slots, which } = input;
  if (keepFiles && which !== 'inherited') throw new PhotonError('invalid_argument', '--keep-files needs --inherited');
  const selected = slots === undefined ? undefined : await slotsNamed(context, slots);
  const { tables } = (await readSnapshot(context)).snapshot;
  const meta = tables.meta?.record;
  const refusal = whyReadOnly(meta);
  if (refusal) throw new PhotonError('conflict', refusal);

  const isSelected = ({ service, slot }: Catalog): boolean =>
    !selected || (selected.service === service && (selected.slot ?? slot) === slot);
  if (which === 'expired') return deleteExpired(context, tables, isSelected, input);

  const records = [...entriesOf(tables.backups), ...entriesOf(tables.archives)]
    .map(({ record }): Catalog => record)
    .filter(isSelected)
    .filter((record) => placesOf(meta, record, which).length > 0);
  const includesCluster = which === 'inherited' && !selected && !keepFiles && meta?.restore?.folder !== undefined;
  if (records.length === 0 && !includesCluster)
    throw new PhotonError('not_found', `there are no ${which} backups${slots === undefined ? '' : ` of ${slots}`}`);
  if (which === 'inherited') for (const record of records) refuseLastBackups(tables, record);
  const nowMs = context.clock.now();
  if (which === 'inherited' && !keepFiles) refuseEarlyDeletion(tables, nowMs);
  if (!input.confirm) throw unconfirmed(meta, records, { keepFiles, which }, includesCluster);

  // Only the records change here: they forget the backups, or get the order to delete their files.
  const markForDeletion = <R extends Catalog>(record: R): R =>
    placesOf(meta, record, which).reduce(
      (next, place) => (keepFiles ? withoutPlace(next, place) : withWork(next, `delete_${which}`, place, nowMs)),
      record,
    );
  for (const record of records)
    await changeRecord(
      context,
      'bases' in record ? 'archive' : 'backup',
      [record.service, record.slot],
      markForDeletion,
    );
  if (includesCluster)
    await changeRecord(context, 'cluster', [], (record) => ({
      ...record,
      ...(record.restore && { restore: { ...record.restore, deletes_inherited: true } }),
    }));
  const repositories = records.flatMap((record) => placesOf(meta, record, which).map(({ repository }) => repository));
  return { repositories: [...new Set(repositories)], includes_cluster: includesCluster };
}

/** Starts the deletion of the expired backups of the selected slots. Throws `not_found` and `unconfirmed`. */
async function deleteExpired(
  context: OpContext,
  tables: ClusterTables,
  isSelected: (record: Catalog) => boolean,
  { confirm, slots }: BackupDeletion,
): Promise<DeletionStarted> {
  const expiries = entriesOf(tables.backups)
    .filter(({ record }) => isSelected(record))
    .flatMap(({ record }) =>
      expiriesOf(tables, record, context.clock.trustedNow()).map((expiry) => ({ ...expiry, record })),
    );
  const minimum = advise`A target's minimum retention keeps one backup a day, whatever backup.keep says. To lower it, repeat ${commandName('addBackupTarget')} with --keep-keys --min-retention DAYS`;
  if (expiries.length === 0)
    throw new PhotonError('not_found', `there are no expired backups${slots === undefined ? '' : ` of ${slots}`}`, {
      next: advise`Lower backup.keep of a service first, and that of its stack. ${minimum}`,
    });
  if (!confirm) {
    const effects = expiries.map(({ expired, record, target }) => {
      const total = record.snapshots.filter((backup) => isOwnAt(backup, target.name)).length;
      return `${expired.forget.length} of ${count(total, 'backup')} of ${record.service}/${record.slot} in ${target.name}`;
    });
    throw new PhotonError('unconfirmed', `this deletes ${effects.join(', ')}. ${minimum.text}`, {
      next: 'To confirm, add --yes',
    });
  }

  for (const { record, ...expiry } of expiries)
    await changeRecord(context, 'backup', [record.service, record.slot], (stored) =>
      withDeletion(stored, expiry, context.clock.now()),
    );
  return { repositories: [...new Set(expiries.map(({ record }) => record.repository))], includes_cluster: false };
}

/**
 * Returns where a record's damaged backups are stored, or those that a restored cluster inherited from its original.
 */
function placesOf(meta: ClusterMeta | undefined, record: Catalog, which: BackupDeletion['which']): Place[] {
  if (which === 'inherited') return inheritedPlacesOf(meta, record);
  return distinctPlaces(ownDamagedOf(meta, record));
}

/** Returns the damaged backups of a record, without the inherited ones, which another cluster may still need. */
function ownDamagedOf(meta: ClusterMeta | undefined, { damaged = [] }: Catalog): Place[] {
  return damaged.filter(({ repository }) => !isInherited(meta, repository));
}

/**
 * Throws `conflict` until the longest minimum retention of any target has passed since the cluster's restore. The
 * original cluster may still run and need its backups, which only its next backup would show.
 */
function refuseEarlyDeletion({ backupTargets, meta }: ClusterTables, nowMs: number): void {
  const days = Math.max(0, ...[...backupTargets.values()].map(({ record }) => minRetentionDaysOf(record)));
  const allowedFromMs = (parseTimestamp(meta?.record.restore?.restored_at ?? '') ?? 0) + days * dayMs;
  if (nowMs >= allowedFromMs) return;
  throw new PhotonError(
    'conflict',
    `nothing was deleted: the original cluster may still run, so its backups stay for the minimum retention of ${count(days, 'day')} after the restore`,
    { next: `Run the command again after ${timestamp(allowedFromMs)}, or add --keep-files` },
  );
}

/** Throws `conflict` if a slot has data, but no readable backup besides the inherited ones. */
function refuseLastBackups({ backups, meta, volumes }: ClusterTables, { service, slot }: Catalog): void {
  const record = backups.get(service)?.get(slot)?.record;
  if (!record || !volumes.get(service)?.has(slot)) return;
  const own = record.snapshots.filter((snapshot) => !isInherited(meta?.record, placeOf(record, snapshot).repository));
  if (own.some(({ readable_at: at }) => at !== undefined)) return;
  throw new PhotonError(
    'conflict',
    `nothing was deleted: ${service}/${slot} has no checked backup of this cluster yet`,
    {
      next: advise`Run ${commandFor('runBackup', { slots: service })}, and then ${commandFor('verifyBackup', { slots: service })}`,
    },
  );
}

/** Returns the error that asks to confirm a deletion of backups, and says what it deletes. */
function unconfirmed(
  meta: ClusterMeta | undefined,
  records: readonly Catalog[],
  { keepFiles, which }: { keepFiles: boolean | undefined; which: 'damaged' | 'inherited' },
  includesCluster: boolean,
): PhotonError {
  const names = [...new Set(records.map(({ service }) => service))].sort();
  const owners = [...names, ...(includesCluster ? ['the cluster itself'] : [])].join(', ');
  const damaged = records.flatMap((record) => ownDamagedOf(meta, record));
  const effects = {
    damaged: `this deletes ${count(damaged.length, 'damaged backup')} of ${owners}, with the undamaged files in them`,
    inherited: keepFiles
      ? `this cluster can then no longer restore the inherited backups of ${owners}. Their files stay`
      : `this deletes the inherited backups of ${owners} in their targets. The original cluster and its other copies lose them too; if one of those still runs, add --keep-files`,
  };
  return new PhotonError('unconfirmed', effects[which], { next: 'To confirm, add --yes' });
}
