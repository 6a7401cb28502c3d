// Ends a wait if an instance keeps failing to start, for example without its image or its command.
// Guarantees: a failure from before the wait never ends it. Its cause may be fixed, and the agent retries only after a pause.
import { desiredOf } from '#model/defaults.ts';
import type { ServiceInstance } from '#model/generated.ts';
import { failureOf, type Progress } from './rollout-progress.ts';

/** Returns the check for one row of a wait. It gets all instances of the service each time; `isAwaited` selects those of the change. */
export function startChecker(): (
  instances: readonly ServiceInstance[],
  isAwaited: (one: ServiceInstance) => boolean,
) => Progress | undefined {
  let earlier: ReadonlySet<string> | undefined;
  return (instances, isAwaited) => {
    const failing = instances.filter((one) => one.reason_details?.['attempts'] !== undefined && desiredOf(one) === 'running');
    const ids = failing.map(({ instance_id: id }) => id);
    earlier = new Set(ids.filter((id) => earlier?.has(id) ?? true));
    const found = failing.find((one) => isAwaited(one) && !earlier?.has(one.instance_id));
    return found && failureOf(found, `not started after ${Number(found.reason_details?.['attempts'])} attempts`);
  };
}
