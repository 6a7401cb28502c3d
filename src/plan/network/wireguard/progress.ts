// Says how far a node is connected to the others by WireGuard. Pure.
// Guarantees: two nodes count as connected only if both agents are alive, and each reports a handshake with the other.
import { adviceFields, advise, commandFor, type WithActions } from '#model/core/advice.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { wireguardPort } from '#model/network/wireguard.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { areConnected, routingConditionsOf } from './obstacles.ts';

/** What is known about one node. */
export interface MeshProgress extends WithActions {
  state: 'waiting' | 'done' | 'failed';
  text: string;
  advice?: string;
}

/**
 * Returns how far the node `id` has come in joining the WireGuard mesh, as a state and a text for the operator. It is
 * `done` once it is connected to all other nodes and nothing blocks its containers. Only a conflict of address ranges
 * counts as `failed`; all else is `waiting`, as the operator may install a package or open a port meanwhile.
 */
export function meshProgressOf({ liveness, nodes, peers }: ClusterTables, id: string): MeshProgress {
  const node = nodes.get(id)?.record;
  if (!node) return { state: 'done', text: 'is deleted' };
  if (!liveness.has(id))
    return {
      state: 'waiting',
      text: 'not connected: its agent does not run',
      ...adviceFields(adviceOn('no_agent', { node: id })),
    };
  const { conditions = [], wireguard } = node;
  const failure = conditions.find(({ type }) => type === 'wireguard_failed');
  if (failure)
    return {
      state: 'waiting',
      text: `not connected: ${failure.message}`,
      ...adviceFields(adviceOn('wireguard_failed')),
    };
  if (!wireguard) return { state: 'waiting', text: 'waiting for its key' };
  if (![...peers.values()].some(({ record }) => record.name === id && record.public_key === wireguard.public_key))
    return { state: 'waiting', text: 'waiting for its address in the mesh' };

  const others = [...nodes.keys()].filter((other) => other !== id).sort();
  const isConnected = (other: string): boolean =>
    liveness.has(other) && areConnected(node, nodes.get(other)?.record ?? node);
  const connected = others.filter(isConnected);
  const missing = others.filter((other) => !isConnected(other));
  const connectedText = connected.length === 0 ? [] : [`connected to ${connected.join(', ')}`];
  if (missing.length > 0) {
    const text = [...connectedText, `not connected to ${missing.join(', ')}`].join('; ');
    // If the other node is down or has no key, its own progress shows the cause.
    const mayBePortBlocked = missing.some((other) => liveness.has(other) && nodes.get(other)?.record.wireguard);
    return {
      state: 'waiting',
      text,
      ...(mayBePortBlocked && { advice: `let the nodes reach each other at UDP port ${wireguardPort}` }),
    };
  }
  if (others.length === 0) return { state: 'done', text: 'has its key; there is no other node' };
  if (node.policy?.local_calls === false)
    return {
      state: 'done',
      text: `${connectedText.join()}; its containers are not routed, as it has policy.local_calls = false: calls by name pass the sidecars`,
    };
  const [obstacle] = routingConditionsOf(node);
  if (!obstacle) return { state: 'done', text: connectedText.join() };
  const state = obstacle.type === 'outside_range' || obstacle.type === 'range_in_use' ? 'failed' : 'waiting';
  return {
    state,
    text: `${connectedText.join()}, but ${obstacle.message}`,
    ...adviceFields(advise`see what to do: ${commandFor('explainSubject', { subject: `node/${id}` })}`),
  };
}
