// Decides whether an app uses a database of its slot, from what its agent sees on the disk (ADR 51). Pure.
// Guarantees: an app whose slot has a database is closed to calls from before each start until it is seen with that
// database, or listens without any. No app is stopped while its entrypoint still creates or converts a database.
import { abilitiesOf } from '#model/core/drivers.ts';
import type { Assignment, KnownDatabase } from '#model/core/generated.ts';
import { normalizePath } from '#model/core/path.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import { dataVolumes, replicatedVolumeOf, runOfSlot, volumeOfSlot } from '#model/volumes/mounts.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { isLeaving, type LocalInstance } from '#plan/core/node/local-instance.ts';
import type { FoundDatabase } from '#plan/core/node/snapshot.ts';
import { copiesOf, databaseSuffix } from './copy-ids.ts';
import { holdsDatabase } from './database-detection.ts';
import { acceptsNextDatabase, anyDatabase, mostDatabases } from './database-ids.ts';

type Work = Pick<LocalInstance, 'assignment' | 'memory' | 'unit'>;

/** Checks whether the agent observes the databases of an app. */
export function mayUseDatabase({ databases, job, run }: Assignment): boolean {
  if (job || !run || abilitiesOf(run).isModule) return false;
  return databases !== undefined || dataVolumes(run).length > 0 || run.image_volumes !== undefined;
}

/** Returns the volume with a path of the app; undefined if the path ends with its container. */
function volumeWith({ assignment: { run, slot }, unit }: Work, path: string): string | undefined {
  const imageVolumes = (unit.known && unit.value?.imageVolumes) || [];
  for (let parent = path; parent !== ''; parent = parent.slice(0, Math.max(0, parent.lastIndexOf('/')))) {
    if (run?.tmpfs?.some((mount) => normalizePath(mount.path) === parent)) return undefined;
    const mount = dataVolumes(runOfSlot(run, slot)).find(({ target }) => normalizePath(target) === parent);
    if (mount) return mount.source;
    const ofImage = volumeOfSlot(volumeAt(run?.image_volumes ?? '', parent), slot);
    if (imageVolumes.includes(ofImage)) return ofImage;
  }
  return undefined;
}

/** An app chooses the path, and users read it beside commands. */
const shownPath = (path: string): string => path.replaceAll(/[^\w./-]/g, '?').slice(-200);

/** Returns those of the databases that are in volumes. */
function inVolumes(work: Work, databases: readonly FoundDatabase[]): KnownDatabase[] {
  return databases.slice(0, mostDatabases).flatMap(({ id, path }) => {
    const volume = volumeWith(work, path);
    return volume === undefined ? [] : { id, volume, path: shownPath(path) };
  });
}

/** Checks whether any database will do: after a decision, and for members, which clone each other. */
function acceptsAny({ assignment, memory }: Work): boolean {
  const isAccepted = memory.databases?.isAccepted === true || acceptsNextDatabase(assignment);
  return isAccepted || replicatedVolumeOf(assignment.run) !== undefined;
}

/** Returns the databases of the slot. Without a record of them, these are the older ones in its volumes. */
function expectedBy(work: Work): readonly KnownDatabase[] {
  if (acceptsAny(work)) return [];
  return work.assignment.databases ?? inVolumes(work, work.memory.databases?.older ?? []);
}

const kindOf = ({ id }: Pick<KnownDatabase, 'id'>): string => id.replace(/\..*/, '');

/** Returns a database that the app uses in place of one of its slot. An app may add others beside those. */
function newDatabaseOf(work: Work): FoundDatabase | undefined {
  const expected = expectedBy(work);
  const { inUse = [] } = work.memory.databases ?? {};
  if (expected.length === 0) return undefined;

  const isExpected = ({ id, path }: FoundDatabase): boolean =>
    expected.some((own) => (own.id === anyDatabase ? own.volume === volumeWith(work, path) : own.id === id));
  const known = inUse.filter((database) => database.isStandby || isExpected(database));
  const isMissing = (kind: string): boolean =>
    expected.some((database) => kindOf(database) === kind) && !known.some((database) => kindOf(database) === kind);
  return inUse.find((database) => known.length === 0 || isMissing(kindOf(database)));
}

/** Returns why an instance gets no calls until a user decides; undefined while its entrypoint may still be at work. */
export function whyHeld(work: Work): Reason | undefined {
  const { isLate, isServing } = work.memory.databases ?? {};
  const found = isServing || isLate ? newDatabaseOf(work) : undefined;
  const previous = found && expectedBy(work).findLast(({ id }) => id !== anyDatabase);
  if (!found) return undefined;
  const { service, slot = 0 } = work.assignment;
  return reasonOf('database_new', {
    slot: `${service}/${slot}`,
    path: shownPath(found.path),
    previous_path: previous?.path,
    volume: previous?.volume,
  });
}

/** Returns why the agent stops a running app: the firewall does not close sockets in volumes, or other networks. */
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

/** Checks whether an app must get no calls now. */
export function isClosed(work: LocalInstance): boolean {
  const { memory, unit } = work;
  if (!memory.databases || (isLeaving(work) && unit.known && unit.value?.state !== 'running')) return false;
  if (newDatabaseOf(work)) return true;
  return memory.databases.inUse.length === 0 && !memory.databases.listens && hasDatabase(work);
}

/** Returns the addresses of the containers that the firewall closes. */
export function closedAddressesOf(work: readonly LocalInstance[]): string[] {
  return work.flatMap((instance) => (isClosed(instance) ? (instance.memory.address ?? []) : [])).sort();
}

/** Returns the databases to record for the slot; undefined if the agent knows none yet. */
export function databasesToReport(work: Work): KnownDatabase[] | undefined {
  const { inUse = [], isServing, older = [] } = work.memory.databases ?? {};
  if (!isServing) return undefined;
  const found = inVolumes(work, newDatabaseOf(work) ? older : inUse);
  return found.length > 0 ? found : undefined;
}
