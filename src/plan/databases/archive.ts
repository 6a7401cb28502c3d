// Decides when each slot of a PostgreSQL server archives its WAL, saves a base backup, verifies it, and deletes old
// ones (ADR 34). Pure.
// Guarantees: only the deletion delays the WAL, and no other order uses the repository meanwhile. After a restore of
// the store, nothing is deleted before a node has searched the repository. No record of an archive is ever deleted
// here.
import { replicasOf } from '#model/apps/defaults.ts';
import type { PruneResult } from '#model/backups/backups.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { Archive, BackupTarget, ClusterMeta, Move, Volume, VolumeOrder } from '#model/core/generated.ts';
import { sameJson, withoutUndefined } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { dayMs, timestamp } from '#model/core/time.ts';
import { explain } from '#model/explain/reasons.ts';
import type { Entry } from '#model/store/entry.ts';
import { replicatedVolumeOf, runOfSlot } from '#model/volumes/mounts.ts';
import {
  archivesOf,
  archiveSuffix,
  type ArchiveWork,
  type Base,
  hasFailedFor,
  intactBasesOf,
  msOf,
  type Point,
  replayOf,
  searchingMoves,
  unsearchedArchivesOf,
  verifiedSlotOf,
} from '#plan/backups/archives.ts';
import {
  awaitsMaintenance,
  isDamaged,
  placeOf,
  withRecheck,
  withRepair,
  withReportedDamage,
} from '#plan/backups/damage.ts';
import { isOwnAt } from '#plan/backups/inherited.ts';
import { maxPruneMs } from '#plan/backups/prune.ts';
import { isInherited, isRemote, previousPathsOf, repositoryOf, repositoryPathOf } from '#plan/backups/repository.ts';
import { openRequests, type RequestResult, resultWrites } from '#plan/backups/requests.ts';
import { minRetentionDaysOf } from '#plan/backups/retention.ts';
import { pauseAfterMs } from '#plan/backups/schedule.ts';
import { sightingIn } from '#plan/backups/second-writer.ts';
import { backupSettingsOf, coverageOf, whyReadOnly } from '#plan/backups/settings.ts';
import {
  type Approach,
  approachOf,
  assignmentOf,
  hasInvalidStack,
  type Obstacle,
  type Subject,
  whyNotLoaded,
  withoutInstance,
} from '#plan/backups/slot-data.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { planAction, remove } from '#plan/core/cluster/context.ts';
import { type ClusterTables, entriesOf, type Schedule } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { sealBaseBackups, continuedIn, failed, isOpen, pruned, recordAfter, retained } from './archive-results.ts';
import { recordsIn } from './change.ts';
import { parseImage } from './engines.ts';
import { dataVolumeOf, type Server, serverOf } from './records.ts';

const hourMs = 3_600_000;
/** Half of the minute that the archive may be behind; the other half is for the upload. */
const walEveryMs = 30_000;
const firstRetryMs = 5000;
const maxDays = 45;
const oldestVersion = 15;

/** A slot of a server, and the volume with its data. */
export interface ArchivedSlot extends Subject {
  server: Server;
  source: string;
}

/** Returns why a server has no archive, if it has none. */
export function whyNoArchive(server: Server, tables: ClusterTables): string | undefined {
  const { engine, service, version } = server;
  const { archives, schedule, target } = backupSettingsOf(service, tables);
  const data = dataVolumeOf(server);
  if (engine.dumps !== 'postgres' || (version[0] ?? 0) < oldestVersion)
    return `only PostgreSQL ${oldestVersion} and newer has an archive`;
  if (!target) return 'it has no backup target';
  if (!schedule || !data || coverageOf(data.source, service, tables) !== 'included') return 'its data is not backed up';
  return archives ? undefined : 'it has backup.point_in_time: false';
}

