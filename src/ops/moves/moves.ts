// Starts, cancels and lists moves of data, and waits for their end.
import { type Advice, adviceFields, adviceIn, advise, asSentence, commandFor } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Move, Volume } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { revertCommand } from '#model/core/commands.ts';
import { createContext } from '#plan/placement/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { overlaps } from '#plan/volumes/holds.ts';
import { groupOfSlot, obstacleOf } from '#plan/moves/group.ts';
import {
  concerns,
  explainMove,
  hasEnded,
  isBeforeSwitch,
  type MoveView,
  activeMoveOf,
  movesOf,
  newMove,
  slotName,
  viewMove,
} from '#plan/volumes/move-record.ts';
import { nodesWithOldCopy, whyNotReverted } from '#plan/moves/revert.ts';
import { targetCheck } from '#plan/moves/target.ts';
import type { Mirror } from '#store/mirror.ts';
import { outdatedSuffix } from '#model/volumes/slot-volumes.ts';
import { takenName } from '#plan/moves/restore-request.ts';
import { commitWrite } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { forEverMs } from '#ops/jobs/runs.ts';
import { type Changed, changeRecord, readValid, validated } from '#ops/store/change.ts';
import { idOf, parseWholeIds } from '#ops/store/kinds.ts';
import { checkExists } from '#ops/store/read.ts';
import { readSnapshot, tableReader } from '#ops/store/snapshot.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { type Rows, type Wait, waitRows } from '#ops/store/wait-rows.ts';
import type { Write } from '#store/commit.ts';

/** How data moves. */
export interface MoveInput {
  /** Also directories of the machine, and volumes that the cluster did not create. */
  withPaths?: boolean | undefined;
  maxBytesPerS?: number | undefined;
  /** Without it, the outdated copy stays. */
  deleteAfterMs?: number | undefined;
}

export function moveOptionsOf({ deleteAfterMs, maxBytesPerS, withPaths }: MoveInput): Move['options'] {
  const options = {
    ...(withPaths && { with_paths: true }),
    ...(maxBytesPerS !== undefined && { max_bytes_per_s: maxBytesPerS }),
    ...(deleteAfterMs !== undefined && { delete_after_s: Math.ceil(deleteAfterMs / 1000) }),
  };
  return Object.keys(options).length > 0 ? options : undefined;
}

/** What moves, and to which node. */
export interface MoveVolumeInput extends MoveInput {
  name: string;
  to: string;
  /**
   * Confirms that the machine with the data is off. The outdated copy on `to` becomes current, without the writes since
   * it was left.
   */
  machineIsOff?: boolean | undefined;
}

/** The result of starting a move, which the controller then carries out. `id` is `SERVICE/MOVE_ID`. */
export interface MoveStarted extends Changed {
  move: Move;
}

/**
 * Moves a volume, or the data of `SERVICE/SLOT`, with all that shares it. If it is on its way to that node, changes
 * nothing. Throws `not_found`, and `invalid_argument` or `unsupported` with the reason if it can't move there.
 * @role operator, changes
 */
