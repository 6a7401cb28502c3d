// Decides whether an app uses a database of its slot, from what its agent sees on the disk (ADR 51). Pure.
// Guarantees: an app whose slot has a database is closed to calls from before each start until it is seen with that
// database, or listens without any. No app is stopped while its entrypoint still creates or converts a database.
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, KnownDatabase } from '#model/core/generated.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { dataVolumes, replicatedVolumeOf, runOfSlot, volumeOfSlot } from '#model/volumes/mounts.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { isLeaving, type LocalInstance } from '#plan/core/node/local-instance.ts';
import type { FoundDatabase } from '#plan/core/node/snapshot.ts';
import { copiesOf, databaseSuffix } from './copy-ids.ts';
import { holdsDatabase, runsDatabaseWithIdentity } from './database-detection.ts';
import { acceptsNextDatabase, anyDatabase, databaseOfRevision, maxDatabases } from './database-ids.ts';

type Work = Pick<LocalInstance, 'assignment' | 'memory' | 'unit'>;

/** Checks whether the agent observes the databases of an app. */
export function mayUseDatabase({ databases, job, run }: Assignment): boolean {
  if (job || !run || abilitiesOf(run).isModule) return false;
  return databases !== undefined || dataVolumes(run).length > 0 || run.image_volumes !== undefined;
}

/** A directory in a volume. `source`: the name or path of the volume. `path`: from its top. */
export interface VolumePlace {
  source: string;
  path: string;
}

/** Returns where a path of the app is; undefined if it is in the container's own files. */
function placeOf({ assignment: { run, slot }, unit }: Work, path: string): VolumePlace | undefined {
  const imageVolumes = (unit.known && unit.value?.imageVolumes) || [];
  for (let parent = path; parent !== ''; parent = parent.slice(0, Math.max(0, parent.lastIndexOf('/')))) {
    const mount = dataVolumes(runOfSlot(run, slot)).find(({ target }) => normalizePath(target) === parent);
    const source = mount?.source ?? volumeOfSlot(volumeAt(run?.image_volumes ?? '', parent), slot);
    if (mount || imageVolumes.includes(source)) return { source, path: path.slice(parent.length) };
  }
  return undefined;
}

const volumeWith = (work: Work, path: string): string | undefined => placeOf(work, path)?.source;

/**
 * Returns where a stopped app should have its database: at the path that its revision has used, or without a record
 * anywhere in its volumes. `seenAt`: the path for the app. Returns undefined if the recorded path is incomplete.
 */
export function databasePlacesOf(work: Work): (VolumePlace & { seenAt: string })[] | undefined {
  const { databases, run } = work.assignment;
  const recorded = databaseOfRevision(work.assignment)?.path;
  if (databases && (!recorded?.startsWith('/') || recorded.includes('?'))) return undefined;

  const paths = recorded === undefined ? dataVolumes(run).map(({ target }) => normalizePath(target)) : [recorded];
  return paths.flatMap((seenAt) => {
    const place = placeOf(work, seenAt);
    return place ? { ...place, seenAt } : [];
  });
}

/** Checks whether a server has a Unix socket that other containers or the machine may see. */
function hasSharedSocket({ assignment }: Work, { socketDirectories = [] }: FoundDatabase): boolean {
  const mounts = (assignment.run?.volumes ?? []).filter(({ read_only: isReadOnly }) => !isReadOnly);
  const targets = mounts.map(({ target }) => withoutVarRun(normalizePath(target)));
  return socketDirectories.some(
    (directory) => directory === 'unknown' || targets.some((target) => isWithin(withoutVarRun(directory), target)),
  );
}

/** Replaces a leading `/var/run` by `/run`, to which it is a symlink in most images. */
export const withoutVarRun = (path: string): string => path.replace(/^\/var\/run(?=\/|$)/, '/run');

/** Shortens a path, and replaces its unusual characters: an app chooses it, and users read it beside commands. */
const shownPath = (path: string): string => path.replaceAll(/[^\w./-]/g, '?').slice(-200);

/** Returns those of the databases that last: on a disk, and in a volume. */
function inVolumes(work: Work, databases: readonly FoundDatabase[]): KnownDatabase[] {
  return databases.slice(0, maxDatabases).flatMap((database) => {
    const { id, isInMemory, isStandby, path, version } = database;
    const volume = volumeWith(work, path);
    if (volume === undefined || isInMemory) return [];
    const socket = hasSharedSocket(work, database);
    return {
      id,
      volume,
      path: shownPath(path),
      ...(version !== undefined && { version }),
      ...(isStandby && { standby: true }),
      ...(socket && { socket }),
    };
  });
}

/** Returns the recorded databases of the slot, with the decisions that hold for this run. */
function recordedFor({ assignment, memory }: Work): KnownDatabase[] {
  return [...(assignment.databases ?? []), ...(memory.databases?.decisions ?? [])];
}

/** Checks whether any database will do: after a decision, and for members, which clone each other. */
function acceptsAny(work: Work): boolean {
  return acceptsNextDatabase({ databases: recordedFor(work) }) || replicatedVolumeOf(work.assignment.run) !== undefined;
}

/** Returns the databases of the slot. Without a record of them, these are the older ones in its volumes. */
function expectedBy(work: Work): readonly KnownDatabase[] {
  if (acceptsAny(work)) return [];
  const recorded = recordedFor(work);
  return recorded.length > 0 ? recorded : inVolumes(work, work.memory.databases?.older ?? []);
}

