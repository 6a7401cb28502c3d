// Turns the request for one file or directory of a backup into a move, or says why there is none. Pure.
// Guarantees: the move names one volume that its slot writes to, on the node that has it, and never the data of a known
// database server.
import { adviceFields, advise, commandFor } from '#model/core/advice.ts';
import { restoreCommand } from '#model/core/commands.ts';
import type { Move, Service, Volume } from '#model/core/generated.ts';
import { withoutUndefined } from '#model/core/json.ts';
import { isWithin, normalizePath } from '#model/core/path.ts';
import { replicatedVolumeOf, runOfSlot, volumeOfSlot } from '#model/volumes/mounts.ts';
import { volumeAt } from '#model/volumes/slot-volumes.ts';
import { coverageOf } from '#plan/backups/settings.ts';
import { usedSourcesOf } from '#plan/backups/slot-data.ts';
import { servicesOf, stackBackupsOf } from '#plan/backups/stack-backups.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { runsDatabase } from '#plan/volumes/database-detection.ts';
import { newMove, slotName } from '#plan/volumes/move-record.ts';
import type { SlotId } from '#plan/volumes/shared.ts';
import type { Obstacle } from './group.ts';
import { backupOf, choosePart, groupOfRestore, type Restore, whyBusy } from './restore-request.ts';

export interface PathRequest {
  /** Whose containers are searched for the path. */
  owner: { stack: string } | { service: string; slot?: string };
  /** In a container; normalized. */
  path: string;
  /** The id of a stack's backup, or of a snapshot. */
  backup?: string | undefined;
  at?: string | undefined;
  target?: string | undefined;
}

/** The volume in which a slot has a path of its container. */
interface Place {
  id: SlotId;
  service: Service;
  node: string;
  source: string;
  inVolume: string;
  /** The container sees only one file of the volume. */
  isFile: boolean;
}

/** Returns the move that restores a path, or what prevents it. `others` are the moves that are under way. */
export function requestPathRestore(
  context: PlanContext,
  request: PathRequest,
  others: readonly Move[],
): Move | Obstacle {
  const { nonce, nowMs, tables } = context.snapshot;
  const { at, path, target } = request;
  const place = choosePlace(tables, request);
  if ('problem' in place) return place;

  const { id, node, service, source } = place;
  const obstacle = whyNotRestorable(context, place, path) ?? whyBusy(groupOfRestore(tables, id, node), others);
  if (obstacle) return obstacle;

  const snapshot = snapshotOf(tables, request, id);
  if (request.backup !== undefined && snapshot === undefined)
    return {
      problem: `it has no backup ${request.backup} with the data of ${slotName(id)}`,
      ...adviceFields(advise`list the backups: ${commandFor('listBackups', { slots: slotName(id) })}`),
    };

  const part = choosePart(
    tables,
    { ...id, trigger: 'operator', at, snapshot, target },
    { hasSavedSource: true, isRequested: true, service, slot: id.slot, sources: [source] },
  );
  if ('problem' in part) return part;

  const restore = withoutUndefined<Restore>({
    parts: [part],
    at,
    path: { in_container: path, in_volume: place.inVolume },
  });
  return newMove({ ...id, to: node, trigger: 'operator', restore, volumes: [source] }, nonce, nowMs);
}

/** Returns the only place that the request can mean. */
function choosePlace(tables: ClusterTables, request: PathRequest): Place | Obstacle {
  const found = placesOf(tables, request);
  // Redis beside an app often has /data too, and a shared volume may be in the backups of only one service.
  const likely = found.filter((place) => !isDatabase(place) && isSaved(tables, place));
  const ofBackup = likely.filter(({ id }) => snapshotOf(tables, request, id) !== undefined);
  const places = [ofBackup, likely].find((list) => list.length > 0) ?? found;

  const [first] = places;
  if (!first)
    return {
      problem: 'that path is in none of its volumes or bind mounts with data',
      advice: `give the whole path as the container sees it, such as ${examplePath(tables, request)}`,
    };
  const isSame = ({ inVolume, node, source }: Place): boolean =>
    node === first.node && source === first.source && inVolume === first.inVolume;
  if (places.every(isSame)) return first;

  const { at, path, target } = request;
  const backup = snapshotOf(tables, request, first.id) ?? request.backup;
  const command = commandFor('restorePath', { subject: slotName(first.id), backup, path, at, target });
  return {
    problem: `${places.map(({ id }) => slotName(id)).join(', ')} each have that path`,
    ...adviceFields(advise`name one: ${command}`),
  };
}

function searchedServices(tables: ClusterTables, { owner }: PathRequest): Service[] {
  const services = 'stack' in owner ? servicesOf(tables, owner.stack) : [tables.services.get(owner.service)?.record];
  return services.flatMap((service) => (service && service.kind !== 'job' ? service : []));
}

