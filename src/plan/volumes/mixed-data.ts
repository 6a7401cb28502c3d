// Reads the state of a stack whose restore has failed after it may have replaced a part of the data (ADR 67). Pure.
import type { Move } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { hasEnded, holdsMixedData, movesOf, movesWith, replacesVolumes } from './move-record.ts';
import type { SlotId } from './shared.ts';

/** Checks whether a failed restore keeps this stack stopped. */
export function hasMixedData(tables: Pick<ClusterTables, 'moves'>, stack: string | undefined): boolean {
  if (stack === undefined) return false;
  return tables.moves.values().some(({ record }) => record.restore?.stack === stack && holdsMixedData(tables, record));
}

/** Returns the moves that replace data of a stack, also that of a single service. The oldest comes first. */
function restoresOf(tables: ClusterTables, stack: string): Move[] {
  const replacesData = ({ restore, service }: Move): boolean =>
    !!restore && replacesVolumes(restore) && (restore.stack ?? tables.services.get(service)?.record.stack) === stack;
  return movesOf(tables)
    .map(({ record }) => record)
    .filter(replacesData);
}

/** Returns the last move that replaces data of a stack, and is no retry. */
export function newestRestoreOf(tables: ClusterTables, stack: string): Move | undefined {
  return restoresOf(tables, stack).findLast(({ restore }) => !restore?.retry);
}

/**
 * Returns the moves of the last attempt at a stack's newest restore. Returns none if that restores a single service, or
 * is outdated.
 */
export function lastAttemptOf(tables: ClusterTables, stack: string): Move[] {
  const first = newestRestoreOf(tables, stack);
  const together = first?.restore?.together;
  if (!first || together === undefined || first.restore?.is_outdated) return [];
  const lastRetry = restoresOf(tables, stack).findLast(({ restore }) => restore?.retry?.of === together);
  return movesWith(tables, lastRetry ?? first);
}

/** Checks whether a move belongs to a retry, and the restore that it continues is replaced or outdated. */
export function isOutdatedRetry(tables: ClusterTables, move: Move): boolean {
  const { retry, stack } = move.restore ?? {};
  return !!retry && stack !== undefined && !lastAttemptOf(tables, stack).some(({ move_id: id }) => id === move.move_id);
}

/** Checks whether the controller retries this attempt at a restore if it fails, and leaves its stack on mixed data. */
export function isRetried({ meta }: ClusterTables, attempt: readonly Move[]): boolean {
  const needsOperator = ({ created_at: createdAt, desired, phase, restore, trigger }: Move): boolean => {
    // The app may have run for a long time since the backup of the cluster.
    const isFromRestoredStore = createdAt < (meta?.record.restore?.restored_at ?? '');
    // `recover` starts that again by itself, if it is still safe.
    const leavesLostNode = trigger === 'recover' && restore?.is_source_off === true && phase !== 'done';
    // Only the command rolls back. After a retry, any deployment since would start its image on the old data.
    const rollsBack = restore?.held_deployment !== undefined;
    return desired === 'cancelled' || isFromRestoredStore || leavesLostNode || rollsBack;
  };
  return attempt.length > 0 && !attempt.some(needsOperator);
}

/** Returns the number of the retry that follows an attempt, or its own if it is still under way. */
export function nextRetryOf(attempt: readonly Move[]): number {
  const number = attempt[0]?.restore?.retry?.number ?? 0;
  return attempt.every(hasEnded) ? number + 1 : Math.max(1, number);
}

/** Returns the backups that a move of a stack's restore reads. */
function snapshotsOf({ restore }: Move): (SlotId & { snapshot?: string })[] {
  const dumps = (restore?.databases ?? []).map(({ server, snapshot }) => ({ service: server, slot: 0, snapshot }));
  return [...(restore?.parts ?? []), ...dumps];
}

