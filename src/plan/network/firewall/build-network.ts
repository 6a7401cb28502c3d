// Finds the bridges on which a node builds images. They belong to no service, so their rules let them call none. Pure.
// Guarantees: the build of a clone gets no bridge without its rules, even if the firewall is off or has failed.
import type { Run } from '#model/core/generated.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import {
  type BuildsService,
  buildsService,
  cloneBuildsService,
  networkOf,
} from '#plan/network/addresses/service-addresses.ts';
import { isFilterPending, writtenRuleOf } from './updates.ts';

/** Returns the owner of the bridge for the script of `run.build`. The order of a clone's build has both fields. */
export function buildsServiceOf({ internal, isolated }: Run = {}): BuildsService {
  return internal && isolated ? cloneBuildsService : buildsService;
}

/**
 * Returns the name of a network for image builds once it exists and has its firewall rules, or why it can't be used.
 * Returns undefined until then, and if the node has no such builds.
 */
export function buildNetworkOf(
  snapshot: NodeSnapshot,
  service: BuildsService,
): { name: string } | { problem: string } | undefined {
  const key = `network/${service}`;
  // Without builds, or while an action on it runs, the network may be about to be removed.
  if (!snapshot.buildsServices?.includes(service) || snapshot.busy.has(key)) return undefined;

  const network = networkOf(snapshot, service);
  const failed = snapshot.waits.get(key);
  if (!network) return failed && { problem: failed.message };
  if (isFilterPending(snapshot, network)) return undefined;

  const isUnconfined = service === cloneBuildsService && !writtenRuleOf(snapshot, network.bridge)?.onlyWebAnd;
  if (isUnconfined) return { problem: "the build of a clone needs the node's firewall, which is off or has failed" };
  return { name: network.name };
}
