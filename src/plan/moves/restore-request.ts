// Turns the request for a restore into a move, or says why there is none. Pure.
// Guarantees: data leaves a lost node only with `is_source_off`, and only together with all volumes that its services
// use there. A restore into a new volume takes no name that the cluster knows.
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { dataVolumes, isMachineFile, runOfSlot } from '#model/volumes/mounts.ts';
import type { Backup, Move, Service, Volume } from '#model/core/generated.ts';
import { restoreCommand } from '#model/core/commands.ts';
import { isImageVolume } from '#model/volumes/slot-volumes.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { archivesOf, pointAfterDump, unsearchedArchivesOf } from '#plan/backups/archives.ts';
import { laterSnapshotsOf } from '#plan/backups/inherited.ts';
import { backupSettingsOf, coverageOf, isSingleFile } from '#plan/backups/settings.ts';
import { usedSourcesOf } from '#plan/backups/slot-data.ts';
import { whyNotEmpty } from '#plan/backups/unsaved.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { requestedIn } from '#plan/apps/rollouts/requested-revision.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { missingCopies } from '#plan/volumes/copies.ts';
import { isInside } from '#plan/volumes/holds.ts';
import type { SlotId } from '#plan/volumes/shared.ts';
import { type Group, groupOfSlot, type Obstacle, whyTied } from './group.ts';
import { concerns, newMove, slotName } from '#plan/volumes/move-record.ts';
import { replicaCopiesOf } from '#plan/volumes/replicated.ts';
import { bestTarget, targetCheck } from './target.ts';
import { withoutUndefined } from '#model/core/json.ts';

export type Restore = NonNullable<Move['restore']>;
export type RestorePart = Restore['parts'][number];

export interface RestoreRequest extends SlotId {
  trigger: 'operator' | 'recover';
  to?: string | undefined;
  snapshot?: string | undefined;
  /** Default: the one that has the backup. */
  target?: string | undefined;
  /** These as in the record. */
  as?: string | undefined;
  at?: string | undefined;
  archive?: Restore['archive'];
  revision?: string | undefined;
  is_source_off?: boolean | undefined;
  skips_damaged?: boolean | undefined;
  trusted_databases?: string[] | undefined;
  /** It leaves out the paths of `isUnsavedPath`: the caller checks those. */
  needs_all?: true;
  /** For the restore of a stack: the backups of its slots. Those that share data with this slot are restored with it. */
  chosen?: readonly ChosenBackup[];
}

/** The backup of one slot, with its volumes. */
export interface ChosenBackup extends SlotId {
  snapshot: string;
  sources: readonly string[];
  /** The revision that gets the data. Default: the current one. */
  revision?: string | undefined;
}

const chosenFor = ({ chosen }: RestoreRequest, id: SlotId): ChosenBackup | undefined =>
  chosen?.find((backup) => slotName(backup) === slotName(id));

const maxNamed = 5;
export const maxParts = 32;

/** Returns the backup record of a slot, unless another stack created it under the name of the slot's service. */
export function backupOf({ backups, services }: ClusterTables, { service, slot }: SlotId): Backup | undefined {
  const record = backups.get(service)?.get(String(slot))?.record;
  return record?.stack === services.get(service)?.record.stack ? record : undefined;
}

/**
 * Returns the volumes in the backups of a slot that it still uses. No restore reads those of a deleted service or a
 * released slot.
 */
function savedSourcesOf(tables: ClusterTables, id: SlotId): string[] {
  const service = tables.services.get(id.service);
  const volume = tables.volumes.get(id.service)?.get(String(id.slot));
  const { saved_sources: saved, sources = [] } = backupOf(tables, id) ?? {};
  return service && volume
    ? usedSourcesOf(volume.record, service.record).filter((source) =>
        (saved?.length ? saved : sources).includes(source),
      )
    : [];
}

/** Checks whether a volume or a path is in the backups of no slot, neither itself nor inside a saved directory. */
export function isUnsaved(tables: ClusterTables, source: string): boolean {
  const saved = [...tables.backups].flatMap(([service, row]) =>
    [...row.keys()].flatMap((slot) => savedSourcesOf(tables, { service, slot: Number(slot) })),
  );
  return !saved.some((directory) => `${source}/`.startsWith(`${directory}/`));
}

export const isUnsavedPath = (tables: ClusterTables, source: string): boolean =>
  source.startsWith('/') && isUnsaved(tables, source);

