// Copies the reports of agents into the records of nodes and instances, and shows the result to the next plan at once.
// Guarantees: writes many copies in few transactions, each guarded by the revision of its record; a copy that fails is planned again.
import type { Change } from '#store/follow.ts';
import type { Guard, KeyValue, Log, Store } from '#platform/ports.ts';
import { planReports } from '#plan/cluster/reports/reports.ts';
import type { ClusterAction } from '#plan/cluster/state/actions.ts';
import { commit, type Outcome, type WriteGroup } from '#store/commit.ts';
import { groupOf } from './apply.ts';
import type { ClusterView } from './cluster-view.ts';

export interface CopyPorts {
  store: Store;
  log: Log;
  view: ClusterView;
  /** The last known value of a key. */
  current: (key: string) => KeyValue | undefined;
  onOutcome: (action: ClusterAction, status: Outcome['status']) => void;
}

/** `all`: the reports of every node, not only those with changes. Returns whether everything was written. */
export async function copyReports(ports: CopyPorts, fence: Guard, all: boolean): Promise<boolean> {
  const { store, log, view, current, onOutcome } = ports;
  const nodeIds = view.takeReporters(all);
  const actions = planReports(view.tables, nodeIds);
  if (actions.length === 0) return true;
  const groups = actions.map(groupOf);
  const outcomes = await commit(store, groups, { fence: [fence] });
  for (const [at, action] of actions.entries()) {
    const [group, outcome] = [groups[at] as WriteGroup, outcomes[at] as Outcome];
    onOutcome(action, outcome.status);
    if (outcome.status === 'done') view.applyOwn(changesOf(group, outcome.revision, current));
    else if (outcome.status === 'failed')
      log.error({ key: action.key, err: outcome.error }, 'could not copy the report of an agent; the controller retries');
  }
  const isComplete = outcomes.every(({ status }) => status === 'done');
  if (!isComplete) view.noteReporters(nodeIds);
  return isComplete;
}

function changesOf({ writes }: WriteGroup, modRevision: number, current: CopyPorts['current']): Change[] {
  return writes.map(({ key, value }) => {
    const before = current(key);
    return before && value !== undefined ? { key, after: { ...before, value, modRevision } } : { key };
  });
}
