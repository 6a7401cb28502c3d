// The state of the services of a stack.
import { adviceFields, type WithActions } from '#model/core/advice.ts';
import { isGlobal, replicasOf } from '#model/apps/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { JobRun, Node, Service, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { streamStates } from '#plan/explain/findings/streams.ts';
import { imageNameOf } from '#plan/stacks/built-images.ts';
import { awaitedOf } from '#plan/stacks/deploy.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import { describePublished } from '#plan/stacks/published.ts';
import { adviceOn } from '#model/explain/advice.ts';
import { crashes } from '#plan/apps/rollouts/crash-loops.ts';
import { aboutRollback, obstaclesOf, progressOf } from '#plan/apps/rollouts/progress.ts';
import { failedRunAdvice, isOver, runProgress, scheduleProgress } from '#plan/jobs/progress.ts';
import { readEndpoints } from '#ops/network/endpoints.ts';
import type { OpContext } from '#ops/core/context.ts';
import { type Found, listKind } from '#ops/store/read.ts';
import { entryIn, keyIdsOf, oldestFirst, recordsIn } from '#plan/core/entries.ts';
import type { Kind } from '#model/core/kinds.ts';

/** The state of one service or job. */
export interface ServiceState extends WithActions {
  service: string;
  /** `scheduled`: nothing is known that blocks a cron job, but no run of its revision has succeeded yet. */
  state: 'ready' | 'completed' | 'succeeded' | 'scheduled' | 'stopped' | 'waiting' | 'failed';
  /** Ready instances; of a job, 1 if its last run succeeded. */
  ready: number;
  desired: number;
  /** The image, or the command line of a process. */
  image: string;
  /** What the service waits for, or why it failed. */
  reason?: string;
  /** What to do about a failed job, or an app that crashes. */
  advice?: string;
  /** Where its instances publish ports and its TCP and UDP routes listen, once all are ready: `10.0.0.1:8080 → 80`. */
  published?: string[];
}

/** Returns the states of the valid services, in the same order, without the jobs of `run`. */
export async function readStates(context: OpContext, services: readonly Found<'service'>[]): Promise<ServiceState[]> {
  const [statuses, instances, runs, nodes, endpoints] = await Promise.all([
    byService(context, 'service-status'),
    byService(context, 'instance'),
    byService(context, 'job-run'),
    livingNodes(context),
    readEndpoints(context),
  ]);
  return services.flatMap((found) => {
    const entry = entryIn(found);
    if (!entry || isOneOff(entry.record)) return [];
    const { name } = entry.record;
    const awaited = awaitedOf(entry.record);
    const [status] = recordsIn(statuses.get(name) ?? []);
    const own = instances.get(name) ?? [];
    const ownRuns = oldestFirst(runs.get(name)?.flatMap((run) => entryIn(run) ?? []));
    if (awaited === 'run') return stateOfJob(entry.record, ownRuns);
    if (awaited === 'schedule') return stateOfCronJob(entry, status, recordsIn(own), ownRuns);
    const state = stateOfService(entry, status, endpoints, {
      valid: recordsIn(own),
      unreadable: own.filter(({ ok }) => !ok).length,
    });
    if (state.state !== 'ready') return state;
    const { missing, refused, served } = streamStates(entry.record, nodes, status?.conditions);
    const obstacle = refused[0] ?? missing[0]?.reason;
    return {
      ...state,
      ...(served.length > 0 && { published: [...(state.published ?? []), ...served] }),
      ...(obstacle && { state: 'waiting' as const, reason: `${obstacle.reason}: ${obstacle.message}` }),
    };
  });
}

async function byService<K extends Kind>(context: OpContext, kind: K): Promise<Map<string | undefined, Found<K>[]>> {
  return Map.groupBy(await listKind(context, kind), (entry) => keyIdsOf(entry)[0]);
}

async function livingNodes(context: OpContext): Promise<Node[]> {
  const [nodes, liveness] = await Promise.all([listKind(context, 'node'), listKind(context, 'liveness')]);
  const alive = new Set(liveness.flatMap(keyIdsOf));
  return recordsIn(nodes).filter(({ node_id: id }) => alive.has(id));
}