/** Returns a slot of a server, if it has data. */
export function archivedSlotOf(
  tables: ClusterTables,
  server: Server,
  volume: Volume | undefined,
): ArchivedSlot | undefined {
  const run = runOfSlot(server.service.run, Number(volume?.slot ?? 0));
  const source = dataVolumeOf({ ...server, service: { ...server.service, ...(run && { run }) } })?.source;
  if (!volume || source === undefined) return undefined;
  return { server, source, service: server.service, volume, settings: backupSettingsOf(server.service, tables) };
}

/** Returns why the app of an order must not replay a base backup. */
export function whyNotReplayed(context: PlanContext, { app, revision }: Approach, base: Base): string | undefined {
  if (!hasVersionOf(base, app.run.image)) return `it ran ${base.image} at that time`;
  return whyNotLoaded(context, { ...app, revision }, base);
}

/** Checks whether an image has the major version of a base backup. No other can replay it. */
export const hasVersionOf = (base: Base, image = ''): boolean =>
  parseImage(base.image)?.version[0] === parseImage(image)?.version[0];

/** One archive in one plan. Its steps change `record`, and add to `writes`. */
interface Turn {
  context: PlanContext;
  key: string;
  slot: ArchivedSlot;
  record: Archive;
  writes: RecordWrite[];
  /** All that use its repository and have not ended, even those of restores. */
  orders: VolumeOrder[];
}

const ownerOf = ({ service, slot }: Pick<Archive, 'service' | 'slot'>): string => `archive/${service}/${slot}`;

/** Checks whether the target of a server is unknown: an invalid one may be the default. */
export function hasInvalidTarget({ invalid }: ClusterTables): boolean {
  return [...invalid.values()].some(({ kind }) => kind === 'backup-target');
}

const searchingMoveOf = (tables: ClusterTables, service: string): Move | undefined =>
  searchingMoves(tables).find(({ record }) => record.service === service)?.record;

/**
 * Plans the archive of each database server that needs one, retires those without a server, and deletes stray orders.
 */
export function planArchives(context: PlanContext): void {
  const { tables } = context.snapshot;
  if (tables.meta?.record.uid === undefined || hasInvalidTarget(tables)) return;
  const orders = entriesOf(tables.orders)
    .filter(({ record }) => record.archive)
    .sort((a, b) => (a.key < b.key ? -1 : 1));
  const owners = new Set<string>();
  for (const name of [...tables.volumes.keys()].sort()) {
    const server = serverOf(tables.services.get(name)?.record);
    for (const volume of server ? archivedVolumesOf(context, server) : []) {
      const id = volume.slot;
      const slot = server && archivedSlotOf(tables, server, volume);
      if (!slot || (whyNoArchive(slot.server, tables) !== undefined && !tables.archives.get(name)?.has(id))) continue;
      owners.add(ownerOf(slot.volume));
      if (!tables.invalid.has(context.key('archive', name, id)) && !hasInvalidStack(context, slot.service))
        planSlot(context, slot, orders);
    }
  }
  for (const { key, modRevision, record } of entriesOf(tables.archives).sort((a, b) => (a.key < b.key ? -1 : 1))) {
    const { active_since: since, obstacle: _obstacle, pruning_since: _pruning, ...idle } = record;
    if (context.invalid.services.has(record.service)) owners.add(ownerOf(record));
    if (since !== undefined && !owners.has(ownerOf(record)))
      planAction(context, 'archive_advance', key, 'its server or its data is deleted', [
        { key, record: idle, expect: modRevision },
      ]);
  }
  for (const entry of orders.filter(({ record }) => isStray(tables, record, owners)))
    planAction(context, 'archive_advance', entry.key, 'its owner no longer needs it', [remove(entry)]);
}

/**
 * Returns the data of a server's slots. After a restore of the store, one node also searches for the members that have
 * no data yet. The target of a restore searches for all slots, as their nodes may be lost.
 */
