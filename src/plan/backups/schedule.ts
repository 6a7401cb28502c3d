// Decides when the data of each slot is backed up, and when a backup is verified (ADR 22). Pure.
// Guarantees: a slot has one attempt at a time, besides a verification of frequent backups, and none during a move.
// However many times of a schedule were missed, one backup follows. No record of backups is ever deleted here. A slot of
// a stack is saved by its stack's runs (ADR 67).
import { commandName } from '#model/core/advice.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Backup, BackupRequest, BackupTarget, StackBackup, VolumeOrder } from '#model/core/generated.ts';
import { sameJson, withoutUndefined } from '#model/core/json.ts';
import { explain } from '#model/explain/reasons.ts';
import { isAhead, parseTimestamp, pastMs, timestamp } from '#model/core/time.ts';
import { planAction, remove, writtenKeys } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { type ClusterTables, entriesOf, type Schedule } from '#plan/core/cluster/snapshot.ts';
import { expectedOn } from '#plan/volumes/copies.ts';
import { verifiedSlotOf } from './archives.ts';
import { advanceAttempt } from './backup-and-verify.ts';
import { awaitsMaintenance, isDamaged, placeOf, staleIndexAt } from './damage.ts';
import { expiringWith } from './expired.ts';
import { forwardVerifications } from './forwarded.ts';
import { dueForDeletion, isFrequent, maxFrequentPauseMs, verifiesBeside } from './frequent.ts';
import { withOwnRepository } from './inherited.ts';
import { type Snapshot, withLastOf } from './retention.ts';
import { planPrunes } from './prune.ts';
import { isInherited, previousPathsOf, repositoryOf, repositoryPathOf } from './repository.ts';
import { endRequests, openRequests, resultWrites } from './requests.ts';
import { backupSettingsOf, ownSettingsOf, whyReadOnly } from './settings.ts';
import {
  type Approach,
  approachOf,
  assignmentOf,
  hasInvalidStack,
  isServedByOthers,
  type Obstacle,
  sourcesOf,
  type Subject,
  whyNotLoaded,
} from './slot-data.ts';
import { hasStackBackups, type Part, partToVerify, runOf } from './stack-backups.ts';
import { leaveToStack, maxIncompleteRetries, runsByWaitingSlot, slotSettingsOf } from './stack-schedule.ts';
import { timeoutStartMs, trustedNowMs } from '#plan/core/cluster/timers.ts';

type Task = BackupRequest['task'];

/** How long a request waits for an instance to be ready, or for a move to end. */
export const requestPatienceMs = 600_000;

/** How long the backup before a deployment waits for an instance to be ready. The deployment may be its fix. */
export const deploymentPatienceMs = 15_000;

/** The pause before a damaged backup is replaced, so that a target that damages each one causes no endless series. */
const afterDamageMs = 600_000;

/** The pause before the backup for a clone is verified. That is a second restore, which would slow the clone's own. */
const afterCloneMs = 600_000;

const byKey = (a: { key: string }, b: { key: string }): number => (a.key < b.key ? -1 : 1);

/** Plans all backups: advances the running attempts, starts those that are due, and cleans up requests and orders. */
export function planBackups(context: PlanContext): void {
  const { tables } = context.snapshot;
  const canSchedule = hasKnownTargets(tables);
  const subjects = slotsToBackUp(context);
  const targets = [...tables.backupTargets.keys()].sort();

  const entries = entriesOf(tables.backups).sort(byKey);
  const busyLanes = new Set(entries.flatMap(({ record }) => busyLanesOf(record)));
  const endedKeys = advanceVerifications(context, entries);
  const unchanged = entries.filter(({ key }) => !endedKeys.has(key));

  const isNoLongerBackedUp = ({ key, record }: Entry<Backup>): boolean =>
    !subjects.has(key) &&
    !context.invalid.services.has(record.service) &&
    !tables.invalid.has(context.key('volume', record.service, record.slot));
  for (const entry of unchanged) {
    const { record } = entry;
    if (record.running) advanceAttempt(context, entry, record.running);
    else if (tables.meta && isInherited(tables.meta.record, record.repository))
      planRecord(
        context,
        entry.key,
        entry,
        withOwnRepository(tables.meta.record, record, targets, context.snapshot.nowMs),
      );
    else if (!record.prune && isNoLongerBackedUp(entry)) planRecord(context, entry.key, entry, withoutSchedule(record));
  }

  const runs = runsByWaitingSlot(tables);
  for (const [key, subject] of subjects)
    if (canSchedule && !endedKeys.has(key) && !tables.invalid.has(key) && !hasInvalidStack(tables, subject.service))
      planSlot(context, key, subject, busyLanes, runs.get(`${subject.service.name}/${subject.volume.slot}`));

  const archives = entriesOf(tables.archives).flatMap(({ record }) => verifiedSlotOf(record) ?? []);
  endRequests(context, [...[...subjects.values()].map(({ volume }) => volume), ...archives]);
  forwardVerifications(context);
  planPrunes(context, unchanged);
  deleteStrayOrders(context);
}