/** Returns the ids of the backups that the restore of a stack reads, or needs to end its mixed data. */
export function awaitedSnapshots(tables: ClusterTables): Set<string | undefined> {
  const open = [...tables.moves.values()]
    .map(({ record }) => record)
    .filter(
      (move) => move.restore?.stack !== undefined && (!hasEnded(move) || hasMixedData(tables, move.restore.stack)),
    );
  return new Set(open.flatMap(snapshotsOf).map(({ snapshot }) => snapshot));
}

/** Checks whether a backup that a move reads is deleted. After a total loss, the records may not know it yet. */
export function lacksBackup({ backups }: ClusterTables, move: Move): boolean {
  if (move.restore?.needs_all) return false;
  return snapshotsOf(move).some(({ service, slot, snapshot }) => {
    const recorded = backups.get(service)?.get(String(slot))?.record.snapshots;
    return snapshot !== undefined && recorded?.every(({ id }) => id !== snapshot);
  });
}

/** Explains why a move keeps its stack stopped on mixed data. */
export function explainMixedData(tables: ClusterTables, move: Move): Explained {
  const { move_id: id, restore, service } = move;
  const { held_deployment: heldDeployment, retry, stack = '', together } = restore ?? {};
  const requested = restoresOf(tables, stack).filter((other) => other.restore?.together === (retry?.of ?? together));
  const attempt = lastAttemptOf(tables, stack);
  const failedRetry = attempt.find((other) => other.restore?.retry && other.phase === 'failed');
  return explain('restore_mixed', {
    stack,
    move: `${service}/${id}`,
    ...backupToRestore(tables, move, requested),
    services: serviceCountOf(tables, stack),
    held_deployment: heldDeployment,
    deleted_node: deletedNodeOf(tables, requested),
    problem: (failedRetry ?? move).problem,
    next_retry: isRetried(tables, attempt) ? nextRetryOf(attempt) : undefined,
  });
}

/** Returns the details that name the backup for the advice. A later backup of a shared server has the mixed data. */
function backupToRestore(tables: ClusterTables, { restore }: Move, requested: readonly Move[]) {
  const lacking = requested.find((move) => lacksBackup(tables, move));
  if (lacking) return { other_backup_at: lacking.created_at };
  if (restore?.run === undefined) return { backup_at: newestBackupTime(tables, requested) };
  return { backup: restore.run.split('/')[1] };
}

/** Returns how many services a stack has; undefined for the tables of a wait or a list, which have only the moves. */
function serviceCountOf({ meta, services }: ClusterTables, stack: string): number | undefined {
  return meta && [...services.values()].filter(({ record }) => record.stack === stack).length;
}

/** Returns a deleted node that had the data of one of these moves last. A restore needs to know that it is off. */
function deletedNodeOf(tables: ClusterTables, moves: readonly Move[]): string | undefined {
  const { backups, clusterId, invalid, nodes, volumes } = tables;
  // The reader may have no access to the nodes.
  if (nodes.size === 0) return undefined;
  return moves
    .flatMap(({ restore }) => restore?.parts ?? [])
    .map(({ service, slot }) => volumes.get(service)?.get(String(slot)) ?? backups.get(service)?.get(String(slot)))
    .map((entry) => entry?.record.node_id)
    .find((node) => node !== undefined && !nodes.has(node) && !invalid.has(keyOf(clusterId, 'node', node)));
}

/** Returns the time of the newest backup that these moves restore. */
function newestBackupTime({ backups }: ClusterTables, moves: readonly Move[]): string | undefined {
  const databases = moves.flatMap(({ restore }) => restore?.databases ?? []);
  const parts = moves.flatMap(({ restore }) => restore?.parts ?? []);
  const snapshots = parts.flatMap(({ service, slot, snapshot }) => {
    const recorded = backups.get(service)?.get(String(slot))?.record.snapshots ?? [];
    return recorded.filter(({ id }) => id === snapshot);
  });
  const times = [...databases, ...snapshots].map(({ at }) => at);
  return times.sort().at(-1);
}