function archivedVolumesOf({ nodes, snapshot: { tables } }: PlanContext, server: Server): Volume[] {
  const { service } = server;
  const epoch = tables.meta?.record.epoch;
  const own = recordsIn(tables.volumes.get(service.name)).sort((a, b) => (a.slot < b.slot ? -1 : 1));
  const [first] = own;
  const searching = searchingMoveOf(tables, service.name);
  if (first && searching)
    return unsearchedArchivesOf(tables, service.name).map(({ slot }) => ({ ...first, slot, node_id: searching.to }));
  const host = own.find(({ node_id: id }) => nodes.get(id).health === 'alive');
  if (!epoch || !host || !replicatedVolumeOf(service.run) || whyNoArchive(server, tables) !== undefined) return own;
  const unsearched = Array.from({ length: replicasOf(service) }, (_, slot) => String(slot)).filter(
    (slot) =>
      !own.some((volume) => volume.slot === slot) &&
      tables.archives.get(service.name)?.get(slot)?.record.epoch !== epoch,
  );
  return [...own, ...unsearched.map((slot) => ({ ...host, slot }))];
}

/** Checks whether the record of a server's change is invalid. That change may still be in progress. */
function hasInvalidChange({ clusterId, invalid }: ClusterTables, service: string): boolean {
  return invalid.has(keyOf(clusterId, 'database-change', service));
}

function isStray(tables: ClusterTables, { order_id: id, owner }: VolumeOrder, owners: ReadonlySet<string>): boolean {
  const [kind, service = ''] = owner.split('/');
  if (kind !== 'database-change') return kind === 'archive' && !owners.has(owner);
  if (hasInvalidChange(tables, service)) return false;
  const change = tables.databaseChanges.get(service)?.record;
  return !change || change.outcome !== undefined || !id.endsWith(change.request_id);
}

/** Returns the repository of a new archive. A server that is older than a restore may have one from before it. */
function firstPathOf(meta: ClusterMeta, volume: Volume, ids: Pick<Archive, 'service' | 'slot' | 'stack'>): string {
  const isOlder = msOf(volume.created_at) < msOf(meta.restore?.restored_at);
  return (isOlder ? previousPathsOf(meta, ids)[0] : undefined) ?? repositoryPathOf(meta, ids);
}

/** Plans the archive of one slot: takes the results of its orders, starts the next work, and writes its record. */
function planSlot(context: PlanContext, slot: ArchivedSlot, all: readonly Entry<VolumeOrder>[]): void {
  const { tables } = context.snapshot;
  const { server, service, settings, volume } = slot;
  if (hasInvalidChange(tables, service.name)) return;

  const key = context.key('archive', service.name, volume.slot);
  const entry = tables.archives.get(service.name)?.get(volume.slot);
  const target = whyNoArchive(server, tables) === undefined ? settings.target : undefined;
  const record = recordOfSlot(context, slot, entry?.record, target);
  const turn: Turn = { context, key, slot, record, writes: [], orders: [] };

  for (const order of all) {
    if (order.record.owner === ownerOf(volume)) advance(turn, order);
    else if (order.record.repository?.path === record.repository) turn.orders.push(order.record);
  }

  const isAtOtherTarget = (base: Base): boolean =>
    target ? base.target !== target.name : !tables.backupTargets.has(base.target);
  turn.record = sealBaseBackups(turn.record, (base) => isDamaged(record, base) || isAtOtherTarget(base));
  if (target) {
    const days = Math.min(maxDays, Math.max(1, settings.keep.daily ?? 0, minRetentionDaysOf(target)));
    turn.record = retained(turn.record, target.name, days);
  }

  // An order ends in a transaction of its own, so that its repository is known to be free.
  if (turn.writes.length === 0) startWork(turn, target);
  planWrites(turn, entry);
}

