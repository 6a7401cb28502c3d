// Decides whether an instance keeps failing to start, for example without its image or its command, so that a wait for
// it can end. Pure.
// Guarantees: a failure from before the wait never ends it. Its cause may be fixed, and the agent retries only after a
// pause.
import { desiredOf } from '#model/apps/defaults.ts';
import type { ServiceInstance } from '#model/core/generated.ts';

/**
 * Returns the instances of a service that began to fail during a wait, and `earlier` for the next call: the ids of
 * those that have failed since before the wait. `earlier` is undefined in the first call.
 */
export function findFailedStarts(
  instances: readonly ServiceInstance[],
  earlier: ReadonlySet<string> | undefined,
): { failed: ServiceInstance[]; earlier: ReadonlySet<string> } {
  const failing = instances.filter(
    (instance) => instance.reason_details?.['attempts'] !== undefined && desiredOf(instance) === 'running',
  );
  const failedEarlier = new Set(failing.map(({ instance_id: id }) => id).filter((id) => earlier?.has(id) ?? true));
  return { failed: failing.filter(({ instance_id: id }) => !failedEarlier.has(id)), earlier: failedEarlier };
}
