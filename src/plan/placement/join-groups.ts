// The services that `run.join` connects, directly or through others.
import type { Service } from '#model/core/generated.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';

/**
 * Returns for each service the others of its group, sorted by name. A job belongs to no group: no service follows it.
 */
export function joinGroupsOf({ services }: ClusterTables): Map<string, Service[]> {
  const groups = new Map<string, Set<Service>>();
  for (const { record } of services.values()) {
    const target = record.run?.join && services.get(record.run.join.service)?.record;
    if (!target || target.stack !== record.stack || record.kind === 'job' || target.kind === 'job') continue;
    const group = new Set([record, target].flatMap((service) => [...(groups.get(service.name) ?? [service])]));
    for (const { name } of group) groups.set(name, group);
  }
  const others = (name: string, group: Set<Service>): Service[] =>
    [...group].filter((service) => service.name !== name).sort((a, b) => (a.name < b.name ? -1 : 1));
  return new Map([...groups].map(([name, group]) => [name, others(name, group)]));
}