export async function moveVolume(context: OpContext, input: MoveVolumeInput): Promise<MoveStarted> {
  const to = idOf('node', input.to);
  await readValid(context, 'node', [to]);
  const { snapshot } = await readSnapshot(context);
  const { tables } = snapshot;
  const { node_id: from, service, slot: digits } = recordNamed(tables, input.name);
  const slot = { service, slot: Number(digits) };
  const group = groupOfSlot(tables, slot, from);
  const [running] = (group?.slots ?? []).flatMap((slot) => activeMoveOf(tables, slot) ?? []);
  if (running?.to === to && running.desired !== 'cancelled') return startedOf(running, false, snapshot.revision);
  const refuse = (problem: string, next: string | Advice): never => {
    throw new PhotonError('unsupported', `can't move to ${to}: ${problem}`, { where: `volume ${input.name}`, next });
  };
  if (running)
    refuse(
      `it is moving to ${running.to}`,
      advise`Wait, or cancel that: ${commandFor('cancelMove', { name: input.name })}`,
    );
  if (!group || from === to) throw new PhotonError('invalid_argument', `${input.name} is on node ${to} already`);
  const planning = createContext(snapshot);
  const others = movesOf(tables).flatMap(({ record }) => (isBeforeSwitch(record) ? record : []));
  const request = { ...slot, from, to, slots: [...group.slots], volumes: [...group.volumes] };
  if (input.machineIsOff) {
    if (tables.liveness.has(from))
      refuse(`node ${from}, which has newer data, still reports`, 'Leave out --machine-is-off');
    const problem = whyNotReverted(planning, group, to, others);
    if (problem !== undefined) refuse(problem, `Fix that, or repair node ${from}`);
    return createMove(context, { ...request, trigger: 'revert' });
  }
  if (!tables.liveness.has(from)) {
    const revert = advise`. If its machine is off, you can revert to the outdated copy, without the later writes: ${revertCommand(input.name, to)}`;
    const next = advise`Start it, or restore a backup${nodesWithOldCopy(planning, slot).includes(to) ? revert : ''}`;
    refuse(`the agent of node ${from}, which has the data, does not run`, next);
  }
  const obstacle = obstacleOf(tables, group, input.withPaths);
  if (obstacle) refuse(obstacle.problem, asSentence(adviceIn(obstacle)));
  const lack = targetCheck(planning, group, others)(to);
  if (lack !== undefined) refuse(lack, 'Fix that, or choose another node');
  const options = moveOptionsOf(input);
  return createMove(context, { ...request, trigger: 'operator', ...(options && { options }) });
}

/** A diverged or outdated copy. */
export interface MarkedCopyInput {
  name: string;
  node: string;
}

/**
 * Throws `unconfirmed` if a move replaces data on a node that reports; for a lost one, the caller has stated that its
 * machine is off. `older`: the data that takes its place. `instead`: a way that replaces nothing.
 */
export function refuseUnconfirmed(
  { liveness }: ClusterTables,
  move: Pick<Move, 'from' | 'service' | 'slot' | 'volumes'>,
  older: string,
  instead: string,
): void {
  if (move.from !== undefined && liveness.has(move.from))
    throw unconfirmedReplacement(`${move.volumes?.join(', ')} of ${slotName(move)}`, older, instead);
}

/** Returns the error that asks before `older` data takes the place of the data in use. */
export function unconfirmedReplacement(current: string, older: string, instead: string): PhotonError {
  const effect = `this replaces ${current} with ${older}. The app loses all later writes; they stay only in a copy`;
  return new PhotonError('unconfirmed', `${effect}. To replace nothing, ${instead}`, { next: 'To confirm, add --yes' });
}

/**
 * Makes a marked copy current, and the current one outdated. Throws `not_found`, `unsupported` with the reason, and
 * `unconfirmed` without `confirm`.
 * @role operator, changes
 */
export async function chooseVolume(
  context: OpContext,
  input: MarkedCopyInput & { confirm?: boolean | undefined },
): Promise<MoveStarted> {
  const { snapshot } = await readSnapshot(context);
  const { tables } = snapshot;
  const { name, node: to } = input;
  const { from, ...slot } = ownerOfCopy(tables, input);
  const group = groupOfSlot(tables, slot, from);
  const refusal = (problem: string, next: string | Advice) =>
    new PhotonError('unsupported', `can't choose the copy on ${to}: ${problem}`, { where: `volume ${name}`, next });
  const copy = advise`give the service a new volume with its files: ${commandFor('copyVolume', { name, as: 'NAME', node: to })}`;
  if (!group || outdatedSuffix.test(name)) throw refusal('newer data has taken its name', advise`Instead, ${copy}`);
  if (!tables.liveness.has(from))
    throw refusal(
      `node ${from}, which has the current copy, does not report`,
      advise`If its machine is off: ${revertCommand(slotName(slot), to)}`,
    );
  const others = movesOf(tables).flatMap(({ record }) => (isBeforeSwitch(record) ? record : []));
  const problem = whyNotReverted(createContext(snapshot), group, to, others);
  if (problem !== undefined) throw refusal(problem, advise`Fix that, or ${copy}`);
  const move = { ...slot, from, to, slots: [...group.slots], volumes: [...group.volumes] };
  if (!input.confirm) refuseUnconfirmed(tables, move, `the copy on ${to}`, 'use volume copy');
  return createMove(context, { ...move, trigger: 'choose' });
}

