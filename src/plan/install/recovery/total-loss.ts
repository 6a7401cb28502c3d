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
import { databasesOn, jobNameOf, serverOf, sqlNameOf, consumersOfDatabase } from '#plan/databases/records.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { withoutCopies } from '#plan/volumes/copies.ts';
import type { SlotId } from '#plan/volumes/holds.ts';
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

/** The machine that has restored the cluster. */
export interface Successor {
  nodeId: string;
  isIngress: boolean;
}

const slotOf = ({ service, slot }: Volume): SlotId => ({ service, slot: Number(slot) });

/**
 * Returns the writes that record the loss. `lost` has the successor's node too, unless its machine still has its data.
 */
export function lossWrites(tables: ClusterTables, lost: ReadonlySet<string>, successor: Successor): RecordWrite[] {
  const onLost = ({ record }: { record: { node_id: string } }): boolean => lost.has(record.node_id);
  // Members clone slot 0, or a copy that is not lost.
  const isSpareCopy = ({ service, slot }: Volume): boolean =>
    isReplicated(tables, service) &&
    (slot !== '0' || ![...(tables.volumes.get(service)?.values() ?? [])].every(onLost));
  // An instance that a user has written stays.
  const placed = entriesOf(tables.assignments)
    .filter(onLost)
    .flatMap((entry) => {
      const instance = tables.instances.get(entry.record.service)?.get(entry.record.instance_id);
      return entry.record.managed && !instance?.record.pinned
        ? [...(instance ? [remove(instance)] : []), remove(entry)]
        : [];
    });
  return [
    ...placed,
    ...entriesOf(tables.orders).filter(onLost).map(remove),
    // Their containers are lost, and one that has not ended would delete its stack.
    ...[...tables.takeovers.values()].filter(onLost).map(remove),
    ...movesOf(tables)
      .filter(({ record }) => lost.has(record.to))
      .map(remove),
    ...entriesOf(tables.backups)
      .filter(onLost)
      .flatMap((entry) => {
        const { running, ...rest } = entry.record;
        return running ? replace(entry, rest) : [];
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
 * Returns the write for a volume record after a total loss, if it needs one: data on a failed node keeps its slot
 * waiting by itself. A slot with nothing to restore waits only for its bind mounts.
 */
function volumeWrite(tables: ClusterTables, entry: Entry<Volume>, nodeId: string): RecordWrite | undefined {
  const { node_id: home, service, sources } = entry.record;
  const owner = tables.services.get(service)?.record;
  // A deleted service gets its backups once it is applied again.
  const unsaved =
    !owner && tables.backups.has(service)
      ? []
      : sources.filter((source) => isUnsavedPath(tables, source) || mayStartEmpty(tables, owner, source, 'total'));
  const isBare = unsaved.length === sources.length;
  const record = withoutCopies(entry.record, unsaved);
  if (
    sources.every((source) => isMachineFile(source) || mayStartEmpty(tables, owner, source, 'total')) ||
    (isBare && (!owner || isGlobal(owner)))
  )
    return remove(entry);
  // Replicas on several machines must not meet in one directory.
  if (isBare && (home === nodeId || tables.volumes.get(service)?.size === 1))
    return replace(entry, { ...record, node_id: nodeId });
  return home === nodeId ? replace(entry, { ...record, is_lost: true }) : undefined;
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
 * Returns the writes that move a service with volumes from lost nodes to this node: its constraint, and the same one in
 * its grant.
 */
function pinWrites({ grants, services }: ClusterTables, lost: ReadonlySet<string>, nodeId: string): RecordWrite[] {
  const moved = (text: string): string => {
    const constraint = parseConstraint(text);
    const ids =
      constraint?.form === 'label' && constraint.label === nodeIdLabel && !constraint.isNegated
        ? constraint.values
        : undefined;
    return ids?.every((id) => id !== nodeId && lost.has(id)) ? `${nodeIdLabel}==${nodeId}` : text;
  };
  const write = (entry: Entry<Grant | Service> | undefined): RecordWrite[] => {
    const { constraints: before = [], ...rest } = entry?.record.placement ?? {};
    const constraints = [...new Set(before.map(moved))];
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
 * Returns whether `lossWrites` has failed a node. One that has failed since has a heartbeat, and no operator has said
 * that it is off.
 */
function isFailed({ liveness, nodes }: ClusterTables, id: string): boolean {
  const node = nodes.get(id)?.record;
  return (!node || (node.state === 'failed' && node.last_heartbeat === undefined)) && !liveness.has(id);
}

/** Checks whether a service may use a slot's data. The record of a deleted one stays, for its next deployment. */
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
  const saved = (record: Volume): number => backupOf(tables, slotOf(record))?.snapshots.length ?? 0;
  return entriesOf(tables.volumes)
    .map(({ record }) => record)
    .filter((record) => (record.is_lost || isFailed(tables, record.node_id)) && isNeeded(tables, record))
    .sort((a, b) => saved(b) - saved(a));
}

/** Returns the move that restores a volume after a total loss, or the obstacle to it. */
function requestFor(context: PlanContext, volume: Volume, nodeId: string, others: readonly Move[]): Move | Obstacle {
  const { tables } = context.snapshot;
  const service = tables.services.get(volume.service)?.record;
  if (!service) return { problem: 'its service is deleted or invalid', advice: 'apply the service' };
  // Only this machine was checked for these paths.
  const to = volume.sources.some((source) => isUnsavedPath(tables, source) && !isMachineFile(source))
    ? nodeId
    : undefined;
  return requestRestore(
    context,
    { ...slotOf(volume), to, trigger: 'operator', is_source_off: true, needs_all: true },
    others,
  );
}

/** Returns the restores of all lost data that can start now, and those that an earlier run has started. */
export function planRestores(context: PlanContext, nodeId: string): { start: Move[]; running: Move[] } {
  const { tables } = context.snapshot;
  const underWay = movesOf(tables).flatMap(({ record }) => (hasEnded(record) ? [] : record));
  const start: Move[] = [];
  for (const volume of lostVolumes(tables)) {
    const move = requestFor(context, volume, nodeId, [...underWay, ...start]);
    if (!('advice' in move)) start.push(move);
  }
  return { start, running: underWay.filter(({ restore }) => restore) };
}

/** A part of the cluster that is not restored. `services`: those that wait for it. */
export interface Shortfall extends Obstacle {
  name: string;
  services: string[];
}

/** Returns the data that is still missing after the restores have ended. */
export function missingData(context: PlanContext, nodeId: string): Shortfall[] {
  const { tables } = context.snapshot;
  const volumeShortfalls = lostVolumes(tables).map((volume): Shortfall => {
    const slot = slotOf(volume);
    const next = requestFor(context, volume, nodeId, []);
    const name = slotName(slot);
    const { problem: failure = 'its restore has not started' } =
      movesOf(tables).findLast(({ record }) => concerns(record, slot))?.record ?? {};
    const accept = `fix that; or take an earlier or incomplete backup: ${restoreCommand(name).text} [ID] --machine-is-off`;
    const { advice, problem } = 'advice' in next ? next : { problem: failure, advice: accept };
    const services = groupOfRestore(tables, slot, volume.node_id).slots.map(({ service }) => service);
    return {
      name,
      services,
      problem,
      advice: `${advice}; or do without all volumes of ${name}: ${releaseVolumeCommand(name).text}`,
    };
  });
  const node = tables.nodes.get(nodeId)?.record;
  const here = [...tables.services.values()]
    .map(({ record }) => record)
    .filter(({ placement = {} }) => node && allows(placement, node));
  const pathShortfalls = (tables.meta?.record.restore?.missing?.paths ?? []).flatMap((path) => {
    const services = here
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
      const ends = [...(tables.jobRuns.get(jobNameOf(database))?.values() ?? [])].map(
        ({ record }) => record.ended_at ?? '',
      );
      if (!ends.some((at) => at > savedAt) || ends.some((at) => at > restoredAt)) return [];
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
 * Returns what the operator must know of data that no service waits for: what no backup has restored, and unconfirmed
 * backups.
 */
export function restoreWarnings(tables: ClusterTables): string[] {
  const awaited = new Set(lostVolumes(tables).flatMap(({ sources }) => sources));
  const empty = [...tables.services.values()].flatMap(({ record }) => {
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
  const paths = unsavedPaths(tables)
    .filter((path) => !tables.meta?.record.restore?.missing?.paths.includes(path))
    .map((path) => `${path} is not backed up: apps get the files that their machine has there, if any`);
  const since = tables.meta?.record.restore?.restored_at ?? '';
  const parts = movesOf(tables).flatMap(
    ({ record }) => (record.created_at >= since && record.switched_at && record.restore?.parts) || [],
  );
  const last = new Map(parts.map((part) => [slotName(part), part.warning]));
  const alone = [...tables.services.values()].flatMap(({ record }) => {
    const [copy, other] = replicaCopiesOf(tables, record).map((entry) => entry.record);
    const isKept = copy && !other && !last.has(slotName(slotOf(copy))) && !lostVolumes(tables).includes(copy);
    return isKept ? `${record.name} continues with the copy on ${copy.node_id}, which may lack the last writes` : [];
  });
  const short = [...tables.statuses]
    .filter(([, { record }]) => lacksOnlyNodes(record))
    .map(([name, { record }]) => {
      const instances = `${record.ready} of ${record.desired} ${isReplicated(tables, name) ? 'members' : 'replicas'}`;
      return `${name} has ${instances}. For the others: ${commandName('addNodes').text}`;
    });
  const archived = [...new Set(parts.map(({ service }) => service))].flatMap((name) => {
    const { restore } =
      movesOf(tables).findLast(({ record }) => record.service === name && record.switched_at)?.record ?? {};
    const lostUntil = windowsOf(archivesOf(tables, name), tables).findLast(({ from }) => from < since)?.until ?? '';
    return !restore?.archive && lostUntil > (restore?.snapshot?.at ?? '')
      ? `${name} has the data of a dump, and its archived WAL has later writes: ${restoreToTimeCommand(name, lostUntil).text}`
      : [];
  });
  return [
    ...empty,
    ...paths,
    ...alone,
    ...short,
    ...archived,
    ...[...last].flatMap(([name, warning]) => (warning ? `${name}: ${warning}` : [])),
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

/** Returns why a run is no continuation of the restore that has created the store. */
export function whyNotContinued(
  context: PlanContext,
  nodeId: string,
  { backupAt, isLossRecorded, mode }: Rerun,
): string | undefined {
  const { nowMs, tables } = context.snapshot;
  const { restore } = tables.meta?.record ?? {};
  if (!restore) return 'its restore has ended';
  const isOld = (at: string, atMs = 0): boolean => atMs - (parseTimestamp(at) ?? 0) > dayMs;
  if (restore.is_drill && mode === 'loss') return 'it is that of a drill';
  if (!restore.confirmed)
    return isOld(restore.backup_at, parseTimestamp(backupAt))
      ? `it is from the older backup of ${restore.backup_at}`
      : undefined;
  if (!restore.is_drill && mode === 'drill') return 'its cluster is no drill';
  const isLate = isOld(restore.restored_at, nowMs);
  const isOver = isLossRecorded ? isLate && missingData(context, nodeId).length === 0 : isLate || mode !== undefined;
  return isOver ? `its restore of ${restore.restored_at} has ended` : undefined;
}

/** Checks whether no instance of a service fits on any node, so that a wait would not help. */
export function hasNoNode({ blocked, desired, unlisted }: ServiceStatus): boolean {
  const listed = blocked.filter(({ reason }) => reason === 'no_node').length;
  return desired > 0 && listed + (unlisted?.['no_node'] ?? 0) >= desired;
}

/** Returns the failed nodes that no data is recorded on. */
export function emptyLostNodes(tables: ClusterTables): string[] {
  const needed = new Set(lostVolumes(tables).map(({ node_id: id }) => id));
  return [...tables.nodes.keys()].filter((id) => isFailed(tables, id) && !needed.has(id));
}
