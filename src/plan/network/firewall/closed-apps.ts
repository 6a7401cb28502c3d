// Decides what the node's firewall closes while apps must get no calls (ADR 51). Pure.
// Guarantees: closing one instance takes no calls from another one.
import type { ClosedApps, FirewallRules } from '#plan/core/node/firewall-rules.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { isClosed } from '#plan/volumes/new-database.ts';
import { cgroupNameOf, tableOf } from './table-names.ts';

/** Returns the cgroup path of a container on the host network; undefined if it is unknown, or replicas share it. */
function exclusiveCgroupOf(
  snapshot: NodeSnapshot,
  { assignment: { run, service } }: LocalInstance,
): string | undefined {
  const { assignments, clusterId, nodeId, firewall } = snapshot;
  if (run?.network !== 'host' || !firewall?.cgroups?.known) return undefined;
  if (assignments.filter((assignment) => assignment.service === service).length > 1) return undefined;
  return firewall.cgroups.value.get(cgroupNameOf(tableOf(clusterId, nodeId), service))?.path;
}

/**
 * Returns the container addresses and cgroups at which the firewall must refuse connections; undefined if there are
 * none. An app gets no calls if it uses a new, unexpected database, and while it has yet to open its database.
 */
export function closedAppsOf(snapshot: NodeSnapshot, instances: readonly LocalInstance[]): ClosedApps | undefined {
  const closed = instances.filter(isClosed);
  const addresses = closed.flatMap(({ memory }) => memory.address ?? []).sort();
  const cgroups = closed.flatMap((app) => exclusiveCgroupOf(snapshot, app) ?? []).sort();
  return addresses.length + cgroups.length > 0 ? { addresses, cgroups } : undefined;
}

/** Checks whether an instance must get no calls, but the given firewall rules do not block it yet. */
export function lacksClosing(snapshot: NodeSnapshot, instance: LocalInstance, { closedApps }: FirewallRules): boolean {
  const { addresses = [], cgroups = [] } = closedAppsOf(snapshot, [instance]) ?? {};
  return (
    addresses.some((address) => !closedApps?.addresses.includes(address)) ||
    cgroups.some((path) => !closedApps?.cgroups.includes(path))
  );
}
