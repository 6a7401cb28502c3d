// Reports on backups for users: their ages, their problems, and their events. Pure.
import type { Backup, BackupContent, ClusterMeta } from '#model/core/generated.ts';
import { parseKey } from '#model/core/keys.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { parseTimestamp } from '#model/core/time.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { EventNote } from '#plan/core/event.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import { damageFindings } from './damage.ts';
import { missingFindings } from './missing-databases.ts';
import type { Snapshot } from './retention.ts';
import { secondWriterFindings } from './second-writer.ts';
import { slotSettingsOf } from './stack-schedule.ts';

/** An attempt may wait for those of its stack, for a rollout, or for a node that reboots. */
const graceMs = 3_600_000;

export interface BackupAges {
  /** When the newest backup was made. */
  backup_at?: string;
  /** What it contains. */
  backup_content?: BackupContent;
  /** It lacks a database, or its verification or its restore has failed. */
  has_backup_failed?: boolean;
  /** When the newest of the readable backups was made. A verified one is readable too. */
  readable_backup_at?: string;
  /** When the newest of the verified backups was made. */
  verified_backup_at?: string;
}

/** Returns the times of the newest backup, of the newest readable one, and of the newest verified one. */
export function agesOf(backups: readonly Backup[]): BackupAges {
  // Within a slot the order counts, as a clock may have been wrong.
  const newestWith = (time: 'at' | 'readable_at' | 'verified_at'): Snapshot | undefined =>
    backups
      .flatMap(({ snapshots }) => snapshots.find((snapshot) => snapshot[time] !== undefined) ?? [])
      .sort((a, b) => (a.at < b.at ? 1 : -1))[0];
  const newest = newestWith('at');
  const readable = newestWith('readable_at');
  const verified = newestWith('verified_at');
  return {
    ...(newest && { backup_at: newest.at, backup_content: newest.content ?? 'files' }),
    ...((newest?.failed_at ?? newest?.lacks) && { has_backup_failed: true }),
    ...(readable && { readable_backup_at: readable.at }),
    ...(verified && { verified_backup_at: verified.at }),
  };
}

/**
 * Checks whether a slot's record may lack backups: it is from a restored store, and no backup has listed its repository
 * since.
 */
export function mayLackBackups(meta: ClusterMeta | undefined, record: Backup | undefined): boolean {
  return (record?.saved_at ?? '') < (meta?.restore?.restored_at ?? '');
}

/** Returns the newest backup that this cluster has made of a slot. No retention deletes it. */
export function newestOwnOf({ snapshots }: Backup): Snapshot | undefined {
  return snapshots.find(({ found_at: foundAt, repository }) => foundAt === undefined && repository === undefined);
}

/** Checks whether a service is known to have no backup. `all`: the records of any services. */
export function hasNoBackup(meta: ClusterMeta | undefined, all: readonly Backup[], service: string): boolean {
  const records = all.filter((record) => record.service === service);
  if (records.length === 0) return !mayLackBackups(meta, undefined);
  return records.every((record) => record.snapshots.length === 0 && !mayLackBackups(meta, record));
}

/**
 * Returns the reason for a failed backup or verification. A backup that stops its app is not retried before its next
 * scheduled time, so the reason then names that time.
 */
function explainFailure(record: Backup, task: 'backup' | 'verify', problem: string): Explained {
  const { backup, due_at: due = '', stops, verify } = record;
  const details = { slot: `${record.service}/${record.slot}`, problem };
  if (task === 'verify')
    return explain(verify?.inconclusive ? 'data_verify_inconclusive' : 'data_verify_failed', details);

  const waitsForSchedule = stops && due > (backup?.ended_at ?? '');
  return explain('data_backup_failed', { ...details, ...(waitsForSchedule && { due }) });
}

/**
 * Returns a warning if a target has lost backups, or undefined. `missing`: the backups that it lacks, newest first.
 * Those that were to be deleted (`forget`), and those that only a node has reported (`found_at`), do not count.
 */
export function lossWarning(missing: readonly Snapshot[], forget: readonly string[]): string | undefined {
  const lost = missing.filter(({ found_at: foundAt, id }) => foundAt === undefined && !forget.includes(id));
  const [newest] = lost;
  return (
    newest && `the target ${newest.target} has lost ${lost.length} of the earlier backups, up to that of ${newest.at}`
  );
}

/**
 * Returns the problems of a slot's backups: missing databases, damage, a second writer, failed or overdue attempts, and
 * the warning of the last backup. An attempt's failure or warning counts only while another attempt is scheduled.
 */
export function backupFindings(record: Backup, nowMs: number): ExplainedReason[] {
  const slot = `${record.service}/${record.slot}`;
  const attemptFindings = (['backup', 'verify'] as const).flatMap((task): ExplainedReason[] => {
    const due = task === 'backup' ? record.due_at : record.verify_due_at;
    const { ended_at: since, problem } = record[task] ?? {};
    if (due === undefined) return [];
    if (problem !== undefined) return [{ ...explainFailure(record, task, problem), since }];

    const isOverdue = nowMs - (parseTimestamp(due) ?? nowMs) > graceMs;
    const isRunning = record.running?.task === task || record.verifying?.task === task;
    if (!isOverdue || isRunning || record.prune) return [];
    return [{ ...explain(`data_${task}_overdue`, { slot, due, problem: record.obstacle }), since: due }];
  });
  const findings = [
    ...missingFindings(record),
    ...damageFindings(record),
    ...secondWriterFindings(record, nowMs),
    ...attemptFindings,
  ];

  if (record.due_at === undefined || record.backup?.warning === undefined) return findings;
  const { ended_at: since, warning } = record.backup;
  return [...findings, { ...explain('data_backup_warning', { slot, problem: warning }), since }];
}

/**
 * Returns the event for the backup or verification that an action ends; none if it ends no attempt. `tables`: the state
 * before the action.
 */
export function backupEvents({ action, tables }: { action: ClusterAction; tables: ClusterTables }): EventNote[] {
  const after = action.writes.find(({ key }) => parseKey(tables.clusterId, key)?.kind === 'backup')?.record as
    | Backup
    | undefined;
  const before = after && tables.backups.get(after.service)?.get(after.slot)?.record;
  const attempt: Backup['running'] = before?.verifying && !after?.verifying ? before.verifying : before?.running;
  const task = attempt?.task;
  if (!after || !before || task === undefined || after[task] === before[task]) return [];
  const slot = `${after.service}/${after.slot}`;
  const problem = after[task]?.problem;
  const isRoutine = problem === undefined && before.backup?.problem === undefined && !attempt?.requests?.length;
  // An event each minute would displace those that matter.
  if (task === 'backup' && isRoutine && slotSettingsOf(tables, after.service).isFrequent) return [];

  const order = tables.orders.get(before.node_id)?.get(attempt?.order_id ?? '')?.record;
  const snapshot = attempt?.snapshot ?? order?.snapshot ?? order?.status?.snapshot?.id ?? '';
  const verifyReason = order?.status?.opened ? 'data_verified' : 'data_readable';
  const explained =
    problem === undefined
      ? explain(task === 'backup' ? 'data_backed_up' : verifyReason, { slot, snapshot })
      : explainFailure(after, task, problem);
  return [{ kind: 'service', id: after.service, ...explained }];
}
