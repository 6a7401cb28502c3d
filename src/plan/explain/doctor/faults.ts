// Selects the findings with which this machine's node cannot do its work, such as a full disk.
import { type Finding, isKnown } from '#plan/core/finding.ts';
import { conditionFinding } from '#plan/explain/findings/nodes.ts';
import { faultsOf } from '#plan/nodes/unfit.ts';
import type { StoreFacts } from './facts.ts';
import { checkFindings, troubleOfFinding } from './finding.ts';

/** Returns the critical faults that the agent of a node reports. Other checks say if the records are unreadable. */
export function checkFaults({ alive, nodes }: StoreFacts, nodeId: string): Finding[] {
  const node = isKnown(nodes) ? nodes.value.find(({ node_id: id }) => id === nodeId) : undefined;
  // The conditions of a stopped agent may be outdated.
  const isStopped = isKnown(alive) && !alive.value.has(nodeId);
  if (!node || isStopped) return [];

  const troubles = faultsOf(node)
    .map(({ condition }) => conditionFinding(nodeId, condition))
    // The check of the firewall has `isolation_off`.
    .filter(({ reason, severity }) => severity === 'critical' && reason !== 'isolation_off')
    .map(troubleOfFinding);
  return checkFindings('node_faults', troubles, 0, '');
}
