// Plans what happens to the reports of agents: they are copied into the records of their node and its instances, or
// deleted. Pure.
// Guarantees: no report of a node changes a record of another node, or of an instance that is not assigned to the node.
// Reports count only while the agent has a lease, and after it has confirmed them in its current session. Unchanged
// records are not written.
import type { Entry } from '#model/store/entry.ts';
import type { InstanceReport, Node, NodeReport, ServiceInstance, VolumeOrder } from '#model/core/generated.ts';
import { reportedDataWrites } from '#plan/volumes/placement.ts';
import { withVolumes } from '#plan/volumes/unrecorded.ts';
import { sameJson } from '#model/core/json.ts';
import { keyOf } from '#model/core/keys.ts';
import { rangeStartOf } from '#model/network/container-range.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { awaitsDecision } from '#plan/apps/services/registrations.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import type { ClusterTables, InstanceReportPlace, NodeReports } from '#plan/core/cluster/snapshot.ts';
import {
  type AddressFacts,
  type AddressVerdict,
  type AgentAddress,
  checkAddress,
  withAddress,
} from '#plan/nodes/stated-address.ts';
import { withInstanceReport, withNodeReport } from './copy.ts';

/** Pause between two copies of a heartbeat alone: the lease shows whether the agent is alive. */
const heartbeatEveryMs = 300_000;

export interface ReportsPlan {
  actions: ClusterAction[];
  /** Node id → where the controller must connect, to verify the address that the node states. */
  connect: Map<string, AgentAddress>;
}

/**
 * Plans which reports of these nodes are copied into records or deleted, and which addresses the controller verifies.
 */
export function planReports(tables: ClusterTables, nodeIds: Iterable<string>, facts: AddressFacts): ReportsPlan {
  const connect = new Map<string, AgentAddress>();
  const actions: ClusterAction[] = [];
  for (const id of nodeIds) {
    const reports = tables.reports.get(id);
    if (!reports) continue;
    actions.push(...planObsoleteDeletions(tables, id, reports));
    const node = tables.nodes.get(id);
    const confirmed = confirmedReport(tables, id, reports);
    if (!node || !confirmed) continue;
    const verdict = checkAddress(tables, node.record, confirmed, facts);
    if (verdict?.connect) connect.set(id, verdict.connect);
    actions.push(...copyNode(tables, node, confirmed, { verdict, nowMs: facts.nowMs }));
    for (const place of reports.instances.values())
      actions.push(...copyInstance(tables, id, place, { node: confirmed, nowMs: facts.nowMs }));
    actions.push(...copyOrders(tables, id, reports));
  }
  return { actions, connect };
}

/** Returns the node's own report, if its agent wrote it after its session began. */
function confirmedReport({ liveness }: ClusterTables, nodeId: string, { node }: NodeReports): NodeReport | undefined {
  const session = liveness.get(nodeId);
  return session && node && node.modRevision > session.modRevision ? node.record : undefined;
}

/** Returns the action that copies a node's report into its record, if that changes it. A new address is audited. */
function copyNode(
  tables: ClusterTables,
  { key, modRevision, record }: Entry<Node>,
  report: NodeReport,
  { verdict, nowMs }: { verdict: AddressVerdict | undefined; nowMs: number },
): ClusterAction[] {
  const isTaken = (machineId: string): boolean =>
    [...tables.nodes.values()].some((other) => other.record.machine_id === machineId);
  const after = withAddress(
    withVolumes(tables, withNodeReport(record, report, isTaken, nowMs), report),
    verdict,
    nowMs,
  );
  const next = withHeartbeat(record, sameJson(after, record) ? record : after, report.last_heartbeat);
  if (next === record) return [];
  const copy = copyAction(key, next, modRevision);
  if (next.ip === record.ip) return [copy];
  const subject = `node/${record.node_id}`;
  const act = {
    actor: 'controller',
    action: 'node_moved',
    subject,
    result: 'done',
    reason: `from ${record.ip} to ${next.ip}`,
  } as const;
  return [{ ...copy, kind: 'node_move', reason: 'its agent answers at the new address', acts: [act] }];
}

/**
 * Plans to copy an agent's report into the record of its instance, if the instance is assigned to that node and has
 * changed.
 */
