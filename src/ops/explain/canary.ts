// Compares the error rate of a service's canaries with that of its old instances, as their sidecars count it.
// Guarantees: writes no figure to the store, and asks only the nodes of the instances.
import { desiredOf } from '#model/apps/defaults.ts';
import { readValid } from '#ops/store/change.ts';
import { idOf } from '#ops/store/kinds.ts';
import { readRecord, readRecords } from '#ops/store/read.ts';
import { callsByRevision, type RevisionCalls } from '#plan/explain/usage/error-rates.ts';
import type { AgentsContext, Unanswered } from '#ops/core/agents.ts';
import { askNodes } from './usage.ts';

/** `revisions` lacks the figures of the `unanswered` nodes. */
export interface CanaryCalls {
  revisions: RevisionCalls[];
  unanswered: Unanswered[];
}

/**
 * Returns the calls of the last five minutes for each revision; none unless the rollout has canaries. Throws
 * `not_found`, `invalid_record` and `api_denied`.
 * @role viewer for stacks
 */
export async function compareCanary(context: AgentsContext, input: { service: string }): Promise<CanaryCalls> {
  const { name } = (await readValid(context, 'service', [idOf('service', input.service)])).record;
  const { rollout } = (await readRecord(context, 'service-status', [name])) ?? {};
  if (!rollout?.canary) return { revisions: [], unanswered: [] };
  const instances = (await readRecords(context, 'instance', [name])).filter(
    (instance) => desiredOf(instance) === 'running',
  );
  const nodes = [...new Set(instances.map(({ node_id: id }) => id))];
  const { answers, unanswered } = await askNodes(context, nodes, (agents, id, signal) =>
    agents.calls(id, name, signal),
  );
  return { revisions: callsByRevision(instances, rollout.revision, answers), unanswered };
}