/**
 * Returns whether a restore lets a named volume start empty: it is excluded from backups, is in none, and has held no
 * database.
 */
export function mayStartEmpty(
  tables: ClusterTables,
  service: Service | undefined,
  source: string,
  loss: 'node' | 'total',
): boolean {
  if (!service) return false;
  const records = [...(tables.volumes.get(service.name)?.values() ?? [])].map(({ record }) => record);
  return whyNotEmpty(tables, { service, records }, source, loss) === undefined && isUnsaved(tables, source);
}

/**
 * Returns the name of the new volume into which `source` is restored: `as` itself if it is the only one of `sources`,
 * or else `as` with a suffix that is derived from `source`.
 */
export function restoredNameOf(as: string, source: string, sources: readonly string[]): string {
  return sources.length === 1 ? as : `${as}${`/${source}`.replaceAll(/[^\w.-]+/g, '_')}`.slice(0, 255);
}

/** Returns the group that stops for a restore. Without a volume record, that is the slot alone. */
export function groupOfRestore(tables: ClusterTables, slot: SlotId, from = ''): Group {
  const alone = [{ service: slot.service, slot: slot.slot }];
  return (
    groupOfSlot(tables, slot, from) ?? { node: from, slots: alone, volumes: [], records: [], assignments: [], jobs: [] }
  );
}

/** Returns the move that restores a backup, or what prevents it. `others` are the moves that are under way. */
export function requestRestore(
  context: PlanContext,
  request: RestoreRequest,
  others: readonly Move[],
): Move | Obstacle {
  const { nonce, nowMs, tables } = context.snapshot;
  const { as, service, slot, trigger } = request;
  const data = locateData(context, request);
  const { from, group } = data;

  const busy = whyBusy(group, others);
  if (busy) return busy;

  const silentNode = data.changesNode && !data.isAlive ? from : silentMemberOf(context, request);
  if (silentNode !== undefined && !request.is_source_off)
    return {
      problem: `node ${silentNode}, which has the data, does not report, and its instance may still run`,
      ...adviceFields(
        advise`make sure that the machine is off, and confirm that: ${restoreCommand(slotName(request), { isMachineOff: true })}`,
      ),
    };

  const parts = restorePartsOf(tables, request, data);
  if ('problem' in parts) return parts;
  const sources = parts.flatMap((part) => part.sources);
  const volumes = as === undefined ? sources : sources.map((source) => restoredNameOf(as, source, sources));
  const obstacle =
    as === undefined ? whyNotReplaced(tables, request, data, sources) : whyNotCopied(tables, request, sources, volumes);
  if (obstacle) return obstacle;

  const staysOnNode = from !== undefined && data.preferred === from;
  const to = staysOnNode ? from : chooseNode(context, { ...group, volumes }, data.preferred, others, request);
  if (typeof to !== 'string') return to;

  const move = { service, slot, to, trigger, restore: restoreOf(tables, request, data, parts), volumes };
  if (as !== undefined) return newMove(move, nonce, nowMs);
  return newMove(withoutUndefined({ ...move, slots: [...group.slots], from }), nonce, nowMs);
}

/** Returns an obstacle if one of these moves concerns the data of a group. */
export function whyBusy(group: Group, others: readonly Move[]): Obstacle | undefined {
  const rival = others.find((other) => group.slots.some((slot) => concerns(other, slot)));
  if (!rival) return undefined;
  return {
    problem: `the move ${rival.move_id} of the same data is under way`,
    ...adviceFields(
      advise`wait for it, or cancel it: ${commandFor('cancelActivity', { kind: 'move', name: slotName(rival) })}`,
    ),
  };
}

/** Where the data of a slot is before its restore, and where it should go. */
interface DataLocation {
  /** The node that has the data, or the deleted node that had it. */
  from: string | undefined;
  hasVolumeRecord: boolean;
  /** Whether the agent of that node reports. */
  isAlive: boolean;
  /** Whether the restore replaces data that counts as lost. */
  isLost: boolean;
  /** The slots that share the data. */
  group: Group;
  /** The node for the restored data; undefined if the placer must choose one. */
  preferred: string | undefined;
  /** Whether the restored data replaces data of another node. */
  changesNode: boolean;
}

