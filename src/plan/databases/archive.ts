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
import { dayMs, isAhead, pastMs, timestamp } from '#model/core/time.ts';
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
import { afterClockStep } from './archive-clock.ts';
import { sealBaseBackups, continuedIn, failed, isOpen, pruned, recordAfter, retained } from './archive-results.ts';
import { recordsIn } from './change.ts';
import { parseImage } from './engines.ts';
import { dataVolumeOf, type Server, serverOf } from './records.ts';
import { lastJumpMs, timeoutStartMs, trustedNowMs } from '#plan/core/cluster/timers.ts';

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

/**
 * Returns what archiving needs to know of a server's slot: its settings, and the source of its data volume. Returns
 * undefined if the slot has no volume record, or the server mounts nothing at its data directory.
 */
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

/** The changes to one archive in one plan. Each step may change `record`, and add to `writes`. */
interface Draft {
  context: PlanContext;
  key: string;
  slot: ArchivedSlot;
  record: Archive;
  writes: RecordWrite[];
  /** The unfinished orders that use its repository, even those of restores. */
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
 * Plans the WAL archive of each database slot that needs one or has one. Marks an archive as inactive once its server
 * or its data is deleted, and deletes the orders that nothing waits for.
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
    if (!server) continue;
    for (const volume of archivedVolumesOf(context, server)) {
      const slot = archivedSlotOf(tables, server, volume);
      if (!slot) continue;
      const needsArchive = whyNoArchive(server, tables) === undefined;
      if (!needsArchive && !tables.archives.get(name)?.has(volume.slot)) continue;

      owners.add(ownerOf(slot.volume));
      if (!tables.invalid.has(context.key('archive', name, volume.slot)) && !hasInvalidStack(tables, slot.service))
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

  const strayOrders = entriesOf(tables.orders).filter(({ record }) => isStray(tables, record, owners));
  for (const entry of strayOrders.sort((a, b) => (a.key < b.key ? -1 : 1)))
    planAction(context, 'archive_advance', entry.key, 'its owner no longer needs it', [remove(entry)]);
}

/**
 * Returns a volume record for each slot of a server whose archive is planned; its node does the work. Usually those are
 * the stored records. After a restore of the store (a new epoch), each archive must be searched, so there are
 * stand-ins:
 *
 * While a restore of the server waits for that search, only the unsearched slots are returned, all on the target node
 * of the restore, as their own nodes may be lost. Otherwise, a live node of a replicated server also searches for the
 * members that have no data yet.
 */
function archivedVolumesOf({ nodes, snapshot: { tables } }: PlanContext, server: Server): Volume[] {
  const { service } = server;
  const epoch = tables.meta?.record.epoch;
  const stored = recordsIn(tables.volumes.get(service.name)).sort((a, b) => (a.slot < b.slot ? -1 : 1));
  const [first] = stored;
  const restore = searchingMoveOf(tables, service.name);
  if (first && restore)
    return unsearchedArchivesOf(tables, service.name).map(({ slot }) => ({ ...first, slot, node_id: restore.to }));

  const onLiveNode = stored.find(({ node_id: id }) => nodes.get(id).health === 'alive');
  if (!epoch || !onLiveNode || !replicatedVolumeOf(service.run) || whyNoArchive(server, tables) !== undefined)
    return stored;

  const unsearched = Array.from({ length: replicasOf(service) }, (_, slot) => String(slot)).filter(
    (slot) =>
      !stored.some((volume) => volume.slot === slot) &&
      tables.archives.get(service.name)?.get(slot)?.record.epoch !== epoch,
  );
  return [...stored, ...unsearched.map((slot) => ({ ...onLiveNode, slot }))];
}

/** Checks whether the record of a server's change is invalid. That change may still be in progress. */
function hasInvalidChange({ clusterId, invalid }: ClusterTables, service: string): boolean {
  return invalid.has(keyOf(clusterId, 'database-change', service));
}

/**
 * Checks whether nothing waits for an order any more: its archive is not among `owners`, or its database change
 * has ended or was replaced. Orders of other owners are never stray.
 */
function isStray(tables: ClusterTables, { order_id: id, owner }: VolumeOrder, owners: ReadonlySet<string>): boolean {
  const [kind, service = ''] = owner.split('/');
  if (kind !== 'database-change') return kind === 'archive' && !owners.has(owner);
  if (hasInvalidChange(tables, service)) return false;
  const change = tables.databaseChanges.get(service)?.record;
  return !change || change.outcome !== undefined || !id.endsWith(change.request_id);
}

/**
 * Returns the repository path of a new archive. If the slot's data is older than a restore of the cluster, that is its
 * path from before the restore, where it may already have an archive.
 */
function firstPathOf(meta: ClusterMeta, volume: Volume, ids: Pick<Archive, 'service' | 'slot' | 'stack'>): string {
  const isOlder = msOf(volume.created_at) < msOf(meta.restore?.restored_at);
  return (isOlder ? previousPathsOf(meta, ids)[0] : undefined) ?? repositoryPathOf(meta, ids);
}

/**
 * Plans the WAL archive of one slot: records the results of its orders, applies the retention, starts the next work,
 * and writes its record. `archiveOrders`: those of all archives of the cluster.
 */
function planSlot(context: PlanContext, slot: ArchivedSlot, archiveOrders: readonly Entry<VolumeOrder>[]): void {
  const { tables } = context.snapshot;
  const { server, service, settings, volume } = slot;
  if (hasInvalidChange(tables, service.name)) return;

  const key = context.key('archive', service.name, volume.slot);
  const entry = tables.archives.get(service.name)?.get(volume.slot);
  const target = whyNoArchive(server, tables) === undefined ? settings.target : undefined;
  const stored = recordOfSlot(context, slot, entry?.record, target);
  const record = afterClockStep(stored, context.snapshot.nowMs, lastJumpMs(context.snapshot));
  const draft: Draft = { context, key, slot, record, writes: [], orders: [] };

  for (const order of archiveOrders) {
    if (order.record.owner === ownerOf(volume)) advanceOrder(draft, order);
    else if (order.record.repository?.path === record.repository) draft.orders.push(order.record);
  }

  const isAtOtherTarget = (base: Base): boolean =>
    target ? base.target !== target.name : !tables.backupTargets.has(base.target);
  // No WAL could extend it until that time.
  const reachesFuture = ({ at, wal }: Base): boolean => isAhead(msOf(wal[0]?.until ?? at), context.snapshot.nowMs);
  draft.record = sealBaseBackups(
    draft.record,
    (base) => isDamaged(record, base) || isAtOtherTarget(base) || reachesFuture(base),
  );
  if (target) {
    const days = Math.min(maxDays, Math.max(1, settings.keep.daily ?? 0, minRetentionDaysOf(target)));
    draft.record = retained(draft.record, target.name, days, trustedNowMs(context.snapshot));
  }

  // An order ends in a transaction of its own, so that its repository is known to be free.
  if (draft.writes.length === 0) startWork(draft, target);
  planWrites(draft, entry);
}

/**
 * Returns the archive record with which a plan begins: the stored one or a new one, without its last obstacle. It has
 * `active_since` only while WAL is to be archived: there is a target, the server is neither stopped nor upgrading, and
 * the cluster is no drill.
 */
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
  if (isActive) return { ...record, active_since: since && !isAhead(msOf(since), nowMs) ? since : timestamp(nowMs) };

