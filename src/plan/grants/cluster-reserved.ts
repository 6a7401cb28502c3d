// Collects the volumes, namespaces and names that the grants of a cluster reserve.
import { sameJson } from '#model/core/json.ts';
import { type Reserved, reservedBy } from './reserved.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

const previous = new WeakMap<ClusterTables['grants'], Reserved>();

/**
 * Returns what the cluster's grants reserve: the same object as long as the result is the same, so that caches can
 * compare it.
 */
export function reservedIn({ grants }: ClusterTables): Reserved {
  const before = previous.get(grants);
  const reserved = reservedBy([...grants.values()].map(({ record }) => record));
  if (before && sameJson(before, reserved)) return before;
  previous.set(grants, reserved);
  return reserved;
}