/** Finds where the data of a slot is, and whether its restore changes the node. */
function locateData(context: PlanContext, request: RestoreRequest): DataLocation {
  const { tables } = context.snapshot;
  const recorded = tables.volumes.get(request.service)?.get(String(request.slot))?.record.node_id;
  // A deleted node may join again, and its copy must then be outdated.
  const backedUpOn = backupOf(tables, request)?.node_id;
  const deleted = backedUpOn !== undefined && !tables.nodes.has(backedUpOn) ? backedUpOn : undefined;
  const from = recorded ?? deleted;

  const group = groupOfRestore(tables, request, from);
  const isAlive = from !== undefined && context.nodes.get(from).livenessRevision !== 0;
  const preferred = request.to ?? (isAlive ? from : undefined);
  const replacesData = request.as === undefined;
  return {
    from,
    hasVolumeRecord: recorded !== undefined,
    isAlive,
    isLost: replacesData && group.records.some(({ record }) => record.is_lost),
    group,
    preferred,
    changesNode: replacesData && from !== undefined && preferred !== from,
  };
}

/**
 * Returns the volume records whose data must be restored together with that of the requested slot. That is the whole
 * group if the data changes its node or is lost, and none for a restore into new volumes (`as`). Otherwise, it is the
 * slots with a chosen backup, and those whose directories are inside the requested one's and are missing.
 */
function recordsToRestore(tables: ClusterTables, request: RestoreRequest, data: DataLocation): Volume[] {
  if (request.as !== undefined) return [];
  const records = data.group.records.map(({ record }) => record);
  if (data.changesNode || data.isLost) return records;
  const isChosen = ({ service, slot }: Volume): boolean => !!chosenFor(request, { service, slot: Number(slot) });
  return records.filter((record) => isChosen(record) || isWipedInside(tables, record, request));
}

/** Returns what prevents a restore that replaces the data in use. */
function whyNotReplaced(
  tables: ClusterTables,
  request: RestoreRequest,
  data: DataLocation,
  sources: string[],
): Obstacle | undefined {
  const obstacle = whyNotRecovered(request, sources) ?? whyNested(tables, request, data.group, sources);
  if (obstacle) return obstacle;

  const withPaths = true;
  return data.changesNode && data.hasVolumeRecord ? whyTied(tables, data.group, withPaths) : undefined;
}

/** Returns what prevents a restore of `sources` into the new `volumes`. */
function whyNotCopied(
  tables: ClusterTables,
  request: RestoreRequest,
  sources: string[],
  volumes: string[],
): Obstacle | undefined {
  return whyNotRecovered(request, sources) ?? takenName(tables, volumes);
}

/** Returns why the controller does not recover these volumes by itself: only an operator restores a bind mount. */
function whyNotRecovered(request: RestoreRequest, sources: readonly string[]): Obstacle | undefined {
  const path = sources.find((source) => source.startsWith('/'));
  if (request.trigger !== 'recover' || path === undefined) return undefined;
  return {
    problem: `${path} belongs to the machine`,
    ...adviceFields(advise`restore it yourself: ${restoreCommand(slotName(request), { isMachineOff: true })}`),
  };
}

/** Returns the field `restore` of the move for a request. */
function restoreOf(tables: ClusterTables, request: RestoreRequest, data: DataLocation, parts: RestorePart[]): Restore {
  const { archive, as, at, revision } = request;
  const service = tables.services.get(request.service)?.record;
  const running = service && requestedIn(tables, service);
  const isClusterUnconfirmed = tables.meta?.record.restore?.confirmed === false;

  const restore = withoutUndefined<Restore>({ parts, at, archive, as });
  if (request.skips_damaged) restore.skips_damaged = true;
  if (request.trusted_databases) restore.trusted_databases = request.trusted_databases;
  if (revision !== undefined) {
    // With `held_revision`, the app stays stopped after the restore until the service requests another revision.
    restore.revision = revision;
    if (running !== undefined && running !== revision) restore.held_revision = running;
  }
  if (data.changesNode && !data.isAlive) restore.is_source_off = true;
  if (request.needs_all) restore.needs_all = true;
  const mayBeLost = !data.isAlive || data.isLost || isClusterUnconfirmed;
  if (needsSearch(tables, request, mayBeLost)) restore.awaits_search = true;
  // In a restored cluster the node may have a new, empty disk. So the app stops at once, and not only for the switch.
  if (as === undefined && isClusterUnconfirmed) restore.holds = true;
  return restore;
}