function copyInstance(
  tables: ClusterTables,
  nodeId: string,
  place: InstanceReportPlace,
  { node, nowMs }: { node: NodeReport; nowMs: number },
): ClusterAction[] {
  const { instanceId, record: report, service } = place;
  const entry = tables.instances.get(service)?.get(instanceId);
  const assignment = tables.assignments
    .get(service)
    ?.get(keyOf(tables.clusterId, 'assignment', nodeId, service, instanceId));
  if (!report || !assignment || entry?.record.node_id !== nodeId) return [];
  const { key, modRevision, record } = entry;
  if (record.state === 'gone' || awaitsDecision(record, assignment.record)) return [];
  // The report may be much older than the last heartbeat, as it is only written after changes.
  const heartbeat = timeOf(report.reported_at) > timeOf(node.last_heartbeat) ? report.reported_at : node.last_heartbeat;
  const next = withHeartbeat(
    record,
    withInstanceReport(record, withOwnAddress(tables, record, report), assignment.record.app?.container_port),
    heartbeat,
  );
  if (next === record) return [];
  const copy = copyAction(key, next, modRevision);
  return [
    {
      ...copy,
      writes: [...copy.writes, ...reportedDataWrites(tables, { assignment, before: entry, after: next }, nowMs)],
    },
  ];
}

/**
 * Removes a container's address from a report unless it lies in the range of the node: other nodes would send their
 * calls there.
 */
function withOwnAddress(
  { clusterId, invalid, ranges }: ClusterTables,
  record: ServiceInstance,
  report: InstanceReport,
): InstanceReport {
  const { container_address: address, ...rest } = report;
  if (address === undefined) return rest;
  const start = rangeStartOf(address);
  const keepsAddressOfInvalidRange =
    address === record.container_address && invalid.has(keyOf(clusterId, 'container-range', start));
  return keepsAddressOfInvalidRange || ranges.get(start)?.record.node_id === record.node_id ? report : rest;
}

/**
 * Returns the actions that copy the statuses which an agent reports into its volume orders. It skips a status of
 * another step, and one for a step that has ended: the planner may have acted on that result.
 */
function copyOrders({ orders }: ClusterTables, nodeId: string, reports: NodeReports): ClusterAction[] {
  return [...reports.orders.values()].flatMap(({ orderId, status }) => {
    const entry = orders.get(nodeId)?.get(orderId);
    if (!entry || !status || status.step !== entry.record.step || sameJson(status, entry.record.status)) return [];
    const isOver = (statusOfStep(entry.record)?.state ?? 'running') !== 'running';
    return isOver ? [] : [copyAction(entry.key, { ...entry.record, status }, entry.modRevision)];
  });
}

/** Returns the record with the heartbeat, if it changed or its own heartbeat is old. */
function withHeartbeat<R extends Node | ServiceInstance>(before: R, after: R, heartbeat: string): R {
  const isOld = Math.abs(timeOf(heartbeat) - timeOf(before.last_heartbeat)) >= heartbeatEveryMs;
  return after === before && !isOld ? before : { ...after, last_heartbeat: heartbeat };
}

function timeOf(text = ''): number {
  return parseTimestamp(text) ?? 0;
}

function copyAction(key: string, record: Node | ServiceInstance | VolumeOrder, expect: number): ClusterAction {
  return { kind: 'report_copy', key, reason: 'its agent reported it', writes: [{ key, record, expect }], guards: [] };
}

/**
 * Returns the actions that delete the reports of a deleted node, of instances without an assignment and of deleted
 * orders, and the output of deleted runs.
 */
function planObsoleteDeletions(
  tables: ClusterTables,
  nodeId: string,
  { instances, node, orders, others, outputs }: NodeReports,
): ClusterAction[] {
  const { assignments, clusterId, invalid, jobRuns, nodes } = tables;
  const actions: ClusterAction[] = [];
  const planDeletion = (key: string, expect: number, reason: string): void => {
    actions.push({ kind: 'report_delete', key, reason, writes: [{ key, expect }], guards: [] });
  };
  const isNodeDeleted = !nodes.has(nodeId) && !invalid.has(keyOf(clusterId, 'node', nodeId));
  if (isNodeDeleted && node) planDeletion(node.key, node.modRevision, 'its node is deleted');
  if (isNodeDeleted) for (const [key, modRevision] of others) planDeletion(key, modRevision, 'its node is deleted');
  for (const [key, { instanceId, modRevision, service }] of instances) {
    const assignment = keyOf(clusterId, 'assignment', nodeId, service, instanceId);
    if (isNodeDeleted || (!assignments.get(service)?.has(assignment) && !invalid.has(assignment)))
      planDeletion(key, modRevision, 'the instance is not assigned to the node');
  }
  for (const [key, { modRevision, orderId }] of orders) {
    const isKept =
      tables.orders.get(nodeId)?.has(orderId) || invalid.has(keyOf(clusterId, 'volume-order', nodeId, orderId));
    if (isNodeDeleted || !isKept) planDeletion(key, modRevision, 'its order is deleted');
  }
  for (const { key, modRevision, runId, service } of outputs.values()) {
    const isKept = jobRuns.get(service)?.has(runId) || invalid.has(keyOf(clusterId, 'job-run', service, runId));
    if (isNodeDeleted || !isKept) planDeletion(key, modRevision, 'its run is deleted');
  }
  return actions;
}
