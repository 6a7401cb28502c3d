// Updates node records: the state, an intent that was set by hand, and the controller's conditions. Marks the instances
// of lost nodes.
// Guarantees: changes only fields of the controller; an action that depends on a node's absence checks it again in its
// transaction.
import type { Entry } from '#model/store/entry.ts';
import type { Condition, Node, ServiceInstance } from '#model/core/generated.ts';
import { awaitsDecision } from '#plan/apps/services/registrations.ts';
import { explain, reasonFields, reasonOf } from '#model/explain/reasons.ts';
import { isInServiceRange } from '#model/network/service-range.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { mergeConditions } from '#plan/core/conditions.ts';
import { advanceReboot } from '#plan/reboots/record.ts';
import { clockCondition } from '#plan/nodes/clock-skew.ts';
import { agentAbsentGuard, planAction, replace } from '#plan/core/cluster/context.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { leftOnNodes } from '#plan/placement/drain.ts';
import { awaitsFloatingAddress } from '#plan/ingress/floating-address.ts';
import { controllerConditions } from '#plan/reports/copy.ts';
import { suspensionOf } from '#plan/store/suspension.ts';
import { sameJson } from '#model/core/json.ts';
import { dataOn } from '#plan/volumes/placement.ts';
import { isAbsent, lostAtMs } from '#plan/nodes/node-health.ts';
import type { NodeView } from '#plan/core/cluster/node-view.ts';
import {
  keepSince,
  massLossCondition,
  type ReportedCondition,
  unknownFieldConditions,
} from '#plan/core/cluster/status.ts';
import type { PlanCache } from './plan-cache.ts';

/** Marks within this time belong to the same loss: a leader may have written the first one late. */
const sameLossMs = 10_000;

/**
 * Plans the updates of node records, except those that the cache knows as settled, and marks the instances of lost
 * nodes. Also reports invalid node records, and the nodes whose health will change with time, as blocked.
 */
export function planNodes(context: PlanContext, cache: PlanCache | undefined): void {
  const draining = new Set(context.nodes.known.filter((node) => node.intent === 'draining').map((node) => node.id));
  const remainingByNode = draining.size > 0 ? leftOnNodes(context.snapshot.tables, draining) : undefined;
  for (const node of context.nodes.known) {
    if (node.entry && !cache?.isNodeSettled(node.id)) {
      const before = context.actions.length;
      planNodeRecord(context, node, node.entry, remainingByNode?.get(node.id)?.length ?? 0);
      if (context.actions.length === before) cache?.noteNode(node);
    }
    if (node.changesAtMs !== undefined && node.health !== 'failed')
      waitForHealthChange(context, node, node.changesAtMs);
  }
  for (const broken of context.invalid.nodes.values()) {
    context.blocked.push({ key: broken.key, ...explain('invalid_record', { key: broken.key }) });
  }
  if (context.nodes.known.some(isAbsent)) markLost(context);
}

/** Reports a node as blocked, with a retry at the time when its health will change. `changesAtMs` is monotonic. */
function waitForHealthChange(context: PlanContext, node: NodeView, changesAtMs: number): void {
  const { monotonicMs, nowMs } = context.snapshot;
  context.blocked.push({
    key: context.key('node', node.id),
    ...explain(node.health === 'lost' ? 'node_lost' : 'node_doubt', { node: node.id }),
    retryAt: nowMs + changesAtMs - monotonicMs,
  });
}

/**
 * Plans to update the state, the conditions and the reboot of a node, if one of them has changed. The write for a
 * failed node applies only if its agent is still absent. `instanceCount`: the instances left on a draining node.
 */
function planNodeRecord(context: PlanContext, node: NodeView, entry: Entry<Node>, instanceCount: number): void {
  const { record } = entry;
  const state = stateOf(node, record);
  const desiredConditions = controllerConditionsFor(context, node, entry, instanceCount);
  const storedConditions = record.conditions ?? [];
  const existing = withoutEarlierLoss(context, node, storedConditions);
  const withStartTimes = keepSince(existing, desiredConditions, timestamp(context.snapshot.nowMs));
  const conditions = mergeConditions(existing, withStartTimes, (type) => controllerConditions.has(type));

  let next: Node = { ...record };
  if (state !== undefined && state !== record.state) next.state = state;
  if (node.intent === 'draining' && record.intent !== 'draining') next.intent = 'draining';
  if (!sameJson(conditions, storedConditions)) next.conditions = conditions;
  next = advanceReboot(next, reportedBoot(context, node.id));
  if (sameJson(next, record)) return;

  const guards = node.health === 'failed' ? agentAbsentGuard(context, node) : [];
  planAction(context, 'node_update', entry.key, whyUpdated(node, record, next), [replace(entry, next)], guards);
}

/**
 * Returns a node's boot id once its agent has reported in this session: until then its instances have the states of the
 * previous boot.
 */
function reportedBoot({ snapshot: { tables } }: PlanContext, id: string): string | undefined {
  const session = tables.liveness.get(id);
  return session && (tables.reports.get(id)?.node?.modRevision ?? 0) > session.modRevision
    ? session.record.boot_id
    : undefined;
}

