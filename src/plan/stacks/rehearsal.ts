// Decides what the rehearsal of a deployment has shown, and how long its clone stays. Pure.
// Guarantees: a rehearsal passes only if a job, a health check or the probe of a route has tested each changed service
// that a clone runs.
import { healthOf, replicasOf } from '#model/apps/defaults.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { DeploymentStatus, Service, Stack } from '#model/core/generated.ts';
import { listed } from '#model/core/phrases.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { requestedDatabasesOf } from '#model/databases/requests.ts';
import { describeStatus, hasOutcome, type KeptDeployment } from '#model/stacks/deployments.ts';
import { verifiedRouteOf } from '#plan/apps/rollouts/verify-request.ts';
import { partsOf } from '#plan/backups/stack-backups.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { isDatabaseServer, kindOfImage } from '#plan/volumes/database-detection.ts';
import { awaitedOf } from './deploy.ts';
import { servicesIn } from './deployment-records.ts';

/** How long the clone of a failed rehearsal stays, so that a user can read its logs. */
export const failedRehearsalStaysMs = 900_000;

export const rehearsalName = (stack: string): string => `${stack}-rehearsal`;

/** Checks whether the files of a deployment still have to pass a rehearsal. */
export function awaitsRehearsal({ rehearses, status }: KeptDeployment): boolean {
  return rehearses === true && status?.rehearsed === undefined;
}

/** Checks whether a clone is that of a running rehearsal, or of one that has just failed. `latest`: of its parent. */
export function keepsRehearsal({ clone }: Stack, latest: KeptDeployment | undefined, nowMs: number): boolean {
  if (!latest?.status || latest.uid !== clone?.created_for || !awaitsRehearsal(latest)) return false;

  const { since, state } = latest.status;
  if (!hasOutcome(latest.status)) return true;
  return state === 'failed' && Math.abs(nowMs - (parseTimestamp(since) ?? 0)) < failedRehearsalStaysMs;
}

/** Checks whether a rehearsal needs the stack's databases of a server of `db create`. Redis is mostly a cache. */
export function needsDataOf({ services, volumes }: ClusterTables, server: string): boolean {
  return !!volumes.get(server)?.size && kindOfImage(services.get(server)?.record.run) !== 'redis';
}

/**
 * Names the database servers of a deployment that have data, but would be empty in its clone: a migration always passes
 * there. Redis does not count, because it is mostly a cache.
 */
export function unsavedDatabases(tables: ClusterTables, { services, stack }: KeptDeployment): string[] {
  const stored = [...tables.services.values()].flatMap(({ record }) => (record.stack === stack ? record : []));
  const servers = stored.flatMap(requestedDatabasesOf).map(({ server }) => server);
  const attached = servers.filter((server) => needsDataOf(tables, server));
  const own = [...servicesIn(services).values()].filter(({ run }) => (kindOfImage(run) ?? 'redis') !== 'redis');
  const saved = partsOf(tables, stack).map(({ service }) => service);
  return [...new Set([...own.map(({ name }) => name), ...attached])].filter(
    (name) => tables.volumes.get(name)?.size && !saved.includes(name),
  );
}

export type Verdict =
  | { type: 'passed'; summary: string }
  | { type: 'failed'; failure: NonNullable<DeploymentStatus['failure']> }
  | { type: 'unchecked'; why: string; remedy?: string };

/**
 * Evaluates the ended deployment of the new files in a clone, which is undefined if they have changed nothing there.
 * `before`: the clone's deployment of the running files. The texts name the services as the compose files do.
 */
export function evaluateRehearsal(
  rehearsed: KeptDeployment | undefined,
  before: KeptDeployment | undefined,
  tables: Pick<ClusterTables, 'meta'>,
): Verdict {
  const unchanged: Verdict = { type: 'unchecked', why: 'the change replaces nothing that runs in a clone' };
  if (!rehearsed) return unchanged;

  const { jobs = [], stack, status } = rehearsed;
  if (status?.state !== 'succeeded')
    return { type: 'failed', failure: status?.failure ?? { message: describeStatus(status) } };
  if (status.unverified)
    return {
      type: 'unchecked',
      why: 'a route of the clone fails, as it did before the change',
      remedy: 'give its service a healthcheck',
    };

  const previous = servicesIn(before?.services);
  const isChanged = (service: Service): boolean => {
    const stored = previous.get(service.name);
    return !stored || revisionOf(stored) !== revisionOf(service);
  };
  const hasRun = (service: Service): boolean =>
    service.kind === 'job' ? awaitedOf(service) === 'run' && jobs.includes(service.name) : replicasOf(service) > 0;
  // With `image`, the controller does not know whether the image has a check.
  const hasCheck = (service: Service): boolean =>
    service.kind === 'job' ||
    !['image', 'none'].includes(healthOf(service).type) ||
    verifiedRouteOf(tables, service) !== undefined;
  const namesOf = (services: readonly Service[]): string =>
    listed(services.map(({ name }) => name.slice(stack.length + 1)));

  const changed = [...servicesIn(rehearsed.services).values()].filter(
    (service) => isChanged(service) && !isInternalJob(service),
  );
  if (changed.length === 0) return unchanged;

  const { idle = [], started = [] } = Object.groupBy(changed, (service) => (hasRun(service) ? 'started' : 'idle'));
  const unchecked = started.filter((service) => !hasCheck(service));
  if (unchecked.length > 0)
    return {
      type: 'unchecked',
      why: `no job, health check or route tests ${namesOf(unchecked)}`,
      remedy: `add a healthcheck to ${namesOf(unchecked)} in the compose file`,
    };

  // A healthy database says nothing about the app's cron job.
  if (idle.length > 0 && started.every(isDatabaseServer))
    return {
      type: 'unchecked',
      why: `a clone does not run ${namesOf(idle)}`,
      remedy: 'add a job that tests the change',
    };

  const gap = idle.length > 0 ? `, but nothing has tested ${namesOf(idle)}` : '';
  return { type: 'passed', summary: `the rehearsal has verified ${namesOf(started)}${gap}` };
}
