// Decides what the node's firewall closes while apps must get no calls (ADR 51). Pure.
// Guarantees: closing one instance takes no calls from another one.
import type { ClosedApps, FirewallRules } from '#plan/core/node/firewall-rules.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { isClosed } from '#plan/volumes/new-database.ts';
import { cgroupNameOf, tableOf } from './table-names.ts';

/** Returns the cgroup of a container on the host network, unless other replicas share it. */
function ownCgroupOf(snapshot: NodeSnapshot, { assignment: { run, service } }: LocalInstance): string | undefined {
  const { assignments, clusterId, nodeId, firewall } = snapshot;
  if (run?.network !== 'host' || !firewall?.cgroups?.known) return undefined;
  if (assignments.filter((assignment) => assignment.service === service).length > 1) return undefined;
  return firewall.cgroups.value.get(cgroupNameOf(tableOf(clusterId, nodeId), service))?.path;
}

/** Returns the rules that close those of these apps which must get no calls; undefined if there are none. */
export function closedAppsOf(snapshot: NodeSnapshot, work: readonly LocalInstance[]): ClosedApps | undefined {
  const closed = work.filter(isClosed);
  const addresses = closed.flatMap(({ memory }) => memory.address ?? []).sort();
  const cgroups = closed.flatMap((app) => ownCgroupOf(snapshot, app) ?? []).sort();
  return addresses.length + cgroups.length > 0 ? { addresses, cgroups } : undefined;
}

/** Checks whether these rules lack one that closes the app. */
export function lacksClosing(snapshot: NodeSnapshot, work: LocalInstance, { closedApps }: FirewallRules): boolean {
  const { addresses = [], cgroups = [] } = closedAppsOf(snapshot, [work]) ?? {};
  return (
    addresses.some((address) => !closedApps?.addresses.includes(address)) ||
    cgroups.some((path) => !closedApps?.cgroups.includes(path))
  );
}
