// Decides the next step of a restore to a point in time. A move restores a whole server, and an order a single
// database. Pure.
// Guarantees: a new server starts only with its data. A restore has succeeded only once the server is ready, with each
// member that has a node, and accepts the present passwords of its apps.
import { commandLine } from '#model/core/advice.ts';
import type { DatabaseChange, Service } from '#model/core/generated.ts';
import type { Entry } from '#model/store/entry.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';
import { archivesOf, msOf, outsideWindow, type Point, pointOf, replayOf } from '#plan/backups/archives.ts';
import { failedRestoreWrites } from '#plan/backups/damage.ts';
import { afterRestoreOf } from '#plan/backups/missing-databases.ts';
import { approachOf } from '#plan/backups/slot-data.ts';
import { remove, replace } from '#plan/core/cluster/context.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { hasEnded, isBeforeSwitch, orderProblemOf, viewMove } from '#plan/volumes/move-record.ts';
import { lacksOnlyNodes, replicaCopiesOf } from '#plan/volumes/replicated.ts';
import { archivedSlotOf, archiveOrderOf, whyNotReplayed } from './archive.ts';
import { ending, progressOfRun, progressOfService, recordsIn, startRun, type Step, waiting } from './change.ts';
import { databasesOn, jobNameOf, type Server } from './records.ts';

/** An open restore with its server. */
interface Restoring {
  change: DatabaseChange;
  restore: NonNullable<DatabaseChange['restore']>;
  entry: Entry<Service>;
  server: Server;
}

/** A transaction is limited. */
const runsAtOnce = 20;

/** Returns the name under which a restore keeps the database that it replaces. */
export const keptNameOf = (requestId: string, database: string): string =>
  `before_${requestId}_${database}`.slice(0, 63);

/** A restore of one database. */
export interface DatabaseRestore {
  database: string;
  /** The restored time. */
  at: string;
  state: 'restoring' | 'done' | 'failed';
  /** Once it is done: the new name of the database that it replaced. A user may have dropped that since. */
  kept_as?: string;
}

/** Returns the restore of one database, if a change is one. */
export function databaseRestoreOf({ outcome, request_id: id, restore }: DatabaseChange): DatabaseRestore | undefined {
  if (restore?.database === undefined) return undefined;
  const { at, database } = restore;
  return {
    database,
    at,
    state: outcome ?? 'restoring',
    ...(outcome === 'done' && { kept_as: keptNameOf(id, database) }),
  };
}

/** Returns the slots of a replicated server that could start with restored data on their present nodes. */
export function restoringSlotsOf({ nodes, snapshot: { tables } }: PlanContext, name: string): string[] {
  return replicaCopiesOf(tables, tables.services.get(name)?.record ?? { name }).flatMap(
    ({ record: { node_id: id, slot } }) =>
      nodes.get(id).health === 'alive' && nodes.get(id).intent !== 'draining' ? slot : [],
  );
}

/**
 * Returns the backups for a time, if possible of one of these slots: a directory may have only the archive of its own
 * node.
 */
export function restorePointOf(
  tables: ClusterTables,
  service: string,
  at: string,
  slots: readonly string[],
): Point | undefined {
  const archives = archivesOf(tables, service).sort(
    (a, b) => Number(slots.includes(b.slot)) - Number(slots.includes(a.slot)),
  );
  return pointOf(archives, tables, at);
}

/** Returns the warnings before a restore to a point. */
export function warningsOn({ at, base }: Point): string[] {
  const isRefuted = base.has_failed && msOf(at) > msOf(base.verified_until);
  return isRefuted ? ['a verification could not replay the archive of that time, so the restore may fail too'] : [];
}

/**
 * Returns the fields that a new server takes from its source: the copy goes to no node, caller or target from which
 * that is kept.
 */
export function inheritedByCopy({ backup, mtls_required: needsTls, placement }: Service): Partial<Service> {
  return {
    ...(backup && { backup }),
    ...(needsTls !== undefined && { mtls_required: needsTls }),
    ...(placement && { placement }),
  };
}

const failure = ({ change, restore }: Restoring, why: string): Step =>
  ending(change, `could not restore ${restore.database ?? 'it'} to ${restore.at}: ${why.slice(0, 800)}`);

export function nextOfRestore(context: PlanContext, at: Restoring): Step {
  const { database, restored_at: restoredAt } = at.restore;
  if (database !== undefined) return followOrder(context, at, database);
  return restoredAt === undefined ? followMove(context, at) : setPasswords(context, at, restoredAt);
}

/** Follows the move that restores a whole server, and passes on a cancellation, a failure or its end. */
function followMove(context: PlanContext, at: Restoring): Step {
  const { change, entry, restore } = at;
  const { revision, tables } = context.snapshot;
  const found = tables.moves.get(context.key('move', change.service, restore.move_id ?? '-'));
  if (!found?.record.restore?.archive) return failure(at, 'its move is deleted or invalid');
  const { record: move } = found;
  const cancel = move.desired === 'cancelled' ? [] : [replace(found, { ...move, desired: 'cancelled' })];
  const { message, problem = 'no reason is recorded' } = viewMove(tables, move);
  if (!hasEnded(move))
    return { ...waiting(change, message), writes: change.cancelled && isBeforeSwitch(move) ? cancel : [] };
  // The change reports the failure, so the move's own is dismissed.
  if (move.phase !== 'done') return { ...failure(at, problem), writes: cancel };
  const { stopped, ...running } = entry.record;
  return {
    ...waiting({ ...change, restore: { ...restore, restored_at: revision } }, 'waiting for the server'),
    writes: restore.from !== undefined && stopped ? [replace(entry, running)] : [],
  };
}

