// Changes the intent in the record of a node. Pure.
import { intentOf, nodeStateOf } from '#model/nodes/defaults.ts';
import type { Node } from '#model/core/generated.ts';

type Intent = NonNullable<Node['intent']>;

const draining = 'draining';

/**
 * Returns the node with this intent, and without a requested reboot. A change of intent drops the options of the
 * previous drain. A new drain also removes the old `draining` condition, so that only the controller's next report
 * counts.
 */
export function withIntent({ reboot: _cancelled, ...node }: Node, intent: Intent): Node {
  const { intent: _previous, leave_data: _leaves, move_options: _options, ...withoutIntent } = node;
  const conditions = node.conditions ?? [];
  const hasDrainCondition = conditions.some(({ type }) => type === draining);
  const next: Node = { ...withoutIntent, ...(intent !== 'active' && { intent }) };
  if (intent === draining) {
    if (intentOf(node) === draining) return node;
    const { conditions: _conditions, ...withoutConditions } = next;
    const otherConditions = conditions.filter(({ type }) => type !== draining);
    return otherConditions.length > 0 ? { ...withoutConditions, conditions: otherConditions } : withoutConditions;
  }
  // Without the controller's condition, an operator wrote `state: draining` by hand: resets it too.
  if (nodeStateOf(node) === draining && !hasDrainCondition) next.state = 'active';
  return intentOf(node) === intent && next.state === node.state ? node : next;
}
