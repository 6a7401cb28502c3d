// Finds the subsets and slots of a service that are in effect: instances may outlive those of its record. Pure.
import type { Service } from '#model/core/generated.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/** Returns the service with the subsets of a remaining instance, if its record has none; otherwise the same object. */
export function withRunningSubsets({ assignments }: ClusterTables, service: Service): Service {
  if (service.subsets) return service;
  for (const { record } of assignments.get(service.name)?.values() ?? [])
    if (record.subsets) return { ...service, subsets: record.subsets };
  return service;
}

/**
 * Returns the names of a service's subsets, and the numbers of its slots, also of those that still stop; none without
 * subsets.
 */
export function partsOf({ assignments }: ClusterTables, { name, replicas = 1, subsets }: Service): string[] {
  if (!subsets) return [];
  const running = [...(assignments.get(name)?.values() ?? [])].flatMap(({ record }) => record.slot ?? []);
  return [...subsets.map((subset) => subset.name), ...[...Array(replicas).keys(), ...running].map(String)];
}
