// Decides how many instances of a managed service may start and stop in one pass.
// Guarantees: starts never lead to more than replicas + max_surge instances, and stops never leave fewer than replicas
// − max_unavailable available ones, whichever actions of a plan succeed. With start-first, up to `replicas` draining
// instances do not count. During a mass loss, and while the node of an instance is in doubt, the last instance that is
// known to work stays.
import { isInDoubt } from '#plan/nodes/node-health.ts';
import type { InstanceView } from '#plan/apps/instances/instance-views.ts';
import type { ManagedService } from './managed-service.ts';

/** The disruption budget that is left in this pass. */
export interface Budget {
  /** Instances that may still start. */
  starts: number;
  /**
   * Instances that may still stop, counted separately: those that may serve, those that are ready, those that are
   * available.
   */
  serving: number;
  ready: number;
  available: number;
  /** Instances that are known to work, of which one must stay; infinite if none must. */
  working: number;
}

/** Returns the disruption budget at the start of a pass, from `max_surge` and `max_unavailable`. */
export function budgetOf({ context, replicas, room, running, update }: ManagedService): Budget {
  // Instances on nodes in doubt keep their last state, so the other counts may include dead ones.
  const mustKeepOneWorking = replicas > 0 && (context.nodes.massLoss || running.some(({ node }) => isInDoubt(node)));
  const minInstances = replicas - update.max_unavailable;
  const countAboveMinimum = (counts: (view: InstanceView) => boolean): number =>
    running.filter(counts).length - minInstances;
  return {
    starts: room,
    serving: countAboveMinimum(({ mayServe }) => mayServe),
    ready: countAboveMinimum(({ ready }) => ready),
    available: countAboveMinimum(({ available }) => available),
    working: mustKeepOneWorking ? running.filter(isKnownToWork).length : Number.POSITIVE_INFINITY,
  };
}

/** Checks whether an instance is ready, and its node confirms that. */
export function isKnownToWork({ node, ready }: InstanceView): boolean {
  return ready && !isInDoubt(node);
}

/** Checks whether an instance must stay because no other one is known to work. A drain is the operator's decision. */
export function isLastWorking({ working }: Budget, view: InstanceView): boolean {
  return view.mayServe && view.node.intent !== 'draining' && working - Number(isKnownToWork(view)) < 1;
}

/** Counts an instance as stopped; returns false if the service needs it now. `extra` raises `max_unavailable`. */
export function spendStop(budget: Budget, view: InstanceView, extra = 0): boolean {
  const { available, mayServe, ready } = view;
  if (ready && budget.ready + extra <= 0) return false;
  if (available && budget.available + extra <= 0) return false;
  if (mayServe && budget.serving + extra <= 0) return false;
  budget.ready -= Number(ready);
  budget.available -= Number(available);
  budget.serving -= Number(mayServe);
  budget.working -= Number(isKnownToWork(view));
  return true;
}
