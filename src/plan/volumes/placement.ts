// Volumes: a slot whose instance has writable local volumes returns to the node with the data, or waits for that node.
// A slot without data starts where the services are with which it shares a volume (shared.ts).
// Guarantees: the transaction that creates the first instance with data also writes the volume record; for volumes of
// an image, the one that copies the report of their data. The record outlives instances and services. If the operator
// releases the slot, or deletes the node before an app has run there, the slot starts on another node without the data.
import { commandLine } from '#model/core/advice.ts';
import { dataVolumes, runOfSlot, shareableVolumes } from '#model/volumes/mounts.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Service, Assignment, ServiceInstance, Volume } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { isImageVolume, maxSources } from '#model/volumes/slot-volumes.ts';
import { timestamp } from '#model/core/time.ts';
import { sameJson } from '#model/core/json.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import {
  agentAbsentGuard,
  planAction,
  type CoreContext,
  remove,
  replace,
  writtenKeys,
} from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { recordedDisks } from './pools.ts';
import type { Previous, SharedHome, Subject } from './shared.ts';
import { whyDataMayExist } from './unrecorded.ts';
import { outlivesNode, withReportedCopies, withSeenCopies } from './copies.ts';
import { withReportedDatabases } from './database-ids.ts';
import type { SharedVolumes } from './shared.ts';

/** What the decisions about volumes need of a plan. */
export interface VolumeContext extends CoreContext {
  sharedVolumes(): SharedVolumes;
  /** Returns the other services that `run.join` connects with this one. */
  joinedWith(service: string): readonly Service[];
}

/** Checks whether an instance may write data that stays on its node. */
export function mayWrite(run: Subject['run']): boolean {
  return dataVolumes(run).length > 0 || run?.image_volumes !== undefined;
}

/** Checks whether an instance is known to have volumes to which it can write. */
export function hasWritableVolumes(
  { has_image_volumes: hasImageVolumes }: ServiceInstance,
  run: Subject['run'],
): boolean {
  return (hasImageVolumes === true && run?.image_volumes !== undefined) || dataVolumes(run).length > 0;
}

/** Checks whether data binds an instance to its node. A broken record counts as data. */
export function isTied({ clusterId, invalid, volumes }: ClusterTables, assignment: Assignment | undefined): boolean {
  if (!assignment || assignment.job) return false;
  const { node_id: node, run, service, slot } = assignment;
  if (!mayWrite(run)) return slot !== undefined && readsOwnData(volumes, { service, slot, run }, { node, run });
  if (slot === undefined || invalid.has(keyOf(clusterId, 'volume', service, String(slot)))) return true;
  return volumes.get(service)?.get(String(slot))?.record.node_id === node;
}

/**
 * Checks whether a read-only instance mounts data that an earlier revision of its slot wrote. `previous` may use the
 * volume elsewhere.
 */
function readsOwnData(
  volumes: ClusterTables['volumes'],
  { run, service, slot }: Subject,
  previous: Previous | undefined,
): boolean {
  const record = volumes.get(service)?.get(String(slot))?.record;
  if (!record) return false;
  const usedElsewhere = previous && previous.node !== record.node_id ? shareableVolumes(previous.run) : [];
  return shareableVolumes(run).some((source) => record.sources.includes(source) && !usedElsewhere.includes(source));
}

/**
 * Returns the volumes whose data binds an instance to its node, as `service/slot`, its own first: also those that other
 * services share with it, and those of the instances there that it joins, or that join it.
 */
export function tiesOf(context: VolumeContext, assignment: Assignment | undefined): string[] {
  if (!assignment) return [];
  const joined = context
    .joinedWith(assignment.service)
    .flatMap(({ name }) =>
      [...(context.snapshot.tables.assignments.get(name)?.values() ?? [])].map(({ record }) => record),
    )
    .filter(({ node_id: node }) => node === assignment.node_id);
  return [
    ...new Set([
      ...ownTiesOf(context, assignment),
      ...joined.flatMap((assignment) => ownTiesOf(context, assignment)).sort(),
    ]),
  ];
}

/** Returns the slots whose data ties an assignment to its node: its own, and those of the volumes that it shares. */
function ownTiesOf(context: VolumeContext, assignment: Assignment): string[] {
  if (assignment.job || assignment.slot === undefined) return [];
  const { node_id: node, run, service, slot } = assignment;
  if (!run?.volumes?.length && !mayWrite(run)) return [];
  const { tables } = context.snapshot;
  const isTiedByOwnData = isTied(tables, assignment);
  // The data of the slot is elsewhere.
  if (!isTiedByOwnData && dataVolumes(run).length > 0 && tables.volumes.get(service)?.has(String(slot))) return [];
  return [
    ...(isTiedByOwnData ? [`${service}/${slot}`] : []),
    ...context.sharedVolumes().dataAt({ service, slot, run }, node),
  ];
}

/**
 * Returns where the next instance of a slot must run because of its volumes. `previous`: as for `SharedVolumes.homeOf`.
 */
