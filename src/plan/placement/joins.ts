// `run.join`: a service runs on the node of the first instance of its target, and that instance runs where their data
// is.
// Guarantees: the data of a slot has precedence, so no instance starts without its data in order to join another.
import { desiredOf, replicasOf } from '#model/apps/defaults.ts';
import type { Run, ServiceInstance } from '#model/core/generated.ts';
import type { PlanContext } from './context.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';
import { dataHomeOf } from '#plan/volumes/placement.ts';
import type { SharedHome, Subject } from '#plan/volumes/shared.ts';

/** `joins`: the service whose instance on that node it joins. */
export type Home = SharedHome | { node: string; joins: string; isOptional?: true };

type Joiner = Subject & { run: Run | undefined };

/** Returns the instances of a service that stay, the lowest slot first; in a slot, the successor first. */
function stayingInstancesOf(context: PlanContext, service: string): ServiceInstance[] {
  return [...(context.snapshot.tables.instances.get(service)?.values() ?? [])]
    .filter(
      ({ record }) =>
        desiredOf(record) === 'running' && record.state !== 'gone' && !isAbsent(context.nodes.get(record.node_id)),
    )
    .sort(
      (a, b) =>
        (a.record.slot ?? 0) - (b.record.slot ?? 0) || b.createRevision - a.createRevision || (a.key < b.key ? -1 : 1),
    )
    .map(({ record }) => record);
}

/**
 * Checks whether other services join the instance of this slot: its service is in a join group, and no lower slot runs.
 */
function isJoined(context: PlanContext, { service, slot }: Subject): boolean {
  return (
    context.joinedWith(service).length > 0 &&
    stayingInstancesOf(context, service).every((instance) => (instance.slot ?? 0) >= slot)
  );
}

/** Returns the volume and node that bind another service of the group, if any. */
function dataOfGroup(context: PlanContext, service: string): { node: string; volume: string } | undefined {
  for (const { name, run } of context.joinedWith(service).filter((service) => replicasOf(service) > 0)) {
    const home = dataHomeOf(context, { service: name, slot: stayingInstancesOf(context, name)[0]?.slot ?? 0, run });
    if (home && 'node' in home && !home.isOptional) return home;
  }
  return undefined;
}

/**
 * Returns where the next instance of a slot runs. `volumeHome`, which its own volumes give, wins unless it is only a
 * preference. Otherwise a joiner follows its target; a target goes to the data of its group, or else prefers the node
 * of another member.
 */
export function joinedHomeOf(
  context: PlanContext,
  subject: Joiner,
  volumeHome: SharedHome | undefined,
): Home | undefined {
  if (volumeHome && !('isOptional' in volumeHome)) return volumeHome;
  const joins = subject.run?.join?.service;
  if (joins !== undefined) {
    const [target] = stayingInstancesOf(context, joins);
    return target ? { node: target.node_id, joins } : volumeHome;
  }
  if (!isJoined(context, subject)) return volumeHome;
  const [groupInstance] = context.joinedWith(subject.service).flatMap(({ name }) => stayingInstancesOf(context, name));
  return (
    dataOfGroup(context, subject.service) ??
    (groupInstance ? { node: groupInstance.node_id, joins: groupInstance.service, isOptional: true } : volumeHome)
  );
}

/** Returns why an instance must leave its node to be with the others of its group; undefined if it need not. */
export function whyApart(context: PlanContext, subject: Joiner, node: string): string | undefined {
  const joins = subject.run?.join?.service;
  if (joins !== undefined) {
    const nodes = stayingInstancesOf(context, joins).map((instance) => instance.node_id);
    return nodes.length === 0 || nodes.includes(node) ? undefined : `it joins ${joins}, which runs on node ${nodes[0]}`;
  }
  const data = isJoined(context, subject) ? dataOfGroup(context, subject.service) : undefined;
  return data && data.node !== node
    ? `a service that joins it needs the data of ${data.volume} on node ${data.node}`
    : undefined;
}
