// Lets a service start although its node lacks its data, on a new database, or without some of its databases.
// Guarantees: changes no file, and abandons only the copies that an instance or `install --restore` reports as missing.
import { advise, commandFor } from '#model/core/advice.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Entry } from '#model/store/entry.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import type { Assignment, Backup, ServiceInstance, Volume } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { normalizePath } from '#model/core/path.ts';
import { timestamp } from '#model/core/time.ts';
import { changeOf, commitAudited } from '#ops/store/audited-commit.ts';
import { changeRecord } from '#ops/store/change.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { slotsNamed } from '#ops/backups/backups.ts';
import type { OpContext } from '#ops/core/context.ts';
import { createRun } from '#ops/jobs/runs.ts';
import { recordsIn } from '#plan/databases/change.ts';
import { sqlNameOf } from '#model/databases/requests.ts';
import { databasesOn, jobNameOf } from '#plan/databases/records.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { withMissingPaths } from '#plan/install/recovery/total-loss.ts';
import { copiesOf, uncheckedCopy } from '#plan/volumes/copy-ids.ts';
import { isOnlyRead, missingCopies, startingWithout } from '#plan/volumes/copies.ts';
import { acceptingNextDatabase, isHeldForDatabase } from '#plan/volumes/database-ids.ts';
import { backupOf } from '#plan/moves/restore-request.ts';

/** The volumes that are no longer expected on a node. */
export interface StartedEmpty {
  node_id: string;
  /** Empty if the slot has accepted a new database instead. */
  volumes: string[];
  /** The databases that a restore has left out, if the slot does without those instead. */
  databases?: string[];
  /** The id of the last backup with that data. Later backups lack it. */
  last_backup?: string;
}

/**
 * Lets a slot start without its missing data, or on a new database, or continue without the databases that a restore
 * has left out. `slots`: `SERVICE`, `SERVICE/SLOT`, or a path that `install --restore` has listed. Throws
 * `invalid_argument` unless that path is missing, or exactly one of these slots waits for such a decision.
 * @role operator, changes
 */
export async function startEmpty(context: OpContext, { slots }: { slots: string }): Promise<StartedEmpty> {
  if (slots.startsWith('/')) return abandonPath(context, slots);
  const { service, slot } = await slotsNamed(context, slots);
  const { tables } = (await readSnapshot(context)).snapshot;
  const instances = [...(tables.instances.get(service)?.values() ?? [])].map(({ record }) => record);
  const waiting = instances.filter(
    (instance) =>
      (slot === undefined || String(instance.slot) === slot) &&
      (missingCopies(instance).length > 0 || isHeldForDatabase(instance)),
  );
  const [first] = waiting;
  const backups = tables.backups.get(service)?.values() ?? [];
  const partlyRestored = [...backups].find(({ record }) => record.missing && (slot ?? record.slot) === record.slot);
  if (!first && partlyRestored) return abandonDatabases(context, tables, partlyRestored.record);
  if (!first)
    throw new PhotonError(
      'invalid_argument',
      `no instance of ${slots} reports missing data or a new database; nothing was written`,
      {
        next: advise`See what it waits for: ${commandFor('explainSubject', { subject: service })}`,
      },
    );
  if (waiting.some((instance) => instance.slot !== first.slot))
    throw new PhotonError('invalid_argument', `several slots of ${service} lack their data`, {
      expected: `SERVICE/SLOT, such as ${service}/${first.slot}`,
    });
  if (isHeldForDatabase(first)) return acceptNewDatabase(context, tables, first);

  // The instance lacks volumes: the records of its node stop expecting their copies.
  const { instance_id: id, node_id: node } = first;
  const assignment = tables.assignments.get(service)?.get(keyOf(context.clusterId, 'assignment', node, service, id));
  const volumes = missingCopies(first).filter((source) => copiesOf(assignment?.record).has(source));
  const change = ({ key, modRevision, record }: Entry<Assignment | Volume>, next: Assignment | Volume) => ({
    record,
    write: { key, expect: modRevision, value: encodeRecord(next) },
  });
  // With the new time, an overdue backup waits for the schedule, and does not at once save the empty volume.
  const changes = [...tables.volumes.values()]
    .flatMap((row) => [...row.values()])
    .filter(({ record }) => record.node_id === node && volumes.some((source) => copiesOf(record).has(source)))
    .map((entry) =>
      change(entry, { ...startingWithout(entry.record, volumes), created_at: timestamp(context.clock.now()) }),
    );
  const readOnly = volumes.filter((source) => assignment && isOnlyRead(tables, assignment.record, source));
  if (assignment && readOnly.length > 0) {
    // The next report would add a removed identity again.
    const copies = {
      ...assignment.record.copies,
      ...Object.fromEntries(readOnly.map((source) => [source, uncheckedCopy])),
    };
    changes.push(change(assignment, { ...assignment.record, copies }));
  }
  const audited = changes.map(({ record, write }) => changeOf(context, write, encodeRecord(record)));
  if (changes.length > 0) await commitAudited(context, { writes: changes.map(({ write }) => write) }, audited);
  const backup = backupOf(tables, { service, slot: first.slot ?? 0 });
  const lastBackup =
    (backup?.saved_sources ?? backup?.sources)?.some((source) => volumes.includes(source)) && backup?.snapshots[0];
  return { node_id: node, volumes, ...(lastBackup && { last_backup: lastBackup.id }) };
}

/** Lets the slot of a held instance use its new database. The controller then replaces the instance. */
async function acceptNewDatabase(
  context: OpContext,
  tables: ClusterTables,
  { node_id: node, service, slot = 0 }: ServiceInstance,
): Promise<StartedEmpty> {
  // With the new time, an overdue backup waits for the schedule.
  await changeRecord(context, 'volume', [service, String(slot)], (record) => ({
    ...acceptingNextDatabase(record),
    created_at: timestamp(context.clock.now()),
  }));
  const [last] = backupOf(tables, { service, slot })?.snapshots ?? [];
  return { node_id: node, volumes: [], ...(last && { last_backup: last.id }) };
}

/** Lets the backups with a slot's missing databases expire. A server of `db create` gets empty ones in their place. */
async function abandonDatabases(context: OpContext, tables: ClusterTables, backup: Backup): Promise<StartedEmpty> {
  const { databases = [] } = backup.missing ?? {};
  const server = tables.services.get(backup.service)?.record;
  const managed = server ? databasesOn(server, recordsIn(tables.services)) : [];
  for (const database of managed)
    if (databases.includes(sqlNameOf(database))) await createRun(context, jobNameOf(database));

  await changeRecord(context, 'backup', [backup.service, backup.slot], ({ missing: _missing, ...record }) => record);
  return { node_id: backup.node_id, volumes: [], databases };
}

/** Ends the wait of all services for a bind mount that `install --restore` has found missing or empty. */
async function abandonPath(context: OpContext, pathText: string): Promise<StartedEmpty> {
  const path = normalizePath(pathText);
  let node = '';
  await changeRecord(context, 'cluster', [], (meta) => {
    const { node_id: id = '', paths = [] } = meta.restore?.missing ?? {};
    const others = paths.filter((candidate) => normalizePath(candidate) !== path);
    if (others.length === paths.length)
      throw new PhotonError('invalid_argument', `no restore of the cluster waits for ${path}; nothing was written`, {
        expected: 'a path that install --restore has listed, SERVICE or SERVICE/SLOT',
      });
    node = id;
    return withMissingPaths(meta, id, others);
  });
  return { node_id: node, volumes: [path] };
}
