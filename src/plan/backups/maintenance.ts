// Has the maintenance of repositories done, and records its results (ADR 52). Pure.
// Guarantees: at an S3 or SFTP target, only the controller repairs and deletes. No backup uses a repository meanwhile.
// A drill does nothing, and a restored cluster nothing that was requested before the restore.
import { type Maintained, type Maintenance, type MaintenanceFailure, maxDamaged } from '#model/backups/backups.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Archive, Backup, BackupTarget, SavedSnapshot, VolumeOrder } from '#model/core/generated.ts';
import { dayMs, parseTimestamp, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import type { Entry } from '#model/store/entry.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import {
  type Catalog,
  damagedAt,
  dueMsOf,
  isAt,
  isDeletion,
  isDue,
  isRetried,
  maxMaintenanceWaitMs,
  placeOf,
  unchecked,
  withRepair,
  type Work,
} from './damage.ts';
import { withoutExpired } from './expired.ts';
import { withoutPlace } from './inherited.ts';
import { isRemote, repositoryOf } from './repository.ts';
import { pauseAfterMs } from './schedule.ts';
import { whyReadOnly } from './settings.ts';
import { isMoving } from './slot-data.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/** `snapshots`: after `list`, unless the node may not have seen the repository. */
type Success = Maintained & { snapshots?: SavedSnapshot[] };
type Result = Success | MaintenanceFailure;

/** One piece of work that is due. */
interface DueWork {
  context: PlanContext;
  entry: Entry<Catalog>;
  work: Work;
  /** Of its order, or of the controller's result. */
  id: string;
}

const owner = 'maintenance/repository';
/** Found backups must not push recorded ones out of a record. */
const maxListed = 200;

const byKey = (a: { key: string }, b: { key: string }): number => (a.key < b.key ? -1 : 1);

/**
 * Plans the maintenance of backup repositories (repairs, rechecks, listings and deletions): at most one due task for
 * each record and each node. Also removes obsolete tasks, and the orders of tasks that no longer run.
 */
export function planMaintenance(context: PlanContext): void {
  const { nowMs, tables } = context.snapshot;
  const candidates: DueWork[] = [];
  const entries = [...entriesOf(tables.backups), ...entriesOf(tables.archives)];
  for (const entry of entries.filter(({ record }) => record.maintenance?.length).sort(byKey)) {
    const { maintenance = [] } = entry.record;
    const valid = maintenance.filter((work) => !isObsolete(tables, work));
    if (valid.length < maintenance.length) {
      write(context, entry, 'its maintenance is obsolete', { ...entry.record, maintenance: valid });
      continue;
    }

    for (const retryAt of maintenance.map(dueMsOf))
      if (retryAt > nowMs) context.blocked.push({ key: entry.key, ...explain('schedule'), retryAt });
    const work = maintenance.find((task) => isDue(task, nowMs) && !isInUse(context, entry.record, task));
    if (work) candidates.push({ context, entry, work, id: idOf(entry, work) });
  }

  // Each node has its own queue, so that its reports delay no other node. The oldest task runs, so a new one interrupts
  // none.
  const oldestFirst = candidates.sort((a, b) => dueMsOf(a.work) - dueMsOf(b.work));
  const queuesByNode = Map.groupBy(oldestFirst, ({ entry, work }) => nodesOf(tables, entry.record, work)[0]);
  const running = [...queuesByNode.values()].flatMap((queue) => queue.slice(0, 1));
  for (const dueWork of running) planWork(dueWork);

  const staleOrders = entriesOf(tables.orders).filter(
    ({ record }) => record.owner === owner && !running.some(({ id }) => id === record.order_id),
  );
  for (const entry of staleOrders.sort(byKey))
    planAction(context, 'backup_advance', entry.key, 'its maintenance has ended', [remove(entry)]);
}

/**
 * Returns the id of a maintenance task, which is the same in each plan. A retry has a new due time, and so a new id.
 */
function idOf({ key }: Entry<Catalog>, { due_at: due, repository, target, work }: Work): string {
  return `maintain-${sha256Hex(`${key} ${work} ${target} ${repository} ${due}`).slice(0, 12)}`;
}

function write(context: PlanContext, entry: Entry<Catalog>, reason: string, record: Catalog): void {
  planAction(context, 'backup_advance', entry.key, reason, [replace(entry, record)]);
}

/**
 * Checks whether a maintenance task will never run: the cluster is a read-only drill, the task is from before a restore
 * of the cluster, or its target is deleted. It must then leave the record, because backups and restores wait for it.
 */
function isObsolete({ backupTargets, meta }: ClusterTables, work: Work): boolean {
  if (whyReadOnly(meta?.record)) return true;
  if (dueMsOf(work) < (parseTimestamp(meta?.record.restore?.restored_at ?? '') ?? 0)) return true;
  // A deletion stays and fails, because a user waits for its result.
  return !backupTargets.has(work.target) && !isDeletion(work);
}

/**
 * Checks whether a maintenance task must wait or be interrupted, because a prune or another order uses its repository.
 * A deletion also waits for a move of the slot. Nodes take no restic locks, and even a repair replaces pack files.
 */
