// Decides the next step of a restore to a point in time or from a backup. A move restores a whole server, and an order
// a single database. Pure.
// Guarantees: a new server starts only with its data. A restore has succeeded only once the server is ready, with each
// member that has a node, and accepts the present passwords of its apps.
import { commandLine } from '#model/core/advice.ts';
import type { DatabaseChange, Service, VolumeOrder } from '#model/core/generated.ts';
import type { Entry } from '#model/store/entry.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { subsetOf } from '#plan/core/observed-instance.ts';
import { archivesOf, msOf, outsideWindow, type Point, pointOf, replayOf } from '#plan/backups/archives.ts';
import { failedRestoreWrites } from '#plan/backups/damage.ts';
import { afterRestoreOf } from '#plan/backups/missing-databases.ts';
import { approachOf, type Obstacle } from '#plan/backups/slot-data.ts';
import { remove, replace } from '#plan/core/cluster/context.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { hasEnded, isBeforeSwitch, orderProblemOf, viewMove } from '#plan/volumes/move-record.ts';
import { lacksOnlyNodes, replicaCopiesOf } from '#plan/volumes/replicated.ts';
import { archivedSlotOf, archiveOrderOf, whyNotReplayed } from './archive.ts';
import { ending, progressOfRun, progressOfService, recordsIn, startRun, type Step, waiting } from './change.ts';
import { type DatabaseRequest, type OrderFields, replaceOrderOf } from './from-backup.ts';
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
 * Returns the base backup and the WAL that restore a server to the time `at`, or undefined. Prefers the archives of
 * `slots`, because with a directory target a node may have only its own archive.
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

/** Returns a warning if the verification of a point's base backup has failed, and none has reached the point's time. */
export function warningsOn({ at, base }: Point): string[] {
  const hasFailedReplay = base.has_failed && msOf(at) > msOf(base.verified_until);
  return hasFailedReplay
    ? ['a verification could not replay the archive of that time, so the restore may fail too']
    : [];
}

/**
 * Returns the fields that a server takes from the one whose data it is restored from: backup settings, mTLS and
 * placement. So the copy reaches no backup target, caller or node that the original must not reach.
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

/**
 * Returns the next step of a restore to a point in time. An agent's order restores a single database. A move restores a
 * whole server, whose passwords are then set again.
 */
export function nextOfRestore(context: PlanContext, restoring: Restoring): Step {
  const { database, restored_at: restoredAt } = restoring.restore;
  if (database !== undefined) return followOrder(context, restoring, database);
  return restoredAt === undefined ? followMove(context, restoring) : setPasswords(context, restoring, restoredAt);
}

/**
 * Returns the next step while a move restores a whole server: passes a cancellation on to the move, and fails with it.
 * Once the move is done, it notes the store's revision as `restored_at`, and starts a server that was created for the
 * restore (`restore.from`).
 */
function followMove(context: PlanContext, restoring: Restoring): Step {
  const { change, entry, restore } = restoring;
  const { revision, tables } = context.snapshot;
  const moveEntry = tables.moves.get(context.key('move', change.service, restore.move_id ?? '-'));
  if (!moveEntry?.record.restore?.archive) return failure(restoring, 'its move is deleted or invalid');

  const { record: move } = moveEntry;
  const cancelWrites = move.desired === 'cancelled' ? [] : [replace(moveEntry, { ...move, desired: 'cancelled' })];
  const { message, problem = 'no reason is recorded' } = viewMove(tables, move);
  if (!hasEnded(move))
    return { ...waiting(change, message), writes: change.cancelled && isBeforeSwitch(move) ? cancelWrites : [] };
  // The change reports the failure, so the move's own is dismissed.
  if (move.phase !== 'done') return { ...failure(restoring, problem), writes: cancelWrites };

  const { stopped, ...running } = entry.record;
  return {
    ...waiting({ ...change, restore: { ...restore, restored_at: revision } }, 'waiting for the server'),
    writes: restore.from !== undefined && stopped ? [replace(entry, running)] : [],
  };
}

