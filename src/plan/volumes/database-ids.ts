// Records which databases a slot has used, and passes them to its assignments (ADR 51). Pure.
// Guarantees: a report changes only the databases of its own slot. The last one in use is the last of the list.
import type { Assignment, KnownDatabase, ServiceInstance, Volume } from '#model/core/generated.ts';
import type { Entry } from '#model/store/entry.ts';

/** The planner of a node uses this module too, and must not depend on the tables of the cluster. */
interface Tables {
  volumes: ReadonlyMap<string, ReadonlyMap<string, Entry<Volume>>>;
}

/** In place of an identity: the slot accepts the next database that its app uses. With `volume`, only one in that. */
export const anyDatabase = 'any';

/** The limit of the schema. */
export const maxDatabases = 16;

/** Checks whether a slot accepts a new database, wherever that is. */
export function acceptsNextDatabase({ databases = [] }: Pick<Volume, 'databases'>): boolean {
  return databases.some(({ id, volume }) => id === anyDatabase && volume === undefined);
}

/** Returns the database that the revision of an assignment has used, or else the last one of its slot. */
export function databaseOfRevision({ databases = [], revision }: Assignment): KnownDatabase | undefined {
  const known = databases.filter(({ id }) => id !== anyDatabase);
  return known.findLast((database) => database.revision === revision) ?? known.at(-1);
}

/** Checks whether a slot also starts if its trial shows no database. */
export function startsUnchecked({ databases = [] }: Pick<Volume, 'databases'>): boolean {
  return databases.some((database) => database.start_unchecked);
}

/** Returns the record of a slot that also starts if its trial shows no database. */
export function startingUnchecked(record: Volume): Volume {
  const databases = (record.databases ?? []).map((database) => ({ ...database, start_unchecked: true }));
  return withDatabases(record, databases);
}

export function withDatabases<R extends Assignment | Volume>(record: R, databases: readonly KnownDatabase[]): R {
  const { databases: _databases, ...rest } = record;
  return { ...rest, ...(databases.length > 0 && { databases }) } as R;
}

function accepting(record: Volume, next: readonly KnownDatabase[]): Volume {
  const known = (record.databases ?? []).filter(({ id }) => id !== anyDatabase);
  return withDatabases(record, [...known, ...next].slice(-maxDatabases));
}

/** Returns the record of a slot that may start on a new database. It can still return to its previous ones. */
export function acceptingNextDatabase(record: Volume): Volume {
  return accepting(record, [{ id: anyDatabase }]);
}

/** Returns the record after a restore has filled these volumes. The load of a dump creates a new database there. */
export function acceptingRestoredDatabases(record: Volume, volumes: readonly string[]): Volume {
  const next = volumes.map((volume) => ({ id: anyDatabase, volume }));
  return record.databases ? accepting(record, next) : record;
}

function recordOf({ volumes }: Tables, { job, service, slot }: Assignment): Volume | undefined {
  return job || slot === undefined ? undefined : volumes.get(service)?.get(String(slot))?.record;
}

/** Returns a new assignment with the databases of its slot, even if it no longer mounts their volumes. */
export function expectingDatabases(tables: Tables, assignment: Assignment): Assignment {
  const { databases } = recordOf(tables, assignment) ?? {};
  return databases ? withDatabases(assignment, databases) : assignment;
}

/**
 * Returns a slot's record or assignment with the databases that the instance of `assignment` reports. They go to the
 * end of the list, and use up the user's permission for a new database (`anyDatabase`).
 */
export function withReportedDatabases<R extends Assignment | Volume>(
  record: R,
  assignment: Assignment,
  { databases: reported }: ServiceInstance,
): R {
  if (!reported || assignment.desired !== 'running') return record;
  // Only if its assignment has that permission: an instance from before the user's decision must not use it up.
  const isUsedUp = (database: KnownDatabase): boolean =>
    database.id === anyDatabase &&
    (assignment.databases ?? []).some(({ id, volume }) => id === anyDatabase && volume === database.volume);
  const keptStartUnchecked = startsUnchecked(record) && { start_unchecked: true };
  const seen = reported
    .filter(({ id }) => id !== anyDatabase)
    .map(({ start_unchecked: _onlyByUsers, ...database }) => {
      // A server is reported before it listens.
      const hadSocket = record.databases?.some(({ id, socket }) => id === database.id && socket);
      return { ...database, ...(hadSocket && { socket: true }), ...keptStartUnchecked };
    });
  const others = (record.databases ?? []).filter(
    (database) => !isUsedUp(database) && !seen.some(({ id }) => id === database.id),
  );
  return withDatabases(record, [...others, ...seen].slice(-maxDatabases));
}

/** Checks whether an agent holds an instance, because it opens a new database or might do so. */
export function isHeldForDatabase(instance: Pick<ServiceInstance, 'reason_code'> | undefined): boolean {
  return instance?.reason_code === 'database_new' || instance?.reason_code === 'database_unchecked';
}

/** Checks whether an instance is still held, although a user has decided since, or its slot expects no database. */
export function awaitsMadeDecision(
  tables: Tables,
  instance: ServiceInstance,
  assignment: Assignment | undefined,
): boolean {
  if (!isHeldForDatabase(instance) || !assignment?.databases || acceptsNextDatabase(assignment)) return false;
  const record = recordOf(tables, assignment);
  if (!record) return false;
  const isAllowed =
    instance.reason_code === 'database_unchecked' && startsUnchecked(record) && !startsUnchecked(assignment);
  return isAllowed || !record.databases || acceptsNextDatabase(record);
}
