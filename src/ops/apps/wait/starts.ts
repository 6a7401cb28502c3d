// Ends a wait if an instance keeps failing to start.
import type { ServiceInstance } from '#model/core/generated.ts';
import { findFailedStarts } from '#plan/apps/rollouts/failed-starts.ts';
import { failedProgressOf, type Progress } from '#plan/apps/rollouts/progress.ts';

/** Returns the check for one row of a wait. It gets all instances of the service each time; `isAwaited` selects those of the change. */
export function startChecker(): (
  instances: readonly ServiceInstance[],
  isAwaited: (one: ServiceInstance) => boolean,
) => Progress | undefined {
  let earlier: ReadonlySet<string> | undefined;
  return (instances, isAwaited) => {
    const starts = findFailedStarts(instances, earlier);
    ({ earlier } = starts);
    const found = starts.failed.find(isAwaited);
    return found && failedProgressOf(found, `not started after ${Number(found.reason_details?.['attempts'])} attempts`);
  };
}
