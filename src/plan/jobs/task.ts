// Starts the tasks of a run as instances, and writes their records.
// Guarantees: the transaction that counts an attempt also creates its instance, so that two attempts of a task never
// run at once.
import { resolveRun } from '#model/apps/run.ts';
import { revisionOfStored } from '#model/apps/revision.ts';
import type { Assignment, Run, Service, ServiceInstance } from '#model/core/generated.ts';
import { type Explained, explain, reasonFields, reasonOf, reasonTextOf } from '#model/explain/reasons.ts';
import { isAhead, parseTimestamp, timestamp } from '#model/core/time.ts';
import { replace } from '#plan/core/cluster/context.ts';
import { isUnfit } from '#plan/nodes/unfit.ts';
import type { NodeUse } from '#plan/placement/node-usage.ts';
import { type PlacementRequest, placementRequestOf } from '#plan/placement/request.ts';
import { type Placement, Placer } from '#plan/placement/placer.ts';
import { type Home, joinedHomeOf } from '#plan/placement/joins.ts';
import { holdOn, serviceStoppedBy } from '#plan/volumes/holds.ts';
import { sharedHomeOf, whyNoNodeForData } from '#plan/volumes/placement.ts';
import {
  managedAssignment,
  type OwnPorts,
  startingOn,
  takePorts,
  withLocalPorts,
} from '#plan/apps/services/assignments.ts';
import { type InstanceSpec, revisionSpecOf } from '#plan/apps/rollouts/spec.ts';
import { dependencyWait } from '#plan/apps/services/dependencies.ts';
import { startWait } from '#plan/apps/services/grants.ts';
import { type InstanceView, newInstanceId } from '#plan/apps/instances/instance-views.ts';
import { imageOfRevision } from '#plan/apps/rollouts/revision-image.ts';
import { sameJson } from '#model/core/json.ts';
import { expectingCopies } from '#plan/volumes/copies.ts';
import { type JobPass, type Step, type Task, waitFor, wake } from './run-transaction.ts';
import { isImageFailure } from '#plan/apps/rollouts/builds.ts';
import { imageToRun } from '#plan/images/reference.ts';
import { sendersFor } from '#plan/images/sources.ts';
import { type BackoffRule } from '#plan/core/backoff.ts';

/**
 * Starts the pending tasks of a run whose time for a retry has come, until one cannot start. If the run must wait, it
 * notes why. If the spec of the run's revision is lost, those tasks fail; if its record is only invalid, they wait.
 */
export function startTasks(step: Step): void {
  const { context, service } = step.pass;
  const { revision } = step.run;
  if (revision === undefined) return;
  const pending = step.tasks.filter(({ state }) => state === 'pending');
  const due = pending.filter((task) => isRetryDue(task, context.snapshot.nowMs));
  for (const task of pending) if (!due.includes(task)) waitToRetry(step, task);
  if (due.length === 0) return;

  const template = specOfRun(step);
  // A deployer can write the revision of a run too.
  const wait =
    step.pass.ungranted ??
    (template && startWait(context, template)) ??
    dependencyWait(context, service) ??
    stopWait(step);
  if (wait && isImageFailure(wait.reason)) step.pass.report.blocked.push(wait);
  if (wait) step.waits.push(wait);
  else if (template) {
    for (const task of due) {
      const hasStarted = startTask(step, task, template);
      if (!hasStarted) break;
    }
  } else if (context.snapshot.tables.invalid.has(context.key('revision', service.name, revision)))
    step.waits.push(
      explain('job_waits', {
        problem: `the run started with revision ${revision}, whose record is invalid: fix the record, or stop the run`,
      }),
    );
  else
    for (const task of due) {
      Object.assign(task, { state: 'failed', ...reasonFields(reasonOf('revision_lost', { revision })) });
      delete task.retry_at;
    }
}

/**
 * Returns why the tasks of a job with `job.stops` must wait: the service that it stops, or another run of the job,
 * still has an instance. They also wait until the run's revision is stored, because only that makes the service stop.
 */
function stopWait({ entry, pass: { context, service } }: Step): Explained | undefined {
  const { tables } = context.snapshot;
  const stopped = serviceStoppedBy(tables, service);
  if (stopped === undefined) return undefined;
  const instancesOf = (name: string): ServiceInstance[] =>
    [...(tables.instances.get(name)?.values() ?? [])].map(({ record }) => record);
  const others = [
    ...instancesOf(stopped),
    ...instancesOf(service.name).filter(({ job }) => job?.run_id !== entry.record.run_id),
  ];
  const running = entry.record.revision === undefined ? stopped : others.find(({ state }) => state !== 'gone')?.service;
  return running === undefined
    ? undefined
    : explain('job_waits', { problem: `waits until the instances of ${running} have ended` });
}

/** Prevents immediate retries of a task that fails at once. */
export const retryBackoff: BackoffRule = {
  firstMs: 2000,
  capMs: 300_000,
  factor: 2,
  forgetAfterMs: Number.POSITIVE_INFINITY,
};

