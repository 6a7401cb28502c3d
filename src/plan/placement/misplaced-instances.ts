// Reports instances that stay on their nodes, although the constraints of their service would not place them there now.
import { desiredOf } from '#model/apps/defaults.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import type { PlanContext } from './context.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { isMet, ownAffinities, unmetConstraint } from './constraints.ts';

/** Returns the conditions of a service's constraints: at most one for a failing expression, and one for an affinity. */
export function placementConditions(context: PlanContext, service: Service): ReportedCondition[] {
  const { nodes, snapshot } = context;
  if (!service.placement?.constraints || !service.run) return [];
  const instancesOf = (name: string): ServiceInstance[] =>
    [...(snapshot.tables.instances.get(name)?.values() ?? [])].map(({ record }) => record);
  const running = instancesOf(service.name).filter(
    (instance) => desiredOf(instance) === 'running' && instance.state !== 'gone' && !instance.pinned,
  );
  const nodeIds = [...new Set(running.map(({ node_id: id }) => id))].sort();
  const failedConstraints = nodeIds.flatMap((id) => {
    const node = nodes.get(id).entry?.record;
    const { problem, text = '' } = (node && unmetConstraint(service.placement, node)) ?? {};
    return problem === undefined ? [] : [{ node: id, constraint: text, problem }];
  });
  const unmetAffinities = ownAffinities(service).flatMap((affinity) => {
    const nodesOfOther = new Set(instancesOf(affinity.service).map(({ node_id: id }) => id));
    const node = nodeIds.find((id) => !isMet(affinity, { has: () => nodesOfOther.has(id) }));
    return node === undefined ? [] : [{ node, [affinity.isNegated ? 'apart' : 'beside']: affinity.service }];
  });
  const reasons = [
    ...failedConstraints.slice(0, 1).map((details) => explain('constraint_failed', details)),
    ...unmetAffinities.slice(0, 1).map((details) => explain('affinity_unmet', details)),
  ];
  return reasons.map((reason) => ({ type: reason.reason, ...reason, key: context.key('service', service.name) }));
}
