// Applies `recover` at the top of a compose file to its services. Pure.
// Guarantees: a field of a service stays as it is. Only a service that may write data changes.
import { isGlobal } from '#model/apps/defaults.ts';
import type { Service } from '#model/core/generated.ts';
import { dataVolumes, replicatedVolumeOf, writesSharedStorage } from '#model/volumes/mounts.ts';

/** A node may need this long to notice that the store is silent, so a lower value would not shorten an outage. */
const stopAfterS = 30;

/** Returns a service with the `recover` of its stack, and with the `disconnect.stop_after_s` that this needs. */
export function withRecover(service: Service, recover: Service['recover']): Service {
  const { disconnect, kind, run } = service;
  const mayHaveData = dataVolumes(run).length > 0 || run?.image_volumes !== undefined || writesSharedStorage(run);
  if (!recover || !mayHaveData || kind === 'job' || isGlobal(service) || replicatedVolumeOf(run)) return service;
  return { recover, ...service, disconnect: { stop_after_s: stopAfterS, ...disconnect } };
}
