// Decides whether a stack runs with the defaults of the cluster that it inherits. Pure.
import type { Deployment } from '#model/core/generated.ts';
import { ownField } from '#model/core/json.ts';
import type { StackState } from './deployments.ts';

/** The versions of defaults, by name. */
export type DefaultVersions = NonNullable<Deployment['defaults']>;

/** Returns the names of the defaults that only one side has, or that have another version there. */
export function changedDefaults(before: DefaultVersions = {}, after: DefaultVersions = {}): string[] {
  return Object.keys({ ...before, ...after }).filter((name) => ownField(before, name) !== ownField(after, name));
}

/**
 * Checks whether a stack needs a deployment to get the `current` defaults that it inherits, or to lose those that it no
 * longer does. A stack that is not deployed needs none.
 */
export function isOutdated({ lineage, record }: StackState, current: DefaultVersions): boolean {
  const [latest] = lineage;
  if (!latest || latest.number <= (record.cancelled ?? 0)) return false;

  const inherited = Object.fromEntries(Object.entries(current).filter(([name]) => record.inherits?.includes(name)));
  // After a failure that was not rolled back, instances of the deployment before it may still run.
  const lastGood = lineage.find(({ status }) => !status?.failure) ?? latest;
  return [latest, lastGood].some(({ defaults }) => changedDefaults(defaults, inherited).length > 0);
}
