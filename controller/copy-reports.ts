// Copies the reports of agents into the records of nodes and instances, and shows the result to the next plan at once.
// Guarantees: writes many copies in few transactions, each guarded by the revision of its record; a copy that fails is
// planned again.
// The copies of one node stay within the size of its share, even if one small report changes many records.
import type { Change } from '#store/follow.ts';
import type { Guard, KeyValue } from '#platform/ports.ts';
import type { PlanGuard } from '#loop/plan-guard.ts';
import { planReports } from '#plan/reports/reports.ts';
import { eventsOfAction } from '#plan/loops/cluster/events.ts';
import type { ClusterAction } from '#plan/core/cluster/actions.ts';
import { shareBytes, WriteMeter, writeBytes } from '#plan/store/share-limits.ts';
import type { WriteGroup } from '#store/commit.ts';
import type { EventRecorder } from '#store/events.ts';
import type { AddressChecks } from '#controller/nodes/address-checks.ts';
import { type ApplyPorts, commitActions, groupOf } from './apply.ts';
import type { ClusterView } from './cluster-view.ts';

export interface CopyPorts extends Pick<ApplyPorts, 'store' | 'clock' | 'log' | 'audit' | 'onOutcome'> {
  addresses: AddressChecks;
  events: EventRecorder;
  guard: Pick<PlanGuard, 'limit'>;
  view: ClusterView;
  /** The recent copies, by node. */
  copied: Map<string, WriteMeter>;
  /** The last known value of a key. */
  current: (key: string) => KeyValue | undefined;
}

/** An audit record stays for good, so it counts as much as hundreds of copies. */
const auditedBytes = 262_144;

/**
 * Copies the agents' changed reports, or with `all` every node's, into the records of nodes and instances. A node that
 * has exceeded its share of written bytes waits for a later pass. Returns whether everything was written. Throws
 * `too_large` if their plan takes too long; the caller must then retry with `all`.
 */
export async function copyReports(ports: CopyPorts, fence: Guard, all: boolean): Promise<boolean> {
  const { addresses, clock, copied, events, guard, log, view, current, onOutcome } = ports;
  const nowMs = clock.monotonic();
  for (const [id, meter] of copied) if (meter.bytes(nowMs) === 0) copied.delete(id);
  const mustWait = (id: string): boolean => (copied.get(id)?.bytes(nowMs) ?? 0) > shareBytes.states;
  const reportingNodes = view.takeReporters(all);
  const waiting = reportingNodes.filter(mustWait);
  const nodeIds = reportingNodes.filter((id) => !mustWait(id));
  view.noteReporters(waiting);
  const facts = addresses.facts();
  const { actions, connect } = guard.limit('reports', () => planReports(view.tables, nodeIds, facts));
  addresses.connect(connect);
  if (actions.length === 0) return waiting.length === 0;
  const eventsByAction = new Map(actions.map((action) => [action, eventsOfAction(action, view.tables)]));
  const outcomes = await commitActions(ports, actions, fence);
  for (const [action, outcome] of outcomes) {
    onOutcome(action, outcome.status);
    if (outcome.status === 'done') {
      view.applyOwn(changesOf(groupOf(action), outcome.revision, current));
      chargeToNode(copied, action, nowMs);
      events.note(eventsByAction.get(action) ?? []);
    } else if (outcome.status === 'failed')
      log.error(
        { key: action.key, err: outcome.error },
        'could not copy the report of an agent; the controller retries',
      );
  }
  const isComplete = [...outcomes.values()].every(({ status }) => status === 'done');
  if (!isComplete) view.noteReporters(nodeIds);
  return isComplete && waiting.length === 0;
}

/** Adds the bytes that an action has written to the meter of the node that each record belongs to. */
function chargeToNode(copied: CopyPorts['copied'], { acts = [], writes }: ClusterAction, nowMs: number): void {
  for (const { key, record } of writes) {
    if (!record || !('node_id' in record) || record.node_id === undefined) continue;
    const meter = copied.get(record.node_id) ?? new WriteMeter(shareBytes.states);
    copied.set(record.node_id, meter);
    meter.add(writeBytes(key, JSON.stringify(record)) + acts.length * auditedBytes, nowMs);
  }
}

function changesOf({ writes }: WriteGroup, modRevision: number, current: CopyPorts['current']): Change[] {
  return writes.map(({ key, value }) => {
    const before = current(key) ?? { key, createRevision: modRevision, version: 1, lease: '0' };
    return value === undefined ? { key } : { key, after: { ...before, value, modRevision } };
  });
}
