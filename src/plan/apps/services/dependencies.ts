// `after`, `after_started` and `run.join`: the services that must be ready, or have started, before an instance of a
// service starts.
// Guarantees: a running instance is affected only if a dependency needs a port that its service has released. A cycle,
// which can never start, is reported with its services.
// A job waits for the revision that a dependency is rolling out, unless that rollout is paused or has failed. A service
// does not: the wait would use up its own deadline, delay the replacement of a lost instance, and keep a port that the
// dependency needs.
import { dependenciesOf, dependencyFieldOf, desiredOf } from '#model/apps/defaults.ts';
import type { JobRun, Run, Service, ServiceInstance } from '#model/core/generated.ts';
import { isUpgradeJobName } from '#model/databases/marker.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { isImageVolume } from '#model/volumes/slot-volumes.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';
import { isReady } from '#plan/apps/instances/instance-views.ts';
import { requestedIn } from '#plan/apps/rollouts/requested-revision.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { ReportedCondition } from '#plan/core/cluster/status.ts';
import { oldestFirst } from '#plan/core/entries.ts';

/** Returns the services that new instances wait for, and why; undefined if an instance may start. */
export function dependencyWait(
  context: PlanContext,
  service: Service,
): Explained<'waiting_for_dependency'> | undefined {
  const { tables } = context.snapshot;
  const waits = dependenciesOf(service).flatMap((name) => {
    const target = name === service.run?.join?.service ? tables.services.get(name)?.record : undefined;
    if (target && target.stack !== service.stack)
      return [{ name, problem: `${name}: it belongs to another stack, so it can't be joined` }];
    const revision = service.kind === 'job' ? comingRevision(tables, name) : undefined;
    const problem = waitFor(context, name, service.after?.includes(name) ? 'ready' : 'started', revision);
    return problem === undefined ? [] : [{ name, problem }];
  });
  if (waits.length === 0) return undefined;
  return explain('waiting_for_dependency', {
    services: waits.map(({ name }) => name),
    problems: waits.map(({ problem }) => problem),
  });
}

/** Returns the revision that a service is rolling out or building, even if its status does not show that yet. */
function comingRevision(tables: ClusterTables, name: string): string | undefined {
  const entry = tables.services.get(name);
  if (!entry?.record.run || entry.record.kind === 'job') return undefined;
  const revision = requestedIn(tables, entry.record);
  const status = tables.statuses.get(name)?.record;
  if (status?.rollout?.revision !== revision) return revision;
  const { blocked, conditions, observed_mod_revision: observed, rollout } = status;
  if (rollout.state === 'complete') return undefined;
  // An edit may resume or retry the rollout.
  if (rollout.state === 'progressing' || observed < entry.modRevision) return revision;
  return [...blocked.map(({ reason }) => reason), ...conditions.map(({ type }) => type)].includes('image_building')
    ? revision
    : undefined;
}

/**
 * Splits items into stages, so that each service comes after those that it depends on. Items that are no services come
 * first.
 */
export function inDependencyOrder<T>(items: readonly T[], serviceOf: (item: T) => Service | undefined): T[][] {
  const stages: T[][] = [];
  for (let remaining = [...items]; remaining.length > 0;) {
    const names = new Set(remaining.map((item) => serviceOf(item)?.name));
    const waits = (item: T): boolean => dependenciesOf(serviceOf(item) ?? {}).some((name) => names.has(name));
    const free = remaining.filter((item) => !waits(item));
    // The services of a cycle have no order.
    if (free.length === 0) return [...stages, remaining];
    stages.push(free);
    remaining = remaining.filter(waits);
  }
  return stages;
}

/**
 * Returns why a service must wait for the jobs of its database upgrade, even deleted ones: they use a volume of `run`,
 * or are about to, and each runs a database server of its own. Returns undefined if there is none.
 */
export function upgradeWait(
  { snapshot: { tables } }: PlanContext,
  { name, stack }: Service,
  run: Run,
): Explained | undefined {
  if (!run.volumes && run.image_volumes === undefined) return undefined;
  const isOwn = (source: string): boolean =>
    isImageVolume(source, { run }) || !!run.volumes?.some((own) => own.source === source);
  const sharesVolume = (job: Pick<Service, 'run' | 'stack'> | undefined): boolean =>
    job?.stack === stack && !!job?.run?.volumes?.some(({ source }) => isOwn(source));
  const isDue = (job: string): boolean =>
    sharesVolume(tables.services.get(job)?.record) &&
    [...(tables.jobRuns.get(job)?.values() ?? [])].some(({ record: { state = 'pending' } }) => state === 'pending');
  const isRunning = (job: string): boolean =>
    [...(tables.assignments.get(job)?.values() ?? [])].some(
      ({ record }) =>
        sharesVolume(record) && tables.instances.get(job)?.get(record.instance_id)?.record.state !== 'gone',
    );
  const named = [...tables.jobRuns.keys(), ...tables.assignments.keys()].filter((job) => isUpgradeJobName(job, name));
  const jobs = [...new Set(named)].filter((job) => isDue(job) || isRunning(job)).sort();
  if (jobs.length === 0) return undefined;
  return explain('waiting_for_dependency', {
    services: jobs,
    problems: jobs.map((job) => `${job}: it uses the same volume`),
  });
}

/**
 * Returns why a dependency is not ready or started yet, or undefined if it is. With `revision`, only its instances
 * count.
 */
