// Finds in the reports of nodes why calls between their containers do not use WireGuard, although the cluster has a mesh. Pure.
import type { Node } from '#model/core/generated.ts';

type Condition = NonNullable<Node['conditions']>[number];

const obstacles = new Set(['wireguard_failed', 'outside_range', 'range_in_use', 'local_calls_off', 'remote_calls_off']);

/** Returns the first condition of a node that keeps some or all of its containers from those of other nodes. */
export function routingConditionOf(node: Node | undefined): Condition | undefined {
  return node?.conditions?.find(({ reason = '' }) => obstacles.has(reason));
}

/** Returns, as a sentence, the first obstacle between two nodes; undefined if they report none. */
export function obstacleBetween(one: Node, other: Node): string | undefined {
  for (const node of [one, other]) {
    const message = node.policy?.local_calls === false ? 'it has policy.local_calls = false' : routingConditionOf(node)?.message;
    if (message !== undefined) return `node ${node.node_id}: ${message}`;
  }
  return areConnected(one, other) ? undefined : `WireGuard has no direct path between ${one.node_id} and ${other.node_id}`;
}

/** Checks whether each node reports a handshake with the other. */
export function areConnected(one: Node, other: Node): boolean {
  return !!one.wireguard?.connected.includes(other.node_id) && !!other.wireguard?.connected.includes(one.node_id);
}
