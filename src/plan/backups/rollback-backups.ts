// Finds the backups with which an update of a stack can be undone. Pure.
import { keptDeployments } from '#model/stacks/deployments.ts';
import { openUpdateOf } from '#plan/apps/rollouts/requested-revision.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { servicesOf, stackBackupsOf, type WholeBackup } from './stack-backups.ts';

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

/** Returns those of a stack's backups that precede an automatic update, and may still be needed. */
export function backupsOfOpenUpdates(tables: ClusterTables, backups: readonly WholeBackup[]): WholeBackup[] {
  return backups.filter(
    ({ record }) =>
      record.trigger === 'update' &&
      servicesOf(tables, record.stack).some(({ name }) => openUpdateOf(tables, name)?.backup_at === record.ended_at),
  );
}

/** Returns the times of a service's data that must stay restorable, for its automatic updates and those of its consumers. */
export function timesOfOpenUpdates(tables: ClusterTables, service: string): string[] {
  const consumers = servicesOf(tables, undefined).filter(({ databases }) =>
    databases?.some(({ server }) => server === service),
  );
  return [service, ...consumers.map(({ name }) => name)].flatMap((name) => openUpdateOf(tables, name)?.backup_at ?? []);
}
