// The data on a failed node: says for each slot what can be restored, and starts the restores of services with
// `recover`. Pure.
// Guarantees: an automatic restore replaces data only after every consumer must have stopped, by a fence or on a silent
// machine, without a mass loss, and from backups that are young enough. With fences, it reads the backup while they
// run out. One that an operator has cancelled is not repeated. After a restore of the cluster, none starts while a node
// reports a copy that may be newer.
import { dataVolumes, replicatedVolumeOf } from '#model/volumes/mounts.ts';
import { age } from '#model/core/duration.ts';
import type { Move } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { isAhead, parseTimestamp, pastMs } from '#model/core/time.ts';
import { pointAfterDump } from '#plan/backups/archives.ts';
import { mayLackBackups } from '#plan/backups/findings.ts';
import { backupSettingsOf } from '#plan/backups/settings.ts';
import { sourcesOf } from '#plan/backups/slot-data.ts';
import { planAction } from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { haveFences, isFenced, isPastStop, lostSinceOf, stoppedAfterS } from '#plan/nodes/disconnect.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { pauseMs, restoreBackoff } from '#plan/core/backoff.ts';
import { adoptableOn, dataFactsOf } from '#plan/volumes/adoption.ts';
import { overlaps } from '#plan/volumes/holds.ts';
import { type Group, groupsOn, type Obstacle } from './group.ts';
import { concerns, hasEnded, movesOf, movesWith, replacesVolumes, slotName } from '#plan/volumes/move-record.ts';
import { backupToRecover, describeMismatch } from './recover-stack.ts';
import {
  backupOf,
  fromArchive,
  groupOfRestore,
  requestRestore,
  type Restore,
  type RestorePart,
} from './restore-request.ts';
import { requestStackRestore } from './restore-stack.ts';
import { reserve } from './target.ts';

/** A machine that reboots, or a link that is busy, misses single attempts. */
const minSilenceMs = 10_000;
/** Leaves time for several attempts to restore a stack. */
const maxDelayMs = 900_000;

/**
 * Returns whether the machine of a lost node responds at its address, and asks the controller to keep probing it. It
 * is `silent` after ten seconds without a response, or if an operator has deleted the node. It is `unknown` before
 * that, if the node is not lost, or while many nodes are lost.
 */
export function machineStateOf({ nodes, probes, snapshot }: PlanContext, id: string): 'answers' | 'silent' | 'unknown' {
  const node = nodes.get(id);
  const { entry } = node;
  if (!isAbsent(node) || nodes.massLoss) return 'unknown';
  if (!entry) return 'silent';

  const { api_port: port, ip: host } = entry.record;
  if (port !== undefined) probes.set(id, { host, port });
  const silentMs = snapshot.memory.silentForMs?.get(id) ?? 0;
  if (silentMs === 'answers') return 'answers';
  return silentMs >= minSilenceMs ? 'silent' : 'unknown';
}

/**
 * Handles the data on a lost or failed node. For each group of slots in which a service has `recover`, it starts a
 * restore on another node if that is safe, and adds it to `underWay`. For each group of a failed node with `recover` or
 * backups, it notes what its slots wait for.
 */
export function recoverData(context: PlanContext, node: NodeView, underWay: Move[]): void {
  const { tables } = context.snapshot;
  for (const group of groupsOn(tables, node.id)) {
    const restoring = [...context.moves.underWay, ...underWay].find(
      (move) => move.restore && (move.slots ?? []).some((slot) => isOf(group, slot)),
    );
    const slots = group.records.map(({ record }) => ({ service: record.service, slot: Number(record.slot) }));
    const recovering = slots.find(({ service }) => tables.services.get(service)?.record.recover);
    const problem = recovering && !restoring ? startRecovery(context, group, recovering, underWay) : undefined;
    if (node.health !== 'failed') continue;

    const reported = recovering ?? slots.find((slot) => isSaved(context, slot));
    if (!reported) continue;
    const times = {
      backup_at: backupOf(tables, reported)?.snapshots[0]?.at,
      archived_at: pointAfterDump(tables, reported.service)?.at,
    };
    const details = { volume: slotName(reported), node: node.id, ...times, problem };
    const reason = restoring
      ? explain('held_for_restore', { to: restoring.to })
      : explain('data_on_failed_node', details);
    for (const slot of group.slots) context.moves.waits.set(slotName(slot), reason);
  }
}

type Slot = Group['slots'][number];

function isOf({ slots }: Group, slot: Slot): boolean {
  return slots.some((candidate) => slotName(candidate) === slotName(slot));
}

/**
 * Checks whether a slot has a backup, or a schedule: a restored store does not know the backups that were made after
 * its own.
 */