/**
 * Returns the next step after a server's data is restored. It runs the job of each database, which sets the current
 * password: that may have changed since the restored time. The change ends once the server is ready and these runs have
 * succeeded. `restoredAt`: the store revision after which a run counts.
 */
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

  // A replicated server is not waited for if its missing members only lack a node.
  const status = tables.statuses.get(change.service)?.record;
  const lacksNodes = replicatedVolumeOf(entry.record.run) && status && lacksOnlyNodes(status);
  const awaited = [
    ...(lacksNodes ? [] : [{ name: 'the server', ...progressOfService(context, entry) }]),
    ...jobs.map((job) => ({ name: job, ...progressOfRun(tables, job, runOf(job)?.record) })),
  ];
  const unfinished =
    awaited.find(({ state }) => state === 'failed') ?? awaited.find(({ state }) => state === 'waiting');
  if (!unfinished) return ending(change);

  const { name, state, text } = unfinished;
  if (state === 'waiting' && !change.cancelled) return waiting(change, `waiting for ${name}: ${text}`);
  return ending(
    change,
    `its data is restored to ${restore.at}, but ${name} is not done: ${text.slice(0, 600)}${advice}`,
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

/**
 * Returns the next step in restoring one database. Without an order yet, it creates one for the node
 * of the primary. Otherwise it waits for that order, and then ends the change and deletes the order. The server keeps
 * the replaced database under another name.
 */
function followOrder(context: PlanContext, restoring: Restoring, database: string): Step {
  const { change, restore, server } = restoring;
  const { tables } = context.snapshot;
  const owner = `database-change/${change.service}`;
  const id = `restore-${change.request_id}`;
  const keptName = keptNameOf(change.request_id, database);
  const order = entriesOf(tables.orders).find(({ record }) => record.owner === owner && record.order_id === id);

  if (order) {
    const { node_id: node, status } = order.record;
    const problem = orderProblemOf(order.record);
    const writes = [remove(order)];
    const backup = tables.backups.get(change.service)?.get('0');
    if (status?.state === 'done' && backup?.record.missing && restore.from === undefined)
      writes.push(replace(backup, afterRestoreOf(backup.record, database, restore.at)));
    if (status?.state === 'done') return { ...ending(change), writes };
    if (status?.state === 'failed') {
      const { may_be_replaced: _mayBe, ...unchanged } = restore;
      const ended = status.may_be_replaced ? change : { ...change, restore: unchanged };
      return {
        ...failure({ ...restoring, change: ended }, problem ?? ''),
        writes: [...writes, ...failedRestoreWrites(context.snapshot, order.record)],
      };
    }
    const work = restore.snapshot === undefined ? 'replaying the WAL and loading' : 'loading';
    if (!change.cancelled && !['lost', 'failed'].includes(context.nodes.get(node).health))
      return waiting(change, problem ?? `${work} ${database} on ${node}`);
    const why = change.cancelled ? 'it was cancelled' : `the node ${node} is lost`;
    return { ...failure(restoring, `${why}. It was replaced only if the server has the database ${keptName}`), writes };
  }

  if (change.cancelled) return failure(restoring, 'it was cancelled');
  const primary = primarySlotOf(context, server);
  if (primary === undefined) return waiting(change, 'waiting for a primary');
  const slot = archivedSlotOf(tables, server, tables.volumes.get(change.service)?.get(primary)?.record);
  const approach = slot && approachOf(context, slot, 'backup');
  const isStarting = !approach || ('problem' in approach && approach.isPassing);
  if (restore.snapshot !== undefined && isStarting && !server.service.stopped) {
    // The server of a clone is new.
    const { state, text } = progressOfService(context, restoring.entry);
    if (state === 'failed') return failure(restoring, `the server does not run: ${text}`);
    return waiting(change, `waiting for the server: ${approach && 'problem' in approach ? approach.problem : text}`);
  }
  if (!approach || 'problem' in approach || approach.revision === undefined)
    return failure(restoring, approach && 'problem' in approach ? approach.problem : 'the server does not run');

  const request = { restore, slot, approach, database, keptName };
  const orderOf = restore.snapshot === undefined ? replayOrderOf : replaceOrderOf;
  const record = orderOf(context, request, {
    owner,
    order_id: id,
    ...(restore.is_trusted && { trusted_databases: [database] }),
  });
  if ('problem' in record) return failure(restoring, record.problem);

  const ordered = restore.snapshot === undefined ? restore : { ...restore, may_be_replaced: true };
  return {
    change: { ...change, restore: ordered },
    writes: [{ key: context.key('volume-order', record.node_id, id), record, expect: 0 }],
  };
}

/** Returns the order that replaces a database by its state at a time in the server's archive, or what prevents it. */
function replayOrderOf(
  context: PlanContext,
  { approach, database, keptName, restore, slot }: DatabaseRequest,
  fields: OrderFields,
): VolumeOrder | Obstacle {
  const point = restorePointOf(context.snapshot.tables, slot.service.name, restore.at, [slot.volume.slot]);
  if (!point) return { problem: outsideWindow };
  const problem = whyNotReplayed(context, approach, point.base);
  if (problem !== undefined) return { problem };

  const work = { work: 'restore', database, kept_as: keptName } as const;
  return archiveOrderOf(context, slot, approach, { ...fields, task: 'replay', ...replayOf(point, work) });
}
