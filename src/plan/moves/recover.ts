// The data on a failed node: says for each slot what can be restored, and starts the restores of services with
// `recover`. Pure.
// Guarantees: a restore starts by itself only after every user of the data must have stopped, by a fence or on a
// silent machine, without a mass loss, and from backups that are young enough. One that an operator has cancelled is not
// repeated.
import { dataVolumes } from '#model/volumes/mounts.ts';
import { age } from '#model/core/duration.ts';
import type { Move } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { isAhead, parseTimestamp, pastMs } from '#model/core/time.ts';
import { pointAfterDump } from '#plan/backups/archives.ts';
import { backupSettingsOf } from '#plan/backups/settings.ts';
import { sourcesOf } from '#plan/backups/slot-data.ts';
import { planAction } from '#plan/core/cluster/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { haveFences, isFenced, isPastStop, lostSinceOf } from '#plan/nodes/disconnect.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { type BackoffRule, pauseMs } from '#plan/core/backoff.ts';
import { overlaps } from '#plan/volumes/holds.ts';
import { type Group, groupsOn } from './group.ts';
import { concerns, hasEnded, movesOf, slotName } from '#plan/volumes/move-record.ts';
import { backupOf, fromArchive, requestRestore } from './restore-request.ts';
import { reserve } from './target.ts';

/** A machine that reboots, or a link that is busy, misses single attempts. */
const minSilenceMs = 10_000;
const retryBackoff: BackoffRule = { firstMs: 60_000, capMs: 3_600_000, factor: 2, forgetAfterMs: Infinity };

/**
 * Returns whether the machine of a failed node responds at its address, and asks the controller to keep probing it. It
 * is `silent` after ten seconds without a response, or if an operator has deleted the node. It is `unknown` before
 * that, if the node has not failed, or while many nodes are lost.
 */
export function machineStateOf({ nodes, probes, snapshot }: PlanContext, id: string): 'answers' | 'silent' | 'unknown' {
  const { entry, health } = nodes.get(id);
  if (health !== 'failed' || nodes.massLoss) return 'unknown';
  if (!entry) return 'silent';

  const { api_port: port, ip: host } = entry.record;
  if (port !== undefined) probes.set(id, { host, port });
  const silentMs = snapshot.memory.silentForMs?.get(id) ?? 0;
  if (silentMs === 'answers') return 'answers';
  return silentMs >= minSilenceMs ? 'silent' : 'unknown';
}

/**
 * Handles the data on a failed node. For each group of slots in which a service has `recover`, it starts a restore on
 * another node if that is safe, and adds it to `underWay`. For each group with `recover` or backups, it notes what its
 * slots wait for.
 */
export function recoverData(context: PlanContext, node: NodeView, underWay: Move[]): void {
  const { tables } = context.snapshot;
  for (const group of groupsOn(tables, node.id)) {
    const restoring = context.moves.underWay.find(
      (move) => move.restore && (move.slots ?? []).some((slot) => isOf(group, slot)),
    );
    const slots = group.records.map(({ record }) => ({ service: record.service, slot: Number(record.slot) }));
    const recovering = slots.find(({ service }) => tables.services.get(service)?.record.recover);
    const problem = recovering && !restoring ? startRecovery(context, group, recovering, underWay) : undefined;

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
 * starts. The backups must be recent enough, the machine must be silent, and its instances must have stopped by now. A
 * failed restore is retried with a backoff, and a cancelled one never.
 *
 * A database server is restored from its WAL archive if that is newer than its dump.
 */
function startRecovery(context: PlanContext, group: Group, slot: Slot, underWay: Move[]): string | undefined {
  const { nowMs, tables } = context.snapshot;
  const node = context.nodes.get(group.node);
  const machine = machineStateOf(context, node.id);
  const request = { ...slot, trigger: 'recover', is_source_off: true } as const;
  const fromBackup = requestRestore(context, request, [...context.moves.underWay, ...underWay]);
  if ('advice' in fromBackup) return fromBackup.problem;

  const lostMs = lostSinceOf(node, context);
  const newest = fromArchive(tables, fromBackup);
  const problem = whyTooOld(context, newest, lostMs) ?? whyMayRun(context, group);
  if (problem !== undefined) return problem;

  const earlier = movesOf(tables)
    .map(({ record }) => record)
    .filter(
      (move) =>
        move.restore && move.from === node.id && concerns(move, slot) && hasEnded(move) && endOf(move) >= lostMs,
    );
  if (earlier.some(({ desired }) => desired === 'cancelled')) return 'an operator has cancelled the restore';
  const failed = earlier.filter(({ phase }) => phase === 'failed');
  const last = failed.at(-1);
  if (last && nowMs < pastMs(last.ended_at, nowMs) + pauseMs(retryBackoff, failed.length, 1))
    return `the restore has failed, and is repeated: ${last.problem}`;

  if (context.nodes.massLoss) return 'many nodes are lost at once';
  const mayRun = whyNotStopped(context, group, machine);
  if (mayRun !== undefined) return mayRun;

  // The dump has fewer writes, so it is used only after two failed replays that suggest damaged WAL.
  const isWalDamaged = [last, failed.at(-2)].every((move) => move?.restore?.archive?.has_failed);
  const move = isWalDamaged && whyTooOld(context, fromBackup, lostMs) === undefined ? fromBackup : newest;
  const key = context.key('move', move.service, move.move_id);
  const reason = `node ${node.id} is failed; ${slotName(slot)} is restored on ${move.to}`;
  const agentStillAbsent = { key: context.key('liveness', node.id), modRevision: 0 };
  planAction(context, 'move_start', key, reason, [{ key, record: move, expect: 0 }], [agentStillAbsent]);
  reserve(context, group, move.to);
  underWay.push(move);
  return undefined;
}

/**
 * Checks whether a move is a completed restore with which an operator has replaced data by that of a chosen time or
 * backup. Backups from before that restore still contain the changes that the operator has undone.
 */
function returnsToPast({ phase, restore, trigger }: Move): boolean {
  if (phase !== 'done' || trigger !== 'operator' || !restore || restore.as !== undefined || restore.needs_all)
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
function whyTooOld(
  { snapshot: { nowMs, tables } }: PlanContext,
  { restore }: Move,
  lostMs: number,
): string | undefined {
  for (const part of restore?.parts ?? []) {
    const limitS = tables.services.get(part.service)?.record.recover?.max_age_s;
    const atMs = parseTimestamp(restore?.at ?? backupOf(tables, part)?.snapshots[0]?.at ?? '');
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
function whyMayRun(
  { snapshot: { tables } }: PlanContext,
  { assignments, jobs, slots, volumes }: Group,
): string | undefined {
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
function whyNotStopped(
  context: PlanContext,
  { assignments, node }: Group,
  machine: ReturnType<typeof machineStateOf>,
): string | undefined {
  const tooEarly = 'the instance may not have stopped yet';
  if (haveFences(context, assignments)) return isFenced(context, node, assignments) ? undefined : tooEarly;

  if (context.nodes.get(node).entry?.record.api_port === undefined)
    return 'the node has no API port, at which the controller could check its machine';
  if (machine === 'answers') return 'the machine still responds at its address, so the instance may still run';
  return machine === 'silent' && isPastStop(context, node, assignments) ? undefined : tooEarly;
}