function isSaved({ snapshot: { tables } }: PlanContext, slot: Slot): boolean {
  const service = tables.services.get(slot.service)?.record;
  const volume = tables.volumes.get(slot.service)?.get(String(slot.slot))?.record;
  if (backupOf(tables, slot)?.snapshots.length) return true;
  return (
    !!service &&
    !!volume &&
    !!backupSettingsOf(service, tables).schedule &&
    sourcesOf(tables, { service, volume }).length > 0
  );
}

/**
 * Starts the automatic restore of a group's data from its failed node, and returns undefined; or returns why none
 * starts. If its stack is recovered as a whole, that also restores the stack's other groups, in one transaction.
 */
function startRecovery(context: PlanContext, group: Group, slot: Slot, underWay: Move[]): string | undefined {
  const { tables } = context.snapshot;
  // The probe of the machine begins long before a restore may.
  machineStateOf(context, group.node);
  const stack = tables.services.get(slot.service)?.record.stack;
  const others = [...context.moves.underWay, ...underWay];
  const backup = backupToRecover(tables, stack);
  const isWhole = backup?.parts.some((part) => isOf(group, part));
  const request = { trigger: 'recover', is_source_off: true } as const;
  const moves =
    backup && isWhole
      ? requestStackRestore(context, backup, request, others)
      : requestAlone(context, group, requestRestore(context, { ...slot, ...request }, others));
  if ('advice' in moves) return moves.problem;

  const lost = lostGroupsOf(tables, moves);
  const mayStillRun = lost.map((group) => whyNotStopped(context, group)).find((problem) => problem !== undefined);
  const problem = whyNotNow(context, moves) ?? (mayPrepare(context, moves, lost) ? undefined : mayStillRun);
  if (problem !== undefined) return problem;

  const mismatch = mismatchOf(context, stack, moves);
  const writes = moves.map((move) => {
    const restore: Restore = { parts: [], ...move.restore };
    if (mismatch !== undefined) restore.mismatch = mismatch;
    if (mayStillRun !== undefined && restore.is_source_off) restore.awaits_fence = true;
    return { key: context.key('move', move.service, move.move_id), record: { ...move, restore }, expect: 0 };
  });
  const restored = moves.map((move) => `${slotName(move)} is restored on ${move.to}`).join(', ');
  const lostNodes = new Set(lost.map(({ node }) => node));
  const agentsStillAbsent = [...lostNodes].map((node) => ({ key: context.key('liveness', node), modRevision: 0 }));
  const reason = `node ${group.node} is ${context.nodes.get(group.node).health}; ${restored}`;
  planAction(context, 'move_start', writes[0]?.key ?? '', reason, writes, agentsStillAbsent);

  for (const move of moves)
    if (move.to !== move.from) reserve(context, groupOfRestore(tables, move, move.from), move.to);
  underWay.push(...moves);
  return undefined;
}

function lostGroupsOf(tables: ClusterTables, moves: readonly Move[]): Group[] {
  return moves.filter(({ restore }) => restore?.is_source_off).map((move) => groupOfRestore(tables, move, move.from));
}

/**
 * Returns the move that restores one group from its newest data. A database server is restored from its WAL archive if
 * that is newer than its dump, which is used only after two failed replays that suggest damaged WAL.
 */
function requestAlone(context: PlanContext, group: Group, fromBackup: Move | Obstacle): Move[] | Obstacle {
  if ('advice' in fromBackup) return fromBackup;
  const [previous, last] = earlierRestores(context, group)
    .filter(({ phase }) => phase === 'failed')
    .slice(-2);
  const isWalDamaged = [previous, last].every((move) => move?.restore?.archive?.has_failed);
  const lostMs = lostSinceOf(context.nodes.get(group.node), context);
  const usesDump = isWalDamaged && whyTooOld(context, fromBackup, lostMs) === undefined;
  return [usesDump ? fromBackup : fromArchive(context.snapshot.tables, fromBackup)];
}

/**
 * Checks whether restores may read their backups while the fences of the `lost` groups run out. A node that is only lost
 * must be silent too, so that the restart of an agent starts none. An archive of WAL may grow until its server stops.
 */
function mayPrepare(context: PlanContext, moves: readonly Move[], lost: readonly Group[]): boolean {
  const seemsOff = (node: string): boolean =>
    machineStateOf(context, node) === 'silent' || context.nodes.get(node).health === 'failed';
  return (
    lost.every(({ assignments, node }) => seemsOff(node) && haveFences(context, assignments)) &&
    moves.every(({ restore }) => !restore?.archive && !restore?.holds)
  );
}

/**
 * Returns why these automatic restores must not start now. The backups must be recent enough, and the instances
 * must stop by themselves. A failed restore is retried with a backoff, and a cancelled one never.
 */
