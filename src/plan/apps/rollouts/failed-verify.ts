// Decides whether the failures of a verify probe count, and whether they end a wait. Pure.
// Guarantees: they do not count while a service that the app may need is starting. In doubt, the deadline decides.
import { desiredOf, healthOf, updateSettingsOf } from '#model/apps/defaults.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { isStarting, type ServiceRecords } from './crash-loops.ts';

/** Checks whether an app may fail only because another service is still starting. `needed`: see `mayNeed`. */
export function awaitsOthers(service: Service, needed: readonly ServiceRecords[]): boolean {
  return needed.some((other) => isStarting(other, service) && !isBroken(other));
}

/** Checks whether a service is unhealthy outside a rollout. It may have been so for weeks. */
function isBroken({ instances, status }: ServiceRecords): boolean {
  if (!status?.rollout || status.rollout.state === 'progressing') return false;
  return instances.some(({ state }) => state === 'unhealthy') && !instances.some(({ state }) => state === 'starting');
}

/** Returns an instance of the requested revision that has failed its verify probe. */
export function findFailedVerify(
  { instances, service, status }: ServiceRecords,
  needed: readonly ServiceRecords[],
): ServiceInstance | undefined {
  // A report may be older than the change that turns the probe off, waives it, or gives the app more time.
  if (!status || status.rollout?.unverified || !updateSettingsOf(service).verify) return undefined;
  if (service.health?.type !== 'image' || awaitsOthers(service, needed)) return undefined;

  return instances.find(
    (instance) =>
      instance.revision === status.revision &&
      desiredOf(instance) === 'running' &&
      instance.reason_code === 'verify_failed' &&
      instance.reason_details?.['after_s'] === healthOf(service).start_period_s,
  );
}