/** Advances the verifications that run beside backups, and returns the keys of the records in which one ends. */
function advanceVerifications(context: PlanContext, entries: readonly Entry<Backup>[]): Set<string> {
  const endedKeys = new Set<string>();
  for (const entry of entries) {
    if (!entry.record.verifying) continue;
    advanceAttempt(context, entry, entry.record.verifying);
    if (writtenKeys(context).has(entry.key)) endedKeys.add(entry.key);
  }
  return endedKeys;
}

/** Checks whether the repositories are known. An invalid target may be the default one. */
function hasKnownTargets({ invalid, meta }: ClusterTables): boolean {
  return meta?.record.uid !== undefined && !invalid.values().some(({ kind }) => kind === 'backup-target');
}

/**
 * Returns the slots that have data to back up, by the store key of their backup record. Jobs are left out. If the
 * cluster has no backup target, so is each service without backup settings, backups or requests.
 */
function slotsToBackUp(context: PlanContext): Map<string, Subject> {
  const { tables } = context.snapshot;
  const subjects = new Map<string, Subject>();
  const names = [...tables.volumes.keys()].filter(
    (name) =>
      tables.backupTargets.size > 0 ||
      (ownSettingsOf(tables.services.get(name)?.record ?? {}, tables) ?? tables.meta?.record.backup) ||
      tables.backups.has(name) ||
      tables.backupRequests.has(name),
  );
  for (const name of names.sort()) {
    const service = tables.services.get(name)?.record;
    if (!service || service.kind === 'job') continue;
    const settings = slotSettingsOf(tables, name);
    for (const { record: volume } of [...(tables.volumes.get(name)?.values() ?? [])].sort(byKey))
      if (sourcesOf(tables, { service, volume }).length > 0)
        subjects.set(context.key('backup', name, volume.slot), { service, volume, settings });
  }
  return subjects;
}

/**
 * Returns the lane of a backup: its node and stack. A lane runs one scheduled attempt at a time. Each stack has its
 * own, so that a hung dump delays no other stack.
 */
function laneOf({ node_id: node, stack = '' }: Backup): string {
  return `${node} ${stack}`;
}

/** Returns the lane of a verification that runs beside backups. */
const verifyLaneOf = (record: Backup): string => `${laneOf(record)} verify`;

function busyLanesOf(record: Backup): string[] {
  return [...(record.running ? [laneOf(record)] : []), ...(record.verifying ? [verifyLaneOf(record)] : [])];
}

/** Returns a backup record without the fields that each plan computes from the schedule. */
function withoutSchedule({
  due_at: _due,
  obstacle: _obstacle,
  stops: _stops,
  verify_due_at: _verify,
  ...record
}: Backup): Backup {
  return record;
}

/** Plans the write of a slot's backup record, unless it equals the stored one (`entry`). */
function planRecord(context: PlanContext, key: string, entry: Entry<Backup> | undefined, record: Backup): void {
  if (entry && sameJson(entry.record, record)) return;
  const reason =
    record.obstacle ?? (record.due_at === undefined ? 'it has no schedule' : `it is due at ${record.due_at}`);
  planAction(context, 'backup_schedule', key, reason, [{ key, record, expect: entry?.modRevision ?? 0 }]);
}

/**
 * Plans the backups of one slot: starts its part of a stack's `run`, or else the oldest request, or else the backup or
 * verification that is due. If none starts, it records the due times and the obstacle. A request that cannot start
 * fails, except that it waits ten minutes for a temporary obstacle.
 *
 * `busyLanes`: the pairs of node and stack that have a running attempt. Only scheduled work waits for those.
 */
