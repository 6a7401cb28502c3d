// Waits for services: until they reach their desired state, or until they are gone.
import { count } from '#model/count.ts';
import { isGlobal, replicasOf } from '#model/defaults.ts';
import { parseEntry } from '#model/entry.ts';
import type { Service, ServiceInstance, ServiceStatus } from '#model/generated.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import { isReplacedInPlace } from '#model/secrets.ts';
import type { OpContext } from '#ops/context.ts';
import type { Mirror } from '#store/mirror.ts';
import { missingGrant } from './grants.ts';
import { loginPrefix, missingLogin } from './logins.ts';
import { type Observed, type Progress, progressOf, type Target } from './rollout-progress.ts';
import { routeChecker, routePrefixes } from './routes-served.ts';
import { type Rows, type Wait, waitRows } from './rows.ts';

/**
 * Waits until the services reach their desired state, and their routes are served. Fails with a rollout, without a grant or a login, or if a
 * service is deleted.
 */
export function waitServices(context: OpContext, { targets, timeoutMs }: { targets: readonly Target[]; timeoutMs: number }): Wait {
  return waitRows(context, serviceRows(context, targets), timeoutMs);
}

/** The rows of `waitServices`, for operations that also wait for other things. */
export function serviceRows({ clusterId }: OpContext, targets: readonly Target[]): Rows {
  const routes = routeChecker(clusterId);
  const rows = targets.map((target) => ({
    name: target.service,
    about: target.service,
    evaluate: (mirror: Mirror) => {
      const progress = missingGrant(clusterId, mirror, target.service) ?? progressOf(target, observe(clusterId, mirror, target.service));
      const login = progress.state === 'waiting' && missingLogin(clusterId, mirror, target.service);
      if (login) return login;
      return progress.state === 'failed' ? progress : routes(mirror, target.service, progress);
    },
  }));
  const watched = targets.flatMap(({ service }) => partPrefixes(clusterId, service));
  return { rows, watched: [...watched, prefixOf(clusterId, 'grant'), loginPrefix(clusterId), ...routePrefixes(clusterId)] };
}

/** Waits until no instance of the deleted services is left. Fails if a service is created again. */
export function waitGone(context: OpContext, { services, timeoutMs }: { services: readonly string[]; timeoutMs: number }): Wait {
  const { clusterId } = context;
  const rows = services.map((service) => ({ name: service, evaluate: (mirror: Mirror) => goneProgress(clusterId, mirror, service) }));
  const watched = services.flatMap((service) => [keyOf(clusterId, 'service', service), ...partPrefixes(clusterId, service)]);
  return waitRows(context, { rows, watched }, timeoutMs);
}

function partPrefixes(clusterId: string, service: string): string[] {
  return [keyOf(clusterId, 'service-status', service), prefixOf(clusterId, 'instance', service)];
}

function observe(clusterId: string, mirror: Mirror, service: string): Observed {
  const record = mirror.get(keyOf(clusterId, 'service', service));
  const statusKv = mirror.get(keyOf(clusterId, 'service-status', service));
  const status = statusKv && parseEntry(clusterId, statusKv);
  const instances: ServiceInstance[] = [];
  let unreadable = 0;
  for (const kv of mirror.entries(prefixOf(clusterId, 'instance', service))) {
    const parsed = parseEntry(clusterId, kv);
    if (parsed?.ok) instances.push(parsed.entry.record as ServiceInstance);
    else unreadable++;
  }
  const parsed = record && parseEntry(clusterId, record);
  const desired = parsed?.ok ? (parsed.entry.record as Service) : undefined;
  return {
    service: record?.modRevision,
    isJob: desired?.kind === 'job',
    ...(desired?.run && !isGlobal(desired) && { replicas: replicasOf(desired) }),
    versions: (desired?.run?.secrets ?? []).flatMap((use) => (isReplacedInPlace(use) && use.version) || []),
    status: status?.ok ? (status.entry.record as ServiceStatus) : undefined,
    instances,
    unreadable,
  };
}

function goneProgress(clusterId: string, mirror: Mirror, service: string): Progress {
  const observed = observe(clusterId, mirror, service);
  if (observed.service !== undefined) return { state: 'failed', text: 'its record was created again' };
  const left = observed.instances.length + observed.unreadable;
  if (left === 0) return { state: 'done', text: 'gone' };
  const states = Object.entries(Object.groupBy(observed.instances, ({ state }) => state)).map(
    ([state, some]) => `${some?.length} ${state}`,
  );
  return { state: 'waiting', text: `${count(left, 'instance')} left${states.length > 0 ? `: ${states.join(', ')}` : ''}` };
}