function isInUse(context: PlanContext, record: Catalog, work: Work): boolean {
  if (isDeletion(work) && isMoving(context, record)) return true;

  const isBeingPruned = ('snapshots' in record ? record.prune : record.pruning_since) !== undefined;
  if (isBeingPruned && work.repository === record.repository) return true;

  return entriesOf(context.snapshot.tables.orders).some(({ record: order }) => {
    // A lost node keeps the last step of a restore, which reads no backup.
    const hasEnded = order.step === 'abort' || order.step === 'commit';
    return order.repository?.path === work.repository && order.owner !== owner && !hasEnded;
  });
}

/** Returns the nodes whose directory may have the repository, the most likely one first. */
function nodesOf({ volumes }: ClusterTables, record: Catalog, work: Work): string[] {
  const dataNode = volumes.get(record.service)?.get(record.slot)?.record.node_id;
  return [work.node_id, dataNode, 'node_id' in record ? record.node_id : undefined].filter(
    (node) => node !== undefined,
  );
}

/**
 * Starts or continues a maintenance task, and records its result once there is one. A task without a result two days
 * after its due time has failed.
 */
function planWork(dueWork: DueWork): void {
  const { context, entry, work } = dueWork;
  const { nowMs, tables } = context.snapshot;
  const target = tables.backupTargets.get(work.target)?.record;
  const hasTimedOut = nowMs - (timeoutStartMs(context, work.due_at) ?? 0) > 2 * dayMs;
  const reported = target ? requestWork(dueWork, target) : { problem: `there is no target ${work.target}` };
  const result = reported ?? (hasTimedOut ? { problem: 'timed out after 2 days' } : undefined);
  if (!result) return;

  const others = entry.record.maintenance?.filter((task) => task !== work) ?? [];
  if ('problem' in result) {
    const failed = { ...entry.record, maintenance: [...others, withFailure(work, result, nowMs)] };
    const needsRepair = result.isDamaged && work.work === 'delete_expired';
    const next = needsRepair ? withRepair(failed, work, nowMs, { hasFailed: true }) : failed;
    return write(context, entry, result.problem.slice(0, 1000), next);
  }
  const record = recordAfter({ ...entry.record, maintenance: others }, work, result, nowMs);
  write(context, entry, `its maintenance has ended: ${work.work}`, record);
}

/**
 * Returns a maintenance task with one more failure, and the time of its retry. The pause doubles up to a day, because
 * each repair downloads the whole repository.
 */
function withFailure({ is_index_stale: wasStale, ...work }: Work, failure: MaintenanceFailure, nowMs: number): Work {
  const failures = (work.failures ?? 0) + 1;
  const failed: Work = { ...work, problem: failure.problem.slice(0, 1000), failures };
  // The repair that follows damage writes a new index.
  if (work.expired && !failure.isDamaged && (wasStale || failure.isIndexStale)) failed.is_index_stale = true;
  if (!isRetried(failed)) return failed;

  // Backups wait for a stale index, so its pause is as short as theirs.
  const pauseMs = failed.is_index_stale ? pauseAfterMs(failures) : pauseAfterMs(failures, maxMaintenanceWaitMs);
  return { ...failed, due_at: timestamp(nowMs + pauseMs) };
}

/**
 * Requests a maintenance task, and returns its result, or undefined while it runs. A node does listings, and all work
 * in a directory target. The controller does the rest, outside the planner, and leaves its result in `memory`.
 */
function requestWork(dueWork: DueWork, target: BackupTarget): Result | undefined {
  const { context, entry, id, work } = dueWork;
  const { memory, tables } = context.snapshot;
  const restoredAt = tables.meta?.record.restore?.restored_at;
  const maintenance: Maintenance = {
    work: work.work,
    damaged: damagedAt(entry.record, work),
    ...(work.expired && { expired: work.expired }),
    ...(restoredAt !== undefined && { restored_at: restoredAt }),
  };
  const repository = repositoryOf(work, target);
  // A node may list a remote target too, because the backups that a listing finds count as unconfirmed in any case.
  if (!isRemote(target) || work.work === 'list') return requestFromNode(dueWork, { repository, maintenance });

  context.maintenance.set(id, { ...maintenance, repository });
  return memory.maintained?.get(id);
}

/** Has a live node do maintenance work: writes its order, and returns its result. Undefined while that is pending. */
function requestFromNode(
  { context, entry, id, work }: DueWork,
  fields: Required<Pick<VolumeOrder, 'maintenance' | 'repository'>>,
): Result | undefined {
  const { tables } = context.snapshot;
  const node = nodesOf(tables, entry.record, work).find((node) => context.nodes.get(node).health === 'alive');
  if (node === undefined) return { problem: 'no node that has its backups is alive' };

  const order = tables.orders.get(node)?.get(id)?.record;
  if (!order) {
    const key = context.key('volume-order', node, id);
    const created: VolumeOrder = { node_id: node, order_id: id, owner, task: 'verify', volumes: [], ...fields };
    const guard = { key: entry.key, modRevision: entry.modRevision };
    planAction(
      context,
      'backup_start',
      key,
      'its repository needs maintenance',
      [{ key, record: created, expect: 0 }],
      [guard],
    );
    return undefined;
  }

  const { damaged, deleted = [], problem, snapshots = [], state = 'running' } = order.status ?? {};
  if (state === 'running') return undefined;
  // A directory without backups may be another one, or not mounted yet.
  const isSeen = snapshots.length > 0 || isRemote(fields.repository);
  if (state === 'done' && damaged) return { damaged, deleted, ...(isSeen && { snapshots }) };
  const { is_damaged: isDamaged, is_index_stale: isIndexStale } = order.status ?? {};
  return { problem: problem ?? 'the agent reported no result', isDamaged, isIndexStale };
}