  delete record.pruning_since;
  return record;
}

/** Plans one transaction with the record of an archive, if it has changed, and the writes of its steps. */
function planWrites({ context, key, record, slot, writes }: Draft, entry: Entry<Archive> | undefined): void {
  const isSame = sameJson(entry?.record, record);
  if (isSame && writes.length === 0) return;

  // An order gives the node the password of the repository, so the data must still be there.
  const volumeEntry = context.snapshot.tables.volumes.get(slot.service.name)?.get(slot.volume.slot);
  const guards = volumeEntry ? [{ key: volumeEntry.key, modRevision: volumeEntry.modRevision }] : [];
  if (isSame && entry) guards.push({ key: entry.key, modRevision: entry.modRevision });

  const all = isSame ? writes : [{ key, record, expect: entry?.modRevision ?? 0 }, ...writes];
  planAction(context, 'archive_advance', key, record.obstacle ?? 'it continues', all, guards);
}

/**
 * Handles one order of an archive. If it has succeeded, failed or timed out, the draft gets its result and its
 * deletion. If it is obsolete, or interrupted by the loss of its node or instance, it is deleted without counting a
 * failure. Otherwise it is added to the draft's unfinished `orders`.
 */
function advanceOrder(draft: Draft, entry: Entry<VolumeOrder>): void {
  const { context, record, slot } = draft;
  const { nowMs, tables } = context.snapshot;
  const { record: order } = entry;
  const { archive: work, node_id: node, status } = order;
  if (!work) return;

  const needsApp = work.work === 'base' || work.work === 'wal';
  const isObsolete =
    order.repository?.path !== record.repository ||
    // A restored store has the orders of the original cluster.
    ((needsApp || work.work === 'prune') && isInherited(tables.meta?.record, record.repository)) ||
    // It continues the WAL of base backups that are all sealed by now.
    (needsApp && work.after !== undefined && !record.bases.some(isOpen));
  const isLost = node !== slot.volume.node_id || ['lost', 'failed'].includes(context.nodes.get(node).health);
  const isInterrupted = isLost || (needsApp && assignmentOf(context, slot.volume)?.desired !== 'running');
  const hasTimedOut = nowMs - (timeoutStartMs(context, work.since) ?? 0) > (work.work === 'wal' ? hourMs : dayMs);
  const timeoutProblem = hasTimedOut ? 'timed out' : undefined;
  const problem = status?.state === 'failed' ? (status.problem ?? 'the agent reported no reason') : timeoutProblem;

  let next = record;
  let result: RequestResult | undefined;
  if (status?.state === 'done' && !isObsolete) {
    const all = archivesOf(tables, record.service);
    next = recordAfter(record, { order, work, status, nowMs, all, epoch: tables.meta?.record.epoch ?? 0 });
    result = { snapshot: order.snapshot };
  } else if (!isObsolete && !isInterrupted) {
    if (problem === undefined) return void draft.orders.push(order);
    const hasFailedReplay = (base: Base): boolean =>
      base.id === order.snapshot && status?.state === 'failed' && !status.inconclusive;
    const bases = record.bases.map((base) => (hasFailedReplay(base) ? { ...base, has_failed: true } : base));
    next = failed({ ...record, bases }, work.work, problem, nowMs);
    result = { problem };
  }

  const requestWrites = result
    ? resultWrites(context, { ...record, slot: record.slot + archiveSuffix }, work.requests ?? [], result)
    : [];
  // This plan already writes one of its requests, so the order ends in a later one.
  if (!requestWrites) return void draft.orders.push(order);

  const { pruning_since: _pruning, ...afterPrune } = next;
  const afterOrder = work.work === 'prune' ? withRecheck(afterPrune, order.repository?.target ?? '', nowMs) : next;
  draft.record = withReportedDamage(afterOrder, order, nowMs);
  draft.writes.push(remove(entry), ...requestWrites);
}

