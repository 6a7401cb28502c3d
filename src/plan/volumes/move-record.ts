// Reads the record of a move, and its progress from its orders. Pure.
import { sha256Hex } from '#model/core/digest.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Move, VolumeOrder } from '#model/core/generated.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { SlotId } from './shared.ts';

export type MovePhase = NonNullable<Move['phase']>;
type RestoredPath = NonNullable<NonNullable<Move['restore']>['path']>;
type Tables = Pick<ClusterTables, 'orders'>;

export function slotName({ service, slot }: SlotId): string {
  return `${service}/${slot}`;
}

export function hasEnded({ phase }: Move): boolean {
  return phase === 'done' || phase === 'failed' || phase === 'cancelled';
}

/** Checks whether a move can still fail or be cancelled. */
export function isBeforeSwitch(move: Move): boolean {
  return !hasEnded(move) && move.phase !== 'starting';
}

/** Checks whether a move copies nothing, and makes the marked copy on its target current. */
export function usesOldCopy({ trigger }: Move): boolean {
  return trigger === 'revert' || trigger === 'choose';
}

/** Checks whether a restore replaces whole volumes that are in use, for which their consumers stop. */
export function replacesVolumes({ as, path }: NonNullable<Move['restore']>): boolean {
  return as === undefined && path === undefined;
}

export function concerns(move: Move, slot: SlotId): boolean {
  return [move, ...(move.slots ?? [])].some((member) => member.service === slot.service && member.slot === slot.slot);
}

/** Returns the record of a new move. `seed` makes its id unique. */
export function newMove(request: Omit<Move, 'created_at' | 'move_id'>, seed: string, nowMs: number): Move {
  const start = request.service.slice(0, 40).replace(/(?<!-)-+$/, '');
  const id = `${start}-${sha256Hex(`${seed}/${slotName(request)}`).slice(0, 8)}`;
  return { ...request, move_id: id, created_at: timestamp(nowMs) };
}

/** Returns all moves, the oldest first. */
export function movesOf({ moves }: Pick<ClusterTables, 'moves'>): Entry<Move>[] {
  return [...moves.values()].sort((a, b) => a.createRevision - b.createRevision || (a.key < b.key ? -1 : 1));
}

/** Returns all moves of the restore of a stack, including this one; none for any other move. */
export function movesWith(tables: Pick<ClusterTables, 'moves'>, { restore }: Move): Move[] {
  if (restore?.together === undefined) return [];
  return movesOf(tables).flatMap(({ record }) => (record.restore?.together === restore.together ? record : []));
}

/**
 * Checks whether a move has ended without its data, while the restore of its stack has or may have replaced other data.
 * It then keeps the stack stopped, until it loses `holds`.
 */
export function holdsMixedData(tables: Pick<ClusterTables, 'moves'>, move: Move): boolean {
  if (!move.restore?.holds || !hasEnded(move) || move.phase === 'done') return false;

  const moves = movesWith(tables, move);
  const databases = moves.flatMap(({ restore }) => restore?.databases ?? []);
  return (
    moves.some(({ switched_at: at }) => at !== undefined) ||
    databases.some(({ is_unchanged: isUnchanged, request_id: id }) => id !== undefined && !isUnchanged)
  );
}

/** Returns the record of a restore that no longer keeps anything stopped. */
export function withoutHold(move: Move): Move {
  const { holds: _holds, ...restore } = move.restore ?? { parts: [] };
  return { ...move, restore };
}

/** Returns the move of a slot that is in progress, if any. */
export function activeMoveOf(tables: Pick<ClusterTables, 'moves'>, slot: SlotId): Move | undefined {
  return movesOf(tables).find(({ record }) => !hasEnded(record) && concerns(record, slot))?.record;
}

/**
 * Returns the failed moves that no later one has followed, and that no operator has cancelled since. `moves`: oldest
 * first. The restore of a single path does not count: it leaves nothing to fix, and fixes no earlier failure.
 */
export function failedMoves(all: readonly Move[]): Move[] {
  const moves = all.filter(({ restore }) => !restore?.path);
  const isLast = (move: Move): boolean => !moves.slice(moves.indexOf(move) + 1).some((other) => concerns(other, move));
  return moves.filter((move) => move.phase === 'failed' && move.desired !== 'cancelled' && isLast(move));
}

export function ownerOf({ move_id: id, service }: Move): string {
  return `move/${service}/${id}`;
}

/** Returns the id of the order for a part of a move. A restore has an order for each of its parts. */
export function orderIdOf({ move_id: id }: Move, part: number): string {
  return part === 0 ? id : `${id}-${part}`;
}

/** Returns the orders of a move, that of the source node first. */
export function ordersOf({ orders }: Tables, move: Move): Entry<VolumeOrder>[] {
  const ids = move.restore?.parts.map((_, at) => orderIdOf(move, at)) ?? [move.move_id];
  const found = [...new Set([move.from ?? move.to, move.to])].flatMap((node) =>
    ids.flatMap((id) => orders.get(node)?.get(id) ?? []),
  );
  return found.filter(({ record }) => record.owner === ownerOf(move));
}

/** A move with what its agents report. */
export interface MoveView extends Move {
  phase: MovePhase;
  /** While it copies. */
  copied_bytes?: number;
  /** From the second one, `bytes` is what has changed since the previous one. */
  pass?: number;
  bytes_per_s?: number;
  /** From the stop of the services until they were ready. */
  stop_s?: number;
  /** Its state in words. */
  message: string;
}

