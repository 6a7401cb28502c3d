// The running attempt of a task: finds its state, then acts on it.
// Guarantees: an attempt has ended if its agent reports `gone`, or if its node is failed and the store confirms that
// the node's agent is still absent. One transaction records the end and deletes the instance, so that no end is lost or
// counted twice.
import { jobSettingsOf } from '#model/jobs/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Assignment } from '#model/core/generated.ts';
import { type ReasonFields, reasonFields, reasonFieldsOf, reasonOf, reasonTextOf } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import { agentAbsentGuard, type CoreContext, remove } from '#plan/core/cluster/context.ts';
import { neverHadAgent } from '#plan/nodes/node-health.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import { hashText } from '#plan/placement/node-usage.ts';
import { deletionOf, endInstance } from '#plan/apps/services/ending.ts';
import { hasReason, type InstanceView, isInstanceIdOf } from '#plan/apps/instances/instance-views.ts';
import { decideOrphan, restoreOrphan } from '#plan/apps/services/orphans.ts';
import { passVersions, replaceTakenControl } from '#plan/apps/services/sync-assignments.ts';
import type { ClusterAction, RecordWrite } from '#plan/core/cluster/actions.ts';
import { pauseMs } from '#plan/core/backoff.ts';
import { type Step, type Task, waitFor, wake } from './run-transaction.ts';
import { restoreTask, retryBackoff } from './task.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

/** The state of an attempt. */
type Attempt =
  /** One of its records is broken, or the state of its node is uncertain: nothing is decided. */
  | { state: 'unknown' }
  | { state: 'present'; view: InstanceView }
  | { state: 'ended'; end: End }
  /** An operator deleted its instance record. */
  | { state: 'orphaned'; orphan: Entry<Assignment> }
  /** An operator deleted its assignment, and perhaps its instance record: the agent may still run it. */
  | { state: 'unassigned'; view: InstanceView | undefined };

interface End {
  exitCode?: number | undefined;
  reason: ReasonFields;
  /** The controller stopped it: it may not have finished its work. */
  isStopped?: boolean;
  /** The writes that delete its records. */
  writes: RecordWrite[];
  guards?: ClusterAction['guards'];
}

/** Adds to the step what the task's current attempt needs next. Does nothing while its state is unknown. */
export function advanceAttempt(step: Step, task: Task): void {
  if (task.instance_id !== undefined && task.node_id !== undefined) step.pass.owned.add(task.instance_id);
  const attempt = classifyAttempt(step, task);
  switch (attempt.state) {
    case 'unknown':
      return;
    case 'present':
      return checkStart(step, task, attempt.view);
    case 'ended':
      return noteEnd(step, task, attempt.end);
    case 'orphaned':
      return restoreOrphan(step.pass.context, attempt.orphan);
    case 'unassigned':
      return restoreTask(step, task, attempt.view);
  }
}

// ---------------------------------------------------------------- state

/**
 * Returns the state of a task's current attempt, from its instance record, its assignment and its node. It has `ended`
 * if the agent reports so, if its node runs nothing, or if the task names no valid instance. It is `orphaned` if only
 * the assignment exists, and `unassigned` if that is missing. While a record is invalid or the node's state is
 * uncertain, it is `unknown`.
 */
function classifyAttempt({ pass, run }: Step, { instance_id: id, node_id: nodeId }: Task): Attempt {
  const { context, parts, views } = pass;
  const deleted = (): Attempt => ({
    state: 'ended',
    end: { reason: reasonFields(reasonOf('deleted_by_hand')), writes: [] },
  });
  if (id === undefined || nodeId === undefined) return deleted();
  if ((context.invalid.partsOf.get(run.service) ?? []).some(({ ids }) => ids['instance_id'] === id))
    return { state: 'unknown' };

  const node = context.nodes.get(nodeId);
  const view = views.get(id);
  if (view?.gone) {
    const { exit_code: exitCode } = view.record;
    return {
      state: 'ended',
      end: { exitCode, reason: reasonFieldsOf(view.record), isStopped: view.isEnding, writes: deletionOf(view) },
    };
  }

  const lost = (lostNode: NodeView, writes: RecordWrite[]): Attempt => {
    const reason = reasonFields(reasonOf('node_lost', { node: lostNode.id }));
    return { state: 'ended', end: { reason, writes, guards: agentAbsentGuard(context, lostNode) } };
  };
  if (view && runsNothing(view.node)) return lost(view.node, deletionOf(view));
  if (view?.assignment) return { state: 'present', view };

  const orphan = view ? undefined : parts.orphans.find(({ record }) => record.instance_id === id);
  if (orphan) {
    const fate = decideOrphan(context, orphan);
    if (fate === 'delete') return lost(node, [remove(orphan)]);
    return fate === 'restore' ? { state: 'orphaned', orphan } : { state: 'unknown' };
  }

  if (runsNothing(node)) return lost(node, []);
  // A deployer can write any id into a run, and agents find processes and output by the id alone.
  if (!view && !isInstanceIdOf(run.service, id)) return deleted();
  return node.health === 'alive' ? { state: 'unassigned', view } : { state: 'unknown' };
}

function runsNothing(node: NodeView): boolean {
  return node.health === 'failed' || neverHadAgent(node);
}

