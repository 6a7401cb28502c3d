// Finds in the reports of nodes why calls between their containers do not use WireGuard, although the cluster has a
// mesh. Pure.
import type { Condition, Node } from '#model/core/generated.ts';

/** One end of a call. */
export interface CallEnd {
  node: Node;
  service: string;
}

const obstacles = new Set([
  'wireguard_failed',
  'outside_range',
  'range_in_use',
  'local_calls_off',
  'remote_calls_off',
  'sidecar_unreachable',
]);

/** Returns the conditions of a node that keep some or all of its containers from those of other nodes. */
export function routingConditionsOf({ conditions = [] }: Node): Condition[] {
  return conditions.filter(({ reason }) => obstacles.has(reason));
}

/**
 * Returns, as a sentence, why a call between the containers of two nodes does not use WireGuard: the first setting or
 * condition that concerns it, of the caller's node, then of the callee's. Returns undefined if there is none.
 */
export function obstacleOnNodes(caller: CallEnd, callee: CallEnd): string | undefined {
  // A condition without a list of nodes or services applies to all.
  const appliesTo = (list: unknown, name: string): boolean => !Array.isArray(list) || list.includes(name);
  const obstacleOn = ({ node, service }: CallEnd, other: CallEnd): string | undefined => {
    const found = routingConditionsOf(node).find(
      ({ details = {} }) => appliesTo(details['nodes'], other.node.node_id) && appliesTo(details['services'], service),
    );
    const message = node.policy?.local_calls === false ? 'it has policy.local_calls = false' : found?.message;
    return message && `node ${node.node_id}: ${message}`;
  };
  return obstacleOn(caller, callee) ?? obstacleOn(callee, caller);
}

/** Checks whether each node reports a handshake with the other. */
export function areConnected(node: Node, other: Node): boolean {
  return !!node.wireguard?.connected.includes(other.node_id) && !!other.wireguard?.connected.includes(node.node_id);
}
