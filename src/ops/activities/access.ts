// Checks the role for one kind of activity, because the operations themselves are open to roles for stacks.
import type { OperationRule } from '#model/access/operation-rules.ts';
import type { ActivityKind } from '#model/activities/activity.ts';
import type { OpContext } from '#ops/core/context.ts';
import { whyForbidden } from '#plan/access/authorize.ts';
import { activitySources } from '#plan/activities/kinds.ts';

function refusalOf({ principal }: OpContext, rule: OperationRule, stack?: string): string | undefined {
  return principal && whyForbidden(principal, { type: 'operation', rule, stack });
}

/** Returns why the user may not see activities of a kind; undefined if the user may. */
export function whyHidden(context: OpContext, kind: ActivityKind): string | undefined {
  return activitySources[kind].isOfCluster ? refusalOf(context, { role: 'viewer' }) : undefined;
}

/** Returns why the user may not cancel activities of a kind, in `stack` or else in any; undefined if the user may. */
export function whyNotCancelled(context: OpContext, kind: ActivityKind, stack?: string): string | undefined {
  if (kind === 'database-change') return refusalOf(context, { role: 'deployer', forStacks: true }, stack);
  return refusalOf(context, { role: 'operator' });
}
