// Decides whether a service is in a crash loop, so that a wait for it can end. Pure.
// Guarantees: an app may crash for its start period, and for as long as a service that it may need is starting. After
// that service is ready, the app gets another start. In doubt there is no crash loop, and the wait ends at its timeout.
import { dependenciesOf, desiredOf, healthOf } from '#model/apps/defaults.ts';
import type { Service, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { crashBackoff, pauseMs } from '#plan/core/backoff.ts';
import { failsVerify } from './verify-request.ts';

/** Reasons after which the agent restarts an app. */
export const crashes: ReadonlySet<string> = new Set(['exited', 'out_of_memory', 'start_failed', 'restarting']);

/** A service with its records. `status` is absent until a controller has seen this version of the service. */
export interface ServiceRecords {
  service: Service;
  status: ServiceStatus | undefined;
  instances: readonly ServiceInstance[];
}

/** What `findCrashLoop` remembers between its calls for one service. The maps are by instance id. */
export interface CrashMemory {
  /** Restarts that belong to the past: the instance was ready when it was first seen. */
  past: ReadonlyMap<string, number>;
  /** The services that were starting at the last call. */
  starting: string;
  /** The restarts of all instances when that list changed last. */
  atChange: ReadonlyMap<string, number>;
}

/** Compose files often have a short start period, and a server without a health check may count as ready too early. */
const minStartPeriodS = 30;

/**
 * Checks whether an app may need another service in order to start. Most apps do not declare that. `isChangedToo`: by
 * the same change.
 */
export function mayNeed(service: Service, other: Service, isChangedToo: boolean): boolean {
  if (other.name === service.name || dependenciesOf(other).includes(service.name)) return false;
  const named = [...dependenciesOf(service), ...(service.upstreams ?? []).map((upstream) => upstream.service)];
  return named.includes(other.name) || isChangedToo || (other.stack !== undefined && other.stack === service.stack);
}

/** Returns an instance that is in a crash loop, if any, and the memory for the next call. `needed`: see `mayNeed`. */
export function findCrashLoop(
  own: ServiceRecords,
  needed: readonly ServiceRecords[],
  before: CrashMemory | undefined,
): { looping: ServiceInstance | undefined; memory: CrashMemory } {
  const startingServices = needed.filter((service) => isStarting(service, own.service));
  const startingNames = startingServices.map(({ service }) => service.name).join();
  const all = [own, ...startingServices].flatMap(({ instances }) => instances);
  const byId = (value: (instance: ServiceInstance) => number) =>
    new Map(all.map((instance) => [instance.instance_id, value(instance)]));
  const memory: CrashMemory = {
    past: byId(
      ({ instance_id: id, restarts = 0, state }) => before?.past.get(id) ?? (state === 'ready' ? restarts : 0),
    ),
    starting: startingNames,
    atChange: byId(
      ({ instance_id: id, restarts = 0 }) =>
        (before?.starting === startingNames ? before.atChange.get(id) : undefined) ?? restarts,
    ),
  };
  // Services that all keep crashing do not wait for each other.
  const noOtherCanRecover = startingServices.every((service) => loopingIn(service, memory));
  return { looping: noOtherCanRecover ? loopingIn(own, memory) : undefined, memory };
}

/** Checks whether a service that `caller` may need is still starting. */
export function isStarting({ instances, service, status }: ServiceRecords, caller: Service): boolean {
  if (!service.run) return false;
  if (!status) return true;
  // It runs, and may itself wait for the caller.
  if (instances.some(failsVerify) && instances.every((instance) => instance.state === 'ready' || failsVerify(instance)))
    return false;
  // What it waits for decides.
  if (instances.length === 0 && status.blocked.some(({ reason }) => reason === 'waiting_for_dependency')) return false;
  if (service.kind === 'job') return instances.length > 0;
  if (status.rollout?.state === 'progressing' || status.ready + (status.completed ?? 0) < status.desired) return true;
  // Unless it is a known database, a container of a stack without a health check is ready before it listens.
  const isCalled =
    service.stack !== undefined && service.run.image !== undefined && dependenciesOf(caller).includes(service.name);
  return isCalled && status.ready > 0 && instances.every(({ listening_ports: ports }) => ports === undefined);
}

/** Returns an instance of the current revision that crashes again and again, if there is one. */
function loopingIn(
  { instances, service, status }: ServiceRecords,
  { atChange, past }: CrashMemory,
): ServiceInstance | undefined {
  const minRestarts = restartsWithin(Math.max(minStartPeriodS, healthOf(service).start_period_s));
  return instances.find((instance) => {
    const { instance_id: id, reason_code: code = '', restarts = 0 } = instance;
    if (
      instance.revision !== status?.revision ||
      desiredOf(instance) !== 'running' ||
      instance.state === 'ready' ||
      !crashes.has(code)
    )
      return false;
    // The reason of a crash stays for a while after a restart, so only the second restart proves that the first one has
    // failed.
    return restarts - (past.get(id) ?? 0) >= minRestarts && restarts - (atChange.get(id) ?? 0) >= 2;
  });
}

/** Counts the restarts whose pauses take at least this long. No clock is compared with that of a node. */
function restartsWithin(seconds: number): number {
  let restarts = 0;
  for (let ms = 0; ms < 1000 * seconds; ms += pauseMs(crashBackoff, restarts, 0)) restarts++;
  return restarts;
}