function waitFor(
  context: PlanContext,
  name: string,
  until: 'ready' | 'started',
  revision: string | undefined,
): string | undefined {
  const { isPartial, tables } = context.snapshot;
  const entry = tables.services.get(name);
  const broken = context.invalid.services.has(name);
  if (!entry && !broken) return isPartial ? undefined : `${name}: there is no such service`;
  // The instances and runs of a service count even if its record is broken.
  const all = [...(tables.instances.get(name)?.values() ?? [])].map(({ record }) => record);
  const isMetBy = (instances: ServiceInstance[]): boolean =>
    hasReady(context, instances) || (until === 'started' && hasStarted(context, name, instances));
  if (isMetBy(all)) {
    if (revision === undefined || isMetBy(all.filter((instance) => (instance.revision ?? revision) === revision)))
      return undefined;
    return `${name}: its new revision ${until === 'ready' ? 'is not ready' : 'has not started'} yet`;
  }
  const isJob = entry ? entry.record.kind === 'job' : (tables.jobRuns.get(name)?.size ?? 0) > 0;
  const wait = isJob
    ? jobWait(tables, name)
    : `${name}: ${until === 'ready' ? 'it has no ready instance' : 'its app has not started'}`;
  return wait !== undefined && broken ? `${wait}, and its record is invalid` : wait;
}

function hasReady(context: PlanContext, instances: readonly ServiceInstance[]): boolean {
  for (const record of instances) {
    if (record.job !== undefined || desiredOf(record) !== 'running') continue;
    if (record.state === 'completed' || isReady(record, context.nodes.get(record.node_id))) return true;
  }
  return false;
}

/** Checks whether an app of a service has started, even if it has exited since. */
function hasStarted(context: PlanContext, name: string, instances: readonly ServiceInstance[]): boolean {
  const { jobRuns } = context.snapshot.tables;
  for (const record of instances) {
    // As with Docker Compose, `post_start` is part of the start.
    if (record.reason_code === 'post_start' || record.reason_code === 'post_start_failed') continue;
    if (record.started && desiredOf(record) === 'running' && !isAbsent(context.nodes.get(record.node_id))) return true;
  }
  const { tasks = [] } = lastRunOf({ jobRuns }, name) ?? {};
  return tasks.some(({ exit_code: code }) => code !== undefined);
}

function jobWait(tables: ClusterTables, name: string): string | undefined {
  const last = lastRunOf(tables, name);
  if (!last) return `${name}: the job has not run yet`;
  const { run_id: id, state = 'pending' } = last;
  if (state === 'succeeded') return undefined;
  return state === 'failed' || state === 'stopped'
    ? `${name}: its last run, ${id}, ${state === 'failed' ? 'failed' : 'was stopped'}`
    : `${name}: its run ${id} has not ended yet`;
}

/** Returns the most recently created run of a job. */
export function lastRunOf({ jobRuns }: Pick<ClusterTables, 'jobRuns'>, name: string): JobRun | undefined {
  return oldestFirst(jobRuns.get(name)?.values()).at(-1);
}

/** Returns the cycle through `after` from a service back to itself; undefined if there is none. */
export function cycleOf(name: string, afterOf: (name: string) => readonly string[]): string[] | undefined {
  const reachedFrom = new Map<string, string>();
  const queue = [name];
  for (let at = queue.shift(); at !== undefined; at = queue.shift()) {
    for (const next of afterOf(at)) {
      if (next === name) {
        const path = [name];
        for (let step: string | undefined = at; step !== undefined && step !== name; step = reachedFrom.get(step))
          path.unshift(step);
        return [name, ...path];
      }
      if (reachedFrom.has(next)) continue;
      reachedFrom.set(next, at);
      queue.push(next);
    }
  }
  return undefined;
}

/** Returns the services that may be part of a cycle: another of them waits for each. */
function possibleCycleMembers(after: ReadonlyMap<string, readonly string[]>): Map<string, readonly string[]> {
  const waiters = new Map<string, number>();
  for (const name of [...after.values()].flat()) waiters.set(name, (waiters.get(name) ?? 0) + 1);

  const remaining = new Map(after);
  const cleared = [...after.keys()].filter((name) => !waiters.has(name));
  for (const name of cleared) {
    remaining.delete(name);
    for (const next of after.get(name) ?? []) {
      waiters.set(next, (waiters.get(next) ?? 0) - 1);
      if (waiters.get(next) === 0) cleared.push(next);
    }
  }
  return remaining;
}

const suspectsOf = new WeakMap<PlanContext, Map<string, readonly string[]>>();

/** Returns the condition of a service that waits for itself, directly or through others: none of them can start. */
export function cycleConditions(context: PlanContext, name: string): ReportedCondition[] {
  let found = suspectsOf.get(context);
  if (!found) {
    const after = new Map<string, readonly string[]>();
    for (const [service, { record }] of context.snapshot.tables.services)
      if (record.after ?? record.after_started ?? record.run?.join) after.set(service, dependenciesOf(record));
    found = possibleCycleMembers(after);
    suspectsOf.set(context, found);
  }
  const all = found;
  const cycle = all.has(name) ? cycleOf(name, (dependent) => all.get(dependent) ?? []) : undefined;
  if (!cycle) return [];
  const path = `$.${dependencyFieldOf(context.snapshot.tables.services.get(name)?.record ?? {}, cycle[1])}`;
  return [
    {
      type: 'dependency_cycle',
      ...explain('dependency_cycle', { services: cycle }),
      key: context.key('service', name),
      path,
    },
  ];
}
