// Carries out the steps of a rolling reboot, one machine after another. Pure.
// Guarantees: all progress is in the records, and a node changes in one transaction with the run. After a step has
// failed or timed out, no further machine reboots. The run of a maintenance window leaves no node drained.
import { intentOf } from '#model/nodes/defaults.ts';
import { age } from '#model/core/duration.ts';
import type { Node, RollingReboot } from '#model/core/generated.ts';
import { sameJson } from '#model/core/json.ts';
import { type Explained, explain } from '#model/explain/reasons.ts';
import { parseTimestamp, pastMs, timestamp } from '#model/core/time.ts';
import { planAction, replace } from '#plan/core/cluster/context.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { withIntent } from '#plan/nodes/intent.ts';
import type { RebootStep } from './impact.ts';
import { cancelled, nextOfReboot, type RebootProgress, rebootOf } from './node-step.ts';
import { awaitsAdmission, isRebooting, returned, withoutReboot } from './record.ts';
import { restartSeals } from './sealing.ts';
import { timeoutStartMs } from '#plan/core/cluster/timers.ts';

const maxTextLength = 1024;
const maxResultLength = 200;

/**
 * Adds the next change of the rolling reboot to the plan. Must run after `planNodes`, whose changes of a node come
 * first.
 */
export function advanceRollingReboot(context: PlanContext): void {
  const { nowMs, tables } = context.snapshot;
  const entry = tables.reboot;
  const step = entry?.record.steps[entry.record.done];
  if (!entry || !step) return;
  const { key, record: run } = entry;
  const deadlineMs = awaitsAdmission(run)
    ? windowEndMs(run)
    : (timeoutStartMs(context, run.since) ?? 0) + 1000 * run.timeout_s;
  if (run.outcome === undefined)
    context.blocked.push({ key, ...explainTurn(run), ...(deadlineMs > nowMs && { retryAt: deadlineMs }) });
  const nodeEntry = tables.nodes.get(step.node_id);
  if (context.actions.some((action) => action.key === nodeEntry?.key)) return;
  if (run.outcome !== undefined) {
    // A stopped run leaves its reboot in the node's record, where a returning agent would carry it out. So a
    // cancellation removes it. No operator is there to cancel the run of a window.
    if (
      (run.cancelled || run.window) &&
      nodeEntry &&
      rebootOf(nodeEntry.record, step) &&
      (isRebooting(nodeEntry.record) || nodeEntry.record.reboot?.phase === 'checking')
    )
      planAction(context, 'reboot_advance', key, `${step.node_id}: ${cancelled.text}`, [
        replace(entry, run),
        replace(nodeEntry, withoutReboot(nodeEntry.record)),
      ]);
    return;
  }
  const now = timestamp(nowMs);
  const progress = progressOf(context, run, step, nodeEntry?.record);
  // The operator's command has ended at the timeout, and has said that no further machine reboots.
  const isLast = run.done + 1 === run.steps.length;
  const isTimedOut = nowMs >= deadlineMs && (progress.state === 'waiting' || (progress.state === 'done' && !isLast));
  let nextNode = nodeEntry?.record;
  if (nextNode && !isTimedOut) {
    nextNode = nodeAfter(nextNode, step, progress, now);
    if (progress.act) nextNode = withLimits(nextNode, run, tables);
  }
  const nextRun = runAfter(run, isTimedOut ? { ...progress, state: 'timed_out' } : progress, now);
  if (nextRun.done === run.done && nextNode && rebootOf(nextNode, step)) nextRun.begun = true;
  const nodeWrites =
    nodeEntry && nextNode && !sameJson(nextNode, nodeEntry.record) ? [replace(nodeEntry, nextNode)] : [];
  if (nodeWrites.length === 0 && sameJson(nextRun, run)) return;
  planAction(context, 'reboot_advance', key, `${step.node_id}: ${progress.text}`, [
    replace(entry, nextRun),
    ...nodeWrites,
  ]);
}

/**
 * Returns the progress of one node's reboot. Before the reboot is ordered, it asks the controller through
 * `context.quorumWithout` to check that the store has a quorum without that node, and waits for the result.
 */
function progressOf(
  context: PlanContext,
  run: RollingReboot,
  step: RebootStep,
  node: Node | undefined,
): RebootProgress {
  const { memory, tables } = context.snapshot;
  if (run.cancelled) return cancelled;
  if (awaitsAdmission(run)) return beforeAdmission(context.snapshot, run);
  const progress = nextOfReboot(tables, step, run.begun ?? false);
  if (!node || !progress.act || !('order' in progress.act)) return progress;
  // Another controller has stopped since the update began.
  if (run.window && progress.act.order === 'ordered' && restartSeals(tables, node))
    return { state: 'failed', text: 'not rebooted: that would leave the cluster sealed' };
  if (step.stops_store) return progress;
  context.quorumWithout = node;
  if (memory.quorumWithout === step.node_id) return progress;
  return { state: 'waiting', text: 'drained; checking that the store has a quorum without it' };
}