/** Returns the record with which a plan begins: without the last obstacle, and with `active_since` only if active. */
function recordOfSlot(
  { snapshot: { nowMs, tables } }: PlanContext,
  { service, volume }: ArchivedSlot,
  stored: Archive | undefined,
  target: BackupTarget | undefined,
): Archive {
  const ids = withoutUndefined<Pick<Archive, 'service' | 'slot' | 'stack'>>({
    service: service.name,
    slot: volume.slot,
    stack: service.stack,
  });
  const path = tables.meta ? firstPathOf(tables.meta.record, volume, ids) : '';
  const initial: Archive = { ...ids, repository: path + archiveSuffix, bases: [] };
  // Another stack may have had a service of this name.
  const before = stored && stored.stack === service.stack ? stored : initial;
  const { active_since: since, obstacle: _obstacle, ...record } = before;

  const { outcome, upgrade } = tables.databaseChanges.get(service.name)?.record ?? {};
  const isUpgrading = upgrade && outcome === undefined;
  const isActive = target && !service.stopped && !isUpgrading && !whyReadOnly(tables.meta?.record);
  if (isActive) return { ...record, active_since: since ?? timestamp(nowMs) };

  delete record.pruning_since;
  return record;
}

/** Plans one transaction with the record of an archive, if it has changed, and the writes of its steps. */
function planWrites({ context, key, record, slot, writes }: Turn, entry: Entry<Archive> | undefined): void {
  const isSame = sameJson(entry?.record, record);
  if (isSame && writes.length === 0) return;

  // An order gives the node the password of the repository, so the data must still be there.
  const home = context.snapshot.tables.volumes.get(slot.service.name)?.get(slot.volume.slot);
  const guards = home ? [{ key: home.key, modRevision: home.modRevision }] : [];
  if (isSame && entry) guards.push({ key: entry.key, modRevision: entry.modRevision });

  const all = isSame ? writes : [{ key, record, expect: entry?.modRevision ?? 0 }, ...writes];
  planAction(context, 'archive_advance', key, record.obstacle ?? 'it continues', all, guards);
}

/** Ends an order that has a result, or can no longer get one. */
function advance(turn: Turn, entry: Entry<VolumeOrder>): void {
  const { context, record, slot } = turn;
  const { nowMs, tables } = context.snapshot;
  const { record: order } = entry;
  const { archive: work, node_id: node, status } = order;
  if (!work) return;
  const needsApp = work.work === 'base' || work.work === 'wal';
  const isObsolete =
    order.repository?.path !== record.repository ||
    // A restored store has the orders of the original cluster.
    ((needsApp || work.work === 'prune') && isInherited(tables.meta?.record, record.repository)) ||
    (needsApp && work.after !== undefined && !record.bases.some(isOpen));
  const isLost = node !== slot.volume.node_id || ['lost', 'failed'].includes(context.nodes.get(node).health);
  const isInterrupted = isLost || (needsApp && assignmentOf(context, slot.volume)?.desired !== 'running');
  const isLate = nowMs - msOf(work.since) > (work.work === 'wal' ? hourMs : dayMs);
  const problem =
    status?.state === 'failed' ? (status.problem ?? 'the agent reported no reason') : isLate ? 'timed out' : undefined;
  let next = record;
  let result: RequestResult | undefined;
  if (status?.state === 'done' && !isObsolete) {
    const all = archivesOf(tables, record.service);
    next = recordAfter(record, { order, work, status, nowMs, all, epoch: tables.meta?.record.epoch ?? 0 });
    result = { snapshot: order.snapshot };
  } else if (!isObsolete && !isInterrupted) {
    if (problem === undefined) return void turn.orders.push(order);
    const isRefuted = (base: Base): boolean =>
      base.id === order.snapshot && status?.state === 'failed' && !status.inconclusive;
    const bases = record.bases.map((base) => (isRefuted(base) ? { ...base, has_failed: true } : base));
    next = failed({ ...record, bases }, work.work, problem, nowMs);
    result = { problem };
  }
  const answers = result
    ? resultWrites(context, { ...record, slot: record.slot + archiveSuffix }, work.requests ?? [], result)
    : [];
  if (!answers) return void turn.orders.push(order);
  const { pruning_since: _pruning, ...afterPrune } = next;
  const ended = work.work === 'prune' ? withRecheck(afterPrune, order.repository?.target ?? '', nowMs) : next;
  turn.record = withReportedDamage(ended, order, nowMs);
  turn.writes.push(remove(entry), ...answers);
}

const runs = ({ orders }: Turn, work: ArchiveWork['work']): boolean =>
  orders.some(({ archive }) => archive?.work === work);

