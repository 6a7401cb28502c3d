// Cancels an activity. Only marks its record: the controller then ends it, and undoes what its kind undoes.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { type ActivityId, type ActivityKind, activityIdText } from '#model/activities/activity.ts';
import { PhotonError } from '#model/core/errors.ts';
import type { Move } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { isUnderWay, returning } from '#model/stacks/takeover.ts';
import type { OpContext } from '#ops/core/context.ts';
import { changeRecord, readValid } from '#ops/store/change.ts';
import { readOne } from '#ops/store/read.ts';
import { completeName } from '#ops/store/short-names.ts';
import { readSnapshot } from '#ops/store/snapshot.ts';
import { rebootId } from '#plan/activities/reboot.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { movesNamed } from '#plan/moves/named.ts';
import { isPastReturn } from '#plan/moves/together.ts';
import { hasMixedData } from '#plan/volumes/mixed-data.ts';
import { hasEnded, holdsMixedData, isBeforeSwitch, movesOf, slotName, withoutHold } from '#plan/volumes/move-record.ts';
import { isOpen } from '#plan/volumes/rebalance-step.ts';
import { whyNotCancelled } from './access.ts';

/** The result of `cancelActivity`. */
export interface Cancellation {
  /** False if there was nothing to cancel. */
  changed: boolean;
}

/**
 * Cancels an activity, or acknowledges its failure, so that it is no longer a problem. `name`: as for
 * `listActivities`, but a stack selects none of its services. A deployer of its stack may cancel a database change; each
 * other kind needs the role `operator` for the cluster. Throws `api_denied`, `not_found`, and `unsupported` if it can't
 * be cancelled.
 * @role deployer for stacks, changes
 */
export async function cancelActivity(context: OpContext, id: ActivityId): Promise<Cancellation> {
  const refusal = whyNotCancelled(context, id.kind);
  if (refusal !== undefined) throw new PhotonError('api_denied', refusal);

  const { changed } = await cancellers[id.kind](context, id);
  return { changed };
}

const cancellers: Record<ActivityKind, (context: OpContext, id: ActivityId) => Promise<Cancellation>> = {
  move: cancelMove,
  rebalance: cancelRebalance,
  drain: (_context, id) => refuse(id, advise`To end it: ${commandFor('uncordonNode', { node: id.name ?? 'NODE' })}`),
  reboot: cancelReboot,
  'os-update': cancelReboot,
  'database-change': cancelDatabaseChange,
  takeover: cancelTakeover,
  'hand-back': (_context, id) => refuse(id, 'Wait for its end'),
  'backup-request': (_context, id) => refuse(id, 'Wait for its end'),
  'stack-backup': (_context, id) => refuse(id, 'Wait for its end'),
  'backup-deletion': (_context, id) => refuse(id, 'Wait for its end'),
};

const unchanged: Cancellation = { changed: false };

function refuse(id: ActivityId, next: string | Advice): never {
  throw new PhotonError('unsupported', `a ${id.kind} can't be cancelled`, { where: activityIdText(id), next });
}

function requiredName({ kind, name }: ActivityId): string {
  if (name !== undefined) return name;
  throw new PhotonError('invalid_argument', `the name of the ${kind} is missing`, {
    next: advise`To list them: ${commandFor('listActivities', { kind })}`,
  });
}

/**
 * Cancels the move that has not yet switched the app to the new node, or else the last move, so that a drain does not
 * repeat it. Throws `unsupported` after the switch.
 */