/** Runs the job of each database: its password may have changed since the restored time. */
function setPasswords(context: PlanContext, { change, entry, restore }: Restoring, restoredAt: number): Step {
  const { tables } = context.snapshot;
  const jobs = databasesOn(entry.record, recordsIn(tables.services)).map(jobNameOf).sort();
  const advice =
    jobs.length > 0
      ? `. Its apps may be unable to log in until: ${commandLine('startDatabaseRotation', { server: change.service })}`
      : '';
  const runOf = (job: string) =>
    [...(tables.jobRuns.get(job)?.values() ?? [])].find(({ createRevision }) => createRevision > restoredAt);
  const due = jobs.filter((job) => !runOf(job));
  if (due.length > 0) return { change, writes: due.slice(0, runsAtOnce).map((job) => startRun(context, job)) };
  const status = tables.statuses.get(change.service)?.record;
  const isShort = replicatedVolumeOf(entry.record.run) && status && lacksOnlyNodes(status);
  const all = [
    ...(isShort ? [] : [{ name: 'the server', ...progressOfService(context, entry) }]),
    ...jobs.map((job) => ({ name: job, ...progressOfRun(tables, job, runOf(job)?.record) })),
  ];
  const open = all.find(({ state }) => state === 'failed') ?? all.find(({ state }) => state === 'waiting');
  if (!open) return ending(change);
  if (open.state === 'waiting' && !change.cancelled) return waiting(change, `waiting for ${open.name}: ${open.text}`);
  return ending(
    change,
    `its data is restored to ${restore.at}, but ${open.name} is not done: ${open.text.slice(0, 600)}${advice}`,
  );
}

/** Returns the slot that accepts writes; undefined during a failover. */
function primarySlotOf({ snapshot }: PlanContext, { service }: Server): string | undefined {
  if (!replicatedVolumeOf(service.run)) return '0';
  const members = [...(snapshot.tables.instances.get(service.name)?.values() ?? [])].map(({ record }) => record);
  // A single server has no extra ports, and runs until its successor has an image.
  const primary = members.find((instance) => subsetOf(instance) === 'primary' || !instance.extra_ports);
  return primary && String(primary.slot ?? 0);
}

/** Writes and follows the order that restores one database to a point in time. */
function followOrder(context: PlanContext, at: Restoring, database: string): Step {
  const { change, restore, server } = at;
  const { tables } = context.snapshot;
  const owner = `database-change/${change.service}`;
  const id = `restore-${change.request_id}`;
  const kept = keptNameOf(change.request_id, database);
  const order = entriesOf(tables.orders).find(({ record }) => record.owner === owner && record.order_id === id);
  if (order) {
    const { node_id: node, status } = order.record;
    const problem = orderProblemOf(order.record);
    const writes = [remove(order)];
    const backup = tables.backups.get(change.service)?.get('0');
    if (status?.state === 'done' && backup?.record.missing)
      writes.push(replace(backup, afterRestoreOf(backup.record, database, restore.at)));
    if (status?.state === 'done') return { ...ending(change), writes };
    if (status?.state === 'failed')
      return {
        ...failure(at, problem ?? ''),
        writes: [...writes, ...failedRestoreWrites(context.snapshot, order.record)],
      };
    if (!change.cancelled && !['lost', 'failed'].includes(context.nodes.get(node).health))
      return waiting(change, problem ?? `replaying the WAL and loading ${database} on ${node}`);
    const why = change.cancelled ? 'it was cancelled' : `the node ${node} is lost`;
    return { ...failure(at, `${why}. It was replaced only if the server has the database ${kept}`), writes };
  }
  if (change.cancelled) return failure(at, 'it was cancelled');
  const primary = primarySlotOf(context, server);
  if (primary === undefined) return waiting(change, 'waiting for a primary');
  const slot = archivedSlotOf(tables, server, tables.volumes.get(change.service)?.get(primary)?.record);
  const approach = slot && approachOf(context, slot, 'backup');
  if (!approach || 'problem' in approach || approach.revision === undefined)
    return failure(at, approach && 'problem' in approach ? approach.problem : 'the server does not run');
  const point = restorePointOf(tables, change.service, restore.at, [primary]);
  const refusal = point ? whyNotReplayed(context, approach, point.base) : outsideWindow;
  if (!point || refusal !== undefined) return failure(at, refusal ?? '');
  const work = { work: 'restore', database, kept_as: kept } as const;
  const record = archiveOrderOf(context, slot, approach, {
    owner,
    order_id: id,
    task: 'replay',
    ...replayOf(point, work),
    ...(restore.is_trusted && { trusted_databases: [database] }),
  });
  return { change, writes: [{ key: context.key('volume-order', record.node_id, id), record, expect: 0 }] };
}
