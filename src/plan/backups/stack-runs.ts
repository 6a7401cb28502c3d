// Starts and ends the runs that back up whole stacks (ADR 67). The scheduler of each slot saves its part. Pure.
// Guarantees: a stack has one run at a time, in the order of their requests. A run ends only when none of its parts
// runs, and has a problem unless each part is saved.
import type { StackBackup } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import { hasOutcome, isRolledOut } from '#model/stacks/deployments.ts';
import type { Entry } from '#model/store/entry.ts';
import { planAction, remove, replace, writtenKeys } from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { hasMixedData } from '#plan/volumes/mixed-data.ts';
import { concerns, replacesVolumes, slotName } from '#plan/volumes/move-record.ts';
import { advancePause, deleteStrayPauses, withPause } from './pause.ts';
import { obstacleOfPart, requestPatienceMs } from './schedule.ts';
import {
  type Part,
  partsOf,
  runEntriesOf,
  runOf,
  stateOfPart,
  wholeBackupOf,
  whyPartsUnknown,
} from './stack-backups.ts';
import { droppedRuns, expiredRuns, isDeleted } from './stack-retention.ts';
import { retentionDaysOf } from './stack-schedule.ts';
import { planStackTimers } from './stack-timer.ts';

/** The limit of the schema. */
const maxParts = 1000;
/** A transaction has a limited number of writes. The next run deletes the rest. */
const maxDropped = 32;

/**
 * Advances the oldest open run of each stack, and deletes the expired runs of deleted stacks. Must run before
 * `planBackups`.
 */
export function planStackBackups(context: PlanContext): void {
  const { tables } = context.snapshot;
  const open = [...tables.stackBackups.keys()]
    .sort()
    .flatMap((stack) => runEntriesOf(tables, stack).find(({ record }) => record.ended_at === undefined) ?? []);
  const busySlots = new Set(open.flatMap(({ record }) => unsavedSlotsOf(tables, record)));
  for (const entry of open.sort((a, b) => a.createRevision - b.createRevision)) {
    if (entry.record.phase) advancePause(context, entry);
    if (entry.record.started_at === undefined) start(context, entry, busySlots);
    else if (!entry.record.phase || !writtenKeys(context).has(entry.key)) advance(context, entry);
  }
  deleteStrayPauses(context);
  planStackTimers(context);

  for (const stack of [...tables.stackBackups.keys()].filter((name) => isDeleted(tables, name)).sort()) {
    const expired = expiredRuns(context, stack).slice(0, maxDropped);
    if (expired[0]) planAction(context, 'backup_request', expired[0].key, 'it has expired', expired.map(remove));
  }
}

/**
 * Records the parts of a run, and deletes the records of the runs that the retention no longer keeps. It waits while one
 * of its servers is among `busySlots`, as it would save its volumes long before its databases. It adds its own slots.
 */
function start(context: PlanContext, entry: Entry<StackBackup>, busySlots: Set<string>): void {
  const { nowMs, tables } = context.snapshot;
  const { before, stack } = entry.record;
  if (hasOutcome(tables.deploymentStatuses.get(stack)?.get(String(before))?.record))
    return planAction(context, 'backup_request', entry.key, 'its deployment has ended', [remove(entry)]);

  const now = timestamp(nowMs);
  const parts = partsOf(tables, stack);
  if (parts.some((part) => part.databases && busySlots.has(slotName(part)))) return;
  const problem = whyNotStarted(tables, stack, parts);

  const started = { ...entry.record, started_at: now, retention_days: retentionDaysOf(context, stack) };
  const { record, writes } =
    problem === undefined
      ? withPause(context, { ...started, ...runningDeploymentOf(tables, stack), parts })
      : { record: { ...started, ended_at: now, problem }, writes: [] };
  for (const part of record.parts ?? []) busySlots.add(slotName(part));
  const dropped = droppedRuns(context, stack).slice(0, maxDropped);
  planAction(context, 'backup_request', entry.key, problem ?? 'it starts', [
    replace(entry, record),
    ...writes,
    ...dropped.map(remove),
  ]);
}

/** Returns the slots that an open run has yet to save. */
function unsavedSlotsOf(tables: ClusterTables, run: StackBackup): string[] {
  const isUnsaved = (part: Part): boolean =>
    ['waits', 'runs'].some((state) => state === stateOfPart(tables, run, part));
  return (run.parts ?? []).filter(isUnsaved).map(slotName);
}

function whyNotStarted(tables: ClusterTables, stack: string, parts: readonly Part[]): string | undefined {
  const unknown = whyPartsUnknown(tables, stack);
  if (unknown !== undefined) return unknown;
  if (hasMixedData(tables, stack)) return 'a failed restore may have replaced only a part of its data';
  if (parts.length > maxParts) return `it has more than ${maxParts} slots with data`;
  return parts.length === 0 ? 'it has no data in a volume that is backed up' : undefined;
}

