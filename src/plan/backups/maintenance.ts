// Has the maintenance of repositories done, and records its results (ADR 52). Pure.
// Guarantees: at an S3 or SFTP target, only the controller repairs and deletes. No backup uses a repository meanwhile.
// A drill does nothing, and a restored cluster nothing that was requested before the restore.
import type { Maintained, Maintenance } from '#model/backups/backups.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Archive, Backup, BackupTarget, SavedSnapshot, VolumeOrder } from '#model/core/generated.ts';
import { dayMs, parseTimestamp, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import type { Entry } from '#model/store/entry.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { type Catalog, damagedAt, isAt, isDeletion, isDue, placeOf, unchecked, type Work } from './damage.ts';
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
const mostListed = 200;
const mostDamaged = 1000;

export function planMaintenance(context: PlanContext): void {
  const { nowMs, tables } = context.snapshot;
  const entries = whyReadOnly(tables.meta?.record) ? [] : [...entriesOf(tables.backups), ...entriesOf(tables.archives)];
  const ids = new Set<string>();
  for (const entry of entries.filter(({ record }) => record.maintenance).sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const { maintenance = [] } = entry.record;
    for (const retryAt of maintenance.map(({ due_at: due }) => parseTimestamp(due) ?? 0))
      if (retryAt > nowMs) context.blocked.push({ key: entry.key, ...explain('schedule'), retryAt });
    const work = maintenance.find((one) => isDue(one, nowMs));
    if (!work || isInUse(context, entry.record, work)) continue;

    const id = `maintain-${sha256Hex(`${entry.key} ${work.work} ${work.target} ${work.repository} ${work.due_at}`).slice(0, 12)}`;
    ids.add(id);
    planWork({ context, entry, work, id });
  }

  const ended = entriesOf(tables.orders).filter(({ record }) => record.owner === owner && !ids.has(record.order_id));
  for (const entry of ended.sort((a, b) => (a.key < b.key ? -1 : 1)))
    planAction(context, 'backup_advance', entry.key, 'its maintenance has ended', [remove(entry)]);
}

/** Checks whether work must wait. A restore takes no lock, and only a deletion could take its data away. */
function isInUse(context: PlanContext, record: Catalog, work: Work): boolean {
  if (isDeletion(work) && isMoving(context, record)) return true;
  if (work.repository !== record.repository) return false;
  if ('snapshots' in record) return !!(record.running ?? record.prune);
  const orders = entriesOf(context.snapshot.tables.orders).map((entry) => entry.record);
  const hasOrder = orders.some((order) => order.owner === `archive/${record.service}/${record.slot}`);
  return hasOrder || record.pruning_since !== undefined;
}

function planWork(turn: Turn): void {
  const { context, entry, work } = turn;
  const { nowMs, tables } = context.snapshot;
  const write = (reason: string, record: Catalog): void =>
    planAction(context, 'backup_advance', entry.key, reason, [replace(entry, record)]);
  const others = entry.record.maintenance?.filter((one) => one !== work) ?? [];
  const rest = { ...entry.record, maintenance: others };

  const isStale = work.due_at < (tables.meta?.record.restore?.restored_at ?? '');
  if (isStale) return write('the work is from before the restore of the cluster', rest);
  const target = tables.backupTargets.get(work.target)?.record;
  if (!target && !isDeletion(work)) return write(`there is no target ${work.target}`, rest);

  const isLate = nowMs - (parseTimestamp(work.due_at) ?? 0) > 2 * dayMs;
  const found = target ? resultOf(turn, target) : { problem: `there is no target ${work.target}` };
  const result = found ?? (isLate ? { problem: 'timed out after 2 days' } : undefined);
  if (!result) return;
  if (!('problem' in result))
    return write(`its maintenance has ended: ${work.work}`, recordAfter(rest, work, result, nowMs));

  const [problem, failures] = [result.problem.slice(0, 1000), (work.failures ?? 0) + 1];
  const retry = {
    ...work,
    problem,
    failures,
    ...(!isDeletion(work) && { due_at: timestamp(nowMs + pauseAfterMs(failures)) }),
  };
  write(problem, { ...rest, maintenance: [...others, retry] });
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

function resultOfNode(
  { context, entry, id, work }: Turn,
  fields: Pick<VolumeOrder, 'maintenance' | 'repository'>,
): Result | undefined {
  const { orders, volumes } = context.snapshot.tables;
  const { record } = entry;
  const home = volumes.get(record.service)?.get(record.slot)?.record.node_id;
  const candidates = [work.node_id, home, 'node_id' in record ? record.node_id : undefined];
  const node = candidates.find((one) => one !== undefined && context.nodes.get(one).health === 'alive');
  if (node === undefined) return { problem: 'no node that has its backups is alive' };

  const order = orders.get(node)?.get(id)?.record;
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

function recordAfter(record: Catalog, work: Work, result: Success, nowMs: number): Catalog {
  if (work.work === 'delete_inherited') return withoutPlace(record, work);
  if (work.work === 'list')
    return 'snapshots' in record ? withFound(record, work, result.snapshots ?? [], nowMs) : record;

  const { repository, target } = work;
  const known = damagedAt(record, work);
  const elsewhere = record.damaged?.filter((one) => !isAt(one, work)) ?? [];
  const damaged = [...result.damaged.map((id) => ({ id, target, repository })), ...elsewhere].slice(0, mostDamaged);
  const next = { ...record, damaged, ...(result.isIntact && { intact_at: timestamp(nowMs) }) };
  const deleted = result.deleted?.filter((id) => known.includes(id)) ?? [];
  if ('bases' in next) return archiveWithout(next, deleted);

  const snapshots = next.snapshots.flatMap((one) => {
    if (!isAt(placeOf(next, one), work)) return one;
    if (deleted.includes(one.id)) return [];
    if (result.damaged.includes(one.id)) return { ...unchecked(one), failed_at: one.failed_at ?? timestamp(nowMs) };
    return known.includes(one.id) ? unchecked(one) : one;
  });
  return { ...next, snapshots };
}

function archiveWithout(record: Archive, deleted: readonly string[]): Archive {
  const stays = ({ id }: { id: string }): boolean => !deleted.includes(id);
  return { ...record, bases: record.bases.filter(stays).map((base) => ({ ...base, wal: base.wal.filter(stays) })) };
}

function withFound(
  record: Backup,
  { repository, target }: Work,
  listed: readonly SavedSnapshot[],
  nowMs: number,
): Backup {
  // A node can forge times, and none of these may pass for the newest backup.
  const latestMs = (parseTimestamp(record.saved_at ?? '') ?? nowMs) - 1;
  const found = listed
    .filter(({ id }) => !record.snapshots.some((one) => one.id === id))
    .slice(0, Math.max(0, mostListed - record.snapshots.length))
    .map((one) => {
      const at = timestamp(Math.min(parseTimestamp(one.at) ?? 0, latestMs));
      return { ...one, target, repository, at, found_at: timestamp(nowMs) };
    });
  const snapshots = [...record.snapshots, ...found].sort(
    (a, b) => (parseTimestamp(b.at) ?? 0) - (parseTimestamp(a.at) ?? 0),
  );
  return { ...record, snapshots };
}
