// Reads an overview of the cluster, and its problems.
import { lastOutputLine } from '#plan/apps/health/last-output.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { failedBuilds, instancesWithUnreadOutput } from '#plan/explain/problems/unread-output.ts';
import { type ClusterStatus, summarizeCluster } from '#plan/explain/status/status.ts';
import type { AgentsContext } from '#ops/core/agents.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { checkExists } from '#ops/store/read.ts';
import { readBuildErrors } from './build-errors.ts';
import { readFacts } from './facts.ts';
import { readLastOutput } from './last-output.ts';

/**
 * Returns nodes, services, and what needs the operator's attention. A cluster that does not exist is no error: its
 * `meta` is `missing`.
 * @role viewer for stacks
 */
export async function clusterStatus(context: OpContext): Promise<ClusterStatus> {
  const facts = await readFacts(context);
  return compute(context, () => summarizeCluster(facts));
}

/**
 * Returns what is wrong now, the most severe first. Throws `invalid_argument` if the cluster does not exist.
 * @role viewer for stacks
 */
export async function listProblems(context: AgentsContext): Promise<ClusterProblem[]> {
  const facts = await readFacts(context);
  if (facts.all.length === 0) await checkExists(context);

  const [read, buildErrors] = await Promise.all([
    readLastOutput(context, { instances: instancesWithUnreadOutput(facts) }),
    readBuildErrors(context, failedBuilds(facts)),
  ]);
  const outputs = new Map(read.map(({ instance_id: id, lines }) => [id, lastOutputLine(lines.join('\n'))]));
  return compute(context, () => findProblems({ ...facts, outputs, buildErrors }));
}
