// Carries out takeovers from Docker Compose, and the way back. Pure.
// Guarantees: all progress is in the record of a takeover. The old containers stop only when the stack is about to
// start, and the stack starts only after they have stopped. They start again only after the stack is deleted, and its
// instances have ended.
import { revisionOfStored } from '#model/apps/revision.ts';
import { sha256Hex } from '#model/core/digest.ts';
import { age } from '#model/core/duration.ts';
import type { Service, ServiceInstance, Takeover, VolumeOrder } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { pastMs, timestamp } from '#model/core/time.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { isUnderWay } from '#model/stacks/takeover.ts';
import type { Entry } from '#model/store/entry.ts';
import { crashes } from '#plan/apps/rollouts/crash-loops.ts';
import type { Progress } from '#plan/apps/rollouts/progress.ts';
import { lastRunOf } from '#plan/apps/services/dependencies.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { planAction, remove, replace } from '#plan/core/cluster/context.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import type { ReasonCode } from '#model/explain/reasons.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { obstacleOf, progressOfRun, progressOfService, recordsIn } from '#plan/databases/change.ts';
import { scheduleProgress } from '#plan/jobs/progress.ts';
import { isPlaceable, whyNotPlaceable } from '#plan/nodes/node-health.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { awaitedOf } from './deploy.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/**
 * The fields that change, and the records that are written with them. A new phase has no message until its first step.
 */
interface Step extends Partial<Pick<Takeover, 'failed_service' | 'message' | 'phase' | 'problem' | 'return_problem'>> {
  writes?: RecordWrite[];
  retryAt?: number;
}

/** For the command to write the records of the stack, and for registries to respond. */
const preparingMs = 300_000;
/** After the services that an app may need are ready, its crashes count only after this time. */
const lastChanceMs = 60_000;
/** An app without a health check is ready at once, and often crashes only when it calls its database. */
const steadyMs = 10_000;
const failureShownMs = 86_400_000;
const maxTextLength = 1024;

/**
 * Adds the next step of each takeover to the plan. Deletes the takeovers of deleted nodes, and the orders of deleted
 * takeovers.
 */
export function advanceTakeovers(context: PlanContext): void {
  const { invalid, nodes, orders, takeovers } = context.snapshot.tables;
  for (const entry of [...takeovers.values()].sort(byKey)) {
    const { node_id: node } = entry.record;
    if (!nodes.has(node) && !invalid.has(context.key('node', node)))
      planAction(context, 'takeover_advance', entry.key, 'its node was deleted', [remove(entry)]);
    else if (isUnderWay(entry.record)) advance(context, entry);
  }
  for (const entry of entriesOf(orders).sort(byKey)) {
    const [kind, stack = ''] = entry.record.owner.split('/');
    if (kind === 'takeover' && stack !== '' && !takeovers.has(stack) && !invalid.has(context.key('takeover', stack)))
      planAction(context, 'takeover_advance', entry.key, 'no takeover has this order', [remove(entry)]);
  }
}

/** Returns why a takeover or a hand-back has failed within the last day. */
export function takeoverFailure(takeover: Takeover, nowMs: number): Explained | undefined {
  const { node_id: node, phase, problem, return_problem: returnProblem, since, stack } = takeover;
  if (phase !== 'returned' || nowMs - pastMs(since, nowMs) >= failureShownMs) return undefined;
  if (returnProblem !== undefined) return explain('hand_back_failed', { stack, node, problem: returnProblem });
  return problem === undefined ? undefined : explain('takeover_failed', { stack, problem });
}

const byKey = (a: { key: string }, b: { key: string }): number => (a.key < b.key ? -1 : 1);

/** Plans the next step of a takeover, and writes its record if that has changed. */
function advance(context: PlanContext, entry: Entry<Takeover>): void {
  const { key, record } = entry;
  const { message: _previous, ...kept } = record;
  const { retryAt, writes = [], ...changed } = nextStep(context, record);
  const next: Takeover = { ...kept, ...changed, ...(changed.phase && { since: timestamp(context.snapshot.nowMs) }) };
  for (const field of ['message', 'problem'] as const)
    if (next[field] !== undefined) next[field] = next[field].slice(0, maxTextLength).toWellFormed();
  const progress = next.message ?? next.phase;
  context.blocked.push({
    key,
    ...explain('taking_over', { stack: record.stack, progress }),
    ...(retryAt !== undefined && { retryAt }),
  });
  if (writes.length > 0 || !sameJson(next, record))
    planAction(context, 'takeover_advance', key, progress, [replace(entry, next), ...writes]);
}

/**
 * Returns the next step of a takeover. An open order to its agent comes first; otherwise its phase decides. In the
 * phase `returning`, the stack is deleted before the old containers start again.
 */
function nextStep(context: PlanContext, takeover: Takeover): Step {
  const { node_id: node, phase } = takeover;
  const order = [...(context.snapshot.tables.orders.get(node)?.values() ?? [])].find(
    ({ record }) => record.owner === ownerOf(takeover),
  );
  if (order) return followOrder(takeover, order);
  if (phase === 'preparing') return prepare(context, takeover);
  if (phase === 'stopping') return giveOrder(context, takeover, 'take_over');
  return phase === 'starting'
    ? awaitReadiness(context, takeover)
    : (deleteStack(context, takeover) ?? giveOrder(context, takeover, 'hand_back'));
}