export function whyNotNow(context: PlanContext, moves: readonly Move[]): string | undefined {
  const { nodes, snapshot } = context;
  const lost = lostGroupsOf(snapshot.tables, moves);
  const lostMs = Math.min(...lost.map(({ node }) => lostSinceOf(nodes.get(node), context)));
  const problems = [
    ...moves.map((move) => whyTooOld(context, move, lostMs)),
    ...lost.map((group) => whyMayHaveMoved(snapshot.tables, group)),
    ...lost.map((group) => whyMayRun(snapshot.tables, group)),
    ...lost.map((group) => whyNotRepeated(context, group)),
    whyTooLate(context, moves, lost, lostMs),
    nodes.massLoss ? 'many nodes are lost at once' : undefined,
  ];
  return problems.find((problem) => problem !== undefined);
}

/**
 * Names a node to which a group's data may have moved after the backup that the cluster was restored from. A later
 * backup of a slot shows that its record is right, so another copy is then one that an operator has released.
 */
function whyMayHaveMoved(tables: ClusterTables, { records }: Group): string | undefined {
  const unconfirmed = records.filter(({ record: { service, slot } }) =>
    mayLackBackups(tables.meta?.record, backupOf(tables, { service, slot: Number(slot) })),
  );
  if (unconfirmed.length === 0) return undefined;

  const facts = dataFactsOf(tables);
  const holder = facts.liveNodes.find((node) =>
    unconfirmed.some(({ record }) => adoptableOn(facts, record, node).length > 0),
  );
  return holder && `node ${holder.node_id} reports a copy that may be newer than the backup`;
}

/**
 * Returns why it is too late to replace data on a surviving node, or undefined. Its service has kept running since the
 * loss, and `recover.max_age_s` does not count those writes.
 */
function whyTooLate(
  { snapshot: { nowMs, tables } }: PlanContext,
  moves: readonly Move[],
  lost: readonly Group[],
  lostMs: number,
): string | undefined {
  const surviving = moves.find(({ restore }) => !restore?.is_source_off);
  const waitsS = lost
    .flatMap(({ assignments }) => assignments)
    .flatMap((assignment) => [
      stoppedAfterS(assignment),
      tables.services.get(assignment.service)?.record.disconnect?.replace_after_s ?? 0,
    ]);
  if (!surviving || nowMs <= lostMs + 1000 * Math.max(0, ...waitsS) + maxDelayMs) return undefined;
  return `a restore of the stack would also undo the writes of ${slotName(surviving)} in the ${age(nowMs - lostMs)} since the loss`;
}

/** Returns the restores of a group that have ended since its node was lost, with those of its stack's other groups. */
function earlierRestores(context: PlanContext, group: Group): Move[] {
  const { tables } = context.snapshot;
  const lostMs = lostSinceOf(context.nodes.get(group.node), context);
  const own = movesOf(tables)
    .map(({ record }) => record)
    .filter((move) => move.restore && hasEnded(move) && endOf(move) >= lostMs)
    .filter((move) => move.from === group.node && group.slots.some((slot) => concerns(move, slot)));
  return [...new Set(own.flatMap((move) => [move, ...movesWith(tables, move)]))];
}

function whyNotRepeated(context: PlanContext, group: Group): string | undefined {
  const { nowMs } = context.snapshot;
  const earlier = earlierRestores(context, group);
  if (earlier.some(({ desired }) => desired === 'cancelled')) return 'an operator has cancelled the restore';

  const failed = earlier.filter(({ phase }) => phase === 'failed');
  const attempts = new Set(failed.map((move) => move.restore?.together ?? move.move_id)).size;
  const last = failed.at(-1);
  const isPausing = last && nowMs < pastMs(last.ended_at, nowMs) + pauseMs(restoreBackoff, attempts, 1);
  return isPausing ? `the restore has failed, and is repeated: ${last.problem}` : undefined;
}

/** Returns the time of the data with which a move restores one of its parts. */
function timeOfPart(tables: ClusterTables, { restore }: Move, part: RestorePart): string | undefined {
  const snapshots = backupOf(tables, part)?.snapshots;
  return restore?.at ?? snapshots?.find(({ id }) => id === (part.snapshot ?? id))?.at;
}

/** Describes the data of a stack that these moves leave younger or older than the data that they restore. */
function mismatchOf(context: PlanContext, stack: string | undefined, moves: readonly Move[]): string | undefined {
  const { nowMs, tables } = context.snapshot;
  const [at = ''] = moves
    .flatMap((move) => move.restore?.parts.flatMap((part) => timeOfPart(tables, move, part) ?? []) ?? [])
    .sort();
  const restored = moves.flatMap(({ slots = [] }) => slots);

  return describeMismatch(tables, { stack, restored, at }, (slot) => {
    const node = context.nodes.get(tables.volumes.get(slot.service)?.get(String(slot.slot))?.record.node_id ?? '');
    if (node.health === 'alive' || replicatedVolumeOf(tables.services.get(slot.service)?.record.run)) return nowMs;
    return parseTimestamp(pointAfterDump(tables, slot.service)?.at ?? backupOf(tables, slot)?.snapshots[0]?.at ?? '');
  });
}

