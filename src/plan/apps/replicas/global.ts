// `mode: global`: gives a slot to each node that runs an instance of the service.
// Guarantees: a node keeps its slot while it has an instance or data of the service, and no other node gets that slot.
// A cordon changes nothing. A draining node keeps its slot until only instances of global services are left there.
import { driverOfRun } from '#model/core/drivers.ts';
import type { Service, ServiceRevision } from '#model/core/generated.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { leftOnNodes } from '#plan/placement/drain.ts';
import { lacksDriver } from '#plan/placement/filters.ts';
import { lacksArchitecture } from '#model/nodes/architecture.ts';
import { allows, excludes } from '#plan/placement/constraints.ts';
import type { InstanceView, ServiceParts } from '#plan/apps/instances/instance-views.ts';

/** What ties a slot to a node. */
interface Claim {
  slot: number;
  node: string;
}

/** Returns the node of each slot of a global service. */
export function globalSlots(
  context: PlanContext,
  service: Service,
  parts: ServiceParts,
  requested: Pick<ServiceRevision, 'image_architectures' | 'revision'>,
): Map<number, string> {
  const { ended, failed, living } = claimsOf(context, parts);
  const volumes = [...(context.snapshot.tables.volumes.get(service.name)?.values() ?? [])];
  const withData = volumes.map(({ record }) => ({ slot: Number(record.slot), node: record.node_id })).sort(bySlot);
  const nodesWithoutSlot = eligibleNodesOf(context, service, new Set(living.map(({ node }) => node)));
  // An instance that works, or that has another image, keeps its node.
  const working = new Set(
    parts.instances.flatMap(({ node, ready, record }) =>
      ready || record.revision !== requested.revision ? node.id : [],
    ),
  );
  for (const id of nodesWithoutSlot.difference(working))
    if (lacksArchitecture(context.nodes.get(id).entry?.record ?? {}, requested.image_architectures))
      nodesWithoutSlot.delete(id);

  // Existing claims come first, in this order of precedence. `delete` is true if the node still lacks a slot.
  const slots = new Map<number, string>();
  const claimedSlots = new Set<number>();
  for (const claims of [living, failed, withData, ended]) {
    for (const { node, slot } of claims)
      if (!claimedSlots.has(slot) && !slots.has(slot) && nodesWithoutSlot.delete(node)) slots.set(slot, node);
    for (const { slot } of claims) claimedSlots.add(slot);
  }

  // The remaining nodes get the lowest slots that nothing claims.
  const { invalid } = context.snapshot.tables;
  let slot = 0;
  for (const node of nodesWithoutSlot) {
    while (claimedSlots.has(slot) || invalid.has(context.key('volume', service.name, String(slot)))) slot++;
    slots.set(slot++, node);
  }
  return slots;
}

const bySlot = (a: Claim, b: Claim): number => a.slot - b.slot || (a.node < b.node ? -1 : 1);

/**
 * Lists the slots that instances claim on nodes, by their state. Of several slots on a node, one with a ready instance
 * comes first.
 */
function claimsOf(
  { snapshot }: PlanContext,
  { instances, name }: ServiceParts,
): Record<'ended' | 'failed' | 'living', Claim[]> {
  const claimsWhere = (test: (view: InstanceView) => boolean): Claim[] =>
    instances
      .flatMap((view) =>
        view.record.slot !== undefined && test(view) ? { slot: view.record.slot, node: view.node.id } : [],
      )
      .sort(bySlot);
  const lives = (view: InstanceView): boolean =>
    !view.gone && !view.failedWithNode && (!view.isEnding || view.staysAsIs);
  // The record of their instance is broken, or was deleted by hand.
  const known = new Set(instances.map(({ id }) => id));
  const withoutInstanceRecord = [...(snapshot.tables.assignments.get(name)?.values() ?? [])].flatMap(
    ({ record: { desired, instance_id: id, node_id: node, slot } }) =>
      slot !== undefined && desired === 'running' && !known.has(id) ? { slot, node } : [],
  );
  return {
    living: [
      ...claimsWhere((view) => lives(view) && view.ready),
      ...withoutInstanceRecord.sort(bySlot),
      ...claimsWhere(lives),
    ],
    failed: claimsWhere(({ failedWithNode }) => failedWithNode),
    ended: claimsWhere(() => true),
  };
}

/**
 * Returns the nodes that a global service runs on. `occupied`: nodes with an instance, which stays while their state is
 * in doubt.
 */
function eligibleNodesOf(context: PlanContext, service: Service, occupied: ReadonlySet<string>): Set<string> {
  const { nodes, snapshot } = context;
  const draining = new Set(nodes.known.flatMap(({ id, intent }) => (intent === 'draining' ? id : [])));
  const remainingByNode = draining.size > 0 ? leftOnNodes(snapshot.tables, draining) : undefined;
  const isDrained = (id: string): boolean =>
    remainingByNode
      ?.get(id)
      ?.every((leftover) => snapshot.tables.services.get(leftover.service)?.record.mode === 'global') ?? false;
  const ids = [...new Set([...nodes.known.map(({ id }) => id), ...occupied])].sort();
  return new Set(
    ids.filter((id) => {
      const { entry, health } = nodes.get(id);
      if (health !== 'alive' && !occupied.has(id)) return false;
      if (!entry) return true;
      const { placement = {} } = service;
      const isAllowed = occupied.has(id) ? !excludes(placement, entry.record) : allows(placement, entry.record);
      return isAllowed && !lacksDriver(entry.record, driverOfRun(service.run ?? {})) && !isDrained(id);
    }),
  );
}