/** Checks whether the pause before a task's next attempt is over. One that is too long comes from a wrong clock. */
function isRetryDue({ retry_at: retryAt = '' }: Task, nowMs: number): boolean {
  const retryMs = parseTimestamp(retryAt) ?? 0;
  return retryMs <= nowMs || isAhead(retryMs, nowMs + retryBackoff.capMs);
}

function waitToRetry(step: Step, task: Task): void {
  waitFor(step, task, `${reasonTextOf(task) ?? 'its attempt failed'}; the next attempt starts at ${task.retry_at}`);
  wake(step, parseTimestamp(task.retry_at ?? '') ?? 0, `the next attempt of task ${task.index} starts`);
}

/**
 * Starts an attempt of a task: places it, and adds its instance and its assignment to the run's transaction. Returns
 * false if it cannot start now, after noting the reason if there is one to report.
 */
function startTask(step: Step, task: Task, template: InstanceSpec): boolean {
  const { pass, run } = step;
  const { context, report, service } = pass;
  if (step.left <= 0) return false;
  const previous = task.attempts === 0 ? instanceOfDeletedRun(step, task) : undefined;
  if (previous !== undefined) {
    waitFor(step, task, `instance ${previous} of the deleted run with the same id has not ended yet`);
    return false;
  }

  const overQuota = quotaWait(pass, template);
  if (overQuota) {
    step.waits.push(overQuota);
    report.blocked.push({ slot: task.index, ...overQuota });
    return false;
  }

  const subject = { service: service.name, slot: task.index, run: template.spec.run };
  const found = findNode(pass, task.index, template);
  const hold = found.ok ? holdOn(context, { ...subject, node_id: found.use.view.id, job: true }) : undefined;
  const placed = hold ? { ok: false as const, reason: hold.reason } : found;
  if (!placed.ok) {
    if (placed.reason) {
      const reason = { ...placed.reason, details: { ...placed.reason.details, task: task.index } };
      step.waits.push({ ...reason, task: task.index });
      report.blocked.push({ slot: task.index, ...reason });
    }
    return false;
  }

  const { use } = placed;
  const ports = takePorts(use, service, template.spec);
  if (!ports) return false;
  step.left--;
  context.quotas.add({ service, resources: template.spec.resources });
  context.sizes.add(template);
  context.fleet().count(use.view.id, service.name, template.spec.resources, 1);

  const attempts = task.attempts + 1;
  const id = newInstanceId(context, service.name, task.index, `${run.run_id}/${attempts}`);
  const instance = instanceOf(step, { ...task, attempts, instance_id: id }, use, ports);
  const assignment = expectingCopies(context.snapshot.tables, assignmentOf(use, template, instance));
  if (assignment.run?.volumes?.length) context.sharedVolumes().add(assignment);
  step.writes.push(
    { key: context.key('instance', service.name, id), record: withLocalPorts(instance, assignment), expect: 0 },
    { key: context.key('assignment', use.view.id, service.name, id), record: assignment, expect: 0 },
  );

  for (const field of ['retry_at', 'reason', 'reason_code', 'reason_details', 'exit_code'] as const) delete task[field];
  Object.assign(task, { state: 'running', attempts, instance_id: id, node_id: use.view.id });
  pass.owned.add(id);
  run.started_at ??= timestamp(context.snapshot.nowMs);
  return true;
}

/** Returns why the first task of a new run would find no room now. Reserves nothing. */
export function roomWait(pass: JobPass): Explained | undefined {
  const template = specNow(pass.service);
  if (!template) return undefined;
  // A placer counts each instance that it has placed.
  const found = findNode({ ...pass, placers: new Map() }, 0, template);
  return quotaWait(pass, template) ?? (found.ok ? undefined : found.reason);
}

function quotaWait({ context, service }: JobPass, template: InstanceSpec): Explained | undefined {
  return context.quotas.wait({ service, resources: template.spec.resources }) ?? context.sizes.wait(template);
}

/**
 * Returns the placement of the task `index`, or why there is none. A task that shares data with a service, or joins its
 * container, goes to that service's node.
 */
function findNode(pass: JobPass, index: number, template: InstanceSpec): Placement | { ok: false; reason: Explained } {
  const { context, service } = pass;
  const subject = { service: service.name, slot: index, run: template.spec.run };
  const home = joinedHomeOf(context, subject, sharedHomeOf(context, subject));
  const reason = whyNoNodeForData(home);
  return reason ? { ok: false, reason } : place(pass, index, template, home);
}

/**
 * Returns the id of an instance that a task already has before its first attempt. That happens if a deleted run is
 * created again, with the same id, while its instance still stops.
 */
function instanceOfDeletedRun({ pass, run }: Step, { index }: Task): string | undefined {
  const views = [...pass.views.values()];
  return views.find(({ record }) => record.job?.run_id === run.run_id && record.job.index === index)?.record
    .instance_id;
}

/**
 * Chooses the node of a task. `home`: the node with the data that the task shares with a service, or with the container
 * that it joins. The task must run there, unless the home is optional and that node cannot take it or is unfit.
 */
