// Decides which backups of a stack stay. Pure.
// Guarantees: only complete backups count, so the newest complete one stays, whatever fails later. A backup that stays
// keeps all its parts.
import type { StackBackup } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { dayMs, isAhead, parseTimestamp } from '#model/core/time.ts';
import type { Entry } from '#model/store/entry.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { trustedNowMs } from '#plan/core/cluster/timers.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { hasMixedData } from '#plan/volumes/mixed-data.ts';
import { hasEnded } from '#plan/volumes/move-record.ts';
import { keptByTime, minRetentionDaysOf } from './retention.ts';
import { backupsOfOpenUpdates, rollbackBackupsOf } from './rollback-backups.ts';
import { runEntriesOf, runOf, servicesOf, stackBackupsOf, type WholeBackup, wholeBackupOf } from './stack-backups.ts';
import { keepOf } from './stack-schedule.ts';

/** How many records of incomplete backups stay. */
const keptIncomplete = 10;

/** How long the backups of a deleted stack stay at least: as far as the default retention reaches back. */
const minDaysOfDeleted = 183;

/** Checks whether a stack has neither a record, valid or not, nor services. */
export function isDeleted(tables: ClusterTables, stack: string): boolean {
  const hasRecord = tables.stacks.has(stack) || tables.invalid.has(keyOf(tables.clusterId, 'stack', stack));
  return !hasRecord && servicesOf(tables, stack).length === 0;
}

/**
 * Returns a function that checks whether a backup is so old that it expires if its stack is deleted. The settings are
 * deleted with the stack, so the longest retention that its runs have recorded counts.
 */
export function expiryOfDeleted(tables: ClusterTables, stack: string, nowMs: number): (at: string) => boolean {
  const recorded = runEntriesOf(tables, stack).map(({ record }) => record.retention_days ?? 0);
  const maxAgeMs = Math.max(minDaysOfDeleted, ...recorded) * dayMs;
  return (at) => nowMs - (parseTimestamp(at) ?? nowMs) > maxAgeMs;
}

/**
 * Returns the backups of a stack whose parts must stay, as `STACK/ID`: those that its `keep` counts, those that can
 * undo an update, and those that run, or that a restore or a clone awaits. Backups after `trustedMs` may be from a wrong
 * clock: they stay, and displace no other. Those that only `keep` counts come last.
 */
export function keptRuns(tables: ClusterTables, stack: string, trustedMs: number): Set<string> {
  const all = stackBackupsOf(tables, stack);
  const complete = all.filter(({ isComplete }) => isComplete);
  const namesOf = (backups: readonly WholeBackup[]): string[] => backups.map(({ record }) => runOf(record));
  const succeeded = all.filter(({ record }) => record.problem === undefined);
  // The settings of an invalid stack are unknown.
  if (!tables.stacks.has(stack) && !isDeleted(tables, stack)) return new Set(namesOf(succeeded));

  const timeOf = ({ at }: WholeBackup): number => parseTimestamp(at) ?? 0;
  const trusted = complete.filter((backup) => !isAhead(timeOf(backup), trustedMs));
  const indexes = keptByTime(trusted.map(timeOf), keepOf(tables, stack), minDaysOf(tables, trusted));
  // A deletion begins with the services, and so with their settings. No new backup then replaces one that has lost a part.
  const isOld = expiryOfDeleted(tables, stack, trustedMs);
  const counted =
    servicesOf(tables, stack).length > 0
      ? trusted.filter((_, index) => indexes.has(index))
      : succeeded.filter(({ at }) => !isOld(at));

  const isMixed = hasMixedData(tables, stack);
  const restored = [...tables.moves.values()].flatMap(({ record }) =>
    hasEnded(record) && !isMixed ? [] : (record.restore?.run ?? []),
  );
  const cloned = [...tables.stacks.values()].flatMap(({ record: { clone } }) =>
    clone?.awaits_data && clone.problem === undefined ? (clone.backup ?? []) : [],
  );
  return new Set([
    ...namesOf(all.filter(({ record }) => record.ended_at === undefined)),
    ...namesOf(complete.filter((backup, index) => index === 0 || !trusted.includes(backup))),
    ...[...restored, ...cloned].filter((run) => run.startsWith(`${stack}/`)),
    ...namesOf([...rollbackBackupsOf(tables, stack).values(), ...backupsOfOpenUpdates(tables, complete)]),
    ...namesOf(complete.filter(isVerified).slice(0, 1)),
    ...namesOf(withBegunVerification(tables, complete).slice(0, 1)),
    ...namesOf(counted),
  ]);
}

/** Returns the backups of which a part is verified, or is being verified. The other parts follow one by one. */
function withBegunVerification({ orders }: ClusterTables, backups: readonly WholeBackup[]): WholeBackup[] {
  const checked = new Set(entriesOf(orders).map(({ record }) => record.task === 'verify' && record.snapshot));
  return backups.filter(({ parts }) =>
    parts.some(({ snapshot }) => snapshot && (snapshot.readable_at !== undefined || checked.has(snapshot.id))),
  );
}

/** Returns the longest minimum retention of the targets that have these backups. A deployer can name any other target. */
function minDaysOf({ backupTargets }: ClusterTables, backups: readonly WholeBackup[]): number {
  const names = new Set(backups.flatMap(({ parts }) => parts.map(({ snapshot }) => snapshot?.target)));
  const targets = [...backupTargets.values()].filter(({ record }) => names.has(record.name));
  return Math.max(0, ...targets.map(({ record }) => minRetentionDaysOf(record)));
}

const isVerified = ({ parts }: WholeBackup): boolean => parts.every(({ snapshot }) => snapshot?.readable_at);

/** Returns the records of a stack's backups that are no longer needed. The last incomplete ones stay, for their reasons. */
export function droppedRuns({ snapshot }: PlanContext, stack: string): Entry<StackBackup>[] {
  const { tables } = snapshot;
  const staying = keptRuns(tables, stack, trustedNowMs(snapshot));
  const failed = stackBackupsOf(tables, stack).filter(({ isComplete, record }) => !isComplete && record.ended_at);
  for (const { record } of failed.slice(0, keptIncomplete)) staying.add(runOf(record));
  return runEntriesOf(tables, stack).filter(({ record }) => !staying.has(runOf(record)));
}

/** Returns the records of a deleted stack's old backups that can no longer be restored whole. */
export function expiredRuns({ snapshot }: PlanContext, stack: string): Entry<StackBackup>[] {
  const { tables } = snapshot;
  const isOld = expiryOfDeleted(tables, stack, trustedNowMs(snapshot));
  return runEntriesOf(tables, stack).filter(
    ({ record }) => isOld(record.created_at) && !wholeBackupOf(tables, record).isComplete,
  );
}
