// Has the maintenance of repositories done, and records its results (ADR 52). Pure.
// Guarantees: at an S3 or SFTP target, only the controller repairs and deletes. No backup uses a repository meanwhile.
// A drill does nothing, and a restored cluster nothing that was requested before the restore.
import { type Maintained, type Maintenance, maxDamaged } from '#model/backups/backups.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Archive, Backup, BackupTarget, SavedSnapshot, VolumeOrder } from '#model/core/generated.ts';
import { dayMs, parseTimestamp, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import type { Entry } from '#model/store/entry.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { type Catalog, damagedAt, dueMsOf, isAt, isDeletion, isDue, placeOf, unchecked, type Work } from './damage.ts';
import { withoutPlace } from './inherited.ts';
import { isRemote, repositoryOf } from './repository.ts';
import { pauseAfterMs } from './schedule.ts';
import { whyReadOnly } from './settings.ts';
import { isMoving } from './slot-data.ts';

/** `snapshots`: after `list`. */
type Success = Maintained & { snapshots?: SavedSnapshot[] };
type Result = Success | { problem: string };

/** One piece of work that is due. */
interface Turn {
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

/** Plans the maintenance of repositories that is due, and deletes obsolete work and ended orders. */
export function planMaintenance(context: PlanContext): void {
  const { nowMs, tables } = context.snapshot;
  const turns: Turn[] = [];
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
    if (work) turns.push({ context, entry, work, id: idOf(entry, work) });
  }

  // The work of one node runs in turn, so that its reports delay no other node. The oldest first: none is interrupted.
  const oldestFirst = turns.sort((a, b) => dueMsOf(a.work) - dueMsOf(b.work));
  const lanes = Map.groupBy(oldestFirst, ({ entry, work }) => nodesOf(tables, entry.record, work)[0]);
  const running = [...lanes.values()].flatMap((lane) => lane.slice(0, 1));
  for (const turn of running) planWork(turn);

  const ended = entriesOf(tables.orders).filter(
    ({ record }) => record.owner === owner && !running.some(({ id }) => id === record.order_id),
  );
  for (const entry of ended.sort(byKey))
    planAction(context, 'backup_advance', entry.key, 'its maintenance has ended', [remove(entry)]);
}

function idOf({ key }: Entry<Catalog>, { due_at: due, repository, target, work }: Work): string {
  return `maintain-${sha256Hex(`${key} ${work} ${target} ${repository} ${due}`).slice(0, 12)}`;
}

function write(context: PlanContext, entry: Entry<Catalog>, reason: string, record: Catalog): void {
  planAction(context, 'backup_advance', entry.key, reason, [replace(entry, record)]);
}

/** Checks whether work will never be done. It must leave the record, because backups and restores wait for it. */
function isObsolete({ backupTargets, meta }: ClusterTables, work: Work): boolean {
  if (whyReadOnly(meta?.record)) return true;
  if (dueMsOf(work) < (parseTimestamp(meta?.record.restore?.restored_at ?? '') ?? 0)) return true;
  // A user waits for the result of a deletion.
  return !backupTargets.has(work.target) && !isDeletion(work);
}

/** Checks whether work must wait, or be interrupted. Nodes take no locks, and even a repair replaces packs. */
function isInUse(context: PlanContext, record: Catalog, work: Work): boolean {
  if (isDeletion(work) && isMoving(context, record)) return true;

  const isPruned = ('snapshots' in record ? record.prune : record.pruning_since) !== undefined;
  if (isPruned && work.repository === record.repository) return true;

  return entriesOf(context.snapshot.tables.orders).some(({ record: order }) => {
    // A lost node keeps the last step of a restore, which reads no backup.
    const hasEnded = order.step === 'abort' || order.step === 'commit';
    return order.repository?.path === work.repository && order.owner !== owner && !hasEnded;
  });
}

/** Returns the nodes whose directory may have the repository, the most likely one first. */
function nodesOf({ volumes }: ClusterTables, record: Catalog, work: Work): string[] {
  const home = volumes.get(record.service)?.get(record.slot)?.record.node_id;
  return [work.node_id, home, 'node_id' in record ? record.node_id : undefined].filter((node) => node !== undefined);
}

/** Records the result of a maintenance task once there is one. A task that is two days late has failed. */
function planWork(turn: Turn): void {
  const { context, entry, work } = turn;
  const { nowMs, tables } = context.snapshot;
  const target = tables.backupTargets.get(work.target)?.record;
  const isLate = nowMs - dueMsOf(work) > 2 * dayMs;
  const found = target ? resultOf(turn, target) : { problem: `there is no target ${work.target}` };
  const result = found ?? (isLate ? { problem: 'timed out after 2 days' } : undefined);
  if (!result) return;

  const others = entry.record.maintenance?.filter((task) => task !== work) ?? [];
  if ('problem' in result) {
    const problem = result.problem.slice(0, 1000);
    return write(context, entry, problem, { ...entry.record, maintenance: [...others, failed(work, problem, nowMs)] });
  }
  const record = recordAfter({ ...entry.record, maintenance: others }, work, result, nowMs);
  write(context, entry, `its maintenance has ended: ${work.work}`, record);
}

/** Returns work after a failure. The pause doubles up to a day, because each repair downloads the whole repository. */
function failed(work: Work, problem: string, nowMs: number): Work {
  const failures = (work.failures ?? 0) + 1;
  if (isDeletion(work)) return { ...work, problem, failures };
  return { ...work, problem, failures, due_at: timestamp(nowMs + pauseAfterMs(failures, dayMs)) };
}

/** Asks the controller or the node for the work, and returns its result once it has ended. */
function resultOf(turn: Turn, target: BackupTarget): Result | undefined {
  const { context, entry, id, work } = turn;
  const { memory, tables } = context.snapshot;
  const restoredAt = tables.meta?.record.restore?.restored_at;
  const maintenance: Maintenance = {
    work: work.work,
    damaged: damagedAt(entry.record, work),
    ...(restoredAt !== undefined && { restored_at: restoredAt }),
  };
  const repository = repositoryOf(work, target);
  // What a list finds is unconfirmed in any case.
  if (!isRemote(target) || work.work === 'list') return resultOfNode(turn, { repository, maintenance });

  context.maintenance.set(id, { ...maintenance, repository });
  return memory.maintained?.get(id);
}

/** Has a live node do maintenance work: writes its order, and returns its result. Undefined while that is pending. */
function resultOfNode(
  { context, entry, id, work }: Turn,
  fields: Pick<VolumeOrder, 'maintenance' | 'repository'>,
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
  return state === 'done' && damaged
    ? { damaged, deleted, snapshots }
    : { problem: problem ?? 'the agent reported no result' };
}

/**
 * Returns the record of a backup or an archive after successful maintenance, with its damaged and deleted snapshots.
 */
function recordAfter(record: Catalog, work: Work, result: Success, nowMs: number): Catalog {
  if (work.work === 'delete_inherited') return withoutPlace(record, work);
  if (work.work === 'list')
    return 'snapshots' in record ? withFound(record, work, result.snapshots ?? [], nowMs) : record;

  const { repository, target } = work;
  const known = damagedAt(record, work);
  const elsewhere = record.damaged?.filter((snapshot) => !isAt(snapshot, work)) ?? [];
  const damaged = [...result.damaged.map((id) => ({ id, target, repository })), ...elsewhere].slice(0, maxDamaged);
  const next = { ...record, damaged, ...(result.isIntact && { intact_at: timestamp(nowMs) }) };
  const deleted = result.deleted?.filter((id) => known.includes(id)) ?? [];
  if ('bases' in next) return archiveWithout(next, deleted);

  const snapshots = next.snapshots.flatMap((snapshot) => {
    if (!isAt(placeOf(next, snapshot), work)) return snapshot;
    if (deleted.includes(snapshot.id)) return [];
    if (result.damaged.includes(snapshot.id))
      return { ...unchecked(snapshot), failed_at: snapshot.failed_at ?? timestamp(nowMs) };
    return known.includes(snapshot.id) ? unchecked(snapshot) : snapshot;
  });
  return { ...next, snapshots };
}

function archiveWithout(record: Archive, deleted: readonly string[]): Archive {
  const stays = ({ id }: { id: string }): boolean => !deleted.includes(id);
  return { ...record, bases: record.bases.filter(stays).map((base) => ({ ...base, wal: base.wal.filter(stays) })) };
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
