// Decides whether a deployment that has failed rolls back, and to what. Pure.
// Guarantees: a service with data gets its older image again only while all its old instances still run, and no changed
// job has run. In doubt, the deployment stays. The target is what was in effect when the deployment began, and never
// something older.
import { desiredOf } from '#model/apps/defaults.ts';
import { revisionOf } from '#model/apps/revision.ts';
import type { DeploymentStatus, JobRun, Service, ServiceInstance, ServiceRevision } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import type { KeptDeployment } from '#model/stacks/deployments.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import { hasReason } from '#plan/apps/instances/instance-views.ts';
import { hasOtherImage, revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import { requestedRecordOf } from '#plan/databases/kept-image.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { holdsDatabase } from '#plan/volumes/database-detection.ts';
import { awaitedOf } from './deploy.ts';
import type { StackRecords } from './deployment-steps.ts';
import { requestsSameRevision, withChange } from './drift.ts';

const databaseUrl = /\b(postgres(ql)?|mysql|mariadb|mongodb|sqlserver|mssql|clickhouse|libsql)(\+\w+)?:\/\/|\bjdbc:/i;
const databaseVariable =
  /(^|[_.])(DB|DATABASE|DATASOURCE|DSN|POSTGRES(QL)?|MYSQL|MARIADB|MONGO(DB)?)([_.]|$)|^PG[A-Z]/i;

/**
 * Returns the names of the services with a volume, or with access to a database: one of their stack, or one whose
 * address their environment may have. Their environment must not be encrypted yet.
 */
export function servicesWithData(services: readonly Service[]): string[] {
  const hasDatabase = services.some(holdsDatabase);
  const usesData = ({ databases, run }: Service): boolean =>
    hasDatabase ||
    databases !== undefined ||
    dataVolumes(run).length > 0 ||
    run?.volume_paths !== undefined ||
    Object.entries(run?.env ?? {}).some(([name, value]) => databaseVariable.test(name) || databaseUrl.test(value)) ||
    (run?.secrets ?? []).some(({ env, name }) => databaseVariable.test(env ?? name));
  return services.filter(usesData).map(({ name }) => name);
}

/** What a deployment has changed, and what the cluster has now. The services are by name. */
export interface RollbackFacts {
  desired: ReadonlyMap<string, Service>;
  baseline: ReadonlyMap<string, Service>;
  stored: ReadonlyMap<string, Service>;
  instances: readonly ServiceInstance[];
  revisions: readonly ServiceRevision[];
  runs: readonly JobRun[];
}

/** `mustNotChange`: the old instances whose stop would make the rollback unsafe, and the waiting runs whose start would. */
export type RollbackDecision =
  { mustNotChange: (JobRun | ServiceInstance)[] } | { blockedBy: string; isForData?: true };

/**
 * Decides whether a failed deployment may be rolled back to its baseline, the records from before it. It may not if a
 * new job or image may already have changed data. Otherwise it returns the instances and runs that must stay as they
 * are for the rollback to be safe.
 */
export function decideRollback(status: DeploymentStatus, facts: RollbackFacts): RollbackDecision {
  const { baseline: { has_worked: hasWorked, instances = {}, policies = {}, services = {} } = {} } = status;
  const changed = Object.keys(services).flatMap((name) => facts.desired.get(name) ?? []);
  if (!hasWorked) return { blockedBy: 'the stack has not worked before' };
  if (Object.keys({ ...services, ...policies }).length === 0) return { blockedBy: 'it has changed no service' };
  const optedOut = changed.find(({ update }) => update?.auto_rollback === false);
  if (optedOut) return { blockedBy: `${optedOut.name} has turned off automatic rollbacks` };

  const usesData = ({ name }: Service): boolean => status.uses_data?.includes(name) === true;
  const mustNotChange: (JobRun | ServiceInstance)[] = [];
  for (const job of changed.filter(
    (service) => (awaitedOf(service) === 'run' || usesData(service)) && mayMigrate(service, facts),
  )) {
    const runs = facts.runs.filter((run) => run.service === job.name);
    const waiting = runs.filter((run) => run.revision === undefined);
    // The deployment has started this job, so a user has deleted its run unless that still waits.
    const isStarted = awaitedOf(job) === 'run' && requestsSameRevision(facts.stored.get(job.name), job);
    if (runs.some((run) => run.revision === revisionOf(job)) || (isStarted && waiting.length === 0))
      return { blockedBy: `the job ${job.name} has run, and may have changed the data`, isForData: true };
    mustNotChange.push(...waiting);
  }

  // A previous leader may have restored some records already.
  const isRestored = ({ name }: Service): boolean =>
    requestsSameRevision(facts.stored.get(name), facts.baseline.get(name));
  for (const service of changed.filter(
    (service) => service.kind !== 'job' && usesData(service) && !isRestored(service),
  )) {
    const previousIds = new Set(Object.hasOwn(instances, service.name) ? instances[service.name] : []);
    const running = facts.instances.filter(
      (instance) => instance.service === service.name && desiredOf(instance) === 'running',
    );
    const stillRunningOld = running.filter((instance) => previousIds.has(instance.instance_id));
    // An added replica has its own volume, and the successor of a lost instance has no old one beside it.
    const newInstanceWritesAlone =
      dataVolumes(service.run).length > 0 || stillRunningOld.some((instance) => hasReason(instance, 'node_lost'));
    const hasNewWriter = newInstanceWritesAlone && running.length > stillRunningOld.length;
    if (!replacesImage(service, facts)) continue;
    if (previousIds.size === 0 || stillRunningOld.length < previousIds.size || hasNewWriter)
      return { blockedBy: `the new image of ${service.name} may have changed its data`, isForData: true };
    // The old instances still run on this data, so the rollback starts no older image on it.
    mustNotChange.push(...stillRunningOld);
  }
  return { mustNotChange };
}

/** What a rollback writes, and the names of what it deletes. */
export interface RollbackPlan {
  services: Service[];
  created: { services: string[]; policies: string[] };
}

/** Plans a rollback that `decideRollback` has allowed. It keeps what users have changed since, such as replicas. */
export function planRollback(
  status: DeploymentStatus,
  desired: StackRecords,
  { baseline, stored }: Pick<RollbackFacts, 'baseline' | 'stored'>,
): RollbackPlan {
  const services = [...baseline.values()].flatMap((previous) => {
    if (isInternalJob(previous)) return [];

    const deployed = desired.services.get(previous.name);
    const current = stored.get(previous.name);
    // The deployment drops this service, and may have deleted it already.
    if (!deployed) return current ?? previous;
    // Otherwise only a user can have deleted it.
    return current ? withChange(current, deployed, previous) : [];
  });

  // The job of a database represents that database, which stays.
  const databaseJobs = [...desired.services.values()].filter(isInternalJob).map(({ name }) => name);
  const isOfDatabaseJob = (id: string): boolean =>
    databaseJobs.includes(desired.policies.get(id)?.source_service ?? '');
  const created = {
    services: createdIn(status.baseline?.services).filter((name) => !databaseJobs.includes(name)),
    policies: createdIn(status.baseline?.policies).filter((id) => !isOfDatabaseJob(id)),
  };
  return { services, created };
}

/** Returns the names of the records that a deployment creates: its baseline has an empty text for each. */
export function createdIn(baseline: Readonly<Record<string, string>> = {}): string[] {
  return Object.keys(baseline).filter((name) => baseline[name] === '');
}

/** Checks whether a job has got a program that it did not have before. */
function mayMigrate(job: Service, facts: RollbackFacts): boolean {
  if (job.kind !== 'job' || isInternalJob(job)) return false;

  const before = facts.baseline.get(job.name);
  const programOf = ({ run }: Service) => [run?.command, run?.args, run?.volumes];
  return !before || !sameJson(programOf(before), programOf(job)) || differInImage(before, job, facts);
}

/** Checks whether a service has got another image than it had, or than the deleted service that had its data. */
function replacesImage(service: Service, facts: RollbackFacts): boolean {
  const { baseline, desired, stored } = facts;
  const before = baseline.get(service.name);
  if (before) return differInImage(before, service, facts);

  const deleted = [...baseline.values()].filter(({ name }) => !desired.has(name) && !stored.has(name));
  return deleted.some((predecessor) => differInImage(predecessor, service, facts));
}

/** Compares the images of two records: by their revisions' digests if both have a revision, else by their specs. */
function differInImage(before: Service, after: Service, { revisions }: RollbackFacts): boolean {
  const recorded = [before, after].map((service) => {
    const own = revisions.filter((revision) => revision.service === service.name);
    return requestedRecordOf(service, own);
  });
  const specs = [before, after].flatMap((service) => revisionSpecOf(service) ?? []).map((spec) => ({ spec }));
  // Only both digests together can be compared.
  return hasOtherImage(...(recorded.includes(undefined) ? specs : recorded.flatMap((revision) => revision ?? [])));
}

/**
 * Returns the deployments that a rollback undoes: this one, and those before it that never took effect. Both lists are
 * newest first.
 */
export function undoneDeployments(deployment: KeptDeployment, history: readonly KeptDeployment[]): KeptDeployment[] {
  const undone = deployment.previous ? [deployment] : [];
  for (const earlier of history) {
    const isPrevious = earlier.number === undone.at(-1)?.previous?.deployment;
    if (isPrevious && earlier.previous && !earlier.status?.applied) undone.push(earlier);
  }
  return undone;
}