export function viewMove(tables: Tables, move: Move): MoveView {
  return {
    ...move,
    ...figuresOf(tables, move),
    phase: move.phase ?? 'pending',
    message: explainMove(tables, move).message,
  };
}

/** Returns the figures of a move: the progress of its copy, or its downtime once the consumers are ready again. */
function figuresOf(tables: Tables, move: Move): Partial<MoveView> {
  const stoppedMs = parseTimestamp(move.stopped_at ?? '');
  const readyMs = parseTimestamp(move.ready_at ?? '');
  if (stoppedMs !== undefined && readyMs !== undefined) return { stop_s: Math.round((readyMs - stoppedMs) / 100) / 10 };
  if (hasEnded(move)) return {};
  const orders = ordersOf(tables, move).map(({ record }) => record);
  const {
    bytes,
    bytes_per_s: rate,
    expected_stop_s: stopS,
    pass,
    total_bytes: total,
  } = (orders[0] && statusOfStep(orders[0])) ?? {};
  const problem = move.problem ?? orders.map(orderProblemOf).find((text) => text !== undefined);
  const isCopying = move.phase === 'copying' || move.phase === 'preparing';
  return {
    ...(total !== undefined && isCopying && { bytes: total }),
    ...(bytes !== undefined && isCopying && { copied_bytes: bytes }),
    ...(pass !== undefined && isCopying && { pass }),
    ...(rate !== undefined && isCopying && { bytes_per_s: rate }),
    ...(stopS !== undefined && isCopying && { expected_stop_s: stopS }),
    ...(problem !== undefined && { problem }),
  };
}

/** Returns why the agent has failed at an order, waits or retries; undefined without a problem. */
export function orderProblemOf(order: VolumeOrder): string | undefined {
  const { problem, state } = statusOfStep(order) ?? {};
  return state === 'failed' || (state === 'running' && problem)
    ? `node ${order.node_id}: ${problem ?? 'its order failed'}`
    : undefined;
}

/** Explains the state of a move as a reason. */
export function explainMove(tables: Tables, move: Move): Explained {
  const view = { ...move, ...figuresOf(tables, move) };
  const {
    bytes,
    bytes_per_s,
    copied_bytes,
    expected_stop_s,
    from,
    pass,
    phase = 'pending',
    problem,
    stop_s,
    to,
  } = view;
  const about = { volume: slotName(move), from, to };
  if (move.copy_as !== undefined)
    return explain('cloning', { volume: move.volumes?.[0] ?? '', name: move.copy_as, to, phase, problem });
  if (move.restore?.path && hasEnded(move)) return explainEndOfPath(move, move.restore.path);
  if (move.restore) {
    const { as, held_revision: heldRevision, holds, mismatch, revision, snapshot } = move.restore;
    const restoreDetails = { volume: about.volume, to, volumes: as === undefined ? undefined : move.volumes };
    // After the loss of all machines, no previous data stays.
    const keptOn = move.restore.needs_all ? undefined : from;
    if (phase === 'done')
      return explain('restore_done', {
        ...restoreDetails,
        from: keptOn,
        backup_at: snapshot?.at,
        bytes,
        problem,
        mismatch,
      });
    if (phase === 'failed' || phase === 'cancelled') return explain('restore_failed', { ...restoreDetails, problem });
    const awaitedRevision = phase === 'starting' && holds && heldRevision !== undefined ? revision : undefined;
    return explain('restoring', {
      ...restoreDetails,
      phase: phaseOfRestore(tables, move),
      bytes,
      copied_bytes,
      problem,
      revision: awaitedRevision,
      path: move.restore.path?.in_container,
    });
  }
  if (phase === 'done') return explain('move_done', { ...about, bytes, stop_s });
  if (phase === 'failed' || phase === 'cancelled') return explain(`move_${phase}`, { ...about, problem });
  if (usesOldCopy(move) && phase === 'preparing') return explain('moving', { ...about, phase: 'checking', problem });
  return explain('moving', { ...about, phase, pass, bytes, copied_bytes, bytes_per_s, expected_stop_s, problem });
}

/** Explains how the restore of a file or directory has ended. */
function explainEndOfPath(move: Move, { in_container: path, result }: RestoredPath): Explained {
  const { phase, problem, restore, volumes: [source = ''] = [] } = move;
  const details = { volume: slotName(move), path, problem };
  if (phase !== 'done') return explain('path_restore_failed', { ...details, phase });
  return explain('path_restored', {
    ...details,
    source,
    node: move.to,
    snapshot: restore?.snapshot?.id,
    backup_at: restore?.snapshot?.at,
    content: restore?.snapshot?.content,
    outcome: result?.has_changed === false ? 'unchanged' : 'changed',
    kept_in: result?.kept_in,
  });
}

/** Returns the phase of a restore, or what it waits for in that phase. */
function phaseOfRestore(tables: Tables, move: Move): string {
  const { phase = 'pending', restore } = move;
  if (phase === 'pending') return restore?.skips_damaged ? 'repairing' : phase;

  const hasCopied = ordersOf(tables, move).every(({ record }) => statusOfStep(record)?.state === 'done');
  return restore?.awaits_fence && hasCopied ? 'fencing' : phase;
}
