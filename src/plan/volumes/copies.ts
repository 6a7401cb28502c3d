// Records which copies of volumes a node must have, and passes them to assignments and orders (ADR 28). Pure.
// Guarantees: no report replaces or removes a recorded identity, or records one for another node. Only a move, a
// restore or an operator does.
import { isMachineFile } from '#model/volumes/mounts.ts';
import type { Assignment, ServiceInstance, Volume } from '#model/core/generated.ts';
import type { OrderVolume } from '#model/volumes/orders.ts';
import { normalizePath } from '#model/core/path.ts';
import { readReason } from '#model/explain/reasons.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { anyCopy, copiesOf, isIdentified, refines, uncheckedCopy } from './copy-ids.ts';
import { acceptingNextDatabase, expectingDatabases, withDatabases } from './database-ids.ts';
import { usesCopy } from './mounts.ts';
import { isSystemPath } from './outside-writers.ts';

type Tables = Pick<ClusterTables, 'volumes'>;

/** Returns the copies that the records expect on a node, by name or path. */
function copiesOn({ volumes }: Tables, node: string): Map<string, string> {
  const entries = [...volumes.values()].flatMap((row) =>
    [...row.values()].filter(({ record }) => record.node_id === node),
  );
  const copies = new Map<string, string>();
  for (const { record } of entries.sort((a, b) => (a.key < b.key ? -1 : 1)))
    for (const [source, id] of copiesOf(record))
      if (record.sources.includes(source) && refines(id, copies.get(source))) copies.set(source, id);
  return copies;
}

function withCopies<R extends Assignment | Volume>(record: R, copies: readonly (readonly [string, string])[]): R {
  const { copies: _copies, ...rest } = record;
  return { ...rest, ...(copies.length > 0 && { copies: Object.fromEntries(copies) }) } as R;
}

/**
 * Returns a new assignment with the databases of its slot, and with the copies that its app needs, including those that
 * other services have written.
 */
export function expectingCopies(tables: Tables, placed: Assignment): Assignment {
  const assignment = expectingDatabases(tables, placed);
  const { node_id: node, run } = assignment;
  if (!run?.volumes?.length && run?.image_volumes === undefined) return assignment;
  return withCopies(
    assignment,
    [...copiesOn(tables, node)].filter(([source]) => usesCopy(assignment, source)),
  );
}

/** Returns the volumes of an order, each with the copy that the node must have. */
export function expectedOn(tables: Tables, node: string, volumes: readonly OrderVolume[]): OrderVolume[] {
  const normalized = (source: string): string => (source.startsWith('/') ? normalizePath(source) : source);
  const copies = new Map([...copiesOn(tables, node)].map(([source, id]) => [normalized(source), id]));
  return volumes.map((volume) => {
    const copy = copies.get(normalized(volume.source));
    return copy === undefined ? volume : { ...volume, copy };
  });
}

/** Returns the record after these volumes got new copies. The next app that starts on them reports their identities. */
export function withNewCopies(record: Volume, sources: readonly string[]): Volume {
  const added = sources.filter((source) => !isMachineFile(source)).map((source) => [source, anyCopy] as const);
  return withCopies(
    record,
    [...copiesOf(record), ...added].filter(([source]) => record.sources.includes(source)),
  );
}

/** Returns the record that no longer expects these volumes on its node, nor their databases. */
export function withoutCopies(record: Volume, sources: readonly string[]): Volume {
  const databases = (record.databases ?? []).filter(({ volume = '' }) => !sources.includes(volume));
  return withCopies(
    withDatabases(record, databases),
    [...copiesOf(record)].filter(([source]) => !sources.includes(source)),
  );
}

/** Returns the record after a user has abandoned these copies. If one had a database, the app may create another. */
export function startingWithout(record: Volume, sources: readonly string[]): Volume {
  const next = withoutCopies(record, sources);
  return next.databases?.length === record.databases?.length ? next : acceptingNextDatabase(next);
}

/**
 * Returns the assignment with the reported identities that it lacks, so that they hold for each restart, even without
 * the store.
 */
export function withSeenCopies(assignment: Assignment, instance: ServiceInstance): Assignment {
  const known = copiesOf(assignment);
  const seen = [...copiesOf(instance)].filter(
    ([source, id]) => refines(id, known.get(source)) && usesCopy(assignment, source),
  );
  // A node could otherwise add names with each report.
  return withCopies(assignment, [...new Map([...known, ...seen])].slice(0, Math.max(known.size, maxSeen)));
}

const maxSeen = 64;

/**
 * Returns a slot's volume record with the identities of copies that its instance reports and that it lacks. An identity
 * that another record on the node already has for the same volume wins over a different one.
 */
export function withReportedCopies(
  tables: Tables,
  record: Volume,
  assignment: Assignment,
  instance: ServiceInstance,
): Volume {
  const slotCopies = copiesOf(record);
  const assignedCopies = copiesOf(assignment);
  const newlyIdentified = [...copiesOf(instance)].filter(
    ([source, id]) => record.sources.includes(source) && refines(id, slotCopies.get(source)),
  );
  if (newlyIdentified.length === 0) return record;
  const copiesOnNode = copiesOn(tables, record.node_id);
  const { sources: storedSources = [] } = tables.volumes.get(record.service)?.get(record.slot)?.record ?? {};
  for (const [source, id] of newlyIdentified) {
    const recorded = copiesOnNode.get(source);
    // Otherwise an operator has abandoned the copy on which this instance started.
    const isCurrent =
      !storedSources.includes(source) ||
      assignedCopies.get(source) === undefined ||
      assignedCopies.get(source) === recorded;
    if (isIdentified(recorded)) slotCopies.set(source, refines(id, recorded) ? id : recorded);
    else if (isCurrent) slotCopies.set(source, id);
  }
  return withCopies(record, [...slotCopies]);
}

/** Returns the volumes for which an instance waits, because its node lacks their copies. */
export function missingCopies({ reason_code: code, reason_details: details }: ServiceInstance): readonly string[] {
  const reason = code === 'copy_missing' ? readReason(code, details) : undefined;
  return reason?.code === 'copy_missing' ? (reason.details.volumes ?? []) : [];
}

/**
 * Returns whether only the assignment has the identity of a copy: the app reads data of the machine to which no service
 * writes.
 */
export function isOnlyRead({ volumes }: Tables, { node_id: node, run }: Assignment, source: string): boolean {
  const mounts = (run?.volumes ?? []).filter((volume) => volume.source === source);
  const isOfMachine = mounts.some(
    ({ external }) => external === true || (source.startsWith('/') && !isSystemPath(source)),
  );
  const records = [...volumes.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  return (
    isOfMachine &&
    mounts.every((mount) => mount.read_only) &&
    !records.some((record) => record.node_id === node && record.sources.includes(source))
  );
}

/** Returns whether an instance waits for a copy that the records no longer expect. */
export function awaitsAbandonedCopy(
  tables: Tables,
  instance: ServiceInstance,
  assignment: Assignment | undefined,
): boolean {
  return missingCopies(instance).some((source) => {
    const awaited = copiesOf(assignment).get(source);
    if (assignment && isOnlyRead(tables, assignment, source)) return awaited === uncheckedCopy;
    return awaited !== undefined && awaited !== copiesOn(tables, instance.node_id).get(source);
  });
}

/** Returns whether a record still binds its slot after its node was deleted: an app has run on its data. */
export function outlivesNode({ services }: Pick<ClusterTables, 'services'>, record: Volume | undefined): boolean {
  return record?.copies !== undefined && services.get(record.service)?.record.mode !== 'global';
}