function planSlot(
  context: PlanContext,
  key: string,
  subject: Subject,
  busyLanes: Set<string>,
  run: StackBackup | undefined,
): void {
  const { nowMs, tables } = context.snapshot;
  const entry = tables.backups.get(subject.service.name)?.get(subject.volume.slot);
  const requests = openRequests(tables, subject.volume);
  if (entry?.record.running || entry?.record.prune) return;
  if (!entry && !subject.settings.schedule && requests.length === 0 && !run) return;
  if (entry && isInherited(tables.meta?.record, entry.record.repository)) return;

  const record = plannedRecord(context, subject, entry?.record);
  const nextAttempts = (['backup', 'verify'] as const).flatMap((task) => {
    const atMs = nextAttemptMs(record, task, nowMs, subject.settings.schedule);
    return atMs === undefined ? [] : [{ task, atMs }];
  });
  for (const { atMs } of nextAttempts)
    if (atMs > nowMs) context.blocked.push({ key, ...explain('schedule'), retryAt: atMs });
  const due = nextAttempts.filter(({ atMs }) => atMs <= nowMs).sort((a, b) => a.atMs - b.atMs);
  // A frequent backup is almost always due, so its verification comes first.
  if (subject.settings.isFrequent && due.at(-1)?.task === 'verify') due.reverse();

  const stored = { key, expect: entry?.modRevision ?? 0, record };
  if (due[0]?.task === 'verify' && verifiesBeside(subject.settings) && hasStackBackups(tables)) {
    if (startBeside(context, stored, subject, busyLanes)) return;
    due.shift();
  }

  if (run) {
    const start = startOfPart(context, subject, record, run);
    if ('problem' in start)
      return planRecord(context, key, entry, { ...record, obstacle: start.problem.slice(0, 1000) });
    busyLanes.add(laneOf(record));
    return planStart(context, stored, subject, { ...start, run: runOf(run) }, []);
  }

  const [oldestRequest] = requests;
  const scheduled = due.map(({ task }) => ({
    task,
    snapshot: task === 'verify' && subject.settings.isFrequent ? partToVerify(tables, record) : undefined,
  }));
  const candidates = oldestRequest ? [oldestRequest] : scheduled;
  let obstacle: string | undefined;
  for (const { snapshot, task } of candidates) {
    const start = startOf(context, subject, record, { task, snapshot });
    const served = requests.filter((request) => request.task === task && request.snapshot === snapshot).slice(0, 32);
    const requestIds = served.map(({ request_id: id }) => id);
    if (!('problem' in start)) {
      if (!oldestRequest && task === 'backup' && leaveToStack(context, subject, record)) break;
      if (!oldestRequest && busyLanes.has(laneOf(record))) break;
      busyLanes.add(laneOf(record));
      return planStart(context, stored, subject, start, requestIds);
    }

    obstacle ??= start.problem.slice(0, 1000);
    if (!oldestRequest) continue;
    const mayWait =
      start.isPassing && nowMs - (timeoutStartMs(context, oldestRequest.created_at) ?? 0) < requestPatienceMs;
    if (!mayWait) {
      const writes = resultWrites(context, record, requestIds, { problem: obstacle });
      if (writes) planAction(context, 'backup_request', writes[0]?.key ?? key, obstacle, writes);
      return;
    }
  }
  planRecord(context, key, entry, { ...record, ...(obstacle !== undefined && { obstacle }) });
}

/** Starts the verification that is due beside a slot's backups, and returns false if it cannot start now. */
function startBeside(context: PlanContext, stored: Stored, subject: Subject, busyLanes: Set<string>): boolean {
  const { record } = stored;
  if (record.verifying || busyLanes.has(verifyLaneOf(record))) return false;

  const snapshot = partToVerify(context.snapshot.tables, record);
  const start = startOf(context, subject, record, { task: 'verify', snapshot });
  if ('problem' in start) return false;

  busyLanes.add(verifyLaneOf(record));
  planStart(context, stored, subject, { ...start, isBeside: true }, []);
  return true;
}

