// Explains where the floating address is.
import type { Node } from '#model/core/generated.ts';
import { explain, explainReason } from '#model/explain/reasons.ts';
import { describeFloating, floatingProblemOf, floatingStateOf } from '#plan/ingress/floating-address.ts';
import { recordsOf, type Why } from './parts.ts';

/** Adds the holder to the answer, or the problem. For a `node`, also why it cannot take over. */
export function explainFloating(why: Why, node?: Node): void {
  const { liveness, meta } = why.tables;
  const nodes = recordsOf(why.tables.nodes);
  const state = floatingStateOf(meta?.record, nodes, liveness, why.snapshot.nowMs);
  if (!state) return;
  why.answer.actual.push(`the floating address ${describeFloating(state)}`);
  const problem = floatingProblemOf(state, nodes, liveness);
  if (problem) why.block('the cluster', explainReason(problem));
  if (!node?.floating || !liveness.has(node.node_id)) return;
  const { floating, node_id: id } = node;
  if (floating.state === 'outside')
    why.answer.actual.push('it has no interface in that subnet, and no floating.command');
  if (floating.state === 'waiting')
    why.block(`node ${id}`, explain('floating_waiting', { address: state.address, node: id }), {
      since: floating.since,
      about: { node: id },
    });
}
