// How many instances of a managed service may start and stop in one pass.
// Guarantees: starts never lead to more than replicas + max_surge instances, and stops never leave fewer than replicas − max_unavailable
// available ones, whichever actions of a plan succeed. With start-first, up to `replicas` draining instances do not count.
import type { InstanceView } from '#plan/cluster/services/instances.ts';
import type { ManagedService } from './managed-service.ts';

/** The disruption budget that is left in this pass. */
export interface Budget {
  /** Instances that may still start. */
  starts: number;
  /** Instances that may still stop, counted separately: those that may serve, those that are ready, those that are available. */
  serving: number;
  ready: number;
  available: number;
}

/** The disruption budget at the start of a pass, from `max_surge` and `max_unavailable`. */
export function budgetOf({ replicas, room, running, update }: ManagedService): Budget {
  const least = replicas - update.max_unavailable;
  const spare = (counts: (view: InstanceView) => boolean): number => running.filter(counts).length - least;
  return {
    starts: room,
    serving: spare(({ mayServe }) => mayServe),
    ready: spare(({ ready }) => ready),
    available: spare(({ available }) => available),
  };
}

/** Counts an instance as stopped; returns false if the service needs it now. */
export function spendStop(budget: Budget, { available, mayServe, ready }: InstanceView): boolean {
  if (ready && budget.ready <= 0) return false;
  if (available && budget.available <= 0) return false;
  if (mayServe && budget.serving <= 0) return false;
  budget.ready -= Number(ready);
  budget.available -= Number(available);
  budget.serving -= Number(mayServe);
  return true;
}