/** Returns the record of a slot's backups, with the times at which its next backup and verification are due. */
function plannedRecord(context: PlanContext, subject: Subject, before: Backup | undefined): Backup {
  const record = recordOfSlot(context, subject, before);
  if (whyReadOnly(context.snapshot.tables.meta?.record)) return record;

  return withoutUndefined<Backup>({
    ...record,
    due_at: backupDueAt(context, subject, record, before),
    verify_due_at: verifyDueAt(context, subject, record, before),
  });
}

/** Returns the record of a slot's backups with its current node and volumes, and without due times. */
function recordOfSlot(
  context: PlanContext,
  { service, settings, volume }: Subject,
  before: Backup | undefined,
): Backup {
  const { nowMs, tables } = context.snapshot;
  const meta = tables.meta?.record;
  const ids = withoutUndefined<Pick<Backup, 'service' | 'slot' | 'stack'>>({
    service: service.name,
    slot: volume.slot,
    stack: service.stack,
  });
  const initial = withoutUndefined<Pick<Backup, 'repository' | 'previous_repository' | 'created_at' | 'snapshots'>>({
    repository: meta ? repositoryPathOf(meta, ids) : '',
    previous_repository: previousPathsOf(meta, ids)[0],
    created_at: timestamp(nowMs),
    snapshots: [],
  });

  // Another stack may have had a service of this name. Its backups are not those of this service.
  const base = before && before.stack === service.stack ? withoutSchedule(before) : initial;
  const record: Backup = { ...base, ...ids, node_id: volume.node_id, sources: sourcesOf(tables, { service, volume }) };
  if (settings.stops) record.stops = true;

  // Backups in a directory of the previous node do not move with the data. With an empty `saved_sources`, the next
  // backup is due at once.
  const hasLeftBackups = before?.node_id !== volume.node_id && settings.target?.storage.type === 'directory';
  if (hasLeftBackups && record.saved_sources) record.saved_sources = [];
  return record;
}

/**
 * Returns when the next backup of a slot is due, or undefined if it has no schedule. That is the first scheduled time
 * after the last backup, or earlier for a new target, a new volume or a damaged backup. `before`: the stored record.
 */
function backupDueAt(
  context: PlanContext,
  { service, settings, volume }: Subject,
  record: Backup,
  before: Backup | undefined,
): string | undefined {
  if (!settings.schedule) return undefined;
  const { target } = settings;
  const [newest] = record.snapshots;

  // If the slot has started again without its data, the schedule counts from then. Otherwise an empty backup would at
  // once become the newest one.
  const hasStartedEmpty =
    record.saved_at !== undefined && record.saved_at < volume.created_at && !isInFuture(context, volume.created_at);
  const lastAt = hasStartedEmpty ? volume.created_at : record.saved_at;
  if (isInFuture(context, lastAt ?? record.created_at)) return dueNow(context, before?.due_at);
  const scheduledAt = nextRun(context, before, settings.schedule, lastAt) ?? record.created_at;

  // A new target or a new volume gets its first backup now.
  const hasNewTarget = newest && target && record.snapshots.every((snapshot) => snapshot.target !== target.name);
  if (!hasStartedEmpty && (hasNewTarget || hasUnsavedVolume(context, { service, volume }, record)))
    return [scheduledAt, dueNow(context, before?.due_at)].sort()[0];

  // A damaged backup is replaced early, unless a backup stops the app.
  if (newest && !settings.stops && isDamaged(record, newest)) {
    const replacedAt = timestamp((parseTimestamp(lastAt ?? '') ?? 0) + afterDamageMs);
    if (replacedAt < scheduledAt) return replacedAt;
  }
  return scheduledAt;
}

/** Checks whether a wrong clock has dated a past event in the future. No schedule counts from such a time. */
function isInFuture({ snapshot }: PlanContext, at: string): boolean {
  return isAhead(parseTimestamp(at) ?? 0, snapshot.nowMs);
}

/** Returns the present time, or else an earlier stored due time, so that the record does not change with each plan. */
function dueNow({ snapshot }: PlanContext, storedDueAt: string | undefined): string {
  const now = timestamp(snapshot.nowMs);
  return storedDueAt !== undefined && storedDueAt < now ? storedDueAt : now;
}