function programOf(service: Service): string {
  return imageNameOf(service) ?? service.run?.unit ?? (service.run?.command ?? []).join(' ');
}

/** Returns the state of a stack's job, from its last run. */
function stateOfJob(job: Service, runs: readonly JobRun[]): ServiceState {
  const common = { service: job.name, desired: 1, image: programOf(job) };
  const last = runs.at(-1);
  if (!last) return { ...common, state: 'waiting', ready: 0, reason: 'the job has not run yet' };
  const { state, text } = runProgress(last);
  if (state === 'done') return { ...common, state: 'succeeded', ready: 1 };
  return {
    ...common,
    state,
    ready: 0,
    reason: `${last.run_id}: ${text}`,
    ...(last.state === 'failed' && adviceFields(failedRunAdvice(last))),
  };
}

/** Returns the state of a job with a schedule, from its last finished run and its active one. */
function stateOfCronJob(
  entry: Entry<Service>,
  status: ServiceStatus | undefined,
  instances: readonly ServiceInstance[],
  runs: readonly JobRun[],
): ServiceState {
  const job = entry.record;
  const common = { service: job.name, desired: 1, ready: 0, image: programOf(job) };
  const { state, text } = scheduleProgress(entry, status, instances);
  if (state !== 'done') return { ...common, state, reason: text };
  // A failure shows until a later run has succeeded.
  const last = runs.findLast((run) => run.state === 'succeeded' || run.state === 'failed');
  if (last?.state === 'failed' && !job.stopped) return stateOfJob(job, [last]);
  const active = runs.findLast((run) => !isOver(run));
  // Only a run that waits or ends has a message.
  if (active?.message !== undefined) return stateOfJob(job, [active]);
  const reason = active && `${active.run_id}: ${runProgress(active).text}`;
  if (job.stopped || job.schedule?.paused) return { ...common, state: 'stopped', reason: reason ?? text };
  if (last && last.revision === status?.revision)
    return { ...common, state: 'succeeded', ready: 1, ...(reason && { reason }) };
  return { ...common, state: 'scheduled', reason: reason ?? `not tested by a run yet; ${text}` };
}

/** Returns the state of a service of a stack, with its main obstacle as the reason. */
function stateOfService(
  { modRevision, record }: Entry<Service>,
  status: ServiceStatus | undefined,
  endpoints: ReadonlyMap<string, string>,
  instances: { valid: readonly ServiceInstance[]; unreadable: number },
): ServiceState {
  const { name, run } = record;
  const replicas = run && !isGlobal(record) ? { replicas: replicasOf(record) } : undefined;
  const observed = {
    service: modRevision,
    status,
    instances: instances.valid,
    unreadable: instances.unreadable,
    ...replicas,
  };
  const { state, text } = progressOf({ service: name, modRevision }, observed);
  const common = {
    service: name,
    ready: status?.ready ?? 0,
    desired: replicas?.replicas ?? status?.desired ?? 0,
    image: programOf(record),
  };
  if (state === 'done' && status?.completed && common.ready === 0) return { ...common, state: 'completed' };
  if (state === 'done') {
    // In a WireGuard mesh, only nodes reach a published port at the address of the instance.
    const published = instances.valid.flatMap((instance) =>
      instance.state === 'ready'
        ? describePublished(run, endpoints.get(instance.node_id) ?? instance.ip, instance.listening_ports)
        : [],
    );
    return {
      ...common,
      state: record.stopped ? 'stopped' : 'ready',
      ...(published.length > 0 && { published: [...new Set(published)] }),
    };
  }
  const obstacles = status ? obstaclesOf(name, status, instances.valid) : [];
  const found = obstacles[0];
  const crash = obstacles.find(({ reason }) => crashes.has(reason));
  const advice =
    crash && adviceOn(crash.reason, { ...crash.about, ...aboutRollback(record.stack, status) }, crash.details);
  return {
    ...common,
    state,
    reason: found ? `${found.what}${found.reason}: ${found.message}` : text,
    ...adviceFields(advice),
  };
}