/**
 * Checks whether an order for this work should start now: its time has come, no order does it yet, and the pause after
 * its last failure is over.
 */
function isDue(
  turn: Turn,
  work: ArchiveWork['work'],
  dueMs: number,
  { at, failures }: Archive['base'] = { at: '' },
): boolean {
  const retryAt = Math.max(dueMs, failures === undefined ? 0 : msOf(at) + pauseAfterMs(failures));
  if (runs(turn, work) || retryAt === Infinity) return false;
  if (retryAt > turn.context.snapshot.nowMs)
    turn.context.blocked.push({ key: turn.key, ...explain('schedule'), retryAt });
  return retryAt <= turn.context.snapshot.nowMs;
}

type Fields = Partial<Omit<VolumeOrder, 'archive'>> & { archive: Omit<ArchiveWork, 'since' | 'source'> };

/** Returns an order for the node of a slot. */
export function archiveOrderOf(
  { snapshot }: PlanContext,
  { source, volume }: ArchivedSlot,
  { app }: Approach,
  fields: Fields,
): VolumeOrder {
  const archive = { ...fields.archive, source, since: timestamp(snapshot.nowMs) };
  const id = `${archive.work}-${sha256Hex(`${snapshot.nonce} ${snapshot.revision} ${ownerOf(volume)}`).slice(0, 12)}`;
  const order = {
    node_id: volume.node_id,
    order_id: id,
    owner: ownerOf(volume),
    task: 'archive',
    volumes: [],
    app,
    ...fields,
    archive,
  };
  return JSON.parse(JSON.stringify(order)) as VolumeOrder;
}

function give(turn: Turn, approach: Approach, target: BackupTarget, fields: Fields): void {
  const record = archiveOrderOf(turn.context, turn.slot, approach, {
    repository: repositoryOf(turn.record, target),
    ...fields,
  });
  turn.writes.push({ key: turn.context.key('volume-order', record.node_id, record.order_id), record, expect: 0 });
  turn.orders.push(record);
}

/** Starts the next work on an archive that is due. `target` is undefined if the server needs no archive. */
function startWork(turn: Turn, target: BackupTarget | undefined): void {
  const { context, slot } = turn;
  const meta = context.snapshot.tables.meta?.record;
  const isActive = turn.record.active_since !== undefined;

  const reading = approachOf(context, slot, 'verify', true);
  const found = approachOf(context, slot, 'backup', true);
  const saving = 'problem' in found || found.revision !== undefined ? found : { problem: 'it has no instance' };
  if ('problem' in saving && isActive) turn.record.obstacle = saving.problem.slice(0, 1000);
  if (turn.record.pruning_since === undefined && awaitsMaintenance(turn.record, context.snapshot.nowMs)) return;

  if (!target) {
    if (!('problem' in saving)) endArchiving(turn, saving);
    return;
  }
  if (turn.record.epoch !== (meta?.epoch ?? 0)) return searchRepository(turn, target, reading);
  if (meta && isInherited(meta, turn.record.repository)) {
    if (!isDrill(turn)) turn.record = continuedIn(turn.record, repositoryPathOf(meta, turn.record) + archiveSuffix);
    return;
  }

  if (!isActive || prune(turn, target, reading)) return;
  if (!('problem' in saving)) save(turn, target, saving);
  verify(turn, reading);
}

/** Checks whether the cluster must only read its backups, as in the drill of a restore. */
function isDrill({ context }: Turn): boolean {
  return whyReadOnly(context.snapshot.tables.meta?.record) !== undefined;
}

/** Orders the last work on the WAL of a server that no longer needs an archive, if it may still have a spool. */
function endArchiving(turn: Turn, approach: Approach): void {
  const { base, bases, last_order: lastOrder, wal } = turn.record;
  // An order needs a repository.
  const { backupTargets } = turn.context.snapshot.tables;
  const lastTarget = backupTargets.get(bases[0]?.target ?? '')?.record ?? turn.slot.settings.target;
  // A base backup that has failed may have left a spool.
  const hasSpool = lastOrder !== undefined || (base?.problem !== undefined && msOf(base.at) > msOf(wal?.at));
  if (!lastTarget || !hasSpool || isDrill(turn)) return;

  if (isDue(turn, 'wal', 0, wal)) give(turn, approach, lastTarget, { archive: { work: 'wal' } });
}

