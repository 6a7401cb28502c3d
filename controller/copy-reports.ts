// Copies the reports of agents into the records of nodes and instances, and shows the result to the next plan at once.
// Guarantees: writes many copies in few transactions, each guarded by the revision of its record; a copy that fails is planned again.
import type { Change } from '#store/follow.ts';
import type { Guard, KeyValue } from '#platform/ports.ts';
import { planReports } from '#plan/cluster/reports/reports.ts';
import { eventsOfAction } from '#plan/cluster/events.ts';
import type { WriteGroup } from '#store/commit.ts';
import type { EventRecorder } from '#store/events.ts';
import type { AddressChecks } from './address-checks.ts';
import { type ApplyPorts, commitActions, groupOf } from './apply.ts';
import type { ClusterView } from './cluster-view.ts';

export interface CopyPorts extends Pick<ApplyPorts, 'store' | 'log' | 'audit' | 'onOutcome'> {
  addresses: AddressChecks;
  events: EventRecorder;
  view: ClusterView;
  /** The last known value of a key. */
  current: (key: string) => KeyValue | undefined;
}

/** `all`: the reports of every node, not only those with changes. Returns whether everything was written. */
export async function copyReports(ports: CopyPorts, fence: Guard, all: boolean): Promise<boolean> {
  const { addresses, events, log, view, current, onOutcome } = ports;
  const nodeIds = view.takeReporters(all);
  const { actions, connect } = planReports(view.tables, nodeIds, addresses.facts());
  addresses.connect(connect);
  if (actions.length === 0) return true;
  const eventsByAction = new Map(actions.map((action) => [action, eventsOfAction(action, view.tables)]));
  const outcomes = await commitActions(ports, actions, fence);
  for (const [action, outcome] of outcomes) {
    onOutcome(action, outcome.status);
    if (outcome.status === 'done') {
      view.applyOwn(changesOf(groupOf(action), outcome.revision, current));
      events.note(eventsByAction.get(action) ?? []);
    } else if (outcome.status === 'failed')
      log.error({ key: action.key, err: outcome.error }, 'could not copy the report of an agent; the controller retries');
  }
  const isComplete = [...outcomes.values()].every(({ status }) => status === 'done');
  if (!isComplete) view.noteReporters(nodeIds);
  return isComplete;
}

function changesOf({ writes }: WriteGroup, modRevision: number, current: CopyPorts['current']): Change[] {
  return writes.map(({ key, value }) => {
    const before = current(key);
    return before && value !== undefined ? { key, after: { ...before, value, modRevision } } : { key };
  });
}
