// Finds that the instances of a service are ready, but that its name leads to none of them. Pure.
import type { InstanceView } from '#plan/apps/instances/instance-views.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';

const firstSubsetOf = ({ assignment }: InstanceView): string | undefined => assignment?.record.subsets?.[0]?.name;

/**
 * Returns the name of a service's first subset, which gets the calls to the service's name, if instances are ready but
 * none is in it. An instance whose agent is absent may be in any subset, and one without subsets is in the first.
 */
export function emptySubsetOf(instances: readonly InstanceView[]): string | undefined {
  const ready = instances.find((view) => view.ready && !view.isEnding);
  const subset = ready && firstSubsetOf(ready);
  const mayGetCalls = (view: InstanceView): boolean =>
    !view.gone && (isAbsent(view.node) || view.record.subset === firstSubsetOf(view));
  return subset === undefined || instances.some(mayGetCalls) ? undefined : subset;
}