/** Orders a search of the repository, which may have more than the record knows: that is from another epoch. */
function searchRepository(turn: Turn, target: BackupTarget, reading: ReturnType<typeof approachOf>): void {
  const { context, record, slot } = turn;
  delete record.pruning_since;

  // The slot of a restore is held, and the restore does not wait for the pause after an earlier failure.
  const restore = searchingMoveOf(context.snapshot.tables, slot.service.name);
  const approach = restore ? withoutInstance(context, slot, 'verify') : reading;
  const lastAttempt = restore && !hasFailedFor(record, restore) ? undefined : record.base;
  if ('problem' in approach || !isDue(turn, 'find', 0, lastAttempt)) return;

  // The task `archive` creates a missing repository. A restore would take that for one without later WAL.
  const mustExist = restore && record.bases.some((base) => isOwnAt(base, target.name));
  give(turn, approach, target, { task: isDrill(turn) || mustExist ? 'replay' : 'archive', archive: { work: 'find' } });
}

/** Checks whether the slot's dump is being saved or verified, which needs the same room as a base backup. */
function hasDumpRunning({ context: { snapshot }, record: { service, slot } }: Turn): boolean {
  const { backup, due_at: due, obstacle, running } = snapshot.tables.backups.get(service)?.get(slot)?.record ?? {};
  return !!running || (due !== undefined && msOf(due) <= snapshot.nowMs && (obstacle ?? backup?.problem) === undefined);
}

function nextRunMs({ context }: Turn, schedule: Schedule | undefined, afterMs: number): number {
  return (schedule && context.snapshot.schedules.nextRun(schedule, afterMs)) ?? afterMs + dayMs;
}

/** Orders a base backup or the saving of WAL, whichever is due. */
function save(turn: Turn, target: BackupTarget, approach: Approach): void {
  const { record, slot } = turn;
  const open = record.bases.filter(isOpen);
  const [newest] = open;
  const oldest = open.at(-1);
  const after = record.last_order ?? '';
  if (!newest || !oldest?.segment) {
    if (!runs(turn, 'wal') && isDue(turn, 'base', 0, record.base))
      give(turn, approach, target, { archive: { work: 'base' } });
    return;
  }
  const { at, failures } = record.wal ?? {};
  if (isDue(turn, 'wal', msOf(at) + (failures === 1 ? firstRetryMs : walEveryMs))) {
    const work = { work: 'wal', after, bases: open.map(({ id }) => id), segment: oldest.segment } as const;
    const previous = oldest.wal[0] && { wal: oldest.wal[0].id };
    give(turn, approach, target, {
      archive: { ...work, ...previous, ...(failures !== undefined && { is_retry: true }) },
    });
  }
  // A schedule of hours is meant for dumps.
  const isUrgent = record.is_large || (newest.has_failed && record.verify?.failures === 1);
  const dueMs = isUrgent ? 0 : nextRunMs(turn, slot.settings.schedule, msOf(newest.at) + 12 * hourMs);
  if (newest.wal.length > 0 && !hasDumpRunning(turn) && isDue(turn, 'base', dueMs, record.base))
    give(turn, approach, target, { archive: { work: 'base', after } });
}

/**
 * Replays each base backup once it has all its WAL; at once too, unless it continues a good one. On a schedule or a
 * request: the newest.
 */