/** Returns when the newest backup of a slot is to be verified, or undefined if that is not needed. */
function verifyDueAt(
  context: PlanContext,
  { settings }: Subject,
  record: Backup,
  before: Backup | undefined,
): string | undefined {
  const [newest] = record.snapshots;
  // An inherited backup is not verified, as the cluster that made it may delete it.
  const isInherited = newest?.repository !== undefined;
  if (!newest || isInherited || isDamaged(record, newest)) return undefined;

  const firstAt = isInFuture(context, newest.at)
    ? dueNow(context, before?.verify_due_at)
    : firstVerificationAt(context.snapshot.tables, newest, before?.verify_due_at);
  // Without a schedule, each backup is verified once.
  if (!settings.verify) return newest.readable_at === undefined ? firstAt : undefined;

  const verifiedAt = record.snapshots.flatMap(({ readable_at: at }) => (at && !isInFuture(context, at) ? at : []));
  return nextRun(context, before, settings.verify, verifiedAt.sort().at(-1)) ?? firstAt;
}

/**
 * Returns when a backup is verified if no schedule decides that. A further clone does not postpone the verification that
 * is due at `storedDueAt`.
 */
function firstVerificationAt(
  { stackBackups }: ClusterTables,
  { at, run = '' }: Snapshot,
  storedDueAt: string | undefined,
): string {
  const [stack = '', id = ''] = run.split('/');
  const isForClone = stackBackups.get(stack)?.get(id)?.record.trigger === 'clone';
  if (!isForClone) return at;

  const afterClone = timestamp((parseTimestamp(at) ?? 0) + afterCloneMs);
  return storedDueAt !== undefined && storedDueAt < afterClone ? storedDueAt : afterClone;
}

/**
 * Checks whether a slot has a volume that no backup has saved, as after `db upgrade`. Only the instance's volumes
 * count, because the next backup saves no others.
 */
function hasUnsavedVolume(
  context: PlanContext,
  subject: Omit<Subject, 'settings'>,
  { saved_sources: saved }: Backup,
): boolean {
  const assignment = saved && assignmentOf(context, subject.volume);
  return (
    !!assignment && sourcesOf(context.snapshot.tables, subject, assignment).some((source) => !saved.includes(source))
  );
}

/** Caches scheduled times: each takes a tenth of a millisecond to compute, and each plan needs one for each slot. */
const nextRuns = new WeakMap<Backup, Map<string, string>>();

/**
 * Returns the first scheduled time after `last`, the time of the last success; undefined without that or without a
 * record. `record` is only the key of the cache. An invalid schedule, which only a handwritten record has, counts as
 * daily.
 */
function nextRun(
  { snapshot }: PlanContext,
  record: Backup | undefined,
  schedule: Schedule,
  last: string | undefined,
): string | undefined {
  const lastMs = parseTimestamp(last ?? '');
  if (!record || lastMs === undefined) return undefined;

  const cache = nextRuns.get(record) ?? new Map<string, string>();
  const key = `${schedule.cron} ${schedule.time_zone} ${last}`;
  const next = cache.get(key) ?? timestamp(snapshot.schedules.nextRun(schedule, lastMs) ?? lastMs + 86_400_000);
  nextRuns.set(record, cache.set(key, next));
  return next;
}

/** Returns the pause before a retry. After each failure, it doubles, from a minute to `maxMs`. */
export const pauseAfterMs = (failures: number, maxMs = 3_600_000): number =>
  Math.min(maxMs, 60_000 * 2 ** (failures - 1));

/**
 * Returns when the next backup or verification starts, in milliseconds since 1970; undefined if none is scheduled.
 * After a failure, it waits for a growing pause. A failed backup is usually retried after that pause, even before it is
 * due.
 */
export function nextAttemptMs(record: Backup, task: Task, nowMs: number, schedule?: Schedule): number | undefined {
  const dueMs = parseTimestamp((task === 'backup' ? record.due_at : record.verify_due_at) ?? '');
  const { ended_at: endedAt, failures } = record[task] ?? {};
  if (dueMs === undefined || failures === undefined) return dueMs;

  const maxPauseMs = task === 'backup' && isFrequent(schedule) ? maxFrequentPauseMs : undefined;
  const retryMs = pastMs(endedAt, nowMs) + pauseAfterMs(failures, maxPauseMs);
  // The early retry is for a backup that a user has requested: its problem would stay until the next scheduled one.
  // There is none if a backup stops the app, as only the schedule and a user choose when that happens. Nor may a
  // database that stays broken cause a backup of all others each hour.
  const staysIncomplete = record.snapshots[0]?.lacks !== undefined && failures > maxIncompleteRetries;
  const retriesEarly = task === 'backup' && !record.stops && !staysIncomplete;
  return retriesEarly ? retryMs : Math.max(dueMs, retryMs);
}