/**
 * Copies a marked copy into the new volume `as` on its node. Throws `not_found` and `invalid_argument`.
 * @role operator, changes
 */
export async function copyVolume(
  context: OpContext,
  { as, name, node }: MarkedCopyInput & { as: string },
): Promise<MoveStarted> {
  const { tables } = (await readSnapshot(context)).snapshot;
  const { service, slot } = ownerOfCopy(tables, { name, node });
  const taken = takenName(tables, [as]);
  if (taken) throw new PhotonError('invalid_argument', taken.problem, { expected: 'the name of a new volume' });
  return createMove(context, { service, slot, to: node, volumes: [name], copy_as: as, trigger: 'operator' });
}

/** Returns the slot that has left a marked copy on a node, and the node of its current copy. Throws `not_found`. */
function ownerOfCopy(
  tables: ClusterTables,
  { name, node }: MarkedCopyInput,
): { service: string; slot: number; from: string } {
  if (!tables.nodes.get(node)?.record.marked_volumes?.includes(name))
    throw new PhotonError('not_found', `node ${node} reports no diverged or outdated copy of ${name}`, {
      next: advise`List the copies: ${commandFor('listVolumes')}`,
    });
  const records = recordsNamed(tables, name.replace(outdatedSuffix, ''));
  const {
    node_id: from,
    service,
    slot,
  } = records.reduce((found, record) => (found.previous_node_id === node ? found : record));
  return { service, slot: Number(slot), from };
}

/** Returns a new move, and the write that creates it. Throws `invalid_argument`. */
export function prepareMove(context: OpContext, request: Parameters<typeof newMove>[0]): { move: Move; write: Write } {
  const move = validated('move', newMove(request, context.random.hex(8), context.clock.now()));
  return {
    move,
    write: { key: keyOf(context.clusterId, 'move', move.service, move.move_id), expect: 0, value: encodeRecord(move) },
  };
}

/** Writes the record of a new move. Throws `invalid_argument`. */
export async function createMove(context: OpContext, request: Parameters<typeof newMove>[0]): Promise<MoveStarted> {
  const { move, write } = prepareMove(context, request);
  return startedOf(move, true, await commitWrite(context, write));
}

export function startedOf(move: Move, changed: boolean, revision: number): MoveStarted {
  return { kind: 'move', id: `${move.service}/${move.move_id}`, changed, mod_revision: revision, move };
}

/** Returns the records with a volume of this name or path; else that of `SERVICE/SLOT`, or those of a service. */
function recordsNamed({ volumes }: ClusterTables, name: string): Volume[] {
  const all = [...volumes.values()].flatMap((row) => [...row.values()].map(({ record }) => record));
  const named = all.filter(({ sources }) => sources.some((source) => overlaps(source, name)));
  const found =
    named.length > 0 ? named : all.filter(({ service, slot }) => name === service || name === `${service}/${slot}`);
  if (found.length > 0) return found;
  throw new PhotonError('not_found', `no service has data in a volume ${name}`, {
    next: advise`List the volumes: ${commandFor('listVolumes')}`,
  });
}

function recordNamed(tables: ClusterTables, name: string): Volume {
  const records = recordsNamed(tables, name);
  const [first] = records;
  const together =
    first && groupOfSlot(tables, { service: first.service, slot: Number(first.slot) }, first.node_id)?.records;
  if (first && records.every((candidate) => together?.some(({ record }) => record === candidate))) return first;
  const places = records.map(({ node_id: node, service, slot }) => `${service}/${slot} on ${node}`).sort();
  throw new PhotonError('invalid_argument', `${name} is the data of several slots: ${places.join(', ')}`, {
    expected: 'SERVICE/SLOT',
  });
}

/**
 * Cancels the last move of a volume or of `SERVICE/SLOT`. A failed move is then no longer a problem, and a drain does
 * not repeat it. Throws `not_found`, and `unsupported` after the switch.
 * @role operator, changes
 */