export function dataHomeOf(context: VolumeContext, subject: Subject, previous?: Previous): SharedHome | undefined {
  const { run, service, slot } = subject;
  if (mayWrite(run) || readsOwnData(context.snapshot.tables.volumes, subject, previous)) {
    const node = homeOf(context, service, slot);
    if (node !== undefined)
      return dataConflictAt(context, subject, node, previous) ?? { node, volume: `${service}/${slot}` };
    const key = context.key('volume', service, String(slot));
    if (context.snapshot.tables.invalid.has(key)) return { unreadable: key };
  }
  const shared = sharedHomeOf(context, subject, previous);
  // Without a volume record, an instance that has the same volumes shows that the slot runs without data.
  const isUnchanged = previous && dataVolumes(run).length === 0 && sameJson(volumesOf(previous.run), volumesOf(run));
  const isShared = shared !== undefined && !('isOptional' in shared);
  const unrecorded = isUnchanged ? undefined : whyDataMayExist(context.snapshot.tables, subject, isShared);
  return unrecorded ? { unrecorded } : shared;
}

function volumesOf(run: Subject['run']): string[] {
  return [run?.image_volumes ?? '', ...shareableVolumes(run)];
}

/** Returns the conflict if a new volume of an instance has its data on another node than the other volumes. */
function dataConflictAt(
  context: VolumeContext,
  subject: Subject,
  node: string,
  previous: Previous | undefined,
): SharedHome | undefined {
  const { service, slot } = subject;
  const { sources = [] } = context.snapshot.tables.volumes.get(service)?.get(String(slot))?.record ?? {};
  // An instance without data of its own may have run on another node.
  const written = dataVolumes(previous?.node === node ? previous.run : undefined).map(({ source }) => source);
  return context.sharedVolumes().missingAt(subject, node, [...sources, ...written]);
}

/** Returns where an instance without data of its own must run because it shares volumes. */
export function sharedHomeOf(context: VolumeContext, subject: Subject, previous?: Previous): SharedHome | undefined {
  return subject.run?.volumes?.length ? context.sharedVolumes().homeOf(subject, previous) : undefined;
}

/** Returns why no node can be chosen for the data; undefined if one can. */
export function whyNoNodeForData(home: SharedHome | { node: string } | undefined): Explained | undefined {
  if (home && 'apart' in home) return explain('data_apart', { volumes: home.apart });
  if (home && 'unrecorded' in home) return home.unrecorded;
  if (!home || !('unreadable' in home)) return undefined;
  const problem = `is invalid, so the node with the data is unknown (to start without the data: ${commandLine('releaseVolumes', { slots: ['SERVICE/SLOT'] })})`;
  return explain('invalid_record', { key: home.unreadable, problem });
}

/**
 * Returns the node with the data of a slot; undefined if there is none, or if the node was deleted before an app ran
 * there.
 */
function homeOf(context: VolumeContext, service: string, slot: number): string | undefined {
  const { tables } = context.snapshot;
  const record = tables.volumes.get(service)?.get(String(slot))?.record;
  const node = record?.node_id ?? unrecordedHome(tables, service, slot);
  return node === undefined || (isDeleted(context, node) && !outlivesNode(tables, record)) ? undefined : node;
}

/** Returns the node of an instance with data whose record is missing or broken. */
function unrecordedHome(tables: ClusterTables, service: string, slot: number): string | undefined {
  const assignments = [...(tables.assignments.get(service)?.values() ?? [])].map(({ record }) => record);
  const tied = assignments.filter((record) => record.slot === slot && isTied(tables, record));
  return tied.sort((a, b) => (a.instance_id < b.instance_id ? -1 : 1))[0]?.node_id;
}

/** Returns the slots that have data on a node, as `service/slot`. */
export function dataOn({ volumes }: Pick<ClusterTables, 'volumes'>, nodeId: string): string[] {
  const found = [...volumes.values()].flatMap((row) =>
    [...row.values()].filter(({ record }) => record.node_id === nodeId),
  );
  return found.map(({ record }) => `${record.service}/${record.slot}`).sort();
}

/** Checks whether a node was deleted and its agent has stopped. */
function isDeleted({ nodes }: VolumeContext, id: string): boolean {
  const { entry, health } = nodes.get(id);
  return !entry && health === 'failed';
}

/**
 * Returns the write that records which node has the data of a new assignment. It belongs in the assignment's
 * transaction. It is empty without data, if the volume record is invalid, or if that is up to date.
 */
