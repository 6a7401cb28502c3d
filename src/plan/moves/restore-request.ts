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
import { backupSettingsOf, coverageOf, isSingleFile } from '#plan/backups/settings.ts';
import { usedSourcesOf } from '#plan/backups/slot-data.ts';
import { whyNotEmpty } from '#plan/backups/unsaved.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { requestedIn } from '#plan/apps/rollouts/requested-revision.ts';
import { type ClusterTables, entriesOf } from '#plan/core/cluster/snapshot.ts';
import { missingCopies } from '#plan/volumes/copies.ts';
import { isInside, type SlotId } from '#plan/volumes/holds.ts';
import { type Group, groupOfSlot, type Obstacle, whyTied } from './group.ts';
import { concerns, newMove, slotName } from '#plan/volumes/move-record.ts';
import { replicaCopiesOf } from '#plan/volumes/replicated.ts';
import { bestTarget, targetCheck } from './target.ts';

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
}

const maxNamed = 5;
const maxParts = 32;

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

/** Returns whether the backups of no slot cover a volume. */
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

/** Returns the name of a volume after a restore with `as`. */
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

/** Returns the move that restores a backup, or what prevents it. `others`: the moves that are under way. */
export function requestRestore(
  context: PlanContext,
  request: RestoreRequest,
  others: readonly Move[],
): Move | Obstacle {
  const { nonce, nowMs, tables } = context.snapshot;
  const { as, at, revision, service, slot, trigger } = request;
  const home = tables.volumes.get(service)?.get(String(slot))?.record.node_id;
  // A deleted node may join again, and its copy must then be outdated.
  const last = backupOf(tables, request)?.node_id;
  const from = home ?? (last !== undefined && !tables.nodes.has(last) ? last : undefined);
  const group = groupOfRestore(tables, request, from);
  const rival = others.find((other) => group.slots.some((slot) => concerns(other, slot)));
  if (rival)
    return {
      problem: `the move ${rival.move_id} of the same data is under way`,
      ...adviceFields(
        advise`wait for it, or cancel it: ${commandFor('cancelActivity', { kind: 'move', name: slotName(rival) })}`,
      ),
    };
  const isAlive = from !== undefined && context.nodes.get(from).livenessRevision !== 0;
  const preferred = request.to ?? (isAlive ? from : undefined);
  const leaves = as === undefined && from !== undefined && preferred !== from;
  const silent = leaves && !isAlive ? from : silentMemberOf(context, request);
  if (silent !== undefined && !request.is_source_off)
    return {
      problem: `node ${silent}, which has the data, does not report, and its instance may still run`,
      ...adviceFields(
        advise`make sure that the machine is off, and confirm that: ${restoreCommand(slotName(request), { isMachineOff: true })}`,
      ),
    };
  const isLost = as === undefined && group.records.some(({ record }) => record.is_lost);
  const records = group.records.map(({ record }) => record);
  const wiped = as === undefined ? records.filter((record) => isWipedInside(tables, record, request)) : [];
  const parts = restorePartsOf(tables, request, leaves || isLost ? records : wiped);
  if ('problem' in parts) return parts;
  const sources = parts.flatMap((part) => part.sources);
  const path = trigger === 'recover' ? sources.find((source) => source.startsWith('/')) : undefined;
  if (path !== undefined)
    return {
      problem: `${path} belongs to the machine`,
      ...adviceFields(advise`restore it yourself: ${restoreCommand(slotName(request), { isMachineOff: true })}`),
    };
  const nested = as === undefined ? whyNested(tables, request, group, sources) : undefined;
  if (nested) return nested;
  const volumes = as === undefined ? sources : sources.map((source) => restoredNameOf(as, source, sources));
  const obstacle =
    as === undefined ? (leaves && home ? whyTied(tables, group, true) : undefined) : takenName(tables, volumes);
  const to =
    obstacle ??
    (preferred === from && from !== undefined
      ? from
      : chooseNode(context, { ...group, volumes }, preferred, others, request));
  if (typeof to !== 'string') return to;
  const record = tables.services.get(service)?.record;
  const running = record && requestedIn(tables, record);
  const isFrozen = tables.meta?.record.restore?.confirmed === false;
  const restore: Restore = {
    parts,
    ...(at !== undefined && { at }),
    ...(request.archive && { archive: request.archive }),
    ...(as !== undefined && { as }),
    ...(request.skips_damaged && { skips_damaged: true }),
    ...(request.trusted_databases && { trusted_databases: request.trusted_databases }),
    ...(revision !== undefined && { revision }),
    ...(revision !== undefined && running !== undefined && running !== revision && { held_revision: running }),
    ...(leaves && !isAlive && { is_source_off: true }),
    ...(request.needs_all && { needs_all: true }),
    ...(needsSearch(tables, request, !isAlive || isLost || isFrozen) && { awaits_search: true }),
    // The node may have a new disk, on which the app must not serve for long.
    ...(as === undefined && isFrozen && { holds: true }),
  };
  const replaced = as === undefined && { slots: [...group.slots], ...(from !== undefined && { from }) };
  return newMove({ service, slot, to, trigger, restore, volumes, ...replaced }, nonce, nowMs);
}

