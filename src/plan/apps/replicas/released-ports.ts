// A service waits for a dependency, and its outdated instance publishes a port that the dependency now needs. Unless
// that instance stops, both wait for ever.
// Guarantees: an instance is named only if the dependency then fits on its node, and only one for each slot that waits.
import { dependenciesOf } from '#model/apps/defaults.ts';
import type { Assignment, Service } from '#model/core/generated.ts';
import { prefixOf } from '#model/core/keys.ts';
import type { ReasonCode } from '#model/explain/reasons.ts';
import { isSamePort, machinePortsOf } from '#model/network/publish.ts';
import type { Entry } from '#model/store/entry.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { withoutAssignments } from '#plan/placement/node-usage.ts';
import { type ManagedService, observeService } from './managed-service.ts';
import { nodesForSuccessor } from './start.ts';

/** The reasons of a slot that no node can take. */
const placementReasons: readonly string[] = ['bound_to_node', 'no_node', 'node_unfit'] satisfies ReasonCode[];

/** Returns the service that `managed` waits for, and that can start only after `instance` has stopped. */
export function starvedDependency(managed: ManagedService, instance: Assignment): string | undefined {
  const { backUp, context, service } = managed;
  const { tables } = context.snapshot;

  for (const entry of awaitedBy(tables, service)) {
    if (!hasReleasedPortOf(tables, instance, entry.record)) continue;
    const dependency = observeService(context, entry, backUp);
    if (unplacedSlots(dependency).some((slot) => nodeToFree(dependency, slot) === instance.node_id))
      return entry.record.name;
  }
  return undefined;
}

/** Returns the services that a service waits for, also through others. */
function awaitedBy({ services }: ClusterTables, service: Service): Entry<Service>[] {
  const names = new Set(dependenciesOf(service));
  for (const name of names) for (const next of dependenciesOf(services.get(name)?.record ?? {})) names.add(next);
  return [...names].flatMap((name) => services.get(name) ?? []);
}

/** Checks whether an instance publishes a port of the dependency, which its own service no longer requests. */
function hasReleasedPortOf({ services }: ClusterTables, instance: Assignment, dependency: Service): boolean {
  const requested = machinePortsOf(services.get(instance.service)?.record.run);
  const released = machinePortsOf(instance.run).filter((port) => !requested.some((other) => isSamePort(port, other)));
  return machinePortsOf(dependency.run).some((port) => released.some((other) => isSamePort(port, other)));
}

/** Returns the slots that no node could take, and that have not got an instance since the status was written. */
function unplacedSlots({ context, decision, entry, running, service }: ManagedService): number[] {
  const { clusterId, statuses } = context.snapshot.tables;
  const { blocked = [], observed_mod_revision: observed = 0 } = statuses.get(service.name)?.record ?? {};
  const instances = prefixOf(clusterId, 'instance', service.name);
  const isStarting = context.actions.some(({ key, kind }) => kind === 'instance_create' && key.startsWith(instances));
  if (observed < entry.modRevision || isStarting) return [];

  const placed = running.filter(({ record }) => record.revision === decision.target.revision);
  const slots = blocked.filter(({ reason }) => placementReasons.includes(reason)).map(({ slot = 0 }) => slot);
  return slots.filter((slot) => !placed.some(({ record }) => record.slot === slot));
}

/**
 * Returns the first node that takes a slot once the released ports are free, so each pass returns the same one.
 * Undefined if there is none, or if a node takes the slot already.
 */
function nodeToFree(dependency: ManagedService, slot: number): string | undefined {
  if (nodesForSuccessor(dependency, slot).length > 0) return undefined;

  const { context, service } = dependency;
  const { tables } = context.snapshot;
  const assignments = [...tables.assignments.values()].flatMap((ofService) => [...ofService.values()]);
  const inTheWay = assignments.map(({ record }) => record).filter((other) => hasReleasedPortOf(tables, other, service));
  return withoutAssignments(context.fleet(), inTheWay, () => nodesForSuccessor(dependency, slot)).sort()[0];
}