/**
 * Returns a restore that replays a database server's WAL archive, if that has later writes than its dump. Otherwise
 * returns `move` unchanged, as it does if the restore has several parts or volumes: an archive restores only one
 * volume.
 */
export function fromArchive(tables: ClusterTables, move: Move): Move {
  const point = pointAfterDump(tables, move.service);
  const [part, other] = move.restore?.parts ?? [];
  if (!point || !part || other || part.sources.length > 1) return move;
  const { archive, at, target } = point;
  const parts = [{ ...part, target: target.name }];
  return {
    ...move,
    restore: { ...move.restore, parts, at, archive: { service: archive.service, slot: archive.slot } },
  };
}

/**
 * Checks whether a restore must wait until a node has searched the server's WAL archives, which may have later writes
 * than a restored store knows. That applies only if an operator asks for the newest state of lost data, and has chosen
 * no time, backup, target, revision or new volume.
 */
function needsSearch(tables: ClusterTables, request: RestoreRequest, isLost: boolean): boolean {
  const { as, at, needs_all: isTotal, revision, service, snapshot, target, trigger } = request;
  if (trigger !== 'operator' || [as, at, revision, snapshot, target].some((choice) => choice !== undefined))
    return false;
  if (isTotal) return archivesOf(tables, service).length > 0;
  return (
    isLost &&
    !request.chosen &&
    (tables.meta?.record.epoch ?? 0) > 0 &&
    unsearchedArchivesOf(tables, service).length > 0
  );
}

/**
 * Returns a node whose agent does not report, and that has a copy of a replicated server which the restore would
 * discard. The member there may still accept writes. Returns undefined for a restore into new volumes (`as`).
 */
function silentMemberOf(
  { nodes, snapshot: { tables } }: PlanContext,
  { as, service }: RestoreRequest,
): string | undefined {
  const copies =
    as === undefined ? replicaCopiesOf(tables, tables.services.get(service)?.record ?? { name: service }) : [];
  return copies.map(({ record }) => record.node_id).find((id) => nodes.get(id).livenessRevision === 0);
}

/**
 * Checks whether a slot has a directory inside one of the slot `outer`, and its instance reports all its data as
 * missing. It is then restored together with `outer`.
 */
function isWipedInside(
  { instances, volumes }: ClusterTables,
  { service, slot, sources }: Volume,
  outer: SlotId,
): boolean {
  if (slotName(outer) === `${service}/${slot}`) return false;
  const outerSources = volumes.get(outer.service)?.get(String(outer.slot))?.record.sources ?? [];
  const isNested = sources.some((source) => outerSources.some((outerSource) => isInside(source, outerSource)));
  if (!isNested) return false;

  const slotInstances = [...(instances.get(service)?.values() ?? [])].filter(
    ({ record }) => record.slot === Number(slot),
  );
  return slotInstances.some(({ record }) =>
    sources.every((source) => isMachineFile(source) || missingCopies(record).includes(source)),
  );
}

/**
 * Returns an obstacle if a restored directory (one of `sources`) contains data of another slot that is not restored
 * with it. The restore would replace that data too, by files that were copied while they changed.
 */
function whyNested(
  tables: ClusterTables,
  request: RestoreRequest,
  { records }: Group,
  sources: readonly string[],
): Obstacle | undefined {
  for (const { record } of records) {
    const id = { service: record.service, slot: Number(record.slot) };
    const service = tables.services.get(record.service)?.record;
    if (!service || slotName(id) === slotName(request)) continue;
    for (const inner of usedSourcesOf(record, service).filter(
      (source) => !sources.includes(source) && !isSingleFile(source, service.run),
    )) {
      const outer = sources.find((source) => isInside(inner, source));
      if (outer !== undefined)
        return {
          problem: `${outer} contains ${inner}, the data of ${slotName(id)}, which a restore would replace too`,
          ...adviceFields(
            advise`restore into a new volume, and copy the files that you need: ${restoreCommand(slotName(request), { as: 'NAME' })}`,
          ),
        };
    }
  }
  return undefined;
}

/**
 * Returns the first of these slots whose backups have a volume. Unless the request names a backup, those that still get
 * backups come first.
 */
