// Decides whether a node is drained. Pure.
// Guarantees: reports done only if a controller has reported the node empty and no instance record is left, draining
// and invalid ones included.
import { adviceFields } from '#model/core/advice.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { intentOf, nodeStateOf } from '#model/nodes/defaults.ts';
import { emptyText, whyStillOnNode, type LeftOver, leftOnNodes } from '#plan/placement/drain.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { hasEnded, movesOf, viewMove } from '#plan/volumes/move-record.ts';
import { copiedShare } from '#ops/moves/moves.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { count } from '#model/core/count.ts';

const shown = 3;

/**
 * Returns the state of a drain, with what is left on the node. `nodeKey`: the key of its record, which may be invalid.
 */
export function drainProgress(tables: ClusterTables, nodeId: string, nodeKey: string): Progress {
  const node = tables.nodes.get(nodeId)?.record;
  if (!node && tables.invalid.has(nodeKey))
    return { state: 'waiting', text: 'its record is invalid: fix it to continue' };
  if (!node) return { state: 'failed', text: 'its record was deleted' };
  const left = leftOnNodes(tables, new Set([nodeId])).get(nodeId) ?? [];
  if (intentOf(node) !== 'draining' && nodeStateOf(node) !== 'draining')
    return {
      state: 'failed',
      text: `the drain was cancelled: its intent is ${intentOf(node)}; ${leftText(tables, left)}`,
    };
  const condition = (node.conditions ?? []).find(({ type }) => type === 'draining');
  if (!condition) return { state: 'waiting', text: `waiting for a controller; ${leftText(tables, left)}` };
  // Without an agent, instances can't drain: the controller replaces them when the node counts as failed.
  const lost = (node.conditions ?? []).some(({ type }) => type === 'node_lost') ? '; the node is lost' : '';
  const moves = movesOf(tables).flatMap(({ record }) =>
    record.from === nodeId && !hasEnded(record) ? viewMove(tables, record) : [],
  );
  const share = moves.length > 0 && { share: copiedShare(moves) };
  if (left.length > 0) return { state: 'waiting', text: `${leftText(tables, left)}${lost}`, ...share };
  if (moves[0]) return { state: 'waiting', text: `no instance left; ${moves[0].message}`, ...share };
  if (condition.reason === 'floating_not_moved')
    return {
      state: 'waiting',
      text: `no instance left; ${condition.message}`,
      ...adviceFields(adviceOn(condition.reason)),
    };
  if (condition.reason !== 'done')
    return { state: 'waiting', text: 'no instance left; waiting for the controller to confirm' };
  return { state: 'done', text: `drained: ${emptyText(tables, nodeId)}` };
}

function leftText(tables: ClusterTables, left: readonly LeftOver[]): string {
  if (left.length === 0) return 'no instance left';
  const held = left.map((leftover) => ({
    name: `${leftover.service}/${leftover.instance}`,
    ...whyStillOnNode(tables, leftover),
  }));
  // Instances that end by themselves come last: the operator has nothing to do about them.
  held.sort((a, b) => Number(a.reason === 'ending') - Number(b.reason === 'ending'));
  const texts = held
    .slice(0, shown)
    .map(({ message, name, reason }) => (reason === 'moving' ? message : `${name}: ${message}`));
  const more = held.length > shown ? `; and ${held.length - shown} more` : '';
  return `${count(left.length, 'instance')} left: ${[...new Set(texts)].join('; ')}${more}`;
}
