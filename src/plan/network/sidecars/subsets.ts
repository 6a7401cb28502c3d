// Finds the subsets and slots of a service that are in effect: instances may outlive those of its record. Pure.
import type { Service } from '#model/core/generated.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/**
 * Returns the service with the subsets (such as its primary) that are in effect. If its record has none, but an
 * assignment of an earlier revision still does, those count. Otherwise returns the same object.
 */
export function withRunningSubsets({ assignments }: ClusterTables, service: Service): Service {
  if (service.subsets) return service;
  for (const { record } of assignments.get(service.name)?.values() ?? [])
    if (record.subsets) return { ...service, subsets: record.subsets };
  return service;
}

/**
 * Returns the parts of a service that have a name of their own, such as `db.primary` and `db.0`: its subsets, the slot
 * numbers of its replicas, and those of all its assignments, which may still be stopping. The list may have duplicates,
 * and is empty for a service without subsets.
 */
export function partsOf({ assignments }: ClusterTables, { name, replicas = 1, subsets }: Service): string[] {
  if (!subsets) return [];
  const running = [...(assignments.get(name)?.values() ?? [])].flatMap(({ record }) => record.slot ?? []);
  return [...subsets.map((subset) => subset.name), ...[...Array(replicas).keys(), ...running].map(String)];
}