const windowEndMs = ({ window }: RollingReboot): number => parseTimestamp(window?.ends_at ?? '') ?? 0;

/** Returns the progress of a machine that a maintenance window has not admitted yet. */
function beforeAdmission({ nowMs, tables }: ClusterSnapshot, run: RollingReboot): RebootProgress {
  if (tables.meta && !tables.meta.record.maintenance_window)
    return { state: 'cancelled', text: 'the maintenance window was removed' };
  if (nowMs >= windowEndMs(run)) return { state: 'failed', text: 'the window ended before this machine could begin' };
  return { state: 'waiting', text: 'it begins when the cluster has no critical problem' };
}

/** Returns a node whose order says what its update must leave out. An operator's run leaves out nothing. */
function withLimits(node: Node, run: RollingReboot, tables: ClusterTables): Node {
  if (!node.reboot) return node;
  const { unattended: _previous, ...reboot } = node.reboot;
  if (!run.window) return { ...node, reboot };
  return { ...node, reboot: { ...reboot, unattended: restartSeals(tables, node) ? 'no_restart' : 'may_restart' } };
}

/** Returns the record of a node after the action that a step of its reboot asks for. */
function nodeAfter(node: Node, step: RebootStep, { act, state }: RebootProgress, now: string): Node {
  const reboot = rebootOf(node, step);
  if (state === 'done' || (act && 'cancel' in act)) return reboot ? withoutReboot(node) : node;
  if (!act) return node;
  if ('order' in act) return reboot ? { ...node, reboot: { ...reboot, phase: act.order } } : node;
  if ('resume' in act) return reboot ? returned(node, reboot) : node;
  if (isRebooting(node) && 'drain' in act) return node;
  const intent = intentOf(withoutReboot(node));
  // An update that an earlier run has left unfinished still waits for its services.
  const inheritedReady = node.reboot?.update !== undefined && step.update !== undefined ? node.reboot.ready : undefined;
  const requestFields = { intent, requested_at: now, ...(step.update !== undefined && { update: step.update }) };
  if ('check' in act)
    return {
      ...withoutReboot(node),
      reboot: {
        boot_id: act.check,
        phase: 'checking',
        ...requestFields,
        ...(inheritedReady && { ready: inheritedReady }),
      },
    };
  // The remaining action is `drain`.
  return {
    ...withIntent(node, 'draining'),
    ...(intent !== 'draining' && { leave_data: true }),
    reboot: {
      boot_id: reboot?.phase === 'checking' ? reboot.boot_id : step.boot_id,
      phase: 'draining',
      ...requestFields,
      ready: { ...act.drain, ...inheritedReady },
    },
  };
}

/** Returns the record of a rolling reboot with this progress. After a finished step, it continues with the next. */
function runAfter(
  { advice: _advice, begun, message: _message, ...run }: RollingReboot,
  { advice, state, text }: Omit<RebootProgress, 'state'> & { state: RebootProgress['state'] | 'timed_out' },
  now: string,
): RollingReboot {
  const done = run.done + 1;
  if (state === 'done') {
    const steps = run.steps.map((step, at) =>
      at === run.done && step.update !== undefined ? { ...step, result: text.slice(0, maxResultLength) } : step,
    );
    return {
      ...run,
      steps,
      done,
      since: now,
      ...(done === steps.length ? { outcome: 'done' } : { message: 'queued' }),
    };
  }
  return {
    ...run,
    ...(begun && { begun }),
    ...(state !== 'waiting' && { outcome: state, since: now }),
    message: text.slice(0, maxTextLength),
    ...(advice !== undefined && { advice: advice.slice(0, maxTextLength) }),
  };
}

/** Returns the current step of a run as a reason. */
export function explainTurn({ done, message = 'waiting for a controller', steps }: RollingReboot): Explained {
  const { node_id: node = '', update } = steps[done] ?? {};
  return explain('reboot_turn', { node, progress: message, update });
}

const failureShownMs = 86_400_000;

/**
 * Returns why a run has stopped, unless an operator has cancelled it. An operator's own run counts for a day, and that
 * of a maintenance window until the next run.
 */
export function rebootFailure(run: RollingReboot, nowMs: number): Explained | undefined {
  const { done, message = '', outcome, since, steps } = run;
  if ((outcome !== 'failed' && outcome !== 'timed_out') || run.cancelled) return undefined;
  if (!run.window && nowMs - pastMs(since, nowMs) >= failureShownMs) return undefined;
  const problem = outcome === 'failed' ? message : `timed out after ${age(1000 * run.timeout_s)}: ${message}`;
  const { node_id: node = '', update } = steps[done] ?? {};
  if (run.window) return explain('maintenance_stopped', { node, problem });
  return explain(update === undefined ? 'reboot_stopped' : 'os_update_stopped', { node, problem });
}
