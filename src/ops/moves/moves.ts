// Starts moves of data, which the controller carries out.
import { type Advice, adviceIn, advise, asSentence, commandFor } from '#model/core/advice.ts';
import { encodeRecord } from '#model/validation/validate.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Move, Volume } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { revertCommand } from '#model/core/commands.ts';
import { createContext } from '#plan/placement/context.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { groupOfSlot, obstacleOf } from '#plan/moves/group.ts';
import { isBeforeSwitch, activeMoveOf, movesOf, newMove, slotName } from '#plan/volumes/move-record.ts';
import { nodesWithOldCopy, whyNotReverted } from '#plan/moves/revert.ts';
import { targetCheck } from '#plan/moves/target.ts';
import type { Mirror } from '#store/mirror.ts';
import { outdatedSuffix } from '#model/volumes/slot-volumes.ts';
import { takenName } from '#plan/moves/restore-request.ts';
import { commitWrite } from '#ops/store/audited-commit.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Changed, readValid, validated } from '#ops/store/change.ts';
import { idOf, parseWholeIds } from '#ops/store/kinds.ts';
import { readSnapshot, tableReader } from '#ops/store/snapshot.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import type { Rows } from '#ops/store/wait-rows.ts';
import type { Write } from '#store/commit.ts';
import { lostProgress, progressOfActivity } from '#ops/activities/follow.ts';
import { activityPrefixes } from '#ops/activities/list.ts';
import { moveActivity, moveName } from '#plan/activities/moves.ts';
import { recordsNamed } from '#plan/moves/named.ts';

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

/** The result of starting a move, which the controller then carries out. `id` is the name of its activity. */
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
  const { node_id: from, service, slot: slotText } = recordNamed(tables, input.name);
  const slot = { service, slot: Number(slotText) };
  // Slots that share a volume move together, as a group.
  const group = groupOfSlot(tables, slot, from);
  const [activeMove] = (group?.slots ?? []).flatMap((slot) => activeMoveOf(tables, slot) ?? []);
  if (activeMove?.to === to && activeMove.desired !== 'cancelled')
    return startedOf(activeMove, false, snapshot.revision);
  const refuse = (problem: string, next: string | Advice): never => {
    throw new PhotonError('unsupported', `can't move to ${to}: ${problem}`, { where: `volume ${input.name}`, next });
  };
  if (activeMove)
    refuse(
      `it is moving to ${activeMove.to}`,
      advise`Wait, or cancel that: ${commandFor('cancelActivity', { kind: 'move', name: input.name })}`,
    );
  if (!group || from === to) throw new PhotonError('invalid_argument', `${input.name} is on node ${to} already`);
  const planning = createContext(snapshot);
  const movesUnderWay = movesOf(tables).flatMap(({ record }) => (isBeforeSwitch(record) ? record : []));
  const request = { ...slot, from, to, slots: [...group.slots], volumes: [...group.volumes] };
  if (input.machineIsOff) {
    if (tables.liveness.has(from))
      refuse(`node ${from}, which has newer data, still reports`, 'Leave out --machine-is-off');
    const problem = whyNotReverted(planning, group, to, movesUnderWay);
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
  const targetProblem = targetCheck(planning, group, movesUnderWay)(to);
  if (targetProblem !== undefined) refuse(targetProblem, 'Fix that, or choose another node');
  const options = moveOptionsOf(input);
  return createMove(context, { ...request, trigger: 'operator', ...(options && { options }) });
}

/** A diverged or outdated copy. */
export interface MarkedCopyInput {
  name: string;
  node: string;
}

/**
 * Throws `unconfirmed` if a move would replace data on a live node. For a lost node, the user has already stated that
 * its machine is off. `older` describes the data that would take its place, and `instead` a way that replaces nothing.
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
  const copyAdvice = advise`give the service a new volume with its files: ${commandFor('copyVolume', { name, as: 'NAME', node: to })}`;
  if (!group || outdatedSuffix.test(name))
    throw refusal('newer data has taken its name', advise`Instead, ${copyAdvice}`);
  if (!tables.liveness.has(from))
    throw refusal(
      `node ${from}, which has the current copy, does not report`,
      advise`If its machine is off: ${revertCommand(slotName(slot), to)}`,
    );
  const movesUnderWay = movesOf(tables).flatMap(({ record }) => (isBeforeSwitch(record) ? record : []));
  const problem = whyNotReverted(createContext(snapshot), group, to, movesUnderWay);
  if (problem !== undefined) throw refusal(problem, advise`Fix that, or ${copyAdvice}`);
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

/**
 * Returns the slot that has left an outdated or diverged copy of a volume on a node, and the node with its current data
 * (`from`). Of several slots, prefers one that was on that node before. Throws `not_found`.
 */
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
  return { kind: 'move', id: moveName(move), changed, mod_revision: revision, move };
}

/** Returns the volume record for the name of a volume or slot. Throws if it matches slots that do not move together. */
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

/** Returns the rows of a wait for several moves, which are named `SERVICE/MOVE_ID`. */
export function moveRows(context: OpContext, moves: readonly string[], until: 'ended' | 'switched' = 'ended'): Rows {
  const watched = activityPrefixes(context, 'move');
  const readTables = tableReader(context.clusterId, watched);
  const rows = moves.map((name) => {
    const [service = '', id = ''] = parseWholeIds('move', name);
    const evaluate = (mirror: Mirror): Progress => {
      const tables = readTables(mirror);
      const move = tables.moves.get(keyOf(context.clusterId, 'move', service, id))?.record;
      if (!move) return lostProgress;

      const progress = progressOfActivity(moveActivity(tables, move));
      const hasSwitched = move.phase === 'starting' || move.phase === 'done';
      return until === 'switched' && hasSwitched ? { state: 'done', text: progress.text } : progress;
    };
    return { name: service, about: service, evaluate };
  });
  return { rows, watched };
}