// ---------------------------------------------------------------- start

/** A start that fails for this long counts as a failed attempt; one without its command fails at once. */
const startPatienceMs = 60_000;
const startFailures = [
  'process_failed',
  'engine_failed',
  'port_taken',
  'unit_broken',
  'mount_missing',
  'copy_missing',
  'files_missing',
  'driver_off',
  'policy_refused',
  'grant_missing',
  'invalid_record',
];
/** These may end at any moment, or begin after a long image pull: the time counts from their report. */
const startWaits = [
  'engine_unreachable',
  'sidecar_pending',
  'certificate_pending',
  'network_pending',
  'secret_pending',
];

/**
 * Maintains an attempt whose instance exists. It replaces a control port that is in use, passes on new versions of
 * secrets, and reports what the task waits for. It ends the instance if its start has been failing for a minute, or at
 * once if its command does not exist.
 */
function checkStart(step: Step, task: Task, view: InstanceView): void {
  const { node, record } = view;
  const { context, service, ungranted } = step.pass;
  if (view.isEnding) return;

  // Each of these returns whether it has planned a write of the assignment.
  if (record.state === 'starting' && replaceTakenControl(context, view)) return;
  if (!ungranted && view.assignment && passVersions(context, service, view.assignment)) return;

  const isAlive = node.health === 'alive';
  const problem = isAlive
    ? reasonTextOf(record)
    : `node ${node.id} is unreachable; the task may still run until the node counts as failed`;
  if (problem !== undefined && (record.state === 'starting' || !isAlive)) waitFor(step, task, problem);

  const sinceMs = record.state === 'starting' && isAlive ? failingSinceMs(context, view) : undefined;
  if (sinceMs === undefined) return;
  const isCommandMissing = hasReason(record, 'process_failed') && record.reason_details?.['command'] !== undefined;
  if (!isCommandMissing && context.snapshot.nowMs - sinceMs < startPatienceMs)
    return wake(
      step,
      sinceMs + startPatienceMs,
      `attempt ${task.attempts} of task ${task.index} fails if it has not started`,
    );

  Object.assign(task, reasonFieldsOf(record));
  endInstance(
    context,
    view,
    isCommandMissing ? 'its command does not exist' : `it did not start within ${startPatienceMs / 1000} s`,
  );
}

/**
 * Returns since when the instance of a task has been unable to start, in milliseconds since 1970; undefined if it
 * reports no such reason. A failure counts from the instance's registration, and a wait for something else from its
 * last report.
 */
function failingSinceMs(context: CoreContext, { record }: InstanceView): number | undefined {
  const waits = startWaits.some((code) => hasReason(record, code));
  if (!waits && !startFailures.some((code) => hasReason(record, code))) return undefined;
  // An engine that does not respond may have started the container.
  if (hasReason(record, 'engine_unreachable') && record.container_id !== undefined) return undefined;
  return timeoutStartMs(context, (waits ? record.last_heartbeat : undefined) ?? record.registered_at) ?? 0;
}

// ---------------------------------------------------------------- end

/**
 * Records the end of a task's attempt, as a success or as a failure that may be retried, and deletes its instance. A
 * transaction handles a limited number of instances (`step.left`); beyond that, the end waits for a later plan.
 */
function noteEnd(step: Step, task: Task, end: End): void {
  const hasRoom = step.left > 0;
  step.left -= 1;
  if (!hasRoom) return;

  const { exitCode, guards = [], isStopped = false, writes } = end;
  step.writes.push(...writes);
  for (const guard of guards) if (!step.guards.some(({ key }) => key === guard.key)) step.guards.push(guard);

  const reason = whyEnded(end, reasonFieldsOf(task));
  for (const field of ['exit_code', 'reason', 'reason_code', 'reason_details'] as const) delete task[field];
  if (exitCode !== undefined) task.exit_code = exitCode;
  // A stopped app may exit with 0 before its work is done.
  if (exitCode === 0 && !isStopped) task.state = 'succeeded';
  else {
    Object.assign(task, reason);
    retry(step, task);
  }
}

/**
 * Returns why an attempt has ended: the reason of its end, or else the one already `noted` in its task, or else that it
 * was stopped or has exited.
 */
function whyEnded({ exitCode, isStopped, reason }: End, noted: ReasonFields): ReasonFields {
  if (reason.reason !== undefined) return reason;
  if (noted.reason !== undefined) return noted;
  return reasonFields(isStopped ? reasonOf('task_stopped') : reasonOf('exited', { exit_code: exitCode }));
}

/**
 * Sets the state of a task after a failed attempt: `stopped` if its run is ending, `failed` if it has no retries left,
 * or else `pending`, with a backoff.
 */
function retry({ pass, run }: Step, task: Task): void {
  const { retries } = jobSettingsOf(pass.service);
  if (run.ending !== undefined) task.state = 'stopped';
  else if (task.attempts > retries) task.state = 'failed';
  else {
    task.state = 'pending';
    const jitter = hashText(`${run.run_id}/${task.index}/${task.attempts}`) / 2 ** 32;
    task.retry_at = timestamp(pass.context.snapshot.nowMs + pauseMs(retryBackoff, task.attempts, jitter));
  }
}
