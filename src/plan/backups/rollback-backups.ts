// Finds the backups with which an update of a stack can be undone. Pure.
import { keptDeployments } from '#model/stacks/deployments.ts';
import { backupBeforeUpdate } from '#plan/apps/rollouts/requested-revision.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { stackBackupsOf, type WholeBackup } from './stack-backups.ts';

/**
 * Returns, by the number of a deployment, the newest complete backup that was taken while it ran, before another one.
 * The newest comes first. Only the last deployments count, although a backup keeps its own in the history.
 */
export function rollbackBackupsOf(
  tables: Pick<ClusterTables, 'backups' | 'deployments' | 'stackBackups'>,
  stack: string,
): Map<number, WholeBackup> {
  const deployments = tables.deployments.get(stack);
  const newest = Math.max(0, ...(deployments?.values() ?? []).map(({ record }) => record.number));

  const found = new Map<number, WholeBackup>();
  for (const backup of stackBackupsOf(tables, stack)) {
    const { before = 0, deployment: number = Infinity, deployment_uid: uid } = backup.record;
    const isOffered = number < before && before > newest - keptDeployments;
    const isSameStack = deployments?.get(String(number))?.record.uid === uid;
    if (backup.isComplete && isOffered && isSameStack && !found.has(number)) found.set(number, backup);
  }
  return found;
}

/** Returns those of a stack's backups that precede an automatic update which has neither succeeded nor been undone. */
export function backupsOfOpenUpdates(tables: ClusterTables, backups: readonly WholeBackup[]): WholeBackup[] {
  return backups.filter(
    ({ parts, record }) =>
      record.trigger === 'update' &&
      parts.some(({ service }) => backupBeforeUpdate(tables, service) === record.ended_at),
  );
}