/**
 * Returns a backup or archive record after a successful maintenance task. A listing adds the backups that it has found,
 * `delete_inherited` removes those of its repository, and `delete_expired` those that it names. Any other task replaces
 * the list of that repository's damaged snapshots, and removes the deleted ones; only a snapshot that was known to be
 * damaged counts as deleted.
 */
function recordAfter(record: Catalog, work: Work, result: Success, nowMs: number): Catalog {
  if (work.work === 'delete_inherited') return withoutPlace(record, work);
  if (work.work === 'delete_expired') return 'snapshots' in record ? withoutExpired(record, work) : record;
  if (work.work === 'list') {
    if (!('snapshots' in record) || !result.snapshots) return record;
    const add = record.previous_repository === undefined ? withFound : withLater;
    return add(record, work, result.snapshots, nowMs);
  }

  const { repository, target } = work;
  const previouslyDamaged = damagedAt(record, work);
  const damagedElsewhere = record.damaged?.filter((snapshot) => !isAt(snapshot, work)) ?? [];
  const damaged = [...result.damaged.map((id) => ({ id, target, repository })), ...damagedElsewhere].slice(
    0,
    maxDamaged,
  );
  const next = { ...record, damaged, ...(result.isIntact && { intact_at: timestamp(nowMs) }) };
  const deleted = result.deleted?.filter((id) => previouslyDamaged.includes(id)) ?? [];
  if ('bases' in next) return archiveWithout(next, deleted);

  const snapshots = next.snapshots.flatMap((snapshot) => {
    if (!isAt(placeOf(next, snapshot), work)) return snapshot;
    if (deleted.includes(snapshot.id)) return [];
    if (result.damaged.includes(snapshot.id))
      return { ...unchecked(snapshot), failed_at: snapshot.failed_at ?? timestamp(nowMs) };
    // A backup that is no longer damaged loses its `failed_at`.
    return previouslyDamaged.includes(snapshot.id) ? unchecked(snapshot) : snapshot;
  });
  return { ...next, snapshots };
}

function archiveWithout(record: Archive, deleted: readonly string[]): Archive {
  const stays = ({ id }: { id: string }): boolean => !deleted.includes(id);
  return { ...record, bases: record.bases.filter(stays).map((base) => ({ ...base, wal: base.wal.filter(stays) })) };
}

/** Notes the listed snapshots that are later than the recorded ones. Among those, a forged one would pass for the newest. */
function withLater(record: Backup, { target }: Work, listed: readonly SavedSnapshot[], nowMs: number): Backup {
  // The repository had backups, so this node does not see it.
  if (listed.length === 0 && record.snapshots.some((snapshot) => snapshot.target === target)) return record;

  const timeOf = ({ at }: { at: string }): number => parseTimestamp(at) ?? 0;
  const recordedMs = Math.max(0, ...record.snapshots.map(timeOf));
  const snapshots = listed
    .filter((snapshot) => timeOf(snapshot) > recordedMs && !record.snapshots.some(({ id }) => id === snapshot.id))
    .toSorted((a, b) => timeOf(b) - timeOf(a))
    .slice(0, maxListed);
  const others = record.later_snapshots?.filter((listing) => listing.target !== target) ?? [];
  return { ...record, later_snapshots: [...others, { target, found_at: timestamp(nowMs), snapshots }] };
}

/**
 * Adds the snapshots that were found at a target to the record, if it lacks them, and sorts all by time, newest first.
 */
function withFound(
  record: Backup,
  { repository, target }: Work,
  listed: readonly SavedSnapshot[],
  nowMs: number,
): Backup {
  // A node can forge times, and none of these may pass for the newest backup.
  const latestMs = (parseTimestamp(record.saved_at ?? '') ?? nowMs) - 1;
  const found = listed
    .filter(({ id }) => !record.snapshots.some((snapshot) => snapshot.id === id))
    .slice(0, Math.max(0, maxListed - record.snapshots.length))
    .map((snapshot) => {
      const at = timestamp(Math.min(parseTimestamp(snapshot.at) ?? 0, latestMs));
      return { ...snapshot, target, repository, at, found_at: timestamp(nowMs) };
    });
  const snapshots = [...record.snapshots, ...found].sort(
    (a, b) => (parseTimestamp(b.at) ?? 0) - (parseTimestamp(a.at) ?? 0),
  );
  return { ...record, snapshots };
}