/** Returns an example for advice, with the mounts in which a path can be restored. */
function examplePath(tables: ClusterTables, request: PathRequest): string {
  const mounts = searchedServices(tables, request).flatMap(({ run }) => run?.volumes ?? []);
  const targets = new Set(mounts.flatMap(({ file, target }) => (file ? [] : normalizePath(target))));
  const usable = [...targets].filter((path) =>
    placesOf(tables, { ...request, path }).some((place) => !isDatabase(place)),
  );
  return usable.length > 0 ? `one below ${usable.join(' or ')}` : '/data/uploads/logo.png';
}

function placesOf(tables: ClusterTables, request: PathRequest): Place[] {
  const { owner, path } = request;
  const namedSlot = 'slot' in owner ? owner.slot : undefined;
  const places = searchedServices(tables, request).flatMap((service) => {
    const records = [...(tables.volumes.get(service.name)?.values() ?? [])].map(({ record }) => record);
    const named = records.filter(({ slot }) => slot === (namedSlot ?? slot));
    return named.flatMap((record) => placeIn(service, record, path) ?? []);
  });
  return places.sort((a, b) => (slotName(a.id) < slotName(b.id) ? -1 : 1));
}

/** Returns where a slot has a path; undefined unless the innermost mount that contains it has data of the slot. */
function placeIn(service: Service, record: Volume, path: string): Place | undefined {
  const id = { service: service.name, slot: Number(record.slot) };
  const { image_volumes: prefix, volumes: mounts = [] } = runOfSlot(service.run, id.slot) ?? {};
  const used = usedSourcesOf(record, service);

  for (let target = path; target !== '/'; target = normalizePath(`${target}/..`)) {
    const mount = mounts.find((candidate) => normalizePath(candidate.target) === target);
    const source = mount?.source ?? (prefix && volumeOfSlot(volumeAt(prefix, target), id.slot));
    if (source && used.includes(source)) {
      const inVolume = normalizePath(path.slice(target.length));
      return { id, service, node: record.node_id, source, inVolume, isFile: mount?.file === true };
    }
    if (mount) return undefined;
  }
  return undefined;
}

function isDatabase({ service: { run } }: Place): boolean {
  return run !== undefined && runsDatabase(run);
}

function isSaved(tables: ClusterTables, { id, service, source }: Place): boolean {
  const saved = backupOf(tables, id)?.saved_sources ?? [];
  return saved.includes(source) || coverageOf(source, service, tables) === 'included';
}

/** Returns the snapshot that the request names for a slot. */
function snapshotOf(tables: ClusterTables, { backup, owner }: PathRequest, id: SlotId): string | undefined {
  if (backup === undefined) return undefined;
  // A restored cluster may not know the snapshot.
  if (!('stack' in owner)) return backup.slice(0, 8);

  const whole = stackBackupsOf(tables, owner.stack).find(({ record }) => record.backup_id === backup);
  if (whole) return whole.parts.find((part) => slotName(part) === slotName(id))?.snapshot?.id;
  return backupOf(tables, id)?.snapshots.find((snapshot) => backup.startsWith(snapshot.id))?.id;
}

/** Returns why single files must not, or cannot, be put into a place. */
function whyNotRestorable(context: PlanContext, place: Place, path: string): Obstacle | undefined {
  const { tables } = context.snapshot;
  const { id, node, service, source } = place;
  const restoreAll = advise`restore all its data: ${restoreCommand(slotName(id))}`;

  if (isDatabase(place))
    return {
      problem: `${service.name} is a database server, which single files would damage`,
      ...adviceFields(advise`${restoreAll}. For single rows: ${commandFor('explainTopic', { topic: 'restore-rows' })}`),
    };
  if (replicatedVolumeOf(service.run) || place.isFile)
    return {
      problem: place.isFile ? 'it is mounted as a single file' : `${service.name} replicates its data itself`,
      ...adviceFields(
        advise`copy the file out of the backup: ${commandFor('explainTopic', { topic: 'restore-files' })}`,
      ),
    };
  if (!isSaved(tables, place))
    return {
      problem: `${source} is not backed up`,
      ...adviceFields(
        advise`if an earlier backup has it, first run: ${commandFor('includeInBackups', { name: source })}`,
      ),
    };

  const inner = service.run?.volumes?.find(({ read_only: isReadOnly, target }) => {
    return !isReadOnly && normalizePath(target) !== path && isWithin(normalizePath(target), path);
  });
  if (inner)
    return {
      problem: `it contains another mount, at ${inner.target}`,
      ...adviceFields(advise`name a path below it, or ${restoreAll}`),
    };
  if (context.nodes.get(node).health !== 'alive')
    return {
      problem: `node ${node}, which has the data, does not report`,
      ...adviceFields(advise`start it, or ${restoreAll}`),
    };
  return undefined;
}
