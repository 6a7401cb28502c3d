// The suspension of a node that wrote too much: a condition in its record, which only an operator removes. Pure.
// Guarantees: the condition is written in one transaction with its audit record.
import type { Entry } from '#model/store/entry.ts';
import type { Condition, Node } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import type { SharePart } from './node-share.ts';

/** The type of the condition. */
export const suspended = 'suspended';

/** Returns the condition that suspends a node's writes to the store; undefined if it is not suspended. */
export function suspensionOf(node: Pick<Node, 'conditions'> | undefined): Condition | undefined {
  return node?.conditions?.find(({ type }) => type === suspended);
}

/** Records that a node has lost its permission to write. */
export function planSuspension({ key, modRevision, record }: Entry<Node>, part: SharePart, nowMs: number): ClusterAction {
  const condition = { type: suspended, ...explain(suspended, { part }), since: timestamp(nowMs) };
  const reason = 'it wrote more than its share of the store';
  return {
    kind: 'node_update',
    key,
    reason,
    writes: [{ key, record: { ...record, conditions: [condition, ...(record.conditions ?? []).slice(0, 63)] }, expect: modRevision }],
    guards: [],
    acts: [{ actor: 'controller', action: 'node_suspended', subject: `node/${record.node_id}`, result: 'done', reason }],
  };
}
