// Reads an overview of the cluster, and its problems.
import type { ClusterMeta } from '#model/core/generated.ts';
import { clusterPrefix, keyOf, leaderKey, parseKey } from '#model/core/keys.ts';
import { isKnown } from '#plan/core/finding.ts';
import type { ClusterProblem, ProblemFacts } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { type ClusterStatus, summarizeCluster } from '#plan/explain/status/status.ts';
import { compute, type OpContext } from '#ops/core/context.ts';
import { inspectStore } from '#ops/store/inspect.ts';
import { withoutOverdue } from '#plan/nodes/silent.ts';
import { lastReadable } from '#ops/store/history.ts';
import { checkExists, readRecords } from '#ops/store/read.ts';
import { readCluster } from '#ops/store/snapshot.ts';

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
export async function listProblems(context: OpContext): Promise<ClusterProblem[]> {
  const facts = await readFacts(context);
  if (facts.all.length === 0) await checkExists(context);
  return compute(context, () => findProblems(facts));
}

async function readFacts(context: OpContext): Promise<ProblemFacts & { revision: number }> {
  const { clusterId, stacks } = context;
  const [{ all, kvs, revision }, machines, access] = await Promise.all([
    readCluster(context),
    readRecords(context, 'waiting-machine'),
    inspectStore(context, (inspector) => inspector.state()),
  ]);
  const own = `${clusterPrefix(clusterId)}controller/`;
  const meta = kvs.find(({ key }) => key === keyOf(clusterId, 'cluster'));
  const previous = meta && (await lastReadable(context, meta.key, meta.modRevision));
  return {
    stacks,
    leader: kvs.find(({ key }) => key === leaderKey(clusterId))?.value,
    revision,
    nowMs: context.clock.now(),
    all: withoutOverdue(all, context.clock.now(), isKnown(access) && access.value.isFull),
    strays: kvs.filter(({ key }) => !parseKey(clusterId, key) && !key.startsWith(own)).map(({ key }) => key),
    waiting: machines.filter(({ decision }) => decision === undefined).length,
    previousMeta: previous?.entry.record as ClusterMeta | undefined,
    access: isKnown(access) ? access.value : undefined,
  };
}