/** Returns the restore of a database server from its archive, if that has later writes than the dump. */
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

/** Checks whether a restore of lost data asks for its newest state, and the records may not know that yet. */
function needsSearch(tables: ClusterTables, request: RestoreRequest, isLost: boolean): boolean {
  const { as, at, needs_all: isTotal, revision, service, snapshot, target, trigger } = request;
  if (trigger !== 'operator' || [as, at, revision, snapshot, target].some((choice) => choice !== undefined))
    return false;
  if (isTotal) return archivesOf(tables, service).length > 0;
  return isLost && (tables.meta?.record.epoch ?? 0) > 0 && unsearchedArchivesOf(tables, service).length > 0;
}

/**
 * Returns a node that does not report, and has a copy that the restore abandons. Such members may still accept writes.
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
 * Returns whether a slot has a directory inside one of `outer`, and waits because all its data is missing. It is then
 * restored too.
 */
function isWipedInside(
  { instances, volumes }: ClusterTables,
  { service, slot, sources }: Volume,
  outer: SlotId,
): boolean {
  const around = volumes.get(outer.service)?.get(String(outer.slot))?.record.sources ?? [];
  if (
    slotName(outer) === `${service}/${slot}` ||
    !sources.some((inner) => around.some((outer) => isInside(inner, outer)))
  )
    return false;
  const own = [...(instances.get(service)?.values() ?? [])].filter(({ record }) => record.slot === Number(slot));
  return own.some(({ record }) =>
    sources.every((source) => isMachineFile(source) || missingCopies(record).includes(source)),
  );
}

/**
 * Refuses to restore a directory with another slot's data in it: all is replaced, and the backup has that data only as
 * changing files.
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
  { snapshot }: RestoreRequest,
): SlotId | undefined {
  const savers = ids.filter(
    (id) => backupOf(tables, id)?.snapshots.length && savedSourcesOf(tables, id).includes(source),
  );
  const isScheduled = ({ service }: SlotId): boolean =>
    backupSettingsOf(tables.services.get(service)?.record ?? {}, tables).isEnabled;
  return savers.find((id) => snapshot !== undefined || isScheduled(id)) ?? savers[0];
}

/**
 * Returns the parts of a restore: the slot's own, and one for each of these records with volumes that no earlier part
 * has.
 */