interface Start extends Approach {
  target: BackupTarget;
  /** The backup to verify. */
  snapshot: Snapshot | undefined;
  /** The backup of a stack that it is a part of. */
  run?: string;
  /** It is a verification that runs beside the backups. */
  isBeside?: true;
}

/** The record of a slot's backups as it is to be written, with the revision that it replaces. */
interface Stored {
  key: string;
  expect: number;
  record: Backup;
}

type RunState = Pick<StackBackup, 'phase' | 'stack' | 'started_at' | 'trigger'>;

/** Returns what the part of a stack's run needs to start now, or the obstacle. A run stops no server of another stack. */
function startOfPart(context: PlanContext, subject: Subject, record: Backup, run: RunState): Start | Obstacle {
  const isOwn = subject.service.stack === run.stack;
  const settings = { ...subject.settings, stops: subject.settings.stops && isOwn };
  const waitedMs = context.snapshot.nowMs - (timeoutStartMs(context, run.started_at) ?? 0);
  const awaitsPause = run.phase !== undefined && run.phase !== 'resuming';
  // The files of a member that is not ready may lack what the others have.
  const mayStop = isOwn && !isServedByOthers(context.snapshot.tables, subject.service.name);
  const isBroken = mayStop && run.trigger === 'deployment' && waitedMs >= deploymentPatienceMs && !awaitsPause;
  return startOf(context, { ...subject, settings, isBroken }, record, { task: 'backup', snapshot: undefined });
}

/** Returns why a waiting part of a stack's run cannot start; undefined if it starts now, or after its slot's other work. */
export function obstacleOfPart(context: PlanContext, run: RunState, part: Part): Obstacle | undefined {
  const { tables } = context.snapshot;
  const slot = String(part.slot);
  const service = tables.services.get(part.service)?.record;
  const volume = tables.volumes.get(part.service)?.get(slot)?.record;
  if (!service || service.kind === 'job' || !volume || sourcesOf(tables, { service, volume }).length === 0)
    return { problem: 'its service or its data is deleted, or no longer backed up' };

  const isInvalid = tables.invalid.has(context.key('backup', part.service, slot)) || hasInvalidStack(tables, service);
  if (isInvalid || !hasKnownTargets(tables))
    return { problem: 'the record of its backups, of its stack or of a target is invalid' };

  const before = tables.backups.get(part.service)?.get(slot)?.record;
  if (before?.running || before?.prune) return undefined;
  const subject = { service, volume, settings: backupSettingsOf(service, tables) };
  const start = startOfPart(context, subject, recordOfSlot(context, subject, before), run);
  return 'problem' in start ? start : undefined;
}

/**
 * Returns what a backup or a verification needs to start now, or the obstacle; `isPassing` marks a temporary one. A
 * verification that names no snapshot checks the newest backup.
 */
function startOf(
  context: PlanContext,
  subject: Subject,
  record: Backup,
  asked: { task: Task; snapshot: string | undefined },
): Start | Obstacle {
  const { settings } = subject;
  const refusal = whyReadOnly(context.snapshot.tables.meta?.record);
  if (refusal) return { problem: refusal };
  if (awaitsMaintenance(record, context.snapshot.nowMs))
    return { problem: 'its repository is being checked, repaired or pruned', isPassing: true };

  const snapshot =
    asked.task === 'verify' ? record.snapshots.find(({ id }) => id === (asked.snapshot ?? id)) : undefined;
  if (asked.task === 'verify' && !snapshot) return { problem: `it has no backup ${asked.snapshot ?? 'yet'}` };

  const target = snapshot ? context.snapshot.tables.backupTargets.get(snapshot.target)?.record : settings.target;
  if (!target) {
    const name = snapshot?.target ?? settings.targetName;
    return {
      problem: `there is no backup target${name === undefined ? '' : ` ${name}`}; add it with ${commandName('addBackupTarget').text}`,
    };
  }

  const staleIndex = asked.task === 'backup' ? staleIndexAt(record, target.name) : undefined;
  if (staleIndex?.problem !== undefined) return { problem: staleIndex.problem };

  const approach = approachOf(context, subject, asked.task);
  if ('problem' in approach) return approach;
  if (sourcesOf(context.snapshot.tables, subject, approach.app).length === 0)
    return { problem: 'its instance does not have the volumes yet', isPassing: true };
  const problem = snapshot && whyNotLoaded(context, { ...approach.app, revision: approach.revision }, snapshot);
  return problem === undefined ? { ...approach, target, snapshot } : { problem };
}

