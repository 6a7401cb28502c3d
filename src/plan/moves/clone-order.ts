// The order that restores the backup of another slot into the volumes of a clone. Pure.
import type { VolumeOrder } from '#model/core/generated.ts';
import { placeOf } from '#plan/backups/damage.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { RestorePart } from './restore-request.ts';

/**
 * Turns the order for a slot's own backup into one for the backup of `from`. The agent refuses it if a volume has data.
 */
export function withBackupOf(
  { backups }: ClusterTables,
  from: NonNullable<RestorePart['from']>,
  order: VolumeOrder,
): { order: VolumeOrder } | { problem: string } {
  const record = backups.get(from.service)?.get(String(from.slot))?.record;
  const snapshot = record?.snapshots.find(({ id }) => id === order.snapshot);
  if (!record || !snapshot || !order.repository)
    return { problem: `${from.service} no longer has the backup ${order.snapshot}` };

  const repository = { ...order.repository, path: placeOf(record, snapshot).repository };
  const volumes = order.volumes.map((volume, index) => ({
    ...volume,
    from: from.sources[index] ?? '',
    must_be_empty: true,
  }));
  return { order: { ...order, repository, volumes } };
}
