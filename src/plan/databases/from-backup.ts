// Restores one database from the dump in a backup, into a running server of `db create`. Pure.
// Guarantees: no other database of that server changes, and the replaced one stays under another name. Only a backup
// that a record lists is read.
import type { DatabaseChange, Service, VolumeOrder } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { timestamp } from '#model/core/time.ts';
import { placeOf } from '#plan/backups/damage.ts';
import { repositoryOf } from '#plan/backups/repository.ts';
import type { Snapshot } from '#plan/backups/retention.ts';
import { type Approach, type Obstacle, whyNotLoaded } from '#plan/backups/slot-data.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ArchivedSlot } from './archive.ts';

type Restore = NonNullable<DatabaseChange['restore']>;

/** Databases have the names of `sqlNameOf`. */
interface RestoreFromBackup {
  server: Pick<Service, 'name' | 'stack'>;
  database: string;
  from: { service: string; database: string; snapshot: Pick<Snapshot, 'id' | 'at'> };
  /** The databases that an operator trusts. Both the name in the backup and the new one count. */
  trusted?: readonly string[] | undefined;
}

/**
 * Returns the change that replaces one database of a running server by one in the backup of that or another server.
 * `id`: its `request_id`.
 */
export function databaseRestoreFrom(
  { database, from, server, trusted = [] }: RestoreFromBackup,
  id: string,
  nowMs: number,
): DatabaseChange {
  const restore: Restore = { at: from.snapshot.at, database, snapshot: from.snapshot.id };
  if (from.service !== server.name) restore.from = from.service;
  if (from.database !== database) restore.from_database = from.database;
  if (trusted.includes(database) || trusted.includes(from.database)) restore.is_trusted = true;

  const change = { service: server.name, stack: server.stack, request_id: id, restore, since: timestamp(nowMs) };
  return withoutUndefined<DatabaseChange>(change);
}

/** The restore of one database, with the slot of its server that accepts writes. */
export interface DatabaseRequest {
  restore: Restore;
  slot: ArchivedSlot;
  approach: Approach;
  database: string;
  keptName: string;
}

export type OrderFields = Pick<VolumeOrder, 'order_id' | 'owner' | 'trusted_databases'>;

/** Returns the order that replaces a database by one in a backup, or what prevents it. */
export function replaceOrderOf(
  context: PlanContext,
  { approach, database, keptName, restore, slot }: DatabaseRequest,
  fields: OrderFields,
): VolumeOrder | Obstacle {
  const { backups, backupTargets } = context.snapshot.tables;
  const { from = slot.service.name, from_database: original = database } = restore;
  const record = backups.get(from)?.get('0')?.record;
  const snapshot = record?.snapshots.find(({ id }) => id === restore.snapshot);
  if (!record || !snapshot) return { problem: `${from} no longer has the backup ${restore.snapshot}` };
  if (snapshot.content !== 'dump')
    return { problem: `the backup ${snapshot.id} of ${from} has only the files of the whole server, and no dump` };

  const target = backupTargets.get(snapshot.target)?.record;
  if (!target) return { problem: `there is no backup target ${snapshot.target}` };
  const problem = whyNotLoaded(
    context,
    { service: from, run: approach.app.run, revision: approach.revision },
    snapshot,
  );
  if (problem !== undefined) return { problem };

  return {
    ...fields,
    node_id: slot.volume.node_id,
    task: 'replace',
    volumes: [],
    repository: repositoryOf(placeOf(record, snapshot), target),
    snapshot: snapshot.id,
    app: approach.app,
    database: { name: database, original, kept_as: keptName, source: slot.source },
  };
}
