// Selects the findings with which this machine's node cannot do its work, such as a full disk or a stopped daemon.
import { reasonOf } from '#model/explain/reasons.ts';
import { type Finding, isKnown, type Trouble } from '#plan/core/finding.ts';
import { conditionFinding } from '#plan/explain/findings/nodes.ts';
import { faultsOf } from '#plan/nodes/unfit.ts';
import type { StoreFacts } from './facts.ts';
import { checkFindings, troubleOf, troubleOfFinding } from './finding.ts';

/** Fails if no controller runs, or the agent of this machine's node does not report. `nodeId`: undefined if it has none. */
export function checkDaemons(
  { controllers, isOwnAgentAlive, meta }: StoreFacts,
  nodeId: string | undefined,
): Finding[] {
  const troubles: Trouble[] = [];
  if (isKnown(controllers) && controllers.value.length === 0) troubles.push(troubleOf(reasonOf('no_leader', {})));

  const isAgentSilent = isOwnAgentAlive !== undefined && isKnown(isOwnAgentAlive) && !isOwnAgentAlive.value;
  // No agent reports to a restored cluster until an operator has confirmed it.
  const isFrozen = isKnown(meta) && meta.value?.restore?.confirmed === false;
  if (nodeId !== undefined && isAgentSilent && !isFrozen)
    troubles.push(troubleOf(reasonOf('node_lost', { node: nodeId })));
  return checkFindings('daemons', troubles, 0, '');
}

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
