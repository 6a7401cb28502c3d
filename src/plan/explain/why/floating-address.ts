// Explains where the floating address is.
import type { Node } from '#model/core/generated.ts';
import type { ReasonCode } from '#model/explain/reasons.ts';
import { describeFloating, floatingStateOf } from '#plan/ingress/floating-address.ts';
import { recordsOf } from '#plan/explain/findings/facts.ts';
import { type Why } from './parts.ts';

const addressFaults: ReadonlySet<string> = new Set<ReasonCode>([
  'floating_of_node',
  'floating_outside',
  'floating_split',
  'floating_unheld',
]);

/**
 * Adds to an explanation which node holds the floating address, and its faults as obstacles. For a `node`, it also says
 * if that is outside the address's subnet.
 */
export function explainFloating(why: Why, node?: Node): void {
  const { liveness, meta } = why.tables;
  const nodes = recordsOf(why.tables.nodes);
  const state = floatingStateOf(meta?.record, nodes, liveness, why.snapshot.nowMs);
  if (!state) return;
  why.answer.actual.push(`the floating address ${describeFloating(state)}`);
  for (const finding of why.findings) if (addressFaults.has(finding.reason)) why.block(finding);
  if (node?.floating?.state === 'outside' && liveness.has(node.node_id))
    why.answer.actual.push('it has no interface in that subnet, and no floating.command');
}