export function volumeWrites(context: VolumeContext, assignment: Assignment): RecordWrite[] {
  const { node_id: node, run, service, slot } = assignment;
  if (slot === undefined || dataVolumes(run).length === 0) return [];
  const { nowMs, tables } = context.snapshot;
  const key = context.key('volume', service, String(slot));
  if (tables.invalid.has(key)) return [];
  const storedEntry = tables.volumes.get(service)?.get(String(slot));
  const recordOnNode = storedEntry?.record.node_id === node ? storedEntry.record : undefined;
  // The volumes of previous revisions still exist.
  const written = dataVolumes(runOfSlot(run, slot)).map(({ source }) => source);
  const sources = [...new Set([...(recordOnNode?.sources ?? []), ...written])].slice(-maxSources);
  const mountedOrigins = dataVolumes(run).flatMap(({ origin, source }) =>
    origin === undefined ? [] : [[origin, source] as const],
  );
  const origins = Object.entries({ ...recordOnNode?.origins, ...Object.fromEntries(mountedOrigins) }).filter(
    ([, source]) => sources.includes(source),
  );
  const disks = recordedDisks(recordOnNode, assignment, sources);
  const hasOrigins = mountedOrigins.every(([origin, source]) => recordOnNode?.origins?.[origin] === source);
  if (recordOnNode && sameJson([recordOnNode.sources, recordOnNode.disks ?? {}], [sources, disks ?? {}]) && hasOrigins)
    return [];
  const { disks: _disks, ...kept } = recordOnNode ?? {};
  const record: Volume = {
    ...kept,
    ...(disks && { disks }),
    service,
    slot: String(slot),
    node_id: node,
    sources,
    ...(origins.length > 0 && { origins: Object.fromEntries(origins) }),
    created_at: recordOnNode?.created_at ?? timestamp(nowMs),
  };
  return [storedEntry ? replace(storedEntry, record) : { key, record, expect: 0 }];
}

/** An instance before and after its report. */
interface Reported {
  assignment: Entry<Assignment>;
  before: Entry<ServiceInstance>;
  after: ServiceInstance;
}

/**
 * Returns the writes that record the data and the copies which an instance reports. They belong in the transaction that
 * copies the report.
 */
export function reportedDataWrites(tables: ClusterTables, reported: Reported, nowMs: number): RecordWrite[] {
  const { after, assignment } = reported;
  const { job, node_id: node, service, slot } = assignment.record;
  if (job || slot === undefined || (!after.copies && !after.written_volumes && !after.databases)) return [];
  const key = keyOf(tables.clusterId, 'volume', service, String(slot));
  const storedEntry = tables.volumes.get(service)?.get(String(slot));
  const withVolumesOfImage = tables.invalid.has(key)
    ? undefined
    : withImageVolumes(tables, reported, storedEntry?.record, nowMs);
  const withIdentities =
    withVolumesOfImage?.node_id === node
      ? withReportedCopies(tables, withVolumesOfImage, assignment.record, after)
      : undefined;
  const record = withIdentities && withReportedDatabases(withIdentities, assignment.record, after);
  const assignmentWithCopies = withSeenCopies(assignment.record, after);
  const nextAssignment = record
    ? withReportedDatabases(assignmentWithCopies, assignment.record, after)
    : assignmentWithCopies;
  return [
    ...(record && !sameJson(record, storedEntry?.record)
      ? [{ key, record, expect: storedEntry?.modRevision ?? 0 }]
      : []),
    ...(sameJson(nextAssignment, assignment.record) ? [] : [replace(assignment, nextAssignment)]),
  ];
}

/**
 * Returns the record of a slot with the volumes of its image that have data. Only the first such report of a slot's
 * newest instance binds the slot: a node neither undoes a release, nor takes a slot back.
 */
function withImageVolumes(
  tables: ClusterTables,
  { after, assignment, before }: Reported,
  found: Volume | undefined,
  nowMs: number,
): Volume | undefined {
  const { node_id: node, service, slot } = assignment.record;
  const written = (after.written_volumes ?? []).filter((name) => isImageVolume(name, assignment.record));
  if (found) return { ...found, sources: [...new Set([...found.sources, ...written])].slice(0, maxSources) };
  if (written.length === 0 || before.record.written_volumes) return undefined;
  const others = [...(tables.instances.get(service)?.values() ?? [])].filter(
    ({ record }) => record.slot === slot && record.node_id !== node,
  );
  if (others.some((instance) => instance.createRevision > before.createRevision)) return undefined;
  return { service, slot: String(slot), node_id: node, sources: written, created_at: timestamp(nowMs) };
}

/** Deletes the volume records of deleted nodes, unless an app has run on their data. */
export function forgetVolumes(context: VolumeContext): void {
  const lost = [...context.snapshot.tables.volumes.values()]
    .flatMap((row) => [...row.values()])
    .filter(({ record }) => isDeleted(context, record.node_id) && !outlivesNode(context.snapshot.tables, record));
  if (lost.length === 0) return;
  // If the next instance is placed on another node, its own action replaces the record.
  const written = writtenKeys(context);
  for (const entry of lost.sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const node = context.nodes.get(entry.record.node_id);
    const guards = [...agentAbsentGuard(context, node), { key: context.key('node', node.id), modRevision: 0 }];
    if (!written.has(entry.key))
      planAction(context, 'volume_delete', entry.key, `node ${node.id} is deleted`, [remove(entry)], guards);
  }
}
