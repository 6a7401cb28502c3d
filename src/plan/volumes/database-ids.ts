// Records which databases a slot has used, and passes them to its assignments (ADR 51). Pure.
// Guarantees: a report changes only the databases of its own slot. The last one in use is the last of the list.
import type { Assignment, KnownDatabase, ServiceInstance, Volume } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { Entry } from '#model/store/entry.ts';

/** The planner of a node uses this module too, and must not depend on the tables of the cluster. */
interface Tables {
  volumes: ReadonlyMap<string, ReadonlyMap<string, Entry<Volume>>>;
}

/** In place of an identity: the slot accepts the next database that its app uses. With `volume`, only one in that. */
export const anyDatabase = 'any';

/** The limit of the schema. */
export const mostDatabases = 16;

/** Checks whether a slot accepts a new database, wherever that is. */
export function acceptsNextDatabase({ databases = [] }: Pick<Volume, 'databases'>): boolean {
  return databases.some(({ id, volume }) => id === anyDatabase && volume === undefined);
}

export function withDatabases<R extends Assignment | Volume>(record: R, databases: readonly KnownDatabase[]): R {
  const { databases: _databases, ...rest } = record;
  return { ...rest, ...(databases.length > 0 && { databases }) } as R;
}

function accepting(record: Volume, next: readonly KnownDatabase[]): Volume {
  const known = (record.databases ?? []).filter(({ id }) => id !== anyDatabase);
  return withDatabases(record, [...known, ...next].slice(-mostDatabases));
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

/** Returns a slot's record or assignment with the databases that the instance of `assignment` reports. */
export function withReportedDatabases<R extends Assignment | Volume>(
  record: R,
  assignment: Assignment,
  { databases: reported }: ServiceInstance,
): R {
  if (!reported || assignment.desired !== 'running') return record;
  // An instance from before a decision must not use it up.
  const isUsedUp = (database: KnownDatabase): boolean =>
    database.id === anyDatabase && (assignment.databases ?? []).some((assigned) => sameJson(assigned, database));
  const seen = reported.filter(({ id }) => id !== anyDatabase);
  const others = (record.databases ?? []).filter(
    (database) => !isUsedUp(database) && !seen.some(({ id }) => id === database.id),
  );
  return withDatabases(record, [...others, ...seen].slice(-mostDatabases));
}

/** Checks whether an agent holds an instance because of a new database. */
export function hasNewDatabase(instance: Pick<ServiceInstance, 'reason_code'> | undefined): boolean {
  return instance?.reason_code === 'database_new';
}

/** Checks whether an instance is still held, although its slot has accepted a new database since, or expects none. */
export function awaitsMadeDecision(
  tables: Tables,
  instance: ServiceInstance,
  assignment: Assignment | undefined,
): boolean {
  if (!hasNewDatabase(instance) || !assignment?.databases || acceptsNextDatabase(assignment)) return false;
  const record = recordOf(tables, assignment);
  return record !== undefined && (!record.databases || acceptsNextDatabase(record));
}