/** Returns the newest deployment of a stack whose services are written, as fields of a run. */
export function runningDeploymentOf(
  { deploymentStatuses, deployments, stacks }: ClusterTables,
  stack: string,
): Pick<StackBackup, 'deployment' | 'deployment_uid'> {
  let number = stacks.get(stack)?.record.deployment;
  while (number !== undefined) {
    const deployment = deployments.get(stack)?.get(String(number))?.record;
    if (!deployment) break;
    const status = deploymentStatuses.get(stack)?.get(String(number))?.record;
    if (isRolledOut({ ...deployment, ...(status?.uid === deployment.uid && { status }) }))
      return { deployment: number, deployment_uid: deployment.uid };

    const previous = deployment.previous?.deployment;
    number = previous !== undefined && previous < number ? previous : undefined;
  }
  return {};
}

/** Records the parts of a run that have failed, and ends it once all have ended, and so has its pause. */
function advance(context: PlanContext, entry: Entry<StackBackup>): void {
  const { nowMs, tables } = context.snapshot;
  const run = entry.record;
  const interruption = whyInterrupted(tables, run);
  const withData = (run.parts ?? []).filter((part) => !isLeftOut(tables, run, part));
  const parts = withData.map((part) => {
    const problem = problemOfPart(context, run, part, interruption);
    return problem === undefined ? withSaved(tables, run, part) : { ...part, problem: problem.slice(0, 1000) };
  });

  // A deployment that rolls out meanwhile may migrate the data before its part is saved.
  const record: StackBackup = { ...run, ...runningDeploymentOf(tables, run.stack), parts };
  const states = parts.map((part) => stateOfPart(tables, run, part));
  const isOpen = run.phase !== undefined || states.some((state) => state === 'waits' || state === 'runs');
  if (!isOpen) {
    const failures = parts.flatMap((part) => (part.problem === undefined ? [] : `${slotName(part)}: ${part.problem}`));
    const problem = interruption ?? failures.join('; ').slice(0, 1000);
    record.ended_at = timestamp(nowMs);
    if (problem !== '') record.problem = problem;
    else if (parts.length === 0) record.problem = 'it has no data yet';
  }

  const reason = isOpen ? 'a part has ended, or the deployment has changed' : (record.problem ?? 'all parts are saved');
  if (!sameJson(record, run)) planAction(context, 'backup_request', entry.key, reason, [replace(entry, record)]);
}

/**
 * Checks whether the run before a deployment is complete without a part, because its slot never had data: its node has
 * found none of its volumes, and no record knows one. The deployment may be what lets that service start.
 */
function isLeftOut({ backups, volumes }: ClusterTables, run: StackBackup, { service, slot }: Part): boolean {
  if (run.trigger !== 'deployment' || run.phase !== undefined) return false;

  const { backup: attempt, snapshots = [] } = backups.get(service)?.get(String(slot))?.record ?? {};
  if (attempt?.run !== runOf(run) || !attempt.has_no_volumes || snapshots.length > 0) return false;

  const volume = volumes.get(service)?.get(String(slot))?.record;
  return volume !== undefined && volume.copies === undefined && volume.databases === undefined;
}

/** Returns the part of a server with its backup, once that is saved. */
function withSaved(tables: ClusterTables, run: StackBackup, part: Part): Part {
  if (!part.databases || stateOfPart(tables, run, part) !== 'saved') return part;
  const snapshot = wholeBackupOf(tables, { ...run, parts: [part] }).parts[0]?.snapshot;
  return snapshot ? { ...part, saved: { id: snapshot.id, target: snapshot.target, at: snapshot.at } } : part;
}

/** Returns why a part has failed, or will not start. It waits ten minutes for a temporary obstacle. */
function problemOfPart(
  context: PlanContext,
  run: StackBackup,
  part: Part,
  interruption: string | undefined,
): string | undefined {
  const state = stateOfPart(context.snapshot.tables, run, part);
  if (typeof state !== 'string') return state.problem;
  if (state !== 'waits') return undefined;
  if (interruption !== undefined) return interruption;

  const obstacle = obstacleOfPart(context, run, part);
  const waitedMs = context.snapshot.nowMs - (timeoutStartMs(context, run.started_at) ?? 0);
  return obstacle?.isPassing && waitedMs < requestPatienceMs ? undefined : obstacle?.problem;
}

/** Returns why the parts of a run do not belong together: a restore has replaced data since it started. */
function whyInterrupted(
  { meta, moves }: ClusterTables,
  { parts = [], started_at: startedAt = '' }: StackBackup,
): string | undefined {
  if (startedAt < (meta?.record.restore?.restored_at ?? '')) return 'the cluster was restored meanwhile';

  const restores = [...moves.values()].filter(
    ({ record: { restore, switched_at: switchedAt = '' } }) =>
      restore && replacesVolumes(restore) && switchedAt > startedAt,
  );
  const restored = parts.find((part) => restores.some(({ record }) => concerns(record, part)));
  return restored && `${slotName(restored)} was restored meanwhile`;
}
