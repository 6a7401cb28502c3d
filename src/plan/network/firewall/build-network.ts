// Finds the bridge on which a node builds images. It belongs to no service, so its rules let it call none. Pure.
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { buildsService, networkOf } from '#plan/network/addresses/service-addresses.ts';
import { isFilterPending } from './updates.ts';

/**
 * Returns the name of the network for image builds once it exists and has its firewall rules, or why it could not be
 * created. Returns undefined until then, and if the node has no builds.
 */
export function buildNetworkOf(snapshot: NodeSnapshot): { name: string } | { problem: string } | undefined {
  const key = `network/${buildsService}`;
  const network = networkOf(snapshot, buildsService);
  // Without builds, or while an action on it runs, the network may be about to be removed.
  if (!snapshot.hasBuilds || snapshot.busy.has(key)) return undefined;
  if (network) return isFilterPending(snapshot, network) ? undefined : { name: network.name };
  const failed = snapshot.waits.get(key);
  return failed && { problem: failed.message };
}
