// Changes the intent in the record of a node. Pure.
import { intentOf, nodeStateOf } from '#model/nodes/defaults.ts';
import type { Node } from '#model/core/generated.ts';

type Intent = NonNullable<Node['intent']>;

const draining = 'draining';

/**
 * Sets the intent. A new drain removes the `draining` condition of a previous drain, so that only the controller's next
 * report counts.
 */
export function withIntent({ reboot: _cancelled, ...node }: Node, intent: Intent): Node {
  const { intent: _previous, leave_data: _leaves, move_options: _options, ...rest } = node;
  const conditions = node.conditions ?? [];
  const marked = conditions.some(({ type }) => type === draining);
  const next: Node = { ...rest, ...(intent !== 'active' && { intent }) };
  if (intent === draining) {
    if (intentOf(node) === draining) return node;
    const { conditions: _conditions, ...others } = next;
    const kept = conditions.filter(({ type }) => type !== draining);
    return kept.length > 0 ? { ...others, conditions: kept } : others;
  }
  // Without the controller's condition, an operator wrote `state: draining` by hand: resets it too.
  if (nodeStateOf(node) === draining && !marked) next.state = 'active';
  return intentOf(node) === intent && next.state === node.state ? node : next;
}