const hasOrder = ({ orders }: Draft, work: ArchiveWork['work']): boolean =>
  orders.some(({ archive }) => archive?.work === work);

/**
 * Checks whether an order for this work should start now: `dueMs` has come (0: at once), no order does it yet, and the
 * pause after a failure of the last attempt (the last parameter) is over. If it is too early, it requests another plan
 * for that time.
 */
function isDue(
  draft: Draft,
  work: ArchiveWork['work'],
  dueMs: number,
  { at, failures }: Archive['base'] = { at: '' },
): boolean {
  const { nowMs } = draft.context.snapshot;
  const retryAt = Math.max(dueMs, failures === undefined ? 0 : pastMs(at, nowMs) + pauseAfterMs(failures));
  if (hasOrder(draft, work) || retryAt === Infinity) return false;
  if (retryAt > nowMs) draft.context.blocked.push({ key: draft.key, ...explain('schedule'), retryAt });
  return retryAt <= nowMs;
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

/** Adds a new order for the slot's node to the draft. It uses the archive's repository, unless `fields` has another. */
function addOrder(draft: Draft, approach: Approach, target: BackupTarget, fields: Fields): void {
  const record = archiveOrderOf(draft.context, draft.slot, approach, {
    repository: repositoryOf(draft.record, target),
    ...fields,
  });
  draft.writes.push({ key: draft.context.key('volume-order', record.node_id, record.order_id), record, expect: 0 });
  draft.orders.push(record);
}

/**
 * Starts the work on a WAL archive that is due, and records what prevents archiving. A search after a restore of the
 * store comes first, then a prune, then backups and verification. `target` is undefined if the server needs no archive.
 */
function startWork(draft: Draft, target: BackupTarget | undefined): void {
  const { context, slot } = draft;
  const meta = context.snapshot.tables.meta?.record;
  const isActive = draft.record.active_since !== undefined;

  // Reading the repository needs only the slot's node; saving also needs its running instance.
  const ignoresMoves = true;
  const reading = approachOf(context, slot, 'verify', ignoresMoves);
  const backupApproach = approachOf(context, slot, 'backup', ignoresMoves);
  const saving =
    'problem' in backupApproach || backupApproach.revision !== undefined
      ? backupApproach
      : { problem: 'it has no instance' };
  if ('problem' in saving && isActive) draft.record.obstacle = saving.problem.slice(0, 1000);
  if (draft.record.pruning_since === undefined && awaitsMaintenance(draft.record, context.snapshot.nowMs)) return;

  if (!target) {
    if (!('problem' in saving)) endArchiving(draft, saving);
    return;
  }
  if (draft.record.epoch !== (meta?.epoch ?? 0)) return searchRepository(draft, target, reading);
  if (meta && isInherited(meta, draft.record.repository)) {
    if (!isDrill(draft)) draft.record = continuedIn(draft.record, repositoryPathOf(meta, draft.record) + archiveSuffix);
    return;
  }

  if (!isActive) return;
  const isPruning = prune(draft, target, reading);
  if (isPruning) return;
  if (!('problem' in saving)) save(draft, target, saving);
  verify(draft, reading);
}

/** Checks whether the cluster must only read its backups, as in the drill of a restore. */
function isDrill({ context }: Draft): boolean {
  return whyReadOnly(context.snapshot.tables.meta?.record) !== undefined;
}

/**
 * Ends the archiving of a server that no longer needs it, if its node may still have a spool (the directory in which
 * WAL is collected for upload). It does so with a last `wal` order that names no base backup.
 */
function endArchiving(draft: Draft, approach: Approach): void {
  const { base, bases, last_order: lastOrder, wal } = draft.record;
  // An order needs a repository.
  const { backupTargets } = draft.context.snapshot.tables;
  const lastTarget = backupTargets.get(bases[0]?.target ?? '')?.record ?? draft.slot.settings.target;
  // A base backup that has failed may have left a spool.
  const hasSpool = lastOrder !== undefined || (base?.problem !== undefined && msOf(base.at) > msOf(wal?.at));
  if (!lastTarget || !hasSpool || isDrill(draft)) return;

  if (isDue(draft, 'wal', 0, wal)) addOrder(draft, approach, lastTarget, { archive: { work: 'wal' } });
}

/**
 * Orders a search of an archive's repository. After a restore of the store, that may have backups which the record
 * lacks. `reading`: how the slot's node can read the repository, or the obstacle.
 */
function searchRepository(draft: Draft, target: BackupTarget, reading: ReturnType<typeof approachOf>): void {
  const { context, record, slot } = draft;
  delete record.pruning_since;

  // A restore keeps its slot stopped, and does not wait for the pause after a failure from before its request.
  const restore = searchingMoveOf(context.snapshot.tables, slot.service.name);
  const approach = restore ? withoutInstance(context, slot, 'verify') : reading;
  const lastAttempt = restore && !hasFailedFor(record, restore) ? undefined : record.base;
  if ('problem' in approach || !isDue(draft, 'find', 0, lastAttempt)) return;

  // The task `archive` creates a missing repository. A restore would take that for one without later WAL.
  const mustExist = restore && record.bases.some((base) => isOwnAt(base, target.name));
  addOrder(draft, approach, target, {
    task: isDrill(draft) || mustExist ? 'replay' : 'archive',
    archive: { work: 'find' },
  });
}

/**
 * Checks whether the slot's dump is being saved or verified, or is about to be saved. It needs the same disk space as a
 * base backup.
 */
function hasDumpRunning({ context: { snapshot }, record: { service, slot } }: Draft): boolean {
  const { backup, due_at: due, obstacle, running } = snapshot.tables.backups.get(service)?.get(slot)?.record ?? {};
  return !!running || (due !== undefined && msOf(due) <= snapshot.nowMs && (obstacle ?? backup?.problem) === undefined);
}

/** Returns the first scheduled time after `afterMs`, or a day later if there is none. */
function nextRunMs({ context }: Draft, schedule: Schedule | undefined, afterMs: number): number {
  return (schedule && context.snapshot.schedules.nextRun(schedule, afterMs)) ?? afterMs + dayMs;
}

/**
 * Orders the upload of WAL and a new base backup, each if it is due. Without an open base backup (one that still gets
 * WAL), only a base backup is ordered. WAL is due every 30 seconds. The next base backup is due by the schedule, or at
 * once if the WAL on the node is large, or a replay has just failed for the first time.
 */
function save(draft: Draft, target: BackupTarget, approach: Approach): void {
  const { record, slot } = draft;
  const open = record.bases.filter(isOpen);
  const [newest] = open;
  const oldest = open.at(-1);
  const after = record.last_order ?? '';
  if (!newest || !oldest?.segment) {
    if (!hasOrder(draft, 'wal') && isDue(draft, 'base', 0, record.base))
      addOrder(draft, approach, target, { archive: { work: 'base' } });
    return;
  }

  const { at, failures } = record.wal ?? {};
  if (isDue(draft, 'wal', pastMs(at, draft.context.snapshot.nowMs) + (failures === 1 ? firstRetryMs : walEveryMs))) {
    const work = { work: 'wal', after, bases: open.map(({ id }) => id), segment: oldest.segment } as const;
    const previous = oldest.wal[0] && { wal: oldest.wal[0].id };
    addOrder(draft, approach, target, {
      archive: { ...work, ...previous, ...(failures !== undefined && { is_retry: true }) },
    });
  }

  const isUrgent = record.is_large || (newest.has_failed && record.verify?.failures === 1);
  // At least 12 hours apart: a more frequent schedule is meant for dumps.
  const dueMs = isUrgent ? 0 : nextRunMs(draft, slot.settings.schedule, msOf(newest.at) + 12 * hourMs);
  if (newest.wal.length > 0 && !hasDumpRunning(draft) && isDue(draft, 'base', dueMs, record.base))
    addOrder(draft, approach, target, { archive: { work: 'base', after } });
}

/**
 * Orders the verification of an archive, which replays a base backup with its WAL, if one is due. On a request or a
 * verification schedule, it replays the newest one. Otherwise it replays each base backup once that is sealed (gets no
 * more WAL), and also at once if the WAL of no other good one reaches its time.
 *
 * If nothing can be replayed, the open requests fail, unless the obstacle is temporary.
 */
function verify(draft: Draft, approach: Approach | Obstacle): void {
  const { context, record, slot } = draft;
  const { nowMs, tables } = context.snapshot;
  const requestSlot = verifiedSlotOf(record);
  if (!requestSlot || hasOrder(draft, 'verify')) return;
  const requests = openRequests(tables, requestSlot)
    .slice(0, 32)
    .map(({ request_id: id }) => id);
  const isRequested = requests.length > 0;

  // An inherited base backup, which names its repository, is left out: another cluster may delete it.
  const bases = intactBasesOf(record).filter(({ repository }) => repository === undefined);
  const points = bases.flatMap((base): Point[] => {
    const [wal] = base.wal;
    const target = tables.backupTargets.get(base.target)?.record;
    const isReplayable =
      wal && target && !('problem' in approach) && whyNotReplayed(context, approach, base) === undefined;
    return isReplayable ? [{ archive: record, base, wal: wal.id, target, at: wal.until }] : [];
  });

  const isCoveredByOther = (base: Base): boolean =>
    bases.some((other) => other !== base && !other.has_failed && msOf(other.wal[0]?.until) >= msOf(base.at));
  const needsReplay = ({ at, base }: Point): boolean => {
    if (base.has_failed) return false;
    return isOpen(base) ? base.verified_until === undefined && !isCoveredByOther(base) : base.verified_until !== at;
  };
  const { verify: schedule } = slot.settings;
  const [newest] = points;
  // A failure is reported until a verification passes. It may have been one of the target, so the newest one is tried
  // again.
  const retried = record.verify?.problem ? newest : undefined;
  const point = isRequested || schedule ? newest : (points.find(needsReplay) ?? retried);

  if (point && !('problem' in approach)) {
    const dueMs =
      schedule && record.verify && !record.verify.problem
        ? nextRunMs(draft, schedule, pastMs(record.verify.at, nowMs))
        : 0;
    const isSavingBackup = hasOrder(draft, 'base') || hasDumpRunning(draft);
    if (isRequested || (!isSavingBackup && isDue(draft, 'verify', dueMs, record.verify)))
      addOrder(draft, approach, point.target, {
        task: 'replay',
        ...replayOf(point, { work: 'verify', requests } as const),
      });
  } else if (isRequested && !('problem' in approach && approach.isPassing)) {
    const problem = 'problem' in approach ? approach.problem : 'it has no base backup of this version yet';
    draft.writes.push(...(resultWrites(context, requestSlot, requests, { problem }) ?? []));
  }
}

/**
 * Starts, continues or ends the deletion of the snapshots that an archive's record no longer lists. Returns whether it
 * is under way, so that other work must wait. It starts once an hour, right after an upload of WAL, and only if no
 * order uses the repository.
 *
 * In a directory target, the node deletes. At a remote target, the controller does, once `pruning_since` is stored, and
 * leaves its result in `memory`.
 */
function prune(draft: Draft, target: BackupTarget, approach: Approach | Obstacle): boolean {
  const { context, key, orders } = draft;
  const { memory, nowMs } = context.snapshot;
  const { pruning_since: since, ...record } = draft.record;
  const bases = record.bases.filter((base) => isOwnAt(base, target.name));
  const [newestWal] = bases.flatMap(({ wal }) => wal);
  if (hasOrder(draft, 'prune')) return true;

  // `pruning_since` is set again below if the prune continues.
  draft.record = record;
  if (orders.length > 0 || !newestWal || 'problem' in approach) return false;
  const uploadedMs = record.wal?.problem === undefined ? msOf(record.wal?.at) : 0;
  if (since === undefined && uploadedMs - pastMs(record.prune?.at, nowMs) < hourMs) return false;
  // What a prune keeps depends on the age of snapshots.
  if (since === undefined && isAhead(nowMs, trustedNowMs(context.snapshot))) return false;

  const startedAt = since ?? timestamp(nowMs);
  const keep = [...new Set(bases.flatMap(({ id, wal }) => [id, ...wal.map((snapshot) => snapshot.id)]))];
  const pruneId = `${key} ${startedAt}`;
  const hasTimedOut = nowMs - (timeoutStartMs(context, startedAt) ?? 0) > maxPruneMs;
  const result: PruneResult | undefined =
    memory.pruned?.get(pruneId) ?? (hasTimedOut ? { problem: 'timed out after 6 hours' } : undefined);
  if (result) {
    const missing = 'staying' in result ? keep.filter((id) => !result.staying.includes(id)) : [];
    const next =
      'problem' in result
        ? failed(record, 'prune', result.problem, nowMs)
        : pruned(record, { missing, hasSecondWriter: result.hasSecondWriter }, nowMs);
    const checked = withRecheck(next, target.name, nowMs);
    draft.record = result.isDamaged ? withRepair(checked, placeOf(record, { target: target.name }), nowMs) : checked;
    return false;
  }

  draft.record = { ...record, pruning_since: startedAt };
  const repository = repositoryOf(record, target);
  const retention = { keep, ...sightingIn(record) };
  if (!isRemote(target)) addOrder(draft, approach, target, { archive: { work: 'prune', ...retention } });
  else if (since !== undefined)
    context.prunes.set(pruneId, {
      target: target.name,
      saved: newestWal.id,
      forget: [],
      ...retention,
      since,
      repository,
    });
  return true;
}
