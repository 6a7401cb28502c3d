// Waits for services: until they reach their desired state, or until they are gone.
import { count } from '#model/core/count.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Service, ServiceInstance } from '#model/core/generated.ts';
import { keyOf, prefixOf } from '#model/core/keys.ts';
import { isReplacedInPlace } from '#model/secrets/secrets.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type CrashMemory, findCrashLoop, mayNeed, type ServiceRecords } from '#plan/apps/rollouts/crash-loops.ts';
import { requestedReplicas } from '#plan/apps/rollouts/replaced-change.ts';
import { findFailedVerify } from '#plan/apps/rollouts/failed-verify.ts';
import type { Mirror } from '#store/mirror.ts';
import {
  imageChecker,
  dataPrefixes,
  loginPrefix,
  missingData,
  missingGrant,
  missingLogin,
  startChecker,
} from './early-ends.ts';
import { mirroredEntries, mirroredEntry } from '#ops/store/mirrored-records.ts';
import {
  aboutRollback,
  failedProgressOf,
  type Observed,
  obstaclesOf,
  type Progress,
  progressOf,
  type Target,
  withUnwritableMounts,
} from '#plan/apps/rollouts/progress.ts';
import { scheduleProgress } from '#plan/jobs/progress.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import { routeChecker, routeFault, routePrefixes } from './routes-served.ts';
import { type Rows, type Wait, waitRows } from '#ops/store/wait-rows.ts';

/**
 * Waits until the services reach their desired state, and their routes are served. Fails with a rollout, in a crash
 * loop, after failed starts, without a grant or a login, or if a service is deleted or its change is replaced.
 * @role viewer for stacks
 */
export function waitServices(
  context: OpContext,
  { targets, timeoutMs }: { targets: readonly Target[]; timeoutMs: number },
): Wait {
  return waitRows(context, serviceRows(context, targets), timeoutMs);
}

/**
 * Returns a progress row for each service, and the store prefixes to watch. A row that still waits fails early if its
 * image or its data is missing, or its app does not start or keeps crashing. `leaving`: services that are being
 * removed, whose routes are no conflict.
 */
export function serviceRows({ clusterId }: OpContext, targets: readonly Target[], leaving?: readonly string[]): Rows {
  const checkRoutes = routeChecker(clusterId, leaving);
  const byService = new Map(targets.map((target) => [target.service, target]));
  const names = new Set(byService.keys());
  const rows = [...byService.values()].map((target) => {
    const { service } = target;
    const checkCrashLoop = crashLoopChecker(clusterId, service, names);
    const checkStarts = startChecker();
    const checkImage = imageChecker(clusterId, service);
    const evaluate = (mirror: Mirror): Progress => {
      const observed = observe(clusterId, mirror, service);
      const { instances, status } = observed;
      const isStatusCurrent = status !== undefined && status.observed_mod_revision >= target.modRevision;
      const isAwaited = ({ revision }: ServiceInstance): boolean => isStatusCurrent && revision === status.revision;
      const startFailure = checkStarts(instances, isAwaited) ?? missingData(clusterId, mirror, instances, isAwaited);
      const progress =
        missingGrant(clusterId, mirror, service) ??
        withSchedule(clusterId, mirror, service, progressOf(target, observed));
      const imageFailure = checkImage(mirror);
      const loginOrImageFailure = missingLogin(clusterId, mirror, service) ?? imageFailure;
      const failure =
        progress.state === 'waiting' &&
        (loginOrImageFailure ??
          startFailure ??
          checkCrashLoop(mirror) ??
          failedVerify(clusterId, mirror, service, names));
      if (failure) return withUnwritableMounts(failure, instances);
      const routed = progress.state === 'failed' ? progress : checkRoutes(mirror, service, progress);
      return withUnwritableMounts(routed, instances);
    };
    return { name: service, about: service, service, evaluate };
  });
  // Also the instances of other services, which may be the cause.
  const watched = [
    prefixOf(clusterId, 'instance'),
    prefixOf(clusterId, 'grant'),
    ...dataPrefixes(clusterId),
    loginPrefix(clusterId),
    ...routePrefixes(clusterId),
  ];
  return { rows, watched };
}

/** Continues the wait for a cron job until its next run can start. */
function withSchedule(clusterId: string, mirror: Mirror, name: string, progress: Progress): Progress {
  const entry = mirroredEntry(clusterId, mirror, 'service', name);
  if (progress.state !== 'done' || !entry || awaitedOf(entry.record) !== 'schedule') return progress;
  const { instances, status } = observe(clusterId, mirror, name);
  return scheduleProgress(entry, status, instances);
}

/**
 * Says what keeps a service from becoming ready; undefined if its current status and the ingress nodes name nothing.
 */
export function describeObstacle(clusterId: string, mirror: Mirror, name: string): string | undefined {
  const { instances, service: serviceModRevision = Infinity, status } = observe(clusterId, mirror, name);
  const isStatusCurrent = status && status.observed_mod_revision >= serviceModRevision;
  const obstacles = isStatusCurrent ? obstaclesOf(name, status, instances) : [];
  const first = obstacles[0] ?? routeFault(clusterId, mirror, name);
  return first && `${name}: ${first.reason}: ${first.message}`;
}