/**
 * Checks whether a move is a completed restore with which an operator has replaced data by that of a chosen time or
 * backup. Backups from before that restore still contain the changes that the operator has undone.
 */
function returnsToPast({ phase, restore, trigger }: Move): boolean {
  if (phase !== 'done' || trigger !== 'operator' || !restore || !replacesVolumes(restore) || restore.needs_all)
    return false;
  return restore.at !== undefined || restore.parts.some(({ snapshot }) => snapshot !== undefined);
}

/**
 * Checks whether the record of a move must stay for `recover`: an operator has restored earlier data with it, and one
 * of its slots with `recover` has had no backup since. The record keeps `recover` from restoring what the operator has
 * undone.
 */
export function outdatesBackups(tables: ClusterTables, move: Move): boolean {
  const isOutdated = (slot: Slot): boolean =>
    !!tables.services.get(slot.service)?.record.recover &&
    (parseTimestamp(backupOf(tables, slot)?.snapshots[0]?.at ?? '') ?? 0) < endOf(move);
  return returnsToPast(move) && !!move.restore?.parts.some(isOutdated);
}

function endOf({ ended_at: at = '' }: Move): number {
  return parseTimestamp(at) ?? 0;
}

/**
 * Returns why the backups of a planned restore must not be used automatically, or undefined. Each part needs `recover`,
 * and a backup that was no older than `recover.max_age_s` at `lostMs`, when the node was lost. That backup must also be
 * newer than any restore of earlier data by an operator.
 */
function whyTooOld({ snapshot: { nowMs, tables } }: PlanContext, move: Move, lostMs: number): string | undefined {
  for (const part of move.restore?.parts ?? []) {
    const limitS = tables.services.get(part.service)?.record.recover?.max_age_s;
    const atMs = parseTimestamp(timeOfPart(tables, move, part) ?? '');
    if (limitS === undefined) return `${part.service} runs with it, and has no recover`;
    if (atMs === undefined) return `${slotName(part)} has no backup`;
    if (isAhead(atMs, nowMs)) return `the backup of ${slotName(part)} is dated in the future, so its age is unknown`;
    if (lostMs - atMs > 1000 * limitS)
      return `the backup of ${slotName(part)} was ${age(lostMs - atMs)} old at the loss (recover.max_age_s)`;
    if (movesOf(tables).some(({ record }) => concerns(record, part) && returnsToPast(record) && endOf(record) > atMs))
      return `an operator has restored earlier data of ${slotName(part)} since its last backup`;
  }
  return undefined;
}

/**
 * Returns why a consumer of a group's data may keep running on the lost node, or undefined if all stop by themselves.
 * An agent that is cut off stops only instances whose assignment has `stop_after_s`, and never a job's task.
 */
export function whyMayRun(tables: ClusterTables, { assignments, jobs, slots, volumes }: Group): string | undefined {
  const writer = jobs.find(({ run }) =>
    dataVolumes(run).some(({ source }) => volumes.some((volume) => overlaps(volume, source))),
  );
  if (writer) return `the job ${writer.name} writes to it, and nothing stops its task`;
  for (const slot of slots) {
    const slotAssignments = assignments.filter(
      (assignment) => assignment.service === slot.service && assignment.slot === slot.slot,
    );
    if (slotAssignments.length === 0)
      return `${slotName(slot)} has no instance there, so it is unknown whether its last one stops`;
    if (slotAssignments.some(({ stop_after_s: limitS }) => limitS === undefined))
      return `${slotName(slot)} was lost without disconnect.stop_after_s`;
    if (!tables.services.has(slot.service)) return `the service ${slot.service} is deleted or invalid`;
  }
  return undefined;
}

/**
 * Returns why a group's instances on a lost node may still run, or undefined. Without fences, a dead agent would leave
 * them running, so their machine must be silent too.
 */
export function whyNotStopped(context: PlanContext, { assignments, node }: Group): string | undefined {
  const machine = machineStateOf(context, node);
  if (context.nodes.get(node).health !== 'failed') return `the node ${node} is lost too, and may still return`;

  const tooEarly = 'the instance may not have stopped yet';
  if (haveFences(context, assignments)) return isFenced(context, node, assignments) ? undefined : tooEarly;

  if (context.nodes.get(node).entry?.record.api_port === undefined)
    return 'the node has no API port, at which the controller could check its machine';
  if (machine === 'answers') return 'the machine still responds at its address, so the instance may still run';
  return machine === 'silent' && isPastStop(context, node, assignments) ? undefined : tooEarly;
}
