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
function stayingOf(context: PlanContext, service: string): ServiceInstance[] {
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

/** Checks whether other services join the instance of this slot. */
function isJoined(context: PlanContext, { service, slot }: Subject): boolean {
  return (
    context.joinedWith(service).length > 0 &&
    stayingOf(context, service).every((instance) => (instance.slot ?? 0) >= slot)
  );
}

/** Returns the volume and node that bind another service of the group, if any. */
function dataOfGroup(context: PlanContext, service: string): { node: string; volume: string } | undefined {
  for (const { name, run } of context.joinedWith(service).filter((service) => replicasOf(service) > 0)) {
    const home = dataHomeOf(context, { service: name, slot: stayingOf(context, name)[0]?.slot ?? 0, run });
    if (home && 'node' in home && !home.isOptional) return home;
  }
  return undefined;
}

/**
 * Returns where the next instance of a slot runs, considering joins. `own`: where its own volumes require or prefer it.
 */
export function joinedHomeOf(context: PlanContext, subject: Joiner, own: SharedHome | undefined): Home | undefined {
  if (own && !('isOptional' in own)) return own;
  const joins = subject.run?.join?.service;
  if (joins !== undefined) {
    const [target] = stayingOf(context, joins);
    return target ? { node: target.node_id, joins } : own;
  }
  if (!isJoined(context, subject)) return own;
  const [beside] = context.joinedWith(subject.service).flatMap(({ name }) => stayingOf(context, name));
  return (
    dataOfGroup(context, subject.service) ??
    (beside ? { node: beside.node_id, joins: beside.service, isOptional: true } : own)
  );
}

/** Returns why an instance must leave its node to be with the others of its group; undefined if it need not. */
export function whyApart(context: PlanContext, subject: Joiner, node: string): string | undefined {
  const joins = subject.run?.join?.service;
  if (joins !== undefined) {
    const nodes = stayingOf(context, joins).map((instance) => instance.node_id);
    return nodes.length === 0 || nodes.includes(node) ? undefined : `it joins ${joins}, which runs on node ${nodes[0]}`;
  }
  const data = isJoined(context, subject) ? dataOfGroup(context, subject.service) : undefined;
  return data && data.node !== node
    ? `a service that joins it needs the data of ${data.volume} on node ${data.node}`
    : undefined;
}