async function cancelMove(context: OpContext, id: ActivityId): Promise<Cancellation> {
  const name = requiredName(id);
  const { tables } = (await readSnapshot(context)).snapshot;
  const moves = movesNamed(tables, name);
  if (moves.filter(isBeforeSwitch).length > 1)
    throw new PhotonError('invalid_argument', `several moves of ${name} are under way`, { expected: 'SERVICE/SLOT' });
  // The later restore of a single path must not hide a failure that is to be dismissed.
  const move = moves.find(isBeforeSwitch) ?? moves.findLast(({ restore }) => !restore?.path) ?? moves.at(-1);
  if (!move) throw new PhotonError('not_found', `there is no move of ${name}`);
  if (isBeforeSwitch(move) && isPastReturn(tables, move))
    throw new PhotonError('unsupported', "can't cancel the restore: it has begun to replace the data of its stack", {
      next: 'Wait for its end. The previous data is kept',
    });

  // The name of a slot means its last move, which may be a retry of the one that holds the stack.
  const isFailedRetry = move.restore?.retry !== undefined && hasEnded(move) && move.phase !== 'done';
  if (holdsMixedData(tables, move) || (isFailedRetry && hasMixedData(tables, move.restore?.stack)))
    return acceptMixedData(context, tables, move);

  return changeRecord(context, 'move', [move.service, move.move_id], (record) => {
    // A move that only copies a volume ends without a switch, and is then left unchanged.
    if (record.switched_at === undefined) return record.phase === 'done' ? record : { ...record, desired: 'cancelled' };
    throw new PhotonError('unsupported', `can't cancel its move: the data is on node ${record.to} already`, {
      where: `volume ${name}`,
      next: advise`To move it back: ${commandFor('moveVolume', { name: slotName(record), to: record.from ?? 'NODE' })}`,
    });
  });
}

/** Lets a stack start although its restore has replaced only a part of its data. Each failed attempt holds it. */
async function acceptMixedData(context: OpContext, tables: ClusterTables, move: Move): Promise<Cancellation> {
  const holding = movesOf(tables)
    .map(({ record }) => record)
    .filter((other) => other.restore?.stack === move.restore?.stack && holdsMixedData(tables, other));
  for (const { move_id: id, service } of holding)
    await changeRecord(context, 'move', [service, id], (record) => ({ ...withoutHold(record), desired: 'cancelled' }));
  return { changed: true };
}

async function cancelRebalance(context: OpContext, { name }: ActivityId): Promise<Cancellation> {
  if (name !== undefined)
    throw new PhotonError('invalid_argument', 'only the whole rebalance can be cancelled', { expected: 'no name' });
  if (!(await readOne(context, 'rebalance', []))) return unchanged;

  return changeRecord(context, 'rebalance', [], (rebalance) =>
    rebalance.steps.some(isOpen) ? { ...rebalance, cancelled: true } : rebalance,
  );
}

/** Cancels a rolling reboot. Without a name, it cancels the last run, whether that reboots or updates. */
async function cancelReboot(context: OpContext, id: ActivityId): Promise<Cancellation> {
  if (!(await readOne(context, 'reboot', []))) return unchanged;

  return changeRecord(context, 'reboot', [], (run) => {
    if (id.name !== undefined && id.name !== rebootId(run).name) throw notTheLast(id);
    return run.outcome === 'done' ? run : { ...run, cancelled: true };
  });
}

/**
 * Marks the upgrade, rotation or restore of a database server as cancelled, unless it is done. The name is
 * `SERVER[/REQUEST_ID]`.
 */
async function cancelDatabaseChange(context: OpContext, id: ActivityId): Promise<Cancellation> {
  const [name = '', requestId] = requiredName(id).split('/');
  const server = await completeName(context, { name });
  await readValid(context, 'service', [server]);
  if (!(await readOne(context, 'database-change', [server]))) return unchanged;

  return changeRecord(context, 'database-change', [server], (change) => {
    if (requestId !== undefined && requestId !== change.request_id) throw notTheLast(id);
    return change.outcome === 'done' ? change : { ...change, cancelled: true };
  });
}

function notTheLast(id: ActivityId): PhotonError {
  return new PhotonError('not_found', `there is no ${activityIdText(id)}; nothing was cancelled`, {
    next: advise`To see the last one: ${commandFor('listActivities', { kind: id.kind })}`,
  });
}

/** Cancels a takeover that is under way, so that the old containers start again. Throws if it has succeeded. */
function cancelTakeover(context: OpContext, id: ActivityId): Promise<Cancellation> {
  const stack = requiredName(id);
  return changeRecord(context, 'takeover', [stack], (takeover) => {
    if (takeover.phase === 'running')
      throw new PhotonError('unsupported', "can't cancel the takeover: it has succeeded", {
        where: activityIdText(id),
        next: advise`To undo it: ${commandFor('handBackStack', { stack })}`,
      });
    return isUnderWay(takeover) ? returning(takeover, timestamp(context.clock.now())) : takeover;
  });
}
