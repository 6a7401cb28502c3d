// Advances a move whose source is a backup: the target restores it beside the data in use, all consumers stop, and the
// records switch. Pure.
// Guarantees: before the switch, a failure changes no data. The transaction of the switch orders the previous node to
// mark its copy, however long that node is lost. The consumers stay stopped until the restored data is in place, and
// the revision for it is requested.
import { backupCommandsOf } from '#model/backups/backups.ts';
import { resolveRun } from '#model/apps/run.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Move, Service, ServiceRevision, Volume, VolumeOrder } from '#model/core/generated.ts';
import { sameJson, withoutUndefined } from '#model/core/json.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { restoreCommand } from '#model/core/commands.ts';
import { runOfRevision } from '#plan/grants/authors.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { outsideWindow, pointOf, replayOf } from '#plan/backups/archives.ts';
import { failedRestoreWrites, isAt, isDue, placeOf } from '#plan/backups/damage.ts';
import { orderAppOf } from '#plan/backups/dumps.ts';
import { mayLackBackups } from '#plan/backups/findings.ts';
import { laterSnapshotsOf } from '#plan/backups/inherited.ts';
import { afterRestore } from '#plan/backups/missing-databases.ts';
import type { Snapshot } from '#plan/backups/retention.ts';
import { isRemote, previousPathsOf, repositoryOf, repositoryPathOf } from '#plan/backups/repository.ts';
import { whyNotLoaded } from '#plan/backups/slot-data.ts';
import { hasStackBackups } from '#plan/backups/stack-backups.ts';
import { agentAbsentGuard, replace } from '#plan/core/cluster/context.ts';
import { isAbsent, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import { startWait } from '#plan/apps/services/grants.ts';
import { requestedIn } from '#plan/apps/rollouts/requested-revision.ts';
import type { RecordWrite, ClusterAction } from '#plan/core/cluster/actions.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { runningUsers } from '#plan/volumes/holds.ts';
import { replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { maxSources } from '#model/volumes/slot-volumes.ts';
import { desiredDisks } from '#plan/volumes/pools.ts';
import { expectedOn, withNewCopies, withoutCopies } from '#plan/volumes/copies.ts';
import { acceptingRestoredDatabases } from '#plan/volumes/database-ids.ts';
import { awaitStart, end, orderWrite, type Step, write } from './advance.ts';
import type { Group, Obstacle } from './group.ts';
import {
  concerns,
  holdsMixedData,
  movesWith,
  orderIdOf,
  ordersOf,
  ownerOf,
  orderProblemOf,
  replacesVolumes,
  slotName,
} from '#plan/volumes/move-record.ts';
import { haveFences } from '#plan/nodes/disconnect.ts';
import { machineStateOf, whyMayRun, whyNotNow, whyNotStopped } from './recover.ts';
import {
  backupOf,
  groupOfRestore,
  mayStartEmpty,
  restoredNameOf,
  type Restore,
  type RestorePart,
  whyBusy,
} from './restore-request.ts';
import { nextRevisionOf, reserve } from './target.ts';
import {
  haveAllCopied,
  isPastReturn,
  mayStartTogether,
  maySwitchTogether,
  runningInStack,
  whyAbandoned,
  whyDatabasesFailed,
} from './together.ts';
import { imageToRun } from '#plan/images/reference.ts';
import { abandonWrites, replicaCopiesOf } from '#plan/volumes/replicated.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';
import { withBackupOf } from './clone-order.ts';

/** How long the consumers may take to stop. */
const restoreStopLimitMs = 600_000;

/**
 * Plans the next step of a restore from backups, and returns its record after that step. The target node restores the
 * data beside that in use (`copying`), its consumers stop (`stopping`), the volume records switch to it, and the
 * consumers start again (`starting`). A restore into new volumes (`as`), or of a single `path`, stops nothing.
 */
export function advanceRestore(step: Step, restore: Restore): Move {
  const { context, move } = step;
  const { nowMs, tables } = context.snapshot;
  const orders = ordersOf(tables, move).filter(({ record }) => record.task === 'restore');
  const areOrdersDone = orders.every(({ record }) => statusOfStep(record)?.state === 'done');
  if (move.phase === 'starting') return restore.holds ? releaseHold(step, restore, areOrdersDone) : awaitStart(step);

  const found = groupOfRestore(tables, move, move.from);
  // The records of a deleted node are gone, and with them what shares the data.
  const group = {
    ...found,
    volumes: move.volumes ?? [],
    slots: found.records.length > 0 ? found.slots : (move.slots ?? []),
  };
  // Without fences, an automatic recovery continues only while the machine that has the data does not respond.
  const needsSilence = move.trigger === 'recover' && move.from !== move.to && !haveFences(context, found.assignments);
  const unfenced = restore.awaits_fence ? whyMayRun(tables, group) : undefined;
  const cancelled = whyAbandoned(tables, move) ?? whyCancelled(step, restore, needsSilence) ?? unfenced;
  if (cancelled !== undefined) return end(step, 'cancelled', cancelled);
  const problem = whyDatabasesFailed(move) ?? whyFailed(step, restore, group, orders);
  if (problem !== undefined) {
    const failed = orders.find(({ record }) => statusOfStep(record)?.state === 'failed');
    // The app of a clone may fail to load a good backup, which must then not count as damaged.
    const findings = failed && move.trigger !== 'clone' ? failedRestoreWrites(context.snapshot, failed.record) : [];
    return end({ ...step, move: withFailedReplay(move, restore, orders) }, 'failed', problem, findings);
  }

  if (move.from !== move.to && replacesVolumes(restore)) reserve(context, group, move.to);
  if ((move.phase ?? 'pending') === 'pending') return restore.awaits_search ? move : begin(step, restore);
  if (restore.awaits_fence) return awaitFence(step, restore, group);

  const isSafe = !needsSilence || machineStateOf(context, move.from ?? '') === 'silent';
  if (!areOrdersDone || !isSafe || context.nodes.get(move.to).health !== 'alive') return move;
  if (!replacesVolumes(restore)) return switchOver(step, restore, group, orders);
  const slots = [...group.slots];
  if (move.phase === 'copying' && !haveAllCopied(tables, move)) return move;
  if (move.phase === 'copying')
    return write(step, {
      ...move,
      slots,
      phase: 'stopping',
      stopped_at: timestamp(nowMs),
      restore: { ...restore, holds: true },
    });
  const maySwitch = runningUsers(tables, group).length === 0 && maySwitchTogether(context, move);
  return maySwitch ? switchOver(step, restore, group, orders) : move;
}

/**
 * Removes `awaits_fence` from a restore once the instances of its lost node must have stopped. Cancels the restore if it
 * could no longer start then.
 */
function awaitFence(step: Step, { awaits_fence: _awaited, ...restore }: Restore, group: Group): Move {
  const { context, move } = step;
  if (context.nodes.massLoss || whyNotStopped(context, group) !== undefined) return move;

  const together = movesWith(context.snapshot.tables, move);
  const refusal = whyNotNow(context, together.length > 0 ? together : [move]);
  if (refusal !== undefined) return end(step, 'cancelled', refusal);
  return write(step, { ...move, restore }, [], agentAbsentGuard(context, context.nodes.get(group.node)));
}

/**
 * Returns a failed restore with `archive.has_failed` set, if it has replayed a WAL archive, and the agent's report
 * leaves that archive as a possible cause. Any other move is returned unchanged.
 */
function withFailedReplay(move: Move, restore: Restore, orders: readonly Entry<VolumeOrder>[]): Move {
  const mayBeArchiveFault = orders
    .map(({ record }) => statusOfStep(record))
    .some((status) => status?.state === 'failed' && !status.inconclusive);
  return restore.archive && mayBeArchiveFault
    ? { ...move, restore: { ...restore, archive: { ...restore.archive, has_failed: true } } }
    : move;
}

/**
 * Returns why a restore is cancelled, or undefined: an operator has asked for that, or the node whose data it replaces
 * was assumed to be off, and has returned.
 */
function whyCancelled({ context, move }: Step, restore: Restore, needsSilence: boolean): string | undefined {
  const { desired, from = '', service, trigger } = move;
  if (desired === 'cancelled' && !isPastReturn(context.snapshot.tables, move)) return 'an operator cancelled it';
  if (trigger === 'clone' && !context.snapshot.tables.services.has(service)) return 'the clone was deleted';
  if (restore.is_source_off && context.nodes.get(from).livenessRevision !== 0)
    return `node ${from} has returned, with newer data`;
  return needsSilence && machineStateOf(context, from) === 'answers'
    ? `the machine of node ${from} responds again`
    : undefined;
}

/** Returns why a restore has failed before its switch, or undefined if it can continue. */
function whyFailed(step: Step, restore: Restore, group: Group, orders: Entry<VolumeOrder>[]): string | undefined {
  const { context, move } = step;
  const failed = orders.find(({ record }) => statusOfStep(record)?.state === 'failed');
  if (failed) return orderProblemOf(failed.record);
  const hasBegun = (move.phase ?? 'pending') !== 'pending';
  if (hasBegun && orders.length < restore.parts.length) return 'one of its orders is deleted or invalid';

  // Once the consumers are stopped, the restore does not wait for a lost target.
  const target = context.nodes.get(move.to);
  if (move.stopped_at === undefined ? target.health === 'failed' : isAbsent(target))
    return `node ${target.id} ${whyNotPlaceable(target)}`;

  // Two requests can pass their checks at the same moment. The files would then go to a copy that is being replaced.
  if (restore.path) return whyBusy(groupOfRestore(context.snapshot.tables, move, move.to), step.others)?.problem;
  return replacesVolumes(restore) ? whyUnsafeToReplace(step, restore, group, orders) : undefined;
}

/** Returns why a restore must not replace the data in use, or undefined. */
function whyUnsafeToReplace(
  { context, move, others }: Step,
  restore: Restore,
  group: Group,
  orders: Entry<VolumeOrder>[],
): string | undefined {
  const { nowMs, tables } = context.snapshot;
  const { from } = move;
  const changesNode = from !== undefined && from !== move.to;

  const missingVolumes = missingVolumesText(orders);
  if (missingVolumes !== undefined && (restore.needs_all || move.trigger === 'clone')) return missingVolumes;
  // On another node the app would start beside an empty volume. Only an operator accepts that, for a machine that is
  // off.
  const isLossAccepted = move.trigger !== 'recover' && restore.is_source_off;
  if (missingVolumes !== undefined && changesNode && !isLossAccepted)
    return `${missingVolumes}, whose data is on node ${from}`;

  // The other parts of the stack would not match a database that is missing.
  const unloaded = orders.flatMap(({ record }) => statusOfStep(record)?.missing_databases ?? []);
  if (unloaded.length > 0 && restore.together !== undefined && move.trigger === 'operator') {
    const cause = missingVolumes ?? `the database ${unloaded[0]} did not load`;
    return `${cause}. To do without it, restore the services one by one`;
  }

  const rival = others.find((other) => !other.restore?.databases && group.slots.some((slot) => concerns(other, slot)));
  if (rival) return `the move ${rival.move_id} of the same data is under way`;

  for (const part of restore.parts) {
    const key = context.key('volume', part.service, String(part.slot));
    if (tables.invalid.has(key)) return `${key} is invalid`;
    const dataNode = tables.volumes.get(part.service)?.get(String(part.slot))?.record.node_id ?? from;
    if (dataNode !== from) return `${slotName(part)} has got data on node ${dataNode} meanwhile`;
  }

  if (changesNode && !restore.is_source_off && isAbsent(context.nodes.get(from)))
    return `node ${from} is lost, and its instance may still run`;

  const stopDeadlineMs = (timeoutStartMs(context, move.stopped_at) ?? Infinity) + restoreStopLimitMs;
  if (nowMs < stopDeadlineMs) return undefined;
  const [consumer] = [...runningUsers(tables, group), ...runningInStack(context, move)];
  return consumer === undefined ? undefined : `${consumer} did not stop`;
}

/** Describes which volumes the backups lack, once the agent has read them. */
function missingVolumesText(orders: readonly Entry<VolumeOrder>[]): string | undefined {
  const lacks = orders
    .map(({ record }) => statusOfStep(record))
    .flatMap((status) => (status?.state === 'done' && status.problem) || []);
  return lacks.length > 0 ? lacks.join('; ').slice(0, 1000) : undefined;
}

/** Writes the order for each part of a restore. If one of them must wait, writes none. */
function begin(step: Step, restore: Restore): Move {
  const writes: RecordWrite[] = [];
  for (const [index, part] of restore.parts.entries()) {
    const planned = planOrder(step, restore, part, orderIdOf(step.move, index));
    if ('waits' in planned) return step.move;
    if ('problem' in planned) return end(step, 'failed', planned.problem);
    writes.push(...orderWrite(step.context, planned.order));
  }
  return write(step, { ...step.move, phase: 'copying' }, writes);
}

/** Why the restore fails, or that a later plan must try again. */
type NoOrder = { problem: string } | { waits: true };
type PlannedOrder = { order: VolumeOrder } | NoOrder;

/**
 * Builds the order with which the target node restores one part of a restore: the backup of one slot. Returns `problem`
 * instead if the restore must fail, or `waits` if a later plan must try again.
 */
function planOrder(step: Step, restore: Restore, part: RestorePart, id: string): PlannedOrder {
  const { context, move } = step;
  const { nowMs, tables } = context.snapshot;
  const isOwnService = part.service === move.service;
  const service = tables.services.get(part.service)?.record;
  const target = tables.backupTargets.get(part.target)?.record;
  if (!service?.run || !tables.meta) return { problem: `the service ${part.service} is deleted or invalid` };
  if (!target) return { problem: `the target ${part.target} is deleted or invalid` };

  const chosen = revisionToRun(context, service, part.revision ?? (isOwnService ? restore.revision : undefined));
  if (!('revision' in chosen)) return chosen;
  const { revision, imageDigest } = chosen;

  const ids = withoutUndefined<{ service: string; slot: string; stack?: string }>({
    service: service.name,
    slot: String(part.slot),
    stack: service.stack,
  });
  const repository =
    recordedRepositoryOf(tables, part, restore.at) ??
    previousPathsOf(tables.meta.record, ids)[0] ??
    repositoryPathOf(tables.meta.record, ids);
  const backups = backupOf(tables, part);
  const repair = backups?.maintenance?.find(
    (task) => task.work === 'repair' && isAt(task, { repository, target: target.name }),
  );
  // Only a repair shows which files are damaged.
  if (restore.skips_damaged && repair && isDue(repair, nowMs)) return { waits: true };

  const run = resolveRun(runOfRevision(service, revision.spec));
  if (move.trigger === 'recover') {
    const snapshot = backups?.snapshots.find(({ id }) => id === part.snapshot) ?? { id: part.snapshot ?? '' };
    const refusal = whyNotLoaded(context, { ...ids, revision: revision.revision, run }, snapshot);
    if (refusal !== undefined)
      return {
        problem: `${refusal}. Check the service, then run: ${restoreCommand(slotName(move), { isMachineOff: true }).text}`,
      };
  }

  const image = imageDigest ? { image_digest: imageDigest } : {};
  const app = { ...revision, ...revision.spec, ...image, ...ids, slot: part.slot, run, ...backupCommandsOf(service) };
  const order: VolumeOrder = {
    node_id: move.to,
    order_id: id,
    owner: ownerOf(move),
    task: 'restore',
    step: 'prepare',
    volumes: volumesToRestore(step, restore, part, service),
    repository: repositoryOf({ repository }, target),
    app: orderAppOf(app),
  };

  const choosesByRecord = isRemote(target) || hasMisdatedBackup(context.snapshot.tables, part);
  const snapshot =
    part.snapshot ?? part.newest ?? (choosesByRecord ? recordedChoice({ context }, part, restore) : undefined);
  if (snapshot !== undefined) order.snapshot = snapshot;
  else if (restore.at !== undefined) order.at = restore.at;
  if (restore.skips_damaged) order.skips_damaged = true;
  // The server of another part may have a database of the same name, so only the trust for a whole stack covers that.
  const isCovered = isOwnService || restore.together !== undefined || move.trigger === 'clone';
  if (restore.trusted_databases && isCovered) order.trusted_databases = restore.trusted_databases;
  // After a total loss the order asks for no images: no node has the built ones, and no instance runs that needs them.
  if (restore.needs_all) order.images = [];
  // An old backup of the cluster may name a snapshot that is deleted. The agent then chooses one by this time.
  if (restore.needs_all && (isRemote(target) || part.snapshot !== undefined)) order.at = move.created_at;

  if (restore.path) return { order: withPath(tables, restore.path.in_volume, restore, part, order) };
  return part.from ? withBackupOf(tables, part.from, order) : withReplay(step, restore, part, order);
}

/**
 * Limits an order to one path of its volume. Unless the user has named a backup, the agent may fall back to earlier
 * ones, because the newest one lacks a file that was deleted before it.
 */
function withPath(
  tables: ClusterTables,
  path: string,
  { at }: Restore,
  part: RestorePart,
  order: VolumeOrder,
): VolumeOrder {
  const fallbacks = part.snapshot === undefined ? recordedUpTo(tables, part, at).map(({ id }) => id) : [];
  const volumes = part.sources.map((source) => ({ source, service: part.service }));
  return { ...order, volumes: expectedOn(tables, order.node_id, volumes), path: { in_volume: path, fallbacks } };
}

/** Returns the revision and the image that will use the restored data: the requested revision, or the service's next. */
function revisionToRun(
  context: PlanContext,
  service: Service,
  requested: string | undefined,
): { revision: ServiceRevision; imageDigest: string | undefined } | NoOrder {
  const { tables } = context.snapshot;
  const revisionId = requested ?? nextRevisionOf(tables, service)?.revision ?? '';
  const revision = tables.revisions.get(service.name)?.get(revisionId)?.record;
  if (!revision && requested !== undefined) return { problem: `the revision ${requested} is deleted` };
  // The controller records the revision of a new service, and its built image, in a later plan.
  if (!revision) return { waits: true };

  const imageDigest = imageToRun(revision);
  const wait = startWait(context, { service, revision: revision.revision, spec: revision.spec, imageDigest });
  if (wait?.reason === 'image_building') return { waits: true };
  if (wait) return { problem: wait.message };
  return { revision, imageDigest };
}

/**
 * Returns the volumes of the order for one part of a restore. With `as`, each gets a new name. On another node, a bind
 * mount or an external volume must be empty, so that the restore replaces no data of that machine.
 */
function volumesToRestore(
  step: Step,
  { as, needs_all: isTotalLoss }: Restore,
  part: RestorePart,
  service: Service,
): VolumeOrder['volumes'] {
  const { disks } = recordAfter(step, part);
  const changesNode = step.move.from !== step.move.to;

  return part.sources.map((source) => {
    const mounts = (service.run?.volumes ?? []).filter((mount) => mount.source === source);
    const belongsToMachine = source.startsWith('/') || mounts.some(({ external }) => external);
    // After a total loss, the operator may have cloned the project to this path. The agent sets those files aside when
    // it commits the order.
    const mayBeCloned = isTotalLoss && mounts.some(({ external, origin }) => origin !== undefined && !external);

    const volume: VolumeOrder['volumes'][number] = { service: service.name, source };
    if (as !== undefined) {
      volume.source = restoredNameOf(as, source, part.sources);
      volume.from = source;
    } else if (changesNode && belongsToMachine && !mayBeCloned) {
      volume.must_be_empty = true;
    }
    if (startsEmpty(step, source)) volume.is_excluded = true;
    const pool = disks?.[source]?.pool;
    if (pool !== undefined) volume.pool = pool;
    return volume;
  });
}

/**
 * Adds the replay of WAL to the order of a restore to a point in time. The order of any other restore stays as it is.
 */
function withReplay({ context, move }: Step, restore: Restore, part: RestorePart, order: VolumeOrder): PlannedOrder {
  if (!restore.archive) return { order };
  const { tables } = context.snapshot;
  const archive = tables.archives.get(restore.archive.service)?.get(restore.archive.slot)?.record;
  const point = archive && pointOf([archive], tables, restore.at ?? '');
  if (!point) return { problem: outsideWindow };

  // A node may be pruning its directory. For a remote target no wait is needed: the controller interrupts its prune.
  if (archive.pruning_since !== undefined && !isRemote(point.target)) return { waits: true };

  const replay = replayOf(point, { work: 'restore' as const, source: part.sources[0] ?? '', since: move.created_at });
  return { order: { ...order, ...replay } };
}

/**
 * Returns the path of the repository that has the backup to restore, which may be from before a restore of the cluster.
 * If the slot's record lacks that backup, it is the slot's previous repository, or else its current one. Returns
 * undefined if the slot has no backup record.
 */
function recordedRepositoryOf(tables: ClusterTables, part: RestorePart, at: string | undefined): string | undefined {
  const record = backupOf(tables, part);
  if (!record) return undefined;
  const chosen = part.snapshot ?? part.newest;
  const backup =
    chosen === undefined ? newestRecorded(tables, part, at) : record.snapshots.find(({ id }) => id === chosen);
  return backup ? placeOf(record, backup).repository : (record.previous_repository ?? record.repository);
}

/** Returns whether a volume may start empty for all services that write to it, as a cache may. */
function startsEmpty({ context, move }: Pick<Step, 'context' | 'move'>, source: string): boolean {
  const { tables } = context.snapshot;
  const writers = groupOfRestore(tables, move, move.from).records.filter(({ record }) =>
    record.sources.includes(source),
  );
  const loss = move.restore?.needs_all ? 'total' : 'node';
  return (
    writers.length > 0 &&
    writers.every(({ record }) => mayStartEmpty(tables, tables.services.get(record.service)?.record, source, loss))
  );
}

/**
 * Returns the id of the newest backup up to `at` by the controller's own record, because a node can forge the times in
 * the repository. Undefined leaves the choice to the agent. That is also the result if the record is from a restored
 * store and may lack newer backups, except after a total loss (`needs_all`), where the result names those.
 */
function recordedChoice(
  { context }: Pick<Step, 'context'>,
  part: RestorePart,
  { at, needs_all: isTotal }: Restore,
): string | undefined {
  const { tables } = context.snapshot;
  return isTotal || !mayLackBackups(tables.meta?.record, backupOf(tables, part))
    ? newestRecorded(tables, part, at)?.id
    : undefined;
}

/**
 * Returns a slot's newest backup at the part's target, up to the time `at` if that is set. Backups that only a node has
 * reported (`found_at`) do not count.
 */
function newestRecorded(tables: ClusterTables, part: RestorePart, at: string | undefined): Snapshot | undefined {
  return recordedUpTo(tables, part, at)[0];
}

/** Returns the backups among which `newestRecorded` chooses, the newest first. */
function recordedUpTo(tables: ClusterTables, part: RestorePart, at: string | undefined): Snapshot[] {
  const candidates = recordedAt(tables, part).filter((snapshot) => isUpTo(snapshot, at));
  return at === undefined ? candidates : candidates.toSorted(latestTimeFirst);
}

/** Checks whether a backup is from before or at a time, in the whole seconds that users see. */
function isUpTo(snapshot: Snapshot, at: string | undefined): boolean {
  return at === undefined || (parseTimestamp(snapshot.at) ?? 0) < (parseTimestamp(at) ?? 0) + 1000;
}

/** Returns the backups of a part up to `at` that a node has found after a restore of the cluster, the newest first. */
function laterUpTo(tables: ClusterTables, part: RestorePart, at: string | undefined): Snapshot[] {
  const record = backupOf(tables, part);
  return (record ? laterSnapshotsOf(record) : []).filter(
    (snapshot) => snapshot.target === part.target && isUpTo(snapshot, at),
  );
}

/** Returns the backups at a part's target that a controller has recorded, in the reverse order of their creation. */
function recordedAt(tables: ClusterTables, part: RestorePart): Snapshot[] {
  const { snapshots = [] } = backupOf(tables, part) ?? {};
  return snapshots.filter((snapshot) => snapshot.target === part.target && snapshot.found_at === undefined);
}

const latestTimeFirst = (a: Snapshot, b: Snapshot): number => (parseTimestamp(b.at) ?? 0) - (parseTimestamp(a.at) ?? 0);

/** Checks whether a wrong clock has dated an older backup after the newest. An agent would choose that one. */
function hasMisdatedBackup(tables: ClusterTables, part: RestorePart): boolean {
  const recorded = recordedAt(tables, part);
  return recorded.toSorted(latestTimeFirst)[0] !== recorded[0];
}

/**
 * Returns an obstacle if the newest backup of a restore's first part lacks a database. Its advice lets the operator
 * choose between that backup and the newest complete one.
 */
export function whyNotNewest(tables: ClusterTables, { restore }: Move): Obstacle | undefined {
  const [part] = restore?.parts ?? [];
  const newest = part && newestRecorded(tables, part, undefined);
  // With the ID of a dump, the restore would not search for later WAL.
  if (!part || newest?.lacks === undefined || restore?.awaits_search) return undefined;

  const complete = backupOf(tables, part)?.snapshots.find(
    ({ failed_at: failedAt, found_at: foundAt, lacks }) => (lacks ?? foundAt ?? failedAt) === undefined,
  );
  const anyway = `to get a server without it, add the ID ${newest.id} to the command`;
  return {
    problem: 'its newest backup lacks a database',
    advice: complete ? `${anyway}. To get all databases as of ${complete.at}, add ${complete.id}` : anyway,
  };
}

/** Checks whether a part's target is a directory that may have other backups on this node than the recorded ones. */
function mayBeOtherDirectory(tables: ClusterTables, part: RestorePart, node: string): boolean {
  const target = tables.backupTargets.get(part.target)?.record;
  const record = backupOf(tables, part);
  return !!target && !isRemote(target) && (record?.node_id !== node || record.saved_sources?.length === 0);
}

/**
 * Returns a restore that keeps to the backups that are the newest now, as `describeBackups` names them. A backup that is
 * running may have the very damage that the operator wants to undo. If the records may not know a part's newest backup,
 * the agent still chooses it.
 */
export function withNewestBackups(tables: ClusterTables, move: Move): Move {
  const { restore } = move;
  // The programs of an earlier format do not know the field.
  if (!restore || restore.awaits_search || !hasStackBackups(tables)) return move;

  const parts = restore.parts.map((part) => {
    if (part.snapshot !== undefined || mayBeOtherDirectory(tables, part, move.to)) return part;
    const newest = mayLackBackups(tables.meta?.record, backupOf(tables, part))
      ? laterUpTo(tables, part, restore.at)[0]
      : newestRecorded(tables, part, restore.at);
    return newest ? { ...part, newest: newest.id } : part;
  });
  return { ...move, restore: { ...restore, parts } };
}

/** Returns the backups that a restore will read, in words, with what the records know of their times. */
export function describeBackups(tables: ClusterTables, { restore, to }: Move): string {
  const { at, parts = [] } = restore ?? {};
  const incompleteNote = (backup?: Snapshot): string => (backup?.lacks === undefined ? '' : ', which lacks a database');

  const describe = (part: RestorePart): string => {
    const record = backupOf(tables, part);
    if (part.snapshot !== undefined) {
      const known = [...(record?.snapshots ?? []), ...laterUpTo(tables, part, undefined)];
      const named = known.find(({ id }) => id === part.snapshot);
      const unconfirmedNote = named?.found_at === undefined ? '' : ', unconfirmed';
      const time = named ? `from ${named.at}${unconfirmedNote}` : 'time unknown';
      return `the backup ${part.snapshot} (${time}${incompleteNote(named)})`;
    }

    const subject = parts.length > 1 ? `the newest backup of ${slotName(part)}` : 'its newest backup';
    const title = at === undefined ? subject : `${subject} up to ${at}`;
    const later = laterUpTo(tables, part, at).find(({ id }) => id === part.newest);
    if (later) return `${title} (from ${later.at}, unconfirmed${incompleteNote(later)})`;
    const newest = newestRecorded(tables, part, at);
    if (!newest) return `${title} (time unknown: the cluster has recorded none in the target ${part.target})`;

    const directoryNote = mayBeOtherDirectory(tables, part, to) ? ` if the directory on ${to} has that one` : '';
    const laterNote = mayLackBackups(tables.meta?.record, record)
      ? ', or a later one that the restored cluster does not know'
      : '';
    return `${title} (from ${newest.at}${directoryNote}${incompleteNote(newest)}${laterNote})`;
  };

  const wal = restore?.awaits_search ? ', or the end of its archived WAL if that is later' : '';
  return parts.map(describe).join(' and ') + wal;
}

/** Returns the part with a warning if its order has restored an unrecorded snapshot, or has found newer ones. */
function withWarning(part: RestorePart, order: VolumeOrder | undefined): RestorePart {
  const { snapshot, snapshots = [] } = order?.status ?? {};
  if (!snapshot || order?.at === undefined) return part;

  const [restored, ...newer] = [snapshot, ...snapshots.slice(0, 3)].map(({ at, id }) => `${id} of ${at}`);
  const warnings: string[] = [];
  if (snapshot.id !== order.snapshot)
    warnings.push(
      `the target has no backup that the cluster has recorded as the newest, so the unconfirmed ${restored} is restored`,
    );
  if (newer.length > 0)
    warnings.push(
      `the target has newer, unconfirmed backups: ${newer.join(', ')}. If you trust their node: ${restoreCommand(slotName(part), { snapshot: 'ID' }).text}`,
    );
  return warnings.length > 0 ? { ...part, warning: warnings.join('; ') } : part;
}

/**
 * Returns the volume record that a slot has once `sources` are restored on the move's target node. If the slot's data
 * is already on that node, they are added to its volumes. Otherwise they replace them, and the record notes the
 * previous node.
 */
function recordAfter(
  { context, move }: Pick<Step, 'context' | 'move'>,
  { service, slot, sources }: Omit<RestorePart, 'target'>,
): Volume {
  const { nowMs, tables } = context.snapshot;
  const before = tables.volumes.get(service)?.get(String(slot))?.record;
  if (before?.node_id === move.to)
    return { ...before, sources: [...new Set([...before.sources, ...sources])].slice(-maxSources) };
  const { disks: _disks, ...rest } = before ?? { service, slot: String(slot), created_at: timestamp(nowMs) };
  const disks = desiredDisks(tables, { ...before, ...rest, node_id: move.to, sources });
  return {
    ...rest,
    node_id: move.to,
    sources,
    ...(before && { previous_node_id: before.node_id }),
    ...(disks && { disks }),
  };
}

/** Returns the writes that record which databases the restored slots lack. */
function missingDatabaseWrites({ context }: Step, orders: readonly Entry<VolumeOrder>[]): RecordWrite[] {
  const { nowMs, tables } = context.snapshot;
  return orders.flatMap(({ record: { app, status } }) => {
    // All members of a server have the data of its slot 0.
    const slot = replicatedVolumeOf(app?.run) ? 0 : app?.slot;
    const entry = tables.backups.get(app?.service ?? '')?.get(String(slot));
    if (!entry) return [];
    const record = afterRestore(entry.record, status, nowMs);
    return sameJson(record, entry.record) ? [] : replace(entry, record);
  });
}

/** Plans the transaction that puts the restored data in use: it commits the orders, and updates the volume records. */
function switchOver(step: Step, restore: Restore, group: Group, orders: readonly Entry<VolumeOrder>[]): Move {
  const { context, move } = step;
  const writes = orders.map((entry) => replace(entry, { ...entry.record, step: 'commit' }));
  const guards = restore.is_source_off ? [...agentAbsentGuard(context, context.nodes.get(move.from ?? ''))] : [];

  if (replacesVolumes(restore)) {
    const records = switchVolumeRecords(step, restore, group, orders);
    guards.push(...records.guards);
    writes.push(...records.writes, ...missingDatabaseWrites(step, orders), ...abandonOtherMembers(step));
  }
  writes.push(...outdatePreviousCopy(step, restore));

  const { restored_path: restoredPath, snapshot, total_bytes: bytes } = orders[0]?.record.status ?? {};
  const result: Restore = { ...restore };
  if (snapshot) result.snapshot = snapshot;
  if (restore.path && restoredPath) result.path = { ...restore.path, result: restoredPath };
  if (restore.needs_all) result.parts = restore.parts.map((part, index) => withWarning(part, orders[index]?.record));

  const next = withoutUndefined<Move>({
    ...move,
    problem: missingVolumesText(orders) ?? move.problem,
    phase: 'starting',
    switched_at: timestamp(context.snapshot.nowMs),
    bytes: bytes ?? move.bytes,
    restore: result,
  });
  return write(step, next, writes, guards);
}

/** Returns a write for the volume record of each slot that uses the restored data, or a guard if it stays the same. */
function switchVolumeRecords(step: Step, restore: Restore, group: Group, orders: readonly Entry<VolumeOrder>[]) {
  const { context, move } = step;
  const { tables } = context.snapshot;
  const sharingSlots = group.records.map(({ record: { service, slot, sources } }) => ({
    service,
    slot: Number(slot),
    sources: sources.filter((source) => move.volumes?.includes(source)),
  }));

  // Only restored volumes get a new copy id. One that the backup lacks keeps its id, so that an empty mount point does
  // not pass for it.
  const lacksVolumes = missingVolumesText(orders) !== undefined;
  const restored = restore.parts.flatMap((part) => {
    const saved = lacksVolumes ? backupOf(tables, part)?.saved_sources : undefined;
    return saved ?? part.sources;
  });
  const ordered = orders.flatMap(({ record }) => record.volumes);
  const excluded = ordered.filter((volume) => volume.is_excluded).map(({ source }) => source);

  const writes: RecordWrite[] = [];
  const guards: ClusterAction['guards'][number][] = [];
  for (const parts of Map.groupBy([...restore.parts, ...sharingSlots], slotName).values()) {
    const [{ service, slot }] = parts as [RestorePart];
    const sources = [...new Set(parts.flatMap((part) => part.sources))].slice(0, maxSources);
    if (sources.length === 0) continue;

    const filled = restored.filter((source) => sources.includes(source));
    const { is_lost: _lost, ...record } = withNewCopies(recordAfter(step, { service, slot, sources }), filled);
    const after = withoutCopies(acceptingRestoredDatabases(record, filled), excluded);

    const key = context.key('volume', service, String(slot));
    const before = tables.volumes.get(service)?.get(String(slot));
    // If no app has started since the last restore, the record stays the same.
    if (before && sameJson(before.record, after)) guards.push({ key, modRevision: before.modRevision });
    else writes.push({ key, record: after, expect: before?.modRevision ?? 0 });
  }
  return { guards, writes };
}

/**
 * Returns the writes with which the other members of a replicated server discard their copies, to clone the new one.
 */
function abandonOtherMembers({ context, move }: Step): RecordWrite[] {
  const { tables } = context.snapshot;
  const service = tables.services.get(move.service)?.record;
  if (!service) return [];

  const others = replicaCopiesOf(tables, service).filter(({ record }) => record.slot !== String(move.slot));
  return others.flatMap((entry) => abandonWrites(context, service, entry));
}

/** Returns the order with which the previous node marks its copy as outdated; none if the data stays on its node. */
function outdatePreviousCopy({ context, move }: Step, restore: Restore): RecordWrite[] {
  const { from, move_id: id, to } = move;
  if (from === undefined || from === to) return [];

  const replaced = restore.parts.flatMap(({ service, sources }) => sources.map((source) => ({ source, service })));
  const volumes = restore.is_source_off ? expectedOn(context.snapshot.tables, from, replaced) : replaced;
  return orderWrite(context, {
    node_id: from,
    order_id: id,
    owner: ownerOf(move),
    task: 'outdate',
    step: 'mark',
    volumes,
  });
}

/**
 * Lets the consumers of restored data start, by removing `holds` from the restore. It waits until the agent has
 * committed the data, and until the service no longer requests `held_revision`, the revision that ran before. The
 * restore fails if its target node is deleted before the commit.
 */
function releaseHold(step: Step, { holds: _holds, ...restore }: Restore, isCommitted: boolean): Move {
  const { context, move } = step;
  const { nowMs, tables } = context.snapshot;
  if (!isCommitted) return context.nodes.get(move.to).entry ? move : abandon(step);

  // The move that has failed holds the stack, and this one must not block the next restore.
  if (movesWith(tables, move).some((other) => holdsMixedData(tables, other)))
    return write(step, { ...move, phase: 'done', ended_at: timestamp(nowMs), restore });

  const service = tables.services.get(move.service)?.record;
  const awaitsRevision =
    restore.held_revision !== undefined && service && requestedIn(tables, service) === restore.held_revision;
  if (awaitsRevision || !mayStartTogether(tables, move)) return move;
  return write(step, { ...move, switched_at: timestamp(nowMs), restore });
}

/** Fails a restore whose target node was deleted. Unlike `end`, it aborts no order. */
function abandon(step: Step): Move {
  const { context, move } = step;
  const problem = `node ${move.to} was deleted before it had the restored data in place`;
  return write(step, { ...move, phase: 'failed', problem, ended_at: timestamp(context.snapshot.nowMs) });
}