function saverOf(
  tables: ClusterTables,
  ids: readonly SlotId[],
  source: string,
  request: RestoreRequest,
): SlotId | undefined {
  const { snapshot } = request;
  const chosen = ids.find((id) => chosenFor(request, id)?.sources.includes(source));
  if (chosen) return chosen;

  const savers = ids.filter(
    (id) => backupOf(tables, id)?.snapshots.length && savedSourcesOf(tables, id).includes(source),
  );
  const isScheduled = ({ service }: SlotId): boolean =>
    backupSettingsOf(tables.services.get(service)?.record ?? {}, tables).isEnabled;
  return savers.find((id) => snapshot !== undefined || isScheduled(id)) ?? savers[0];
}

/**
 * Returns the parts of a restore, or what prevents it. A part names the backup from which some volumes of one slot are
 * restored. The requested slot comes first, then the slots that are restored with it. Each volume is in
 * one part only.
 */
function restorePartsOf(tables: ClusterTables, request: RestoreRequest, data: DataLocation): RestorePart[] | Obstacle {
  const records = recordsToRestore(tables, request, data);
  const isDataGone = data.changesNode || data.isLost;
  const parts: RestorePart[] = [];
  const slots = [request, ...records.map(({ service, slot }) => ({ service, slot: Number(slot) }))];
  for (const id of slots) {
    const isRequested = id === request;
    const service = tables.services.get(id.service)?.record;
    const used = service ? sourcesToRestore(tables, service, id.slot, request) : [];
    // A shared volume is restored from the backup of the slot that saves it.
    const assigned = used.filter((source) => (saverOf(tables, slots, source, request) ?? id) === id);

    const startsEmpty = (source: string): boolean =>
      request.needs_all === true && mayStartEmpty(tables, service, source, 'total');
    const isCoveredByOthers = assigned.length < used.length && assigned.every(startsEmpty);
    if (isCoveredByOthers && request.snapshot === undefined) continue;

    const chosen = chosenFor(request, id);
    const isSaved = (source: string): boolean => {
      if (chosen) return chosen.sources.includes(source);
      if (service && coverageOf(source, service, tables) === 'included') return true;
      return backupOf(tables, id)?.saved_sources?.includes(source) ?? false;
    };
    if (isRequested && chosen && !assigned.some(isSaved))
      return {
        problem: `its backup has ${chosen.sources.join(', ')}, which it no longer uses`,
        advice: 'restore the deployment of the backup too, with --with-deployment',
      };
    if (isRequested && assigned.length > 0 && !assigned.some(isSaved))
      return {
        problem: `${assigned[0]} is not backed up`,
        ...adviceFields(
          advise`if an earlier backup has it, first run: ${commandFor('includeInBackups', { name: id.service })}`,
        ),
      };

    // On the same node, a volume without backups stays as it is. Otherwise it is a part of the restore, so that the
    // result reports it as missing.
    const needed = (chosen ? isDataGone : records.length > 0) ? assigned : assigned.filter(isSaved);
    const sources = needed.filter((source) => !parts.some((part) => part.sources.includes(source)));
    if (isRequested && sources.length === 0)
      return { problem: 'it has no volume with data', advice: 'give the service the volumes that it had' };
    if (!service || sources.length === 0) continue;

    const part = choosePart(tables, request, {
      hasSavedSource: sources.some(isSaved),
      isRequested,
      service,
      slot: id.slot,
      sources,
    });
    if ('problem' in part) return part;
    parts.push(part);
  }

  if (parts.length > maxParts)
    return { problem: `it needs more than ${maxParts} backups`, advice: 'share fewer volumes' };
  return parts;
}

/**
 * Chooses the backup target from which the volumes of one slot are restored: the requested one, or else that of the
 * recorded backup, or else that of the service's settings. The part names a snapshot only if the user has, or for an
 * automatic recovery. `isRequested`: it is the slot of the request, and not one that is restored with it.
 */
