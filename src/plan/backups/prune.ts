// Lets the controller delete old backups at an S3 or SFTP target, and records which ones stay (ADR 27). Pure.
// Guarantees: a slot has no attempt meanwhile. The repositories of one node are pruned in turn, so a node delays only
// its own slots.
import { joinWarnings, type PruneResult } from '#model/backups/backups.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Backup } from '#model/core/generated.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { lossWarning } from './findings.ts';
import { placeOf, withRepair } from './damage.ts';
import { isOwnAt } from './inherited.ts';
import { isInherited, isRemote, repositoryOf } from './repository.ts';
import { sightingIn } from './second-writer.ts';
import { whyReadOnly } from './settings.ts';
import { isMoving } from './slot-data.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

export const maxPruneMs = 6 * 3_600_000;

/**
 * Hands the pending prunes (deletions of old backups at a remote target) to the controller, one for each node at a
 * time, and records the results that it leaves in `memory`. A prune that cannot run now is dropped; the next backup
 * plans a new one.
 */
export function planPrunes(context: PlanContext, entries: readonly Entry<Backup>[]): void {
  const { memory, nowMs, tables } = context.snapshot;
  const busyNodes = new Set<string>();
  // The oldest first, so that a new one interrupts none.
  for (const entry of entries.filter(({ record }) => record.prune).sort((a, b) => a.modRevision - b.modRevision)) {
    const { prune, ...record } = entry.record;
    if (!prune || record.running || isInherited(tables.meta?.record, record.repository)) continue;

    const id = `${entry.key} ${entry.modRevision}`;
    const endPrune = (reason: string, next: Backup): void =>
      planAction(context, 'backup_advance', entry.key, reason, [replace(entry, next)]);
    const target = tables.backupTargets.get(prune.target)?.record;
    const hasTimedOut = nowMs - (timeoutStartMs(context, prune.since) ?? 0) > maxPruneMs;
    const result: PruneResult | undefined =
      memory.pruned?.get(id) ?? (hasTimedOut ? { problem: 'timed out after 6 hours' } : undefined);
    const precedesClusterRestore = prune.since < (tables.meta?.record.restore?.restored_at ?? '');

    if (precedesClusterRestore) endPrune('the repository has changed since this record', record);
    else if (result) {
      const next = recordAfter(record, prune, result);
      endPrune(
        'the deletion of old backups has ended',
        result.isDamaged ? withRepair(next, placeOf(record, prune), nowMs) : next,
      );
    } else if (!target || !isRemote(target) || mayBeRead(context, record) || whyReadOnly(tables.meta?.record))
      endPrune('old backups stay until the next one', record);
    else if (!busyNodes.has(record.node_id)) {
      busyNodes.add(record.node_id);
      const recorded = record.snapshots.flatMap((snapshot) => (snapshot.found_at === undefined ? snapshot.id : []));
      context.prunes.set(id, { ...prune, ...sightingIn(record), recorded, repository: repositoryOf(record, target) });
    }
  }
}

/** Checks whether a restore may read an old backup of a slot. It takes no lock, and may be for another service. */
function mayBeRead(context: PlanContext, record: Backup): boolean {
  const orders = entriesOf(context.snapshot.tables.orders);
  return isMoving(context, record) || orders.some((order) => order.record.repository?.path === record.repository);
}

/**
 * Returns the backup record after a prune, without the backups that the target no longer has. A failed prune, or the
 * loss of a backup that was to stay, adds a warning. If the target lacks the new backup itself, that backup has failed.
 */
function recordAfter(
  record: Backup,
  { forget, saved: newBackupId, since, target }: NonNullable<Backup['prune']>,
  result: PruneResult,
): Backup {
  const withWarning = (text: string | undefined): Backup => {
    const previous = record.backup?.warning;
    const warning = text && !previous?.includes(text) && joinWarnings(text, previous);
    return warning ? { ...record, backup: { ended_at: since, ...record.backup, warning } } : record;
  };
  if ('problem' in result) return withWarning(`old backups were not deleted: ${result.problem}`);

  const missing = record.snapshots.filter(
    (snapshot) => isOwnAt(snapshot, target) && !result.staying.includes(snapshot.id),
  );
  const snapshots = record.snapshots.filter((snapshot) => !missing.includes(snapshot));
  // The node may have concealed the loss.
  if (result.staying.includes(newBackupId)) return { ...withWarning(lossWarning(missing, forget)), snapshots };

  // Without `saved_at`, the backup is due again.
  const { saved_at: _saved, ...rest } = record;
  return {
    ...rest,
    snapshots,
    backup: {
      ended_at: since,
      problem: `the target ${target} lacks ${newBackupId}, which the node has reported`,
      failures: 1,
    },
  };
}