export async function cancelMove(context: OpContext, { name }: { name: string }): Promise<Changed> {
  const { tables } = (await readSnapshot(context)).snapshot;
  // The slot of a restore may have no volume record.
  const restoring = movesOf(tables).flatMap(({ record }) =>
    record.restore && !hasEnded(record) && slotName(record) === name ? record : [],
  );
  const slots =
    restoring.length > 0
      ? restoring
      : recordsNamed(tables, name).map(({ service, slot }) => ({ service, slot: Number(slot) }));
  const moves = movesOf(tables).flatMap(({ record }) => (slots.some((slot) => concerns(record, slot)) ? record : []));
  if (moves.filter(isBeforeSwitch).length > 1)
    throw new PhotonError('invalid_argument', `several moves of ${name} are under way`, { expected: 'SERVICE/SLOT' });
  const move = moves.find(isBeforeSwitch) ?? moves.at(-1);
  if (!move) throw new PhotonError('not_found', `there is no move of ${name}`);
  return changeRecord(context, 'move', [move.service, move.move_id], (record) => {
    if (record.switched_at === undefined) return { ...record, desired: 'cancelled' };
    throw new PhotonError('unsupported', `can't cancel its move: the data is on node ${record.to} already`, {
      where: `volume ${name}`,
      next: advise`To move it back: ${commandFor('moveVolume', { name: slotName(record), to: record.from ?? 'NODE' })}`,
    });
  });
}

/** Returns the moves that are under way, and those of the last day; the newest first. @role viewer for stacks */
export async function listMoves(context: OpContext): Promise<MoveView[]> {
  const prefixes = movePrefixes(context);
  const lists = await Promise.all(prefixes.map((prefix) => context.store.list(prefix)));
  const tables = tableReader(
    context.clusterId,
    prefixes,
  )({ entries: (prefix) => lists[prefixes.indexOf(prefix)]?.kvs ?? [] });
  if (tables.moves.size === 0) await checkExists(context);
  return movesOf(tables)
    .map(({ record }) => viewMove(tables, record))
    .reverse();
}

export function movePrefixes({ clusterId }: OpContext): string[] {
  return [prefixOf(clusterId, 'move'), prefixOf(clusterId, 'volume-order')];
}

/**
 * Waits until the move `SERVICE/MOVE_ID` has ended; without `timeoutMs`, for any time. The outcome is `done` only if
 * all data has moved.
 * @role viewer for stacks
 */
export function waitMove(
  context: OpContext,
  { move, timeoutMs = forEverMs }: { move: string; timeoutMs?: number | undefined },
): Wait {
  return waitRows(context, moveRows(context, [move]), timeoutMs);
}

/** Returns the rows of a wait for moves, which are named `SERVICE/MOVE_ID`. */
export function moveRows(context: OpContext, moves: readonly string[], until: 'ended' | 'switched' = 'ended'): Rows {
  const watched = movePrefixes(context);
  const read = tableReader(context.clusterId, watched);
  const rows = moves.map((move) => {
    const [service = '', id = ''] = parseWholeIds('move', move);
    const evaluate = (mirror: Mirror): Progress => {
      const tables = read(mirror);
      const record = tables.moves.get(keyOf(context.clusterId, 'move', service, id))?.record;
      if (!record) return { state: 'failed', text: 'the record of its move is deleted or invalid' };
      const { details, message: text, reason } = explainMove(tables, record);
      if (until === 'switched' && record.phase === 'starting') return { state: 'done', text };
      if (!hasEnded(record)) return { state: 'waiting', text, share: copiedShare([viewMove(tables, record)]) };
      // The problem of a completed restore says which data it lacks.
      const isWhole = until === 'switched' || record.restore === undefined || record.problem === undefined;
      return record.phase === 'done' && isWhole
        ? { state: 'done', text }
        : { state: 'failed', text, ...adviceFields(adviceOn(reason, {}, details)) };
    };
    return { name: service, about: service, evaluate };
  });
  return { rows, watched };
}

/** Returns how much of the data of these moves is copied, from 0 to 1. */
export function copiedShare(moves: readonly MoveView[]): number {
  const copied = ({ bytes = 0, copied_bytes: part = 0, pass = 1, stopped_at: stoppedAt }: MoveView): number =>
    stoppedAt || pass > 1 ? bytes : Math.min(part, bytes);
  const total = moves.reduce((sum, { bytes = 0 }) => sum + bytes, 0);
  return total === 0 ? 0 : moves.reduce((sum, move) => sum + copied(move), 0) / total;
}