const ownerOf = ({ stack }: Takeover): string => `takeover/${stack}`;

function giveOrder(context: PlanContext, takeover: Takeover, task: VolumeOrder['task']): Step {
  const { containers, node_id: node, stack } = takeover;
  const id = `takeover-${sha256Hex(`${context.snapshot.nonce}/${stack}/${task}`).slice(0, 16)}`;
  const record: VolumeOrder = { node_id: node, order_id: id, owner: ownerOf(takeover), task, volumes: [], containers };
  return {
    message: describeOrder(record),
    writes: [{ key: context.key('volume-order', node, id), record, expect: 0 }],
  };
}

function describeOrder({ node_id: node, status, task }: VolumeOrder): string {
  return `${task === 'take_over' ? 'stopping' : 'starting'} the old containers on ${node}${status?.problem ? `: ${status.problem}` : ''}`;
}

/** Waits for the agent's order. When that has ended, the step deletes it and sets the next phase. */
function followOrder({ phase }: Takeover, order: Entry<VolumeOrder>): Step {
  const { status: { problem = 'its agent gave no reason', state = 'running' } = {}, task } = order.record;
  if (state === 'running') return { message: describeOrder(order.record) };
  const writes = [remove(order)];
  if (task === 'hand_back')
    return { writes, phase: 'returned', ...(state === 'failed' && { return_problem: problem }) };
  // An operator has cancelled the takeover meanwhile.
  if (phase !== 'stopping') return { writes };
  return state === 'done'
    ? { writes, phase: 'starting' }
    : { writes, phase: 'returning', problem: `could not stop the old containers: ${problem}` };
}

/** The progress of one service or job. */
type Row = Progress & { name: string };

/**
 * Returns the step that waits for the first of these rows, or that returns to the old containers if one has failed or
 * the time is over.
 */
function waitFor(
  context: PlanContext,
  { since }: Takeover,
  unfinished: readonly [Row, ...Row[]],
  limitMs: number,
): Step {
  const { snapshot } = context;
  const failed = unfinished.find(({ state }) => state === 'failed');
  const independent = unfinished.find((row) => !isBlockedBy(snapshot.tables, row.name, 'waiting_for_dependency'));
  const { name, text } = failed ?? independent ?? unfinished[0];
  const retryAt = (timeoutStartMs(context, since) ?? 0) + limitMs;
  if (!failed && snapshot.nowMs < retryAt) return { message: `${name}: ${text}`, retryAt };
  return {
    phase: 'returning',
    failed_service: name,
    problem: `${name} ${failed ? 'has failed' : `was not ready after ${age(limitMs)}`}: ${text}`,
  };
}

/**
 * Waits until only the hold keeps the services from starting, so that a missing record, grant or login causes no
 * downtime.
 */
function prepare(context: PlanContext, takeover: Takeover): Step {
  const { revisions, services, statuses } = context.snapshot.tables;
  const node = context.nodes.get(takeover.node_id);
  const [first, ...others] = Object.entries(takeover.services).flatMap(([name, revision]): Row[] => {
    const entry = services.get(name);
    const waiting = (text: string): Row[] => [{ name, state: 'waiting', text }];
    if (!entry || revisionOfStored(entry.record) !== revision) return waiting('waiting for its record');
    if ((statuses.get(name)?.record.observed_mod_revision ?? 0) < entry.modRevision)
      return waiting('waiting for a controller');
    const progress = progressOfEntry(context, entry);
    if (progress.state === 'failed') return [{ name, ...progress }];
    if (entry.record.kind !== 'job' && !revisions.get(name)?.size)
      return waiting(`it has no revision yet: ${progress.text}`);
    // The registry may still say that it lacks the image of a cron job.
    const isCronJob = awaitedOf(entry.record) === 'schedule';
    if (isCronJob && isBlockedBy(context.snapshot.tables, name, 'image_pending')) return [{ name, ...progress }];
    return isPlaceable(node) ? [] : waiting(`${node.id} ${whyNotPlaceable(node)}`);
  });
  return first ? waitFor(context, takeover, [first, ...others], preparingMs) : { phase: 'stopping' };
}

function isBlockedBy({ statuses }: ClusterTables, service: string, code: ReasonCode): boolean {
  return statuses.get(service)?.record.blocked.some(({ reason }) => reason === code) === true;
}

function progressOfEntry(context: PlanContext, entry: Entry<Service>): Progress {
  const { tables } = context.snapshot;
  const { name } = entry.record;
  const awaited = awaitedOf(entry.record);
  if (awaited === 'instances') return progressOfService(context, entry);
  if (awaited === 'schedule')
    return (
      obstacleOf(tables, name) ??
      scheduleProgress(entry, tables.statuses.get(name)?.record, recordsIn(tables.instances.get(name)))
    );
  const run = lastRunOf(tables, name);
  return run ? progressOfRun(tables, name, run) : { state: 'waiting', text: 'the job has not run yet' };
}