/** Returns the check whether a service is in a crash loop. `changed`: the services of the same change. */
function crashLoopChecker(
  clusterId: string,
  name: string,
  changed: ReadonlySet<string>,
): (mirror: Mirror) => Progress | undefined {
  let memory: CrashMemory | undefined;
  return (mirror) => {
    const own = ownRecords(clusterId, mirror, name);
    if (!own?.instances.some(({ restarts }) => restarts)) return undefined;
    const found = findCrashLoop(own, neededRecords(clusterId, mirror, own.service, changed), memory);
    ({ memory } = found);
    return (
      found.looping &&
      failedProgressOf(
        found.looping,
        `crash loop after ${found.looping.restarts} restarts`,
        aboutRollback(own.service.stack, own.status),
      )
    );
  };
}

/** Returns the failure of a service whose new revision has failed the verify probe. */
function failedVerify(
  clusterId: string,
  mirror: Mirror,
  name: string,
  changed: ReadonlySet<string>,
): Progress | undefined {
  const own = ownRecords(clusterId, mirror, name);
  if (!own?.instances.some(({ verify }) => verify === 'failed')) return undefined;
  const failed = findFailedVerify(own, neededRecords(clusterId, mirror, own.service, changed));
  return failed && failedProgressOf(failed, 'not ready', aboutRollback(own.service.stack, own.status));
}

function ownRecords(clusterId: string, mirror: Mirror, name: string): ServiceRecords | undefined {
  const entry = mirroredEntry(clusterId, mirror, 'service', name);
  return entry && recordsOf(clusterId, mirror, entry);
}

/** Returns the records of the services that an app may need in order to start. */
function neededRecords(
  clusterId: string,
  mirror: Mirror,
  service: Service,
  changed: ReadonlySet<string>,
): ServiceRecords[] {
  return mirroredEntries(clusterId, mirror, 'service')
    .filter(({ record }) => mayNeed(service, record, changed.has(record.name)))
    .map((entry) => recordsOf(clusterId, mirror, entry));
}

/** Returns a service with its instances, and with its status unless that is older than the service's record. */
function recordsOf(clusterId: string, mirror: Mirror, { modRevision, record }: Entry<Service>): ServiceRecords {
  const { instances, status } = observe(clusterId, mirror, record.name);
  return {
    service: record,
    instances,
    status: status && status.observed_mod_revision >= modRevision ? status : undefined,
  };
}

/**
 * Waits until no instance of the deleted services is left. Fails if a service is created again.
 * @role viewer for stacks
 */
export function waitGone(
  context: OpContext,
  { services, timeoutMs }: { services: readonly string[]; timeoutMs: number },
): Wait {
  const { clusterId } = context;
  const rows = [...new Set(services)].map((service) => ({
    name: service,
    evaluate: (mirror: Mirror) => goneProgress(clusterId, mirror, service),
  }));
  const watched = services.flatMap((service) => [
    keyOf(clusterId, 'service', service),
    prefixOf(clusterId, 'instance', service),
  ]);
  return waitRows(context, { rows, watched }, timeoutMs);
}

/** Reads what a wait needs to know about a service from the mirror. */
function observe(clusterId: string, mirror: Mirror, service: string): Observed {
  const storedService = mirror.get(keyOf(clusterId, 'service', service));
  const desired = mirroredEntry(clusterId, mirror, 'service', service)?.record;
  const storedInstances = [...mirror.entries(prefixOf(clusterId, 'instance', service))];
  const instances = mirroredEntries(clusterId, mirror, 'instance', service).map((entry) => entry.record);
  const replicas = desired?.run && requestedReplicas(desired);
  return {
    service: storedService?.modRevision,
    isJob: desired?.kind === 'job',
    isUnmanaged: desired !== undefined && !desired.run,
    ...(replicas !== undefined && { replicas }),
    // The versions of the secrets that are replaced without a restart.
    versions: (desired?.run?.secrets ?? []).flatMap((use) => (isReplacedInPlace(use) && use.version) || []),
    status: mirroredEntry(clusterId, mirror, 'service-status', service)?.record,
    instances,
    unreadable: storedInstances.length - instances.length,
    other: (name) => observe(clusterId, mirror, name),
  };
}

/** Returns the progress of a service's deletion, which is done when no instance is left. */
function goneProgress(clusterId: string, mirror: Mirror, service: string): Progress {
  const observed = observe(clusterId, mirror, service);
  if (observed.service !== undefined) return { state: 'failed', text: 'its record was created again' };
  const remaining = observed.instances.length + observed.unreadable;
  if (remaining === 0) return { state: 'done', text: 'gone' };
  const states = Object.entries(Object.groupBy(observed.instances, ({ state }) => state)).map(
    ([state, group]) => `${group?.length} ${state}`,
  );
  return {
    state: 'waiting',
    text: `${count(remaining, 'instance')} left${states.length > 0 ? `: ${states.join(', ')}` : ''}`,
  };
}
