// Ends instances, always in the same way: the instance drains, its agent stops it and reports `gone`, then its records
// are deleted.
// Guarantees: nothing ends in doubt. An instance is deleted if its agent reports `gone`, if no agent has it, or if its
// node is failed and the store confirms that the node's agent is still absent. An instance with a broken assignment
// stays.
import { drainSecondsOf } from '#model/apps/defaults.ts';
import type { Entry } from '#model/store/entry.ts';
import type { Assignment } from '#model/core/generated.ts';
import { timestamp } from '#model/core/time.ts';
import { agentAbsentGuard, planAction, remove, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { haveFences } from '#plan/nodes/disconnect.ts';
import { isInDoubt, neverHadAgent } from '#plan/nodes/node-health.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import type { InstanceView, ServiceParts } from '#plan/apps/instances/instance-views.ts';

/** Checks whether an instance can be ended: it runs, and the state of its node and its assignment is known. */
export function mayEnd(view: InstanceView): boolean {
  return !view.isEnding && !view.gone && !view.staysAsIs && !isInDoubt(view.node);
}

/** Ends an instance if that is safe: on a failed node its records are deleted, elsewhere it drains. */
export function endInstance(context: PlanContext, view: InstanceView, reason: string, drainS?: number): void {
  if (!mayEnd(view)) return;
  if (view.failedWithNode) deleteInstance(context, view, `${reason}, and node ${view.node.id} is failed`);
  else {
    const { assignment, entry, record } = view;
    const writes: RecordWrite[] = [replace(entry, { ...record, desired: 'draining' })];
    if (assignment) writes.push(drainAssignment(context, assignment, drainS));
    planAction(context, 'instance_drain', entry.key, reason, writes);
  }
}

/** Returns the write that makes an agent drain an instance within `drainS` seconds. */
export function drainAssignment(
  context: PlanContext,
  entry: Entry<Assignment>,
  drainS = entry.record.drain_s ?? drainSecondsOf({}),
): RecordWrite {
  const deadline = timestamp(context.snapshot.nowMs + 1000 * drainS);
  return replace(entry, { ...entry.record, desired: 'draining', drain_deadline: deadline, drain_s: drainS });
}

/**
 * Deletes the records of ended instances, and passes on an operator's change of `desired`. Instances that `isKept`
 * accepts stay.
 */
export function deleteEnded(
  context: PlanContext,
  { instances }: ServiceParts,
  isKept: (view: InstanceView) => boolean,
): void {
  for (const view of instances) {
    const { assignment, gone, node, isEnding } = view;
    if (view.staysAsIs || !(gone || isEnding) || isKept(view)) continue;
    // Without a fence, the wait would never end.
    if (!gone && view.awaitsFence && assignment && haveFences(context, [assignment.record])) continue;
    if (gone) deleteInstance(context, view, 'it has stopped');
    else if (node.health === 'failed') deleteInstance(context, view, `it was draining, and node ${node.id} is failed`);
    else if (neverHadAgent(node))
      deleteInstance(context, view, `it was draining, and node ${node.id} never had an agent`);
    // No agent runs it, so none will report it as gone.
    else if (!assignment && node.health === 'alive')
      planAction(context, 'instance_delete', view.entry.key, 'it was draining, and no agent runs it', deletionOf(view));
    else if (assignment?.record.desired === 'running')
      planAction(context, 'instance_drain', view.entry.key, 'its desired state was set by hand', [
        drainAssignment(context, assignment),
      ]);
  }
}

function deleteInstance(context: PlanContext, view: InstanceView, reason: string): void {
  planAction(
    context,
    'instance_delete',
    view.entry.key,
    reason,
    deletionOf(view),
    view.gone ? [] : agentAbsentGuard(context, view.node),
  );
}

/** Returns the writes that delete an instance with its assignment. */
export function deletionOf({ assignment, entry }: InstanceView): RecordWrite[] {
  return assignment ? [remove(entry), remove(assignment)] : [remove(entry)];
}
