// Starts the moves of a draining node. Pure.
// Guarantees: a drain never repeats a move that an operator has cancelled, and stops a service at most three times
// without success.
import { commandLine } from '#model/core/advice.ts';
import type { Move } from '#model/core/generated.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { pastMs } from '#model/core/time.ts';
import { planAction } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { type BackoffRule, pauseMs } from '#plan/core/backoff.ts';
import { type Group, groupsOn, obstacleOf } from './group.ts';
import { concerns, explainMove, hasEnded, movesOf, newMove, slotName } from '#plan/volumes/move-record.ts';
import { bestTarget, reserve, targetCheck } from './target.ts';
import { isReplicated } from '#plan/volumes/replicated.ts';

/** More would only share the same disk and link, and leave more to do again after a fault. */
const maxAtOnce = 2;
const maxFailures = 3;
const retryBackoff: BackoffRule = { firstMs: 60_000, capMs: 6 * 3_600_000, factor: 2, forgetAfterMs: Infinity };
const maxNamed = 5;

/**
 * Starts a move for each group of slots with data on a draining node, and adds it to `underWay`. If none can start, it
 * notes the reason for each slot. It skips data that is already moving, and replicated data.
 */
export function drainData(context: PlanContext, node: NodeView, underWay: Move[]): void {
  const { tables } = context.snapshot;
  const moves = movesOf(tables).flatMap(({ record }) =>
    (record.from === node.id && !record.restore) || !hasEnded(record) ? record : [],
  );
  for (const group of groupsOn(tables, node.id)) {
    if (group.slots.some(({ service }) => isReplicated(tables, service))) continue;
    const groupMoves = moves.filter((move) => group.slots.some((slot) => concerns(move, slot)));
    if (groupMoves.some((move) => !hasEnded(move))) continue;
    const reason = startMove(context, group, groupMoves, underWay);
    if (reason) for (const slot of group.slots) context.moves.waits.set(slotName(slot), reason);
  }
}

/**
 * Starts the move of a group's data off its draining node, and returns undefined; or returns why none starts. `ended`:
 * the previous moves of the group from this node, oldest first.
 *
 * It does not retry after an operator has cancelled a move, or after three failures that have stopped the apps. It
 * prefers a target that has not failed yet. Without such a target, or after three failures, it first waits for a
 * backoff.
 */
function startMove(
  context: PlanContext,
  group: Group,
  ended: readonly Move[],
  underWay: Move[],
): Explained | undefined {
  const { nonce, nowMs, tables } = context.snapshot;
  const {
    node,
    slots: [slot = { service: '', slot: 0 }],
  } = group;
  const volume = slotName(slot);
  const options = tables.nodes.get(node)?.record.move_options;
  const obstacle = obstacleOf(tables, group, options?.with_paths);
  // Commands without that option drain too, such as `node leave`.
  const drainWithPaths = `to move it too: ${commandLine('drainNode', { node, withPaths: true })}`;
  if (obstacle)
    return explain('move_refused', {
      volume,
      problem: obstacle.problem,
      advice: obstacle.needsWithPaths ? drainWithPaths : obstacle.advice,
    });

  const cancelled = ended.find(({ desired, phase }) => desired === 'cancelled' && phase !== 'done');
  if (cancelled) return explainMove(tables, cancelled);
  const failed = ended.filter(({ phase }) => phase === 'failed');
  const last = failed.at(-1);
  const failuresWithDowntime = failed.filter(({ stopped_at: at }) => at !== undefined).length;
  if (last && failuresWithDowntime >= maxFailures) return explainMove(tables, last);
  if (underWay.filter(({ from }) => from === node).length >= maxAtOnce) return explain('move_queued', { volume });

  const whyUnsuitable = targetCheck(context, group, underWay);
  const problemByNode = new Map(
    context.nodes.known.flatMap(({ id }) => (id === node ? [] : [[id, whyUnsuitable(id)]])),
  );
  const fitting = [...problemByNode].flatMap(([id, problem]) => (problem === undefined ? id : []));
  const untried = fitting.filter((id) => !failed.some(({ to }) => to === id));
  const retryAt = pastMs(last?.ended_at, nowMs) + pauseMs(retryBackoff, failed.length, 1);
  if (last && nowMs < retryAt && (untried.length === 0 || failed.length >= maxFailures)) {
    context.blocked.push({
      key: context.key('move', last.service, last.move_id),
      ...explainMove(tables, last),
      retryAt,
    });
    return explainMove(tables, last);
  }

  const to = bestTarget(context, group, untried.length > 0 ? untried : fitting);
  if (to === undefined) {
    const problem = `no node can take it: ${[...problemByNode.values()].slice(0, maxNamed).join('; ') || 'the cluster has no other'}`;
    return explain('move_refused', { volume, problem, advice: 'make room on a node, or add one' });
  }

  const request = { ...slot, from: node, to, trigger: 'drain', ...(options && { options }) } as const;
  const move = newMove({ ...request, slots: [...group.slots], volumes: [...group.volumes] }, nonce, nowMs);
  const key = context.key('move', move.service, move.move_id);
  planAction(context, 'move_start', key, `node ${node} is draining; the data of ${volume} moves to ${to}`, [
    { key, record: move, expect: 0 },
  ]);
  reserve(context, group, to);
  underWay.push(move);
  return undefined;
}
