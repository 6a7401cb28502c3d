// Shows the drain of a node as an activity. Pure.
// Guarantees: reports success only if a controller has reported the node empty and no instance record is left, draining
// and invalid ones included.
import { adviceFields } from '#model/core/advice.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { intentOf, nodeStateOf } from '#model/nodes/defaults.ts';
import { emptyText, whyStillOnNode, type LeftOver, leftOnNodes } from '#plan/placement/drain.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { hasEnded, movesOf, viewMove } from '#plan/volumes/move-record.ts';
import { copiedShare } from './moves.ts';
import { count } from '#model/core/count.ts';
import { type Activity, type ActivityStatus, waitingForController } from '#model/activities/activity.ts';
import type { Node } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';

const maxInstancesShown = 3;

export function drainActivity(tables: ClusterTables, nodeId: string): Activity {
  const since = drainConditionOf(tables.nodes.get(nodeId)?.record)?.since;
  return {
    kind: 'drain',
    name: nodeId,
    description: `drain of ${nodeId}`,
    node: nodeId,
    ...(since !== undefined && { since }),
    is_cancellable: false,
    ...drainStatus(tables, nodeId),
  };
}

function drainConditionOf(node: Node | undefined) {
  return node?.conditions?.find(({ type }) => type === 'draining');
}

/** Returns the status of a drain, with what is left on the node. */
function drainStatus(tables: ClusterTables, nodeId: string): ActivityStatus {
  const node = tables.nodes.get(nodeId)?.record;
  if (!node && tables.invalid.has(keyOf(tables.clusterId, 'node', nodeId)))
    return { state: 'running', message: 'its record is invalid: fix it to continue' };
  if (!node) return { state: 'failed', message: 'its record was deleted' };

  const remaining = leftOnNodes(tables, new Set([nodeId])).get(nodeId) ?? [];
  const leftMessage = describeRemaining(tables, remaining);
  if (intentOf(node) !== 'draining' && nodeStateOf(node) !== 'draining')
    return { state: 'cancelled', message: `the drain was cancelled: its intent is ${intentOf(node)}; ${leftMessage}` };
  const condition = drainConditionOf(node);
  if (!condition) return { state: 'queued', message: `${waitingForController}; ${leftMessage}` };

  // Without an agent, instances can't drain: the controller replaces them when the node counts as failed.
  const lostNote = node.conditions?.some(({ type }) => type === 'node_lost') ? '; the node is lost' : '';
  const moves = movesOf(tables).flatMap(({ record }) =>
    record.from === nodeId && !hasEnded(record) ? viewMove(tables, record) : [],
  );
  const progress = moves.length > 0 && { share: copiedShare(moves) };
  if (remaining.length > 0) return { state: 'running', message: `${leftMessage}${lostNote}`, ...progress };
  if (moves[0]) return { state: 'running', message: `no instance left; ${moves[0].message}`, ...progress };
  if (condition.reason === 'floating_not_moved')
    return {
      state: 'running',
      message: `no instance left; ${condition.message}`,
      ...adviceFields(adviceOn(condition.reason)),
    };
  if (condition.reason !== 'done')
    return { state: 'running', message: 'no instance left; waiting for the controller to confirm' };
  return { state: 'succeeded', message: `drained: ${emptyText(tables, nodeId)}` };
}

/** Describes the instances that are still on a draining node, and why. */
function describeRemaining(tables: ClusterTables, remaining: readonly LeftOver[]): string {
  if (remaining.length === 0) return 'no instance left';
  const held = remaining.map((leftover) => ({
    name: `${leftover.service}/${leftover.instance}`,
    ...whyStillOnNode(tables, leftover),
  }));
  // Instances that end by themselves come last: the operator has nothing to do about them.
  held.sort((a, b) => Number(a.reason === 'ending') - Number(b.reason === 'ending'));
  const texts = held
    .slice(0, maxInstancesShown)
    .map(({ message, name, reason }) => (reason === 'moving' ? message : `${name}: ${message}`));
  const more = held.length > maxInstancesShown ? `; and ${held.length - maxInstancesShown} more` : '';
  return `${count(remaining.length, 'instance')} left: ${[...new Set(texts)].join('; ')}${more}`;
}
