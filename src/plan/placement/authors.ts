// Decides whether a service can still run once it counts as a deployer's (ADR 24). Pure.
import type { Node, Service, Volume } from '#model/core/generated.ts';
import { authorRefusal, type PolicyRefusal } from '#plan/grants/node-policy.ts';
import { allows } from './constraints.ts';

/**
 * Returns why a service can't run on nodes whose policy refuses services that a deployer wrote: all its allowed nodes
 * refuse it, or a node with one of its `volumes` does. Undefined if there is no such conflict.
 */
export function findAuthorConflict(
  service: Service,
  nodes: readonly Node[],
  volumes: readonly Volume[],
): { problem: string; refusal: PolicyRefusal } | undefined {
  const allowed = nodes.filter((node) => allows(service.placement ?? {}, node));
  const refusing = allowed.filter((node) => authorRefusal(node, service));
  const withData = refusing.find(({ node_id: id }) => volumes.some((volume) => volume.node_id === id));
  const node = refusing.length === allowed.length ? refusing[0] : withData;
  const refusal = node && authorRefusal(node, service);
  if (!refusal) return undefined;

  const policy = `the policy of ${node.node_id} refuses ${refusal.value}, which is the default with Podman`;
  const cause = node === withData ? 'its data is there' : 'no other node takes it';
  return { problem: `${policy}, and ${cause}`, refusal };
}