function place(
  { context, parts, placers, service }: JobPass,
  index: number,
  { revision, spec }: InstanceSpec,
  home: Home | undefined,
): Placement {
  const architectures = imageOfRevision(context, service, revision, parts.instances)?.image_architectures;
  const request = placementRequestOf(service, spec, {
    slot: index,
    claims: context.disks,
    affinities: context.affinitiesOf(service),
    architectures,
  });
  const placer = placers.get(revision) ?? new Placer(context.fleet(), request);
  placers.set(revision, placer);

  const senders = sendersFor(context.snapshot.tables, service.name, spec.run.image);
  const find = (variant: PlacementRequest): Placement => placer.place(placer.withSenders(variant, senders));
  if (!home || !('node' in home)) return find(request);

  const atHome = find({ ...request, boundTo: home.node, isTied: !home.isOptional });
  if (!home.isOptional) return atHome;
  return atHome.ok && !isUnfit(atHome.use.node) ? atHome : find(request);
}

// ---------------------------------------------------------------- spec

/**
 * Returns the spec of a run's revision: the recorded one, or the job's own if it still has that revision. Returns
 * undefined if neither exists.
 */
function specOfRun({ pass, run }: Step): InstanceSpec | undefined {
  const { context, parts, service } = pass;
  const { revision = '' } = run;
  const recorded = context.snapshot.tables.revisions.get(service.name)?.get(revision)?.record;
  const spec = recorded?.spec ?? (revisionOfStored(service) === revision ? revisionSpecOf(service) : undefined);
  const image = imageOfRevision(context, service, revision, parts.instances);
  return spec && { service, revision, spec, imageDigest: imageToRun(image) };
}

function specNow(service: Service): InstanceSpec | undefined {
  const revision = revisionOfStored(service);
  const spec = revisionSpecOf(service);
  return revision !== undefined && spec ? { service, revision, spec, imageDigest: undefined } : undefined;
}

// ---------------------------------------------------------------- records

/**
 * Recreates the assignment of a task after an operator has deleted it, and the instance record if that is deleted too
 * (`view` is undefined). Both are `draining`, so that the agent stops the task and reports its end. Does nothing if the
 * spec or the node is unknown, or the transaction is full.
 */
export function restoreTask(step: Step, task: Task, view: InstanceView | undefined): void {
  const { context, service } = step.pass;
  // The instance only has to end: if the spec of its run is lost, the current one is sufficient.
  const template = specOfRun(step) ?? specNow(service);
  const use = context.fleet().use(task.node_id ?? '');
  const ports = view?.record ?? (use && takePorts(use, service, { run: {} }));
  if (!template || !use || !ports) return;
  const hasRoom = step.left > 0;
  step.left -= 1;
  if (!hasRoom) return;

  const reason = reasonFields(reasonOf('deleted_by_hand'));
  const instance: ServiceInstance = {
    ...(view?.record ?? instanceOf(step, task, use, ports)),
    desired: 'draining',
    ...reason,
  };
  // A deployer can write a run that names any task. To end it, its agent needs no access to the machine.
  const spec = startWait(context, template) ? { ...template.spec, run: endingRun(template.spec.run) } : template.spec;
  // Its sidecar would open the ports of `upstreams` for an app that may never have run.
  const { upstreams: _upstreams, ...withoutUpstreams } = service;
  const assignment: Assignment = {
    ...assignmentOf(use, { ...template, service: withoutUpstreams, spec }, instance),
    desired: 'draining',
  };

  const record = withLocalPorts(instance, assignment);
  const { instance_id: id } = instance;
  if (!view) step.writes.push({ key: context.key('instance', service.name, id), record, expect: 0 });
  else if (!sameJson(record, view.record)) step.writes.push(replace(view.entry, record));
  else step.guards.push({ key: view.entry.key, modRevision: view.entry.modRevision });
  step.writes.push({ key: context.key('assignment', use.view.id, service.name, id), record: assignment, expect: 0 });
  Object.assign(task, reason);
}

/** Returns only those fields of a run spec that an agent needs to stop the app. */
function endingRun(run: Run): Run {
  const { driver, stop_signal, stop_timeout_s } = resolveRun(run);
  return { driver, stop_timeout_s, ...(stop_signal && { stop_signal }) };
}

function instanceOf({ pass, run }: Step, task: Task, use: NodeUse, ports: OwnPorts): ServiceInstance {
  return {
    instance_id: task.instance_id ?? '',
    ...startingOn(use, ports, pass.service, pass.context.snapshot.nowMs),
    slot: task.index,
    ...(run.revision !== undefined && { revision: run.revision }),
    desired: 'running',
    job: { run_id: run.run_id, index: task.index, attempt: Math.max(1, task.attempts) },
  };
}

/** Builds the assignment of a task. It has no health check, and open connections do not delay its end. */
function assignmentOf(use: NodeUse, template: InstanceSpec, instance: ServiceInstance): Assignment {
  return {
    ...managedAssignment(use, template, instance),
    health: { type: 'none' },
    drain_s: 0,
    ...(instance.job && { job: instance.job }),
  };
}