/** Waits until the services of a takeover are ready, and then until they have stayed so. */
function awaitReadiness(context: PlanContext, takeover: Takeover): Step {
  const { memory, monotonicMs, tables } = context.snapshot;
  const names = Object.keys(takeover.services);
  const instances = names.flatMap((name) => [...(tables.instances.get(name)?.values() ?? [])]);
  const isCrashing = (name: string): boolean =>
    instances.some(({ record }) => record.service === name && crashes.has(record.reason_code ?? ''));
  const hadTimeToRecover = instances.every(({ key, record: { job, service, state } }) =>
    state === 'ready'
      ? monotonicMs - (memory.readySinceMs.get(key) ?? -Infinity) >= lastChanceMs
      : isCrashing(service) || (state !== 'starting' && !job),
  );
  const [first, ...others] = names.flatMap((name): Row[] => {
    const entry = tables.services.get(name);
    if (context.invalid.services.has(name)) return [{ name, state: 'waiting', text: 'its record is invalid' }];
    const progress: Progress = entry
      ? progressOfEntry(context, entry)
      : { state: 'failed', text: 'its record was deleted' };
    // Many apps crash until their database has started.
    const mayRecover = entry !== undefined && entry.record.kind !== 'job' && isCrashing(name) && !hadTimeToRecover;
    return progress.state === 'done' ? [] : [{ name, ...progress, ...(mayRecover && { state: 'waiting' }) }];
  });
  if (first) return waitFor(context, takeover, [first, ...others], 1000 * takeover.timeout_s);
  return awaitSteadiness(context, takeover, instances);
}

/**
 * Waits until each instance has been ready for `steadyMs`. An app that restarts more often than that must not make it
 * wait for ever.
 */
function awaitSteadiness(context: PlanContext, takeover: Takeover, instances: readonly Entry<ServiceInstance>[]): Step {
  const { memory, monotonicMs, nowMs } = context.snapshot;
  const readySinceOf = ({ key }: { key: string }): number => memory.readySinceMs.get(key) ?? -Infinity;
  const lastReadyMs = Math.max(...instances.map(readySinceOf));
  const lastToBecomeReady = instances.find((instance) => readySinceOf(instance) === lastReadyMs)?.record;
  if (!lastToBecomeReady || monotonicMs - lastReadyMs >= steadyMs) return { phase: 'running' };
  const limitMs = 1000 * takeover.timeout_s;
  const isLate = nowMs - (monotonicMs - lastReadyMs) > (timeoutStartMs(context, takeover.since) ?? 0) + limitMs;
  // To a new leader, all instances have just become ready.
  if (isLate && lastToBecomeReady.restarts && lastReadyMs > memory.leaderSinceMs + steadyMs)
    return waitFor(
      context,
      takeover,
      [{ name: lastToBecomeReady.service, state: 'waiting', text: 'it keeps restarting' }],
      limitMs,
    );
  return { message: 'checking that the services stay ready', retryAt: nowMs + lastReadyMs + steadyMs - monotonicMs };
}

/**
 * Plans to cancel the stack's deployment, and then to delete its services, grants and policies, each in an action of
 * its own. Returns the step that waits for that; undefined when nothing of the stack can run.
 */
function deleteStack(context: PlanContext, { services: originalServices, stack }: Takeover): Step | undefined {
  const { assignments, grants, instances, policies, services, stacks } = context.snapshot.tables;
  // First, so that its deployment writes no service again.
  const entry = stacks.get(stack);
  const { cancelled = 0, deployment = 0 } = entry?.record ?? {};
  if (entry && deployment > cancelled) {
    const write = replace(entry, { ...entry.record, cancelled: deployment });
    planAction(context, 'takeover_advance', entry.key, 'its stack is handed back', [write]);
    return { message: 'cancelling the deployment of the stack' };
  }

  const present = [...services.values()]
    .filter(({ record }) => record.stack === stack)
    .map(({ record }) => record.name);
  // A name may now be that of another stack's service.
  const names = [
    ...new Set([...present, ...Object.keys(originalServices).filter((name) => !services.has(name))]),
  ].sort();
  const broken = names.find((name) => context.invalid.services.has(name) || context.invalid.partsOf.has(name));
  if (broken !== undefined) return { message: `a record of ${broken} is invalid: fix or delete it to continue` };
  const groups = [
    ...names.map((name) => [services.get(name), grants.get(name)].filter((entry) => entry !== undefined)),
    ...[...policies.values()]
      .filter(({ record }) => record.stack === stack)
      .sort(byKey)
      .map((policy) => [policy]),
  ].filter((entries) => entries.length > 0);
  for (const entries of groups)
    planAction(context, 'takeover_advance', entries[0]?.key ?? '', 'its stack is handed back', entries.map(remove));
  const isRunning = entriesOf(assignments).some(
    ({ record }) =>
      record.stack === stack && instances.get(record.service)?.get(record.instance_id)?.record.state !== 'gone',
  );
  return groups.length > 0 || isRunning ? { message: 'stopping and deleting the stack' } : undefined;
}