const kindOf = ({ id }: Pick<KnownDatabase, 'id'>): string => id.replace(/\..*/, '');

/** Returns a database that the app uses in place of one of its slot. An app may add others beside those. */
function newDatabaseOf(work: Work): FoundDatabase | undefined {
  const expected = expectedBy(work);
  const { inUse = [] } = work.memory.databases ?? {};
  if (expected.length === 0) return undefined;

  const isExpected = ({ id, path }: FoundDatabase): boolean =>
    expected.some((own) => (own.id === anyDatabase ? own.volume === volumeWith(work, path) : own.id === id));
  const accepted = inUse.filter((database) => database.isStandby || isExpected(database));
  const isMissing = (kind: string): boolean =>
    expected.some((database) => kindOf(database) === kind) && !accepted.some((database) => kindOf(database) === kind);
  const isReplacement = (database: FoundDatabase): boolean =>
    accepted.length === 0 ||
    isMissing(kindOf(database)) ||
    expected.some(({ path }) => path === shownPath(database.path));
  return inUse.find((database) => !accepted.includes(database) && isReplacement(database));
}

/**
 * Returns the reason `database_new` if an app has opened a new database in place of that of its slot: it gets no calls
 * until a user decides. Undefined otherwise, and while its start may still change that.
 */
export function whyHeld(work: Work): Reason | undefined {
  const newDatabase = newDatabaseOf(work);
  if (!newDatabase) return undefined;

  const { isLate, isServing } = work.memory.databases ?? {};
  const earlier = expectedBy(work).filter(({ id }) => id !== anyDatabase);
  const sameKind = earlier.findLast((database) => kindOf(database) === kindOf(newDatabase));
  // An app that adds another kind of database may start that one first.
  if (!isLate && !(isServing && sameKind)) return undefined;

  const previous = sameKind ?? earlier.at(-1);
  const { service, slot = 0 } = work.assignment;
  return reasonOf('database_new', {
    slot: `${service}/${slot}`,
    path: shownPath(newDatabase.path),
    new_volume: volumeWith(work, newDatabase.path),
    previous_path: previous?.path,
    volume: previous?.volume,
  });
}

/** Returns why a stopped app does not start, although no new database was seen. */
export function whyUnchecked({ assignment: { service, slot = 0 }, memory }: Work): Reason | undefined {
  const { missing, output, problem } = memory.databases?.unchecked ?? {};
  if (problem === undefined) return undefined;
  return reasonOf('database_unchecked', { slot: `${service}/${slot}`, problem, output, missing });
}

/** Returns why the agent stops a running app. Otherwise it would work on its new database, and call others. */
export function whyStoppedForDatabase(work: Work): Reason | undefined {
  return work.memory.databases?.isServing ? whyHeld(work) : undefined;
}

/** Checks whether the slot has a database, even if no agent has reported its identity yet. */
function hasDatabase(work: Work): boolean {
  const { assignment } = work;
  const { run } = assignment;
  if (expectedBy(work).length > 0) return true;
  if (!run || acceptsAny(work)) return false;
  const hasFiles = [...copiesOf(assignment).values()].some((id) => id.endsWith(databaseSuffix));
  return hasFiles && holdsDatabase({ run });
}

/**
 * Checks whether an app must get no calls now. That holds if it uses a new database, and while it has yet to open the
 * database of its slot or to listen.
 */
export function isClosed(work: LocalInstance): boolean {
  const { memory, unit } = work;
  if (!memory.databases || (isLeaving(work) && unit.known && unit.value?.state !== 'running')) return false;
  if (newDatabaseOf(work)) return true;
  return memory.databases.inUse.length === 0 && !memory.databases.listens && hasDatabase(work);
}

/** Checks whether a container has a network namespace of its own with addresses that the node's firewall can't close. */
export function hasFurtherAddresses({ run }: Assignment): boolean {
  return (run?.external_networks ?? []).length > 0 || run?.ipv6 === true;
}

/** Checks whether an app has opened a new database in place of one of the same kind. */
export function replacesDatabase(work: Work): boolean {
  const found = newDatabaseOf(work);
  const replaced = found && expectedBy(work).findLast((database) => kindOf(database) === kindOf(found));
  if (!replaced) return false;
  // The entrypoint of a standby may create a database, and then replace it with a clone of the primary.
  return !replaced.standby || work.memory.databases?.isServing === true;
}

/** Checks whether the agent tries a container before each start. A database server needs no record for that. */
export function hasTrials(work: Work): boolean {
  const { databases, run } = work.assignment;
  if (!work.memory.databases || !run || !abilitiesOf(run).isContainer || acceptsAny(work)) return false;
  return databases !== undefined || runsDatabaseWithIdentity(run);
}

/** Returns the databases to record for the slot; undefined if the agent knows none yet. */
export function databasesToReport(work: Work): KnownDatabase[] | undefined {
  const { inUse = [], isServing, older = [], tried } = work.memory.databases ?? {};
  if (!isServing && tried === undefined) return undefined;

  const { revision } = work.assignment;
  const found =
    isServing && !newDatabaseOf(work)
      ? inVolumes(work, inUse).map((database) => ({ ...database, ...(revision !== undefined && { revision }) }))
      : inVolumes(work, older);
  return found.length > 0 ? found : undefined;
}