function verify(turn: Turn, approach: Approach | Obstacle): void {
  const { context, record, slot } = turn;
  const { tables } = context.snapshot;
  const id = verifiedSlotOf(record);
  if (!id || runs(turn, 'verify')) return;
  const requests = openRequests(tables, id)
    .slice(0, 32)
    .map(({ request_id: request }) => request);
  const isAsked = requests.length > 0;
  // Another cluster may delete an inherited base backup.
  const own = intactBasesOf(record).filter(({ repository }) => repository === undefined);
  const points = own.flatMap((base): Point[] => {
    const [wal] = base.wal;
    const target = tables.backupTargets.get(base.target)?.record;
    const isReplayable =
      wal && target && !('problem' in approach) && whyNotReplayed(context, approach, base) === undefined;
    return isReplayable ? [{ archive: record, base, wal: wal.id, target, at: wal.until }] : [];
  });
  const follows = (base: Base): boolean =>
    own.some((snapshot) => snapshot !== base && !snapshot.has_failed && msOf(snapshot.wal[0]?.until) >= msOf(base.at));
  const isUnchecked = ({ at, base }: Point): boolean =>
    !base.has_failed &&
    (isOpen(base) ? base.verified_until === undefined && !follows(base) : base.verified_until !== at);
  const { verify: schedule } = slot.settings;
  // A failure is reported until a verification passes. It may have been one of the target, so the newest one is tried
  // again.
  const point = isAsked || schedule ? points[0] : (points.find(isUnchecked) ?? (record.verify?.problem && points[0]));
  if (point && !('problem' in approach)) {
    const dueMs =
      schedule && record.verify && !record.verify.problem ? nextRunMs(turn, schedule, msOf(record.verify.at)) : 0;
    if (isAsked || (!runs(turn, 'base') && !hasDumpRunning(turn) && isDue(turn, 'verify', dueMs, record.verify)))
      give(turn, approach, point.target, { task: 'replay', ...replayOf(point, { work: 'verify', requests } as const) });
  } else if (isAsked && !('problem' in approach && approach.isPassing)) {
    const problem = 'problem' in approach ? approach.problem : 'it has no base backup of this version yet';
    turn.writes.push(...(resultWrites(context, id, requests, { problem }) ?? []));
  }
}

/**
 * Deletes the snapshots that the record does not list, once an hour, right after an upload. Returns whether that is
 * under way.
 */
function prune(turn: Turn, target: BackupTarget, approach: Approach | Obstacle): boolean {
  const { context, key, orders } = turn;
  const { memory, nowMs } = context.snapshot;
  const { pruning_since: since, ...record } = turn.record;
  const own = record.bases.filter((base) => isOwnAt(base, target.name));
  const [saved] = own.flatMap(({ wal }) => wal);
  if (runs(turn, 'prune')) return true;
  turn.record = record;
  if (orders.length > 0 || !saved || 'problem' in approach) return false;
  const uploadedMs = record.wal?.problem === undefined ? msOf(record.wal?.at) : 0;
  if (since === undefined && uploadedMs - msOf(record.prune?.at) < hourMs) return false;
  const began = since ?? timestamp(nowMs);
  const keep = [...new Set(own.flatMap(({ id, wal }) => [id, ...wal.map((snapshot) => snapshot.id)]))];
  const id = `${key} ${began}`;
  const result: PruneResult | undefined =
    memory.pruned?.get(id) ?? (nowMs - msOf(began) > maxPruneMs ? { problem: 'timed out after 6 hours' } : undefined);
  if (result) {
    const missing = 'staying' in result ? keep.filter((id) => !result.staying.includes(id)) : [];
    const next =
      'problem' in result
        ? failed(record, 'prune', result.problem, nowMs)
        : pruned(record, { missing, hasSecondWriter: result.hasSecondWriter }, nowMs);
    const checked = withRecheck(next, target.name, nowMs);
    turn.record = result.isDamaged ? withRepair(checked, placeOf(record, { target: target.name }), nowMs) : checked;
    return false;
  }
  turn.record = { ...record, pruning_since: began };
  const repository = repositoryOf(record, target);
  const staying = { keep, ...sightingIn(record) };
  if (!isRemote(target)) give(turn, approach, target, { archive: { work: 'prune', ...staying } });
  else if (since !== undefined)
    context.prunes.set(id, { target: target.name, saved: saved.id, forget: [], ...staying, since, repository });
  return true;
}