/**
 * Drops a `node_lost` condition whose time differs by more than `sameLossMs` from the loss that this leader has
 * observed. That happens if the node returned while there was no leader, or if the clock was set. The next leader would
 * count from the wrong time.
 */
function withoutEarlierLoss(
  context: PlanContext,
  node: NodeView,
  conditions: readonly Condition[],
): readonly Condition[] {
  const seenMs = lostAtMs(node, context.snapshot);
  if (seenMs === undefined) return conditions;
  return conditions.filter(
    ({ type, since }) => type !== 'node_lost' || Math.abs((parseTimestamp(since) ?? 0) - seenMs) <= sameLossMs,
  );
}

/**
 * Returns the state for a node's record, from its health and intent. A node that is neither alive nor failed keeps its
 * state, except that a cancelled drain makes it active.
 */
function stateOf(node: NodeView, record: Node): Node['state'] {
  if (node.health === 'alive') return node.intent === 'draining' ? 'draining' : 'active';
  if (node.health === 'failed') return 'failed';
  // Changes together with the condition: a `draining` state without it would count as set by hand.
  return record.state === 'draining' && node.intent !== 'draining' ? 'active' : record.state;
}

/** Describes why the record of a node is written, as the reason of that action. */
function whyUpdated(node: NodeView, before: Node, after: Node): string {
  if (before.reboot !== after.reboot)
    return after.reboot ? 'it has returned from its reboot' : 'its reboot was cancelled';
  if (before.state === after.state)
    return before.intent === after.intent ? 'its conditions changed' : 'its state was set to draining by hand';
  if (after.state === 'failed') return 'it has not responded for so long that it counts as failed';
  if (node.intent === 'draining') return 'its intent is draining';
  return before.state === 'draining' ? 'its drain was cancelled' : 'its agent is alive';
}

/**
 * Returns the conditions that the controller sets on a node, such as lost, suspended, a wrong clock, and the progress
 * of a drain.
 */
function controllerConditionsFor(
  context: PlanContext,
  node: NodeView,
  entry: Entry<Node>,
  instanceCount: number,
): ReportedCondition[] {
  const conditions = unknownFieldConditions(entry).slice(0, 16);
  const massLoss = massLossCondition(context);
  if (massLoss && node.health === 'doubt' && node.livenessRevision === 0) conditions.push(massLoss);
  if (isAbsent(node)) {
    const seenMs = lostAtMs(node, context.snapshot);
    const lost = explain('liveness_absent', { node: node.id });
    conditions.push({ type: 'node_lost', ...lost, ...(seenMs !== undefined && { since: timestamp(seenMs) }) });
  }
  const suspension = suspensionOf(entry.record);
  if (suspension) conditions.push(suspension);
  const clock = clockCondition(entry.record, context.snapshot.memory.clockOffMs.get(node.id));
  if (clock) conditions.push(clock);
  if (isInServiceRange(context.serviceRange, entry.record.ip))
    conditions.push({ type: 'in_service_range', ...explain('in_service_range', { address: entry.record.ip }) });
  if (node.intent === 'draining') {
    const isDone = instanceCount === 0 && !context.moves.underWay.some(({ from }) => from === node.id);
    const { tables } = context.snapshot;
    if (!isDone) conditions.push({ type: 'draining', ...explain('in_progress', { left: instanceCount }) });
    else if (awaitsFloatingAddress(tables, entry.record))
      conditions.push({ type: 'draining', ...explain('floating_not_moved') });
    else conditions.push({ type: 'draining', ...explain('done', { volumes: dataOn(tables, node.id) }) });
  }
  return conditions;
}

/**
 * Marks the instances of lost nodes `unhealthy`, so that callers prefer others. Draining and completed ones keep their
 * state.
 */
function markLost(context: PlanContext): void {
  for (const entry of onLostNodes(context)) {
    const { record } = entry;
    const node = context.nodes.get(record.node_id);
    const isMarked = record.state === 'unhealthy' && record.reason_code === 'node_lost';
    const hasSession = node.livenessRevision !== 0;
    if (isMarked || ['completed', 'draining', 'gone'].includes(record.state) || hasSession) continue;
    const assigned = context.snapshot.tables.assignments.get(record.service);
    const assignment = assigned?.get(context.key('assignment', record.node_id, record.service, record.instance_id));
    if (!assignment || awaitsDecision(record, assignment.record)) continue;
    const next: ServiceInstance = {
      ...record,
      state: 'unhealthy',
      ...reasonFields(reasonOf('node_lost', { node: node.id })),
    };
    planAction(
      context,
      'instances_lost',
      entry.key,
      `node ${node.id} is ${node.health}`,
      [replace(entry, next)],
      agentAbsentGuard(context, node),
    );
  }
}

/** Returns the instances on nodes whose agent is absent, sorted by key. */
function onLostNodes({ nodes, snapshot }: PlanContext): Entry<ServiceInstance>[] {
  const found: Entry<ServiceInstance>[] = [];
  for (const row of snapshot.tables.instances.values())
    for (const entry of row.values()) if (isAbsent(nodes.get(entry.record.node_id))) found.push(entry);
  return found.sort((a, b) => (a.key < b.key ? -1 : 1));
}
