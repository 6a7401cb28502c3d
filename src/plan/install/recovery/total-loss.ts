// Decides how a restored cluster continues on one new machine after all previous ones are lost. Pure.
// Guarantees: no slot starts before its data is restored, and no app beside a missing bind mount. Each step can be
// repeated.
import { commandLine, commandName } from '#model/core/advice.ts';
import { nodeIdLabel, parseConstraint } from '#model/placement/constraints.ts';
import { isGlobal } from '#model/apps/defaults.ts';
import { isMachineFile, shareableVolumes } from '#model/volumes/mounts.ts';
import type { Entry } from '#model/store/entry.ts';
import type { ClusterMeta, Grant, Move, Service, ServiceStatus, Volume } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { sentenceOf, reasonOf } from '#model/explain/reasons.ts';
import { releaseVolumeCommand, restoreCommand, restoreToTimeCommand } from '#model/core/commands.ts';
import { dayMs, parseTimestamp } from '#model/core/time.ts';
import { harmlessFiles } from '#plan/grants/host-access.ts';
import { archivesOf, windowsOf } from '#plan/backups/archives.ts';
import { networkDataOf } from '#plan/backups/settings.ts';
import { dataOf } from '#plan/backups/slot-data.ts';
import { remove, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { allows } from '#plan/placement/constraints.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { sqlNameOf } from '#model/databases/requests.ts';
import { databasesOn, jobNameOf, serverOf, consumersOfDatabase } from '#plan/databases/records.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { withoutCopies } from '#plan/volumes/copies.ts';
import type { SlotId } from '#plan/volumes/shared.ts';
import type { Obstacle } from '#plan/moves/group.ts';
import { concerns, hasEnded, movesOf, slotName } from '#plan/volumes/move-record.ts';
import {
  backupOf,
  groupOfRestore,
  isUnsaved,
  isUnsavedPath,
  mayStartEmpty,
  requestRestore,
} from '#plan/moves/restore-request.ts';
import { isReplicated, lacksOnlyNodes, replicaCopiesOf } from '#plan/volumes/replicated.ts';
import { chosenAfterLoss, type Listings, stackWarnings } from './stacks.ts';

/** The machine that has restored the cluster. */
export interface Successor {
  nodeId: string;
  isIngress: boolean;
}

const slotOf = ({ service, slot }: Volume): SlotId => ({ service, slot: Number(slot) });

/**
 * Returns the writes that record the loss of these nodes in a restored cluster: they delete the nodes' instances and
 * unfinished work, update their volume records, move pinned services to the successor, and mark the nodes as failed.
 * The successor is the machine that has restored the cluster; `lost` has its node too, unless it still has its data.
 */
export function lossWrites(tables: ClusterTables, lost: ReadonlySet<string>, successor: Successor): RecordWrite[] {
  const onLost = ({ record }: { record: { node_id: string } }): boolean => lost.has(record.node_id);
  // These copies of a replicated service need no restore: its members clone slot 0, or a copy that is not lost.
  const isSpareCopy = ({ service, slot }: Volume): boolean =>
    isReplicated(tables, service) &&
    (slot !== '0' || ![...(tables.volumes.get(service)?.values() ?? [])].every(onLost));
  // An instance that a user has written stays.
  const instanceRemovals = entriesOf(tables.assignments)
    .filter(onLost)
    .flatMap((entry) => {
      const instance = tables.instances.get(entry.record.service)?.get(entry.record.instance_id);
      return entry.record.managed && !instance?.record.pinned
        ? [...(instance ? [remove(instance)] : []), remove(entry)]
        : [];
    });
  return [
    ...instanceRemovals,
    ...entriesOf(tables.orders).filter(onLost).map(remove),
    // The containers of these takeovers are lost, and an unfinished takeover would delete its stack.
    ...[...tables.takeovers.values()].filter(onLost).map(remove),
    ...movesOf(tables)
      .filter(({ record }) => lost.has(record.to))
      .map(remove),
    ...entriesOf(tables.backups)
      .filter(onLost)
      .flatMap((entry) => {
        const { running, verifying, ...rest } = entry.record;
        return running || verifying ? replace(entry, rest) : [];
      }),
    // A status from the backup must not count as an observation.
    ...[...tables.statuses.values()].map((entry) => replace(entry, { ...entry.record, observed_mod_revision: 0 })),
    ...entriesOf(tables.volumes)
      .filter(onLost)
      .flatMap(
        (entry) => (isSpareCopy(entry.record) ? remove(entry) : volumeWrite(tables, entry, successor.nodeId)) ?? [],
      ),
    ...pinWrites(tables, lost, successor.nodeId),
    ...nodeWrites(tables, lost, successor),
  ];
}

/**
 * Returns the write for a slot's volume record on a lost node. It deletes the record if the slot can start empty
 * anywhere. A slot with nothing to restore moves to the successor, to wait only for its bind mounts. Other data that
 * was on the successor's node is marked as lost. Data on any other node needs no write (undefined): the failed node
 * keeps its slot waiting.
 */
function volumeWrite(tables: ClusterTables, entry: Entry<Volume>, successorId: string): RecordWrite | undefined {
  const { node_id: dataNodeId, service, sources } = entry.record;
  const serviceRecord = tables.services.get(service)?.record;
  // A deleted service gets its backups once it is applied again.
  const unsaved =
    !serviceRecord && tables.backups.has(service)
      ? []
      : sources.filter(
          (source) => isUnsavedPath(tables, source) || mayStartEmpty(tables, serviceRecord, source, 'total'),
        );
  const hasNothingToRestore = unsaved.length === sources.length;
  const record = withoutCopies(entry.record, unsaved);
  if (
    sources.every((source) => isMachineFile(source) || mayStartEmpty(tables, serviceRecord, source, 'total')) ||
    (hasNothingToRestore && (!serviceRecord || isGlobal(serviceRecord)))
  )
    return remove(entry);
  // Replicas on several machines must not meet in one directory.
  if (hasNothingToRestore && (dataNodeId === successorId || tables.volumes.get(service)?.size === 1))
    return replace(entry, { ...record, node_id: successorId });
  return dataNodeId === successorId ? replace(entry, { ...record, is_lost: true }) : undefined;
}

/**
 * Returns the writes that mark lost nodes as failed, and give the successor its ingress role. A failed node is part of
 * no mass loss, and no new slot waits for the volumes of a node without a heartbeat.
 */
function nodeWrites(
  { nodes }: ClusterTables,
  lost: ReadonlySet<string>,
  { isIngress, nodeId }: Successor,
): RecordWrite[] {
  return [...nodes.values()].flatMap((entry) => {
    const { last_heartbeat: _heartbeat, unrecorded_volumes: _unrecorded, volumes: _volumes, ...rest } = entry.record;
    const { node_id: id, roles = [] } = rest;
    if (id !== nodeId) return lost.has(id) ? replace(entry, { ...rest, state: 'failed' }) : [];
    return isIngress && !roles.includes('ingress')
      ? replace(entry, { ...entry.record, roles: [...roles, 'ingress'] })
      : [];
  });
}

/**
 * Returns the writes that pin services with volumes to the node `nodeId`, if a constraint pins them to lost nodes only.
 * The same constraint in a service's grant changes too.
 */
function pinWrites({ grants, services }: ClusterTables, lost: ReadonlySet<string>, nodeId: string): RecordWrite[] {
  const repinned = (text: string): string => {
    const constraint = parseConstraint(text);
    const pinnedIds =
      constraint?.form === 'label' && constraint.label === nodeIdLabel && !constraint.isNegated
        ? constraint.values
        : undefined;
    return pinnedIds?.every((id) => id !== nodeId && lost.has(id)) ? `${nodeIdLabel}==${nodeId}` : text;
  };
  const write = (entry: Entry<Grant | Service> | undefined): RecordWrite[] => {
    const { constraints: before = [], ...rest } = entry?.record.placement ?? {};
    const constraints = [...new Set(before.map(repinned))];
    return entry && !sameJson(before, constraints)
      ? [replace(entry, { ...entry.record, placement: { ...rest, constraints } })]
      : [];
  };
  return [...services].flatMap(([name, entry]) =>
    entry.record.run?.volumes?.length ? [grants.get(name), entry].flatMap(write) : [],
  );
}

/** Returns the bind mounts that no restore creates, and for which an agent would create an empty directory. */
export function unsavedPaths(tables: ClusterTables): string[] {
  const sources = [...tables.services.values()].flatMap(({ record }) =>
    (record.run?.volumes ?? []).map(({ source }) => source),
  );
  return [...new Set(sources)]
    .filter((source) => isUnsavedPath(tables, source) && !isMachineFile(source) && !harmlessFiles.includes(source))
    .sort();
}

/** Returns the record of a restored cluster in which apps wait for exactly these bind mounts. */
export function withMissingPaths(meta: ClusterMeta, nodeId: string, paths: string[]): ClusterMeta {
  if (!meta.restore) return meta;
  const { missing: _missing, ...restore } = meta.restore;
  return { ...meta, restore: { ...restore, ...(paths.length > 0 && { missing: { node_id: nodeId, paths } }) } };
}

/**
 * Checks whether a node is one that `lossWrites` has marked as failed, or has no record, and has no live agent. A node
 * that has failed later keeps its last heartbeat and does not count: no operator has said that it is off.
 */
function isLostNode({ liveness, nodes }: ClusterTables, id: string): boolean {
  const node = nodes.get(id)?.record;
  return (!node || (node.state === 'failed' && node.last_heartbeat === undefined)) && !liveness.has(id);
}

/**
 * Checks whether any service may use the data of a volume record: its own service exists, even if invalid, or another
 * mounts one of its named volumes. The record of a deleted service stays, for its next deployment.
 */
function isNeeded({ clusterId, invalid, services }: ClusterTables, { service, sources }: Volume): boolean {
  if (services.has(service) || invalid.has(keyOf(clusterId, 'service', service))) return true;
  const mounted = [...services.values()].flatMap(({ record }) => shareableVolumes(record.run));
  return sources.some((source) => !source.startsWith('/') && mounted.includes(source));
}

/**
 * Returns the lost volumes, those with most backups first: of slots that share a volume, perhaps only one has its
 * backups.
 */
function lostVolumes(tables: ClusterTables): Volume[] {
  const snapshotCount = (record: Volume): number => backupOf(tables, slotOf(record))?.snapshots.length ?? 0;
  return entriesOf(tables.volumes)
    .map(({ record }) => record)
    .filter((record) => (record.is_lost || isLostNode(tables, record.node_id)) && isNeeded(tables, record))
    .sort((a, b) => snapshotCount(b) - snapshotCount(a));
}

/**
 * Returns the move that restores a volume after a total loss, or the obstacle to it. A slot with bind mounts that are
 * in no backup must go to the successor, `nodeId`; others may go to any node. `others`: the moves that are planned
 * already.
 */
function requestFor(
  context: PlanContext,
  volume: Volume,
  nodeId: string,
  others: readonly Move[],
  listings: Listings,
): Move | Obstacle {
  const { tables } = context.snapshot;
  const service = tables.services.get(volume.service)?.record;
  if (!service) return { problem: 'its service is deleted or invalid', advice: 'apply the service' };
  // Only this machine was checked for these paths.
  const to = volume.sources.some((source) => isUnsavedPath(tables, source) && !isMachineFile(source))
    ? nodeId
    : undefined;
  return requestRestore(
    context,
    {
      ...slotOf(volume),
      to,
      chosen: chosenAfterLoss(tables, service.stack, listings),
      trigger: 'operator',
      is_source_off: true,
      needs_all: true,
    },
    others,
  );
}

/** Returns the stacks that have lost data. */
export function lostStacks(tables: ClusterTables): Set<string> {
  return new Set(lostVolumes(tables).flatMap(({ service }) => tables.services.get(service)?.record.stack ?? []));
}

/** Returns the restores of all lost data that can start now, and those that an earlier run has started. */
export function planRestores(
  context: PlanContext,
  nodeId: string,
  listings: Listings = new Map(),
): { start: Move[]; running: Move[] } {
  const { tables } = context.snapshot;
  const underWay = movesOf(tables).flatMap(({ record }) => (hasEnded(record) ? [] : record));
  const start: Move[] = [];
  for (const volume of lostVolumes(tables)) {
    const move = requestFor(context, volume, nodeId, [...underWay, ...start], listings);
    if (!('advice' in move)) start.push(move);
  }
  return { start, running: underWay.filter(({ restore }) => restore) };
}

/** A part of the cluster that is not restored. `services`: those that wait for it. */
export interface Shortfall extends Obstacle {
  name: string;
  services: string[];
}

/**
 * Returns what is still missing after the restores have ended, each with the waiting services and advice: lost volumes,
 * bind mounts that this node lacks, and databases that are newer than their server's backup.
 */
export function missingData(context: PlanContext, nodeId: string): Shortfall[] {
  const { tables } = context.snapshot;
  const volumeShortfalls = lostVolumes(tables).map((volume): Shortfall => {
    const slot = slotOf(volume);
    const request = requestFor(context, volume, nodeId, [], new Map());
    const name = slotName(slot);
    const { problem: failure = 'its restore has not started' } =
      movesOf(tables).findLast(({ record }) => concerns(record, slot))?.record ?? {};
    const fallbackAdvice = `fix that; or take an earlier or incomplete backup: ${restoreCommand(name).text} [ID] --machine-is-off`;
    const { advice, problem } = 'advice' in request ? request : { problem: failure, advice: fallbackAdvice };
    const services = groupOfRestore(tables, slot, volume.node_id).slots.map(({ service }) => service);
    return {
      name,
      services,
      problem,
      advice: `${advice}; or do without all volumes of ${name}: ${releaseVolumeCommand(name).text}`,
    };
  });
  const node = tables.nodes.get(nodeId)?.record;
  const allowedHere = [...tables.services.values()]
    .map(({ record }) => record)
    .filter(({ placement = {} }) => node && allows(placement, node));
  const pathShortfalls = (tables.meta?.record.restore?.missing?.paths ?? []).flatMap((path) => {
    const services = allowedHere
      .filter(({ run }) => run?.volumes?.some(({ source }) => source === path))
      .map(({ name }) => name);
    const problem = sentenceOf(reasonOf('path_not_restored', { node: nodeId, path }));
    return services.length > 0
      ? {
          name: services.join(', '),
          services,
          problem,
          advice: `copy or mount it; or accept an empty directory: ${commandLine('startEmpty', { slots: path })}`,
        }
      : [];
  });
  return [...volumeShortfalls, ...pathShortfalls, ...newerDatabases(tables)];
}

/**
 * Returns the managed databases whose job last ran after the restored backup of their server: their apps may be unable
 * to log in.
 */
function newerDatabases(tables: ClusterTables): Shortfall[] {
  const services = [...tables.services.values()].map(({ record }) => record);
  return services.filter(serverOf).flatMap((server) => {
    const move = movesOf(tables).findLast(
      ({ record }) => record.restore?.snapshot && record.service === server.name,
    )?.record;
    const savedAt = move?.restore?.snapshot?.at ?? '';
    const restoredAt = move?.created_at ?? '';
    return databasesOn(server, services).flatMap((database) => {
      const jobEndTimes = [...(tables.jobRuns.get(jobNameOf(database))?.values() ?? [])].map(
        ({ record }) => record.ended_at ?? '',
      );
      const ranAfterBackup = jobEndTimes.some((at) => at > savedAt);
      const ranAfterRestore = jobEndTimes.some((at) => at > restoredAt);
      if (!ranAfterBackup || ranAfterRestore) return [];
      return {
        name: `database ${sqlNameOf(database)}`,
        services: consumersOfDatabase(database, services).map(({ name }) => name),
        problem: `it was created, or got a new password, after the backup of ${server.name} from ${savedAt}`,
        advice: `set its password, and create it empty if it is missing: ${commandLine('startDatabaseRotation', { server: server.name })}`,
      };
    });
  });
}

/**
 * Returns the jobs that give the databases of replayed servers the passwords of their apps: the WAL may have a later
 * rotation than the backup of the cluster. It leaves out those that have run since, or that would create a database.
 */
export function passwordJobs(tables: ClusterTables): string[] {
  const services = [...tables.services.values()].map(({ record }) => record);
  return movesOf(tables).flatMap(({ record: { phase, restore, service } }) => {
    const server = tables.services.get(service)?.record;
    const replayedTo = phase === 'done' && restore?.needs_all && restore.archive ? restore.at : undefined;
    if (!server || server.stopped || replayedTo === undefined) return [];
    const runsOf = (job: string) => [...(tables.jobRuns.get(job)?.values() ?? [])].map(({ record }) => record);
    return databasesOn(server, services)
      .map(jobNameOf)
      .filter((job) => runsOf(job).every(({ ended_at: at }) => at !== undefined && at <= replayedTo));
  });
}

/**
 * Returns warnings for the operator after a total loss, about gaps that keep no service waiting: volumes and bind
 * mounts without a backup, copies that may lack writes, missing replicas, archived WAL that is newer than a restored
 * dump, and the warnings of the restores themselves.
 */
export function restoreWarnings(tables: ClusterTables): string[] {
  const awaited = new Set(lostVolumes(tables).flatMap(({ sources }) => sources));

  const emptyVolumeWarnings = [...tables.services.values()].flatMap(({ record }) => {
    // The jobs of `run` and `db upgrade` use the volumes of a service.
    if (isInternalJob(record)) return [];
    const remote = networkDataOf(record.run);
    return [...new Set([...shareableVolumes(record.run), ...dataOf(record, tables), ...remote])]
      .filter((source) => !source.startsWith('/') && !awaited.has(source) && isUnsaved(tables, source))
      .map((source) => {
        const result = remote.includes(source)
          ? 'has only the files that its file server still has'
          : 'starts empty on a new machine';
        return `${record.name}: the volume ${source} is not backed up, and ${result}`;
      });
  });

  const pathWarnings = unsavedPaths(tables)
    .filter((path) => !tables.meta?.record.restore?.missing?.paths.includes(path))
    .map((path) => `${path} is not backed up: apps get the files that their machine has there, if any`);

  const restoredAt = tables.meta?.record.restore?.restored_at ?? '';
  const restoredSlots = movesOf(tables).flatMap(
    ({ record }) => (record.created_at >= restoredAt && record.switched_at && record.restore?.parts) || [],
  );
  const warningByRestoredSlot = new Map(restoredSlots.map((part) => [slotName(part), part.warning]));

  const singleCopyWarnings = [...tables.services.values()].flatMap(({ record }) => {
    const [copy, other] = replicaCopiesOf(tables, record).map((entry) => entry.record);
    const isOnlySurvivor =
      copy && !other && !warningByRestoredSlot.has(slotName(slotOf(copy))) && !lostVolumes(tables).includes(copy);
    return isOnlySurvivor
      ? `${record.name} continues with the copy on ${copy.node_id}, which may lack the last writes`
      : [];
  });

  const missingReplicaWarnings = [...tables.statuses]
    .filter(([, { record }]) => lacksOnlyNodes(record))
    .map(([name, { record }]) => {
      const instances = `${record.ready} of ${record.desired} ${isReplicated(tables, name) ? 'members' : 'replicas'}`;
      return `${name} has ${instances}. For the others: ${commandName('addNodes').text}`;
    });

  const newerWalWarnings = [...new Set(restoredSlots.map(({ service }) => service))].flatMap((name) => {
    const { restore } =
      movesOf(tables).findLast(({ record }) => record.service === name && record.switched_at)?.record ?? {};
    const archivedUntil =
      windowsOf(archivesOf(tables, name), tables).findLast(({ from }) => from < restoredAt)?.until ?? '';
    return !restore?.archive && archivedUntil > (restore?.snapshot?.at ?? '')
      ? `${name} has the data of a dump, and its archived WAL has later writes: ${restoreToTimeCommand(name, archivedUntil).text}`
      : [];
  });
  return [
    ...emptyVolumeWarnings,
    ...pathWarnings,
    ...singleCopyWarnings,
    ...missingReplicaWarnings,
    ...newerWalWarnings,
    ...stackWarnings(tables),
    ...[...warningByRestoredSlot].flatMap(([name, warning]) => (warning ? `${name}: ${warning}` : [])),
  ];
}

/** A run of `install --restore` on a machine whose store is from an earlier one. */
export interface Rerun {
  /** Of the backup that this run has read. */
  backupAt: string;
  /** Absent: it restores no volumes, or continues as the earlier run. */
  mode?: 'drill' | 'loss' | undefined;
  isLossRecorded: boolean;
}

/**
 * Decides whether a repeated `install --restore` may continue with the store that an earlier run has created. Returns
 * undefined if so, and otherwise the reason, in which "it" is that store. A drill and a real restore do not continue
 * each other, and an unconfirmed restore must be of a backup at most a day older than this run's.
 */
export function whyNotContinued(
  context: PlanContext,
  nodeId: string,
  { backupAt, isLossRecorded, mode }: Rerun,
): string | undefined {
  const { nowMs, tables } = context.snapshot;
  const { restore } = tables.meta?.record ?? {};
  if (!restore) return 'its restore has ended';
  const isOverADayBefore = (at: string, referenceMs = 0): boolean => referenceMs - (parseTimestamp(at) ?? 0) > dayMs;
  if (restore.is_drill && mode === 'loss') return 'it is that of a drill';
  if (!restore.confirmed)
    return isOverADayBefore(restore.backup_at, parseTimestamp(backupAt))
      ? `it is from the older backup of ${restore.backup_at}`
      : undefined;
  if (!restore.is_drill && mode === 'drill') return 'its cluster is no drill';

  const isOverADayOld = isOverADayBefore(restore.restored_at, nowMs);
  const hasRestoreEnded = isLossRecorded
    ? isOverADayOld && missingData(context, nodeId).length === 0
    : isOverADayOld || mode !== undefined;
  return hasRestoreEnded ? `its restore of ${restore.restored_at} has ended` : undefined;
}

/** Checks whether no instance of a service fits on any node, so that a wait would not help. */
export function hasNoNode({ blocked, desired, unlisted }: ServiceStatus): boolean {
  const listed = blocked.filter(({ reason }) => reason === 'no_node').length;
  return desired > 0 && listed + (unlisted?.['no_node'] ?? 0) >= desired;
}

/** Returns the failed nodes that no data is recorded on. */
export function emptyLostNodes(tables: ClusterTables): string[] {
  const needed = new Set(lostVolumes(tables).map(({ node_id: id }) => id));
  return [...tables.nodes.keys()].filter((id) => isLostNode(tables, id) && !needed.has(id));
}
