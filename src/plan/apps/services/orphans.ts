// Handles assignments without an instance record: an operator deleted the record, and the agent may still run the
// instance.
// Guarantees: no running instance is forgotten. Its record is restored, so that the instance serves or drains; its
// assignment is deleted only if nothing can run for it.
import type { Entry } from '#model/store/entry.ts';
import type { Assignment, ServiceInstance } from '#model/core/generated.ts';
import { reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import { agentAbsentGuard, planAction, remove, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { isInDoubt } from '#plan/nodes/node-health.ts';
import type { RecordWrite } from '#plan/core/cluster/actions.ts';
import { withLocalPorts } from './assignments.ts';
import { drainAssignment } from './ending.ts';

/**
 * Decides on an orphaned assignment. delete: nothing runs for it. restore: an agent has its instance. stay: its node is
 * in doubt.
 */
export function decideOrphan(context: PlanContext, { record }: Entry<Assignment>): 'delete' | 'restore' | 'stay' {
  const node = context.nodes.get(record.node_id);
  if (isInDoubt(node)) return 'stay';
  const { health } = node;
  const hasInstanceWithSameId = context.snapshot.tables.instances.get(record.service)?.has(record.instance_id) ?? false;
  return health === 'failed' || health === 'new' || hasInstanceWithSameId || !record.managed || !record.app
    ? 'delete'
    : 'restore';
}

/** Ends what runs for an assignment that its service does not need. */
export function endOrphan(context: PlanContext, orphan: Entry<Assignment>, drainS?: number): void {
  const fate = decideOrphan(context, orphan);
  if (fate === 'delete') deleteOrphan(context, orphan);
  else if (fate === 'restore') restoreDraining(context, orphan, drainS);
}

/** Restores the record of an instance that its service still needs. */
export function restoreOrphan(context: PlanContext, orphan: Entry<Assignment>): void {
  if (orphan.record.desired === 'running') restoreRunning(context, orphan);
  else restoreDraining(context, orphan);
}

/** Deletes the assignment. For a node without an agent, the write fails if an agent has appeared meanwhile. */
export function deleteOrphan(context: PlanContext, orphan: Entry<Assignment>): void {
  const node = context.nodes.get(orphan.record.node_id);
  const isAbsent = node.health === 'failed' || node.health === 'new';
  const reason = isAbsent ? `its instance is deleted, and node ${node.id} has no agent` : 'its instance is deleted';
  planAction(
    context,
    'assignment_delete',
    orphan.key,
    reason,
    [remove(orphan)],
    isAbsent ? agentAbsentGuard(context, node) : [],
  );
}

/** Returns the deleted record as this controller last saw it, or else rebuilt from the assignment. */
function deletedRecord(
  context: PlanContext,
  { record }: Entry<Assignment>,
): { key: string; instance: ServiceInstance } {
  const { memory, nowMs } = context.snapshot;
  const key = context.key('instance', record.service, record.instance_id);
  const known = memory.recall.instances.get(key);
  if (known?.node_id === record.node_id) {
    // An operator deleted the pinned instance, so its successor may run on any node.
    const { pinned: _pinned, ...instance } = known;
    return { key, instance: withLocalPorts(instance, record) };
  }
  const node = context.nodes.get(record.node_id).entry?.record;
  const instance: ServiceInstance = {
    instance_id: record.instance_id,
    service: record.service,
    node_id: record.node_id,
    ip: record.mesh.bind?.addr ?? node?.ip ?? record.app?.addr ?? '127.0.0.1',
    port: record.app?.port ?? 0,
    ...(record.mesh.bind && { mesh_port: record.mesh.bind.port }),
    ...(record.extra_ports && { extra_ports: record.extra_ports }),
    state: 'starting',
    ...(record.slot !== undefined && { slot: record.slot }),
    ...(record.revision !== undefined && { revision: record.revision }),
    desired: 'running',
    registered_at: timestamp(nowMs),
    ...(record.job && { job: record.job }),
  };
  return { key, instance: withLocalPorts(instance, record) };
}

/** Plans to write an instance's record again after it was deleted by hand, so that the instance drains. */
function restoreDraining(context: PlanContext, orphan: Entry<Assignment>, drainS?: number): void {
  const { key, instance } = deletedRecord(context, orphan);
  const ending: ServiceInstance = {
    ...instance,
    state: instance.state === 'gone' ? 'gone' : 'draining',
    desired: 'draining',
    ...reasonFields(reasonOf('deleted_by_hand')),
  };
  const writes: RecordWrite[] = [{ key, record: ending, expect: 0 }];
  if (orphan.record.desired === 'running') writes.push(drainAssignment(context, orphan, drainS));
  planAction(context, 'instance_restore', key, 'its record was deleted by hand; it drains', writes, [
    { key: orphan.key, modRevision: orphan.modRevision },
  ]);
}

/** Marks the assignment, so that its agent reports the instance again and a successor replaces it. */
function restoreRunning(context: PlanContext, orphan: Entry<Assignment>): void {
  const { key, instance } = deletedRecord(context, orphan);
  const restoredAt = timestamp(context.snapshot.nowMs);
  // The record was deleted twice within a millisecond.
  const isMarked = orphan.record.restored_at === restoredAt;
  planAction(
    context,
    'instance_restore',
    key,
    'its record was deleted by hand; it serves until its successor is ready',
    [
      { key, record: instance, expect: 0 },
      ...(isMarked ? [] : [replace(orphan, { ...orphan.record, restored_at: restoredAt })]),
    ],
    isMarked ? [{ key: orphan.key, modRevision: orphan.modRevision }] : [],
  );
}