/**
 * Plans the transaction that starts a backup, or the verification of `snapshot` if that is set: the agent's order, and
 * the record that notes it as running. The order of a backup lists in `forget` the old backups to delete afterwards.
 * `requests`: the ids of the requests that get its result.
 */
function planStart(
  context: PlanContext,
  { expect, key, record }: Stored,
  subject: Subject,
  { app, content, isBeside, revision, run, snapshot, stops, target }: Start,
  requests: string[],
): void {
  const { nonce, nowMs, tables } = context.snapshot;
  const { node_id: node, service, slot } = record;
  const task = snapshot ? 'verify' : 'backup';
  const id = `${task}-${sha256Hex(`${nonce} ${key} ${expect}`).slice(0, 12)}`;

  const volumes = sourcesOf(tables, subject, app).map((source) => ({ source, service }));
  const times = { newestMs: nowMs, trustedMs: trustedNowMs(context.snapshot) };
  const idsToDelete = (): string[] => {
    const withNewBackup = { ...record, snapshots: withLastOf(record, volumes) };
    return dueForDeletion(subject.settings, expiringWith(tables, subject, withNewBackup, target, times));
  };

  const order: VolumeOrder = {
    node_id: node,
    order_id: id,
    owner: `backup/${service}/${slot}`,
    task,
    volumes: task === 'backup' ? expectedOn(tables, node, volumes) : volumes,
    repository: repositoryOf(snapshot ? placeOf(record, snapshot) : record, target),
    app,
    ...(snapshot ? { snapshot: snapshot.id } : { content, forget: idsToDelete(), ...(stops && { step: 'prepare' }) }),
    ...(run !== undefined && { run }),
  };
  const attempt = { node_id: node, order_id: id, started_at: timestamp(nowMs) };
  const running = {
    task,
    ...attempt,
    requests,
    ...(revision !== undefined && { revision }),
    ...(run !== undefined && { run }),
  } as const;

  const started: Backup = isBeside ? { ...record, verifying: { task: 'verify', ...attempt } } : { ...record, running };
  const what = snapshot ? `verify ${snapshot.id}` : `back up to ${target.name}`;
  const writes = [
    { key, expect, record: started },
    { key: context.key('volume-order', node, id), record: order, expect: 0 },
  ];
  // The order gives the node the password of the repository, so the data must still be on that node.
  const guard = {
    key: context.key('volume', service, slot),
    modRevision: tables.volumes.get(service)?.get(slot)?.modRevision ?? 0,
  };
  const cause = requests.length > 0 ? 'on request' : 'it is due';
  planAction(context, 'backup_start', key, `${run === undefined ? cause : `for ${run}`}: ${what}`, writes, [guard]);
}

/**
 * Deletes the backup orders that no record lists as running, as after an operator has deleted the record. The order of
 * an invalid record stays.
 */
function deleteStrayOrders(context: PlanContext): void {
  const { backups, invalid, orders } = context.snapshot.tables;
  for (const entry of entriesOf(orders).sort(byKey)) {
    const [kind, service = '', slot = ''] = entry.record.owner.split('/');
    const { running, verifying } = backups.get(service)?.get(slot)?.record ?? {};
    if (kind !== 'backup' || [running?.order_id, verifying?.order_id].includes(entry.record.order_id)) continue;
    if (!service || !slot || !invalid.has(context.key('backup', service, slot)))
      planAction(context, 'backup_advance', entry.key, 'no backup has this order', [remove(entry)]);
  }
}