export function choosePart(
  tables: ClusterTables,
  request: RestoreRequest,
  subject: { hasSavedSource: boolean; isRequested: boolean; service: Service; slot: number; sources: string[] },
): RestorePart | Obstacle {
  const { hasSavedSource, isRequested, service, slot, sources } = subject;
  const id = { service: service.name, slot };
  const chosen = chosenFor(request, id);
  const named = chosen?.snapshot ?? (isRequested ? request.snapshot : undefined);
  const record = backupOf(tables, id);
  // Only a node has reported these, so they count only if an operator sees the choice.
  const later = record && request.trigger === 'operator' && !request.needs_all ? laterSnapshotsOf(record) : [];
  const recorded = [...later, ...(record?.snapshots ?? [])].find((candidate) =>
    named ? named.startsWith(candidate.id) : !isLater(candidate.at, request.at),
  );

  const settings = backupSettingsOf(service, tables);
  const mayUseOwnTarget = isRequested || (settings.schedule && hasSavedSource);
  const target = request.target ?? recorded?.target ?? (mayUseOwnTarget ? settings.target?.name : undefined);
  if (target === undefined && isRequested)
    return { problem: 'it has no target for backups', advice: 'add the target that has its backups' };
  if (target === undefined)
    return {
      problem: `${slotName(id)} runs with it, and has no backup of ${sources[0]}`,
      ...adviceFields(advise`to do without that data: ${commandFor('releaseVolumes', { slots: [slotName(id)] })}`),
    };

  // An automatic recovery uses exactly the snapshot whose age has allowed it.
  const snapshot = request.trigger === 'recover' ? recorded?.id : named;
  return withoutUndefined<RestorePart>({ ...id, sources, target, snapshot, revision: chosen?.revision });
}

function isLater(time: string, limit: string | undefined): boolean {
  return limit !== undefined && (parseTimestamp(time) ?? 0) > (parseTimestamp(limit) ?? 0);
}

/** Returns the volumes with data that the slot uses after the restore. */
function sourcesToRestore(tables: ClusterTables, service: Service, slot: number, request: RestoreRequest): string[] {
  const ownRevision = service.name === request.service ? request.revision : undefined;
  const revision = chosenFor(request, { service: service.name, slot })?.revision ?? ownRevision;
  const { run } = tables.revisions.get(service.name)?.get(revision ?? '')?.record.spec ?? service;
  const recorded = tables.volumes.get(service.name)?.get(String(slot))?.record.sources ?? [];
  const imageVolumes = [...recorded, ...(backupOf(tables, { service: service.name, slot })?.sources ?? [])].filter(
    (name) => isImageVolume(name, { run, slot }),
  );
  const named = dataVolumes(runOfSlot(run, slot)).map(({ source }) => source);
  return [...new Set([...named, ...imageVolumes])].filter(
    (source) => !isMachineFile(source) && !(request.needs_all && isUnsavedPath(tables, source)),
  );
}

/** Returns why a new volume can't have one of these names. */
export function takenName({ nodes, services, volumes }: ClusterTables, names: readonly string[]): Obstacle | undefined {
  const known = new Set([
    ...[...nodes.values()].flatMap(({ record }) => record.volumes ?? []),
    ...[...volumes.values()].flatMap((row) => [...row.values()].flatMap(({ record }) => record.sources)),
    ...[...services.values()].flatMap(({ record }) => (record.run?.volumes ?? []).map(({ source }) => source)),
  ]);
  const taken = names.find((name) => known.has(name));
  // A node lists its volumes once a minute.
  const advice = 'choose another name; that of a deleted volume is free after about a minute';
  return taken === undefined ? undefined : { problem: `the volume ${taken} exists, or a service uses it`, advice };
}

/**
 * Chooses the node for restored data. With `preferred`, only that node is checked; otherwise the best one is taken,
 * except the node that has the data now. Returns an obstacle if none can take it.
 */
export function chooseNode(
  context: PlanContext,
  group: Group,
  preferred: string | undefined,
  others: readonly Move[],
  request: Pick<RestoreRequest, 'needs_all'>,
): string | Obstacle {
  const { tables } = context.snapshot;
  // After a total loss, an outer directory without a backup is recorded on the new machine before the data inside it
  // arrives.
  const used = request.needs_all ? entriesOf(tables.volumes).flatMap(({ record }) => record.sources) : [];
  const outer = used.filter(
    (path) => group.volumes.some((volume) => isInside(volume, path)) && isUnsavedPath(tables, path),
  );
  const whyUnsuitable = targetCheck(context, group, others, outer);

  const candidates =
    preferred === undefined ? context.nodes.known.flatMap(({ id }) => (id === group.node ? [] : id)) : [preferred];
  const fitting = candidates.filter((id) => whyUnsuitable(id) === undefined);
  const problems = candidates.slice(0, maxNamed).map(whyUnsuitable).join('; ') || 'the cluster has no other';
  return (
    bestTarget(context, group, fitting) ?? {
      problem: `no node can take it: ${problems}`,
      advice: 'make room on a node, or add one',
    }
  );
}
