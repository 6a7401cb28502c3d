// Decides which services of a stack `stack start` and `stack restart` affect. Pure.
import { dependenciesOf } from '#model/apps/defaults.ts';
import type { Service } from '#model/core/generated.ts';

/** Returns the named services, and the stopped ones for which they wait, also through other stopped ones. */
export function withStoppedDependencies(named: readonly Service[], all: readonly Service[]): Service[] {
  const found = new Map(named.map((service) => [service.name, service]));
  for (const service of found.values())
    for (const other of all)
      if (other.stopped && dependenciesOf(service).includes(other.name)) found.set(other.name, other);
  return [...found.values()];
}