function restorePartsOf(
  tables: ClusterTables,
  request: RestoreRequest,
  records: readonly Volume[],
): RestorePart[] | Obstacle {
  const parts: RestorePart[] = [];
  const ids = [request, ...records.map(({ service, slot }) => ({ service, slot: Number(slot) }))];
  for (const id of ids) {
    const isOwn = id === request;
    const service = tables.services.get(id.service)?.record;
    const used = service ? sourcesToRestore(tables, service, id.slot, request) : [];
    const all = used.filter((source) => (saverOf(tables, ids, source, request) ?? id) === id);
    const startsEmpty = (source: string): boolean =>
      !!request.needs_all && mayStartEmpty(tables, service, source, 'total');
    // The backups of other slots have all that this one needs.
    if (all.length < used.length && all.every(startsEmpty) && request.snapshot === undefined) continue;
    const isSaved = (source: string): boolean =>
      (!!service && coverageOf(source, service, tables) === 'included') ||
      !!backupOf(tables, id)?.saved_sources?.includes(source);
    // On the same node, data without backups stays as it is. On another one, the result must name it.
    const sources = all.filter(
      (source) => (records.length > 0 || isSaved(source)) && !parts.some((part) => part.sources.includes(source)),
    );
    if (isOwn && all.length > 0 && !all.some(isSaved))
      return {
        problem: `${all[0]} is not backed up`,
        ...adviceFields(
          advise`if an earlier backup has it, first run: ${commandFor('includeInBackups', { name: id.service })}`,
        ),
      };
    if (isOwn && sources.length === 0)
      return { problem: 'it has no volume with data', advice: 'give the service the volumes that it had' };
    if (!service || sources.length === 0) continue;
    const snapshot = isOwn ? request.snapshot : undefined;
    const known = backupOf(tables, id)?.snapshots.find((candidate) =>
      snapshot ? snapshot.startsWith(candidate.id) : !isLater(candidate.at, request.at),
    );
    const settings = backupSettingsOf(service, tables);
    const target =
      request.target ??
      known?.target ??
      (isOwn || (settings.schedule && sources.some(isSaved)) ? settings.target?.name : undefined);
    if (target === undefined)
      return {
        problem: isOwn
          ? 'it has no target for backups'
          : `${slotName(id)} runs with it, and has no backup of ${sources[0]}`,
        ...adviceFields(
          isOwn
            ? 'add the target that has its backups'
            : advise`to do without that data: ${commandFor('releaseVolumes', { slots: [slotName(id)] })}`,
        ),
      };
    // The age of this snapshot is what allowed the recovery.
    const chosen = request.trigger === 'recover' ? known?.id : snapshot;
    parts.push({
      service: id.service,
      slot: id.slot,
      sources,
      target,
      ...(chosen !== undefined && { snapshot: chosen }),
    });
  }
  return parts.length > maxParts
    ? { problem: `it needs more than ${maxParts} backups`, advice: 'share fewer volumes' }
    : parts;
}

function isLater(time: string, limit: string | undefined): boolean {
  return limit !== undefined && (parseTimestamp(time) ?? 0) > (parseTimestamp(limit) ?? 0);
}

/** Returns the volumes with data that the slot uses after the restore. */
function sourcesToRestore(tables: ClusterTables, service: Service, slot: number, request: RestoreRequest): string[] {
  const revision = service.name === request.service ? request.revision : undefined;
  const { run } = tables.revisions.get(service.name)?.get(revision ?? '')?.record.spec ?? service;
  const recorded = tables.volumes.get(service.name)?.get(String(slot))?.record.sources ?? [];
  const ofImage = [...recorded, ...(backupOf(tables, { service: service.name, slot })?.sources ?? [])].filter((name) =>
    isImageVolume(name, { run, slot }),
  );
  const named = dataVolumes(runOfSlot(run, slot)).map(({ source }) => source);
  return [...new Set([...named, ...ofImage])].filter(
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

function chooseNode(
  context: PlanContext,
  group: Group,
  preferred: string | undefined,
  others: readonly Move[],
  request: RestoreRequest,
): string | Obstacle {
  const { tables } = context.snapshot;
  // After a total loss, an outer directory without a backup is recorded on the new machine before the data inside it
  // arrives.
  const used = request.needs_all ? entriesOf(tables.volumes).flatMap(({ record }) => record.sources) : [];
  const outer = used.filter(
    (path) => group.volumes.some((volume) => isInside(volume, path)) && isUnsavedPath(tables, path),
  );
  const check = targetCheck(context, group, others, outer);
  const ids =
    preferred === undefined ? context.nodes.known.flatMap(({ id }) => (id === group.node ? [] : id)) : [preferred];
  const fitting = ids.filter((id) => check(id) === undefined);
  const lacks = ids.slice(0, maxNamed).map(check).join('; ') || 'the cluster has no other';
  return (
    bestTarget(context, group, fitting) ?? {
      problem: `no node can take it: ${lacks}`,
      advice: 'make room on a node, or add one',
    }
  );
}
