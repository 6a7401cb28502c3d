// Reads what the findings of a cluster are made from, for `problems`, `status` and `why`.
import type { ClusterMeta } from '#model/core/generated.ts';
import { clusterPrefix, keyOf, leaderKey, parseKey } from '#model/core/keys.ts';
import { isKnown } from '#plan/core/finding.ts';
import type { ProblemFacts } from '#plan/explain/findings/facts.ts';
import { type OpContext } from '#ops/core/context.ts';
import { inspectStore } from '#ops/store/inspect.ts';
import { withoutOverdue } from '#plan/nodes/silent.ts';
import { lastReadable } from '#ops/store/history.ts';
import { readRecords } from '#ops/store/read.ts';
import { readCluster } from '#ops/store/snapshot.ts';

/** Reads the records at one revision, the state of the store, and the controller's history if this process has it. */
export async function readFacts(context: OpContext): Promise<ProblemFacts & { revision: number }> {
  const { clusterId, stacks } = context;
  const [{ all, kvs, revision }, machines, access] = await Promise.all([
    readCluster(context),
    readRecords(context, 'waiting-machine'),
    inspectStore(context, (inspector) => inspector.state()),
  ]);
  const controllerPrefix = `${clusterPrefix(clusterId)}controller/`;
  const meta = kvs.find(({ key }) => key === keyOf(clusterId, 'cluster'));
  const lastValidMeta = meta && (await lastReadable(context, meta.key, meta.modRevision));
  const leader = kvs.find(({ key }) => key === leaderKey(clusterId));
  return {
    clusterId,
    stacks,
    leader: leader?.value,
    term: leader?.createRevision,
    revision,
    nowMs: context.clock.now(),
    all: withoutOverdue(all, context.clock.now(), isKnown(access) && access.value.isFull),
    // Keys that belong neither to a record nor to the controllers.
    strays: kvs
      .filter(({ key }) => !parseKey(clusterId, key) && !key.startsWith(controllerPrefix))
      .map(({ key }) => key),
    waiting: machines.filter(({ decision }) => decision === undefined).length,
    previousMeta: lastValidMeta?.entry.record as ClusterMeta | undefined,
    access: isKnown(access) ? access.value : undefined,
    history: readOpenProblems(context),
  };
}

const maxOpenProblems = 5000;

/** Returns the problems that still hold in the history. Undefined if it is unreadable: diagnosis must work without it. */
function readOpenProblems({ clock, eventLog, stacks }: OpContext): ProblemFacts['history'] {
  const query = { sinceMs: clock.now(), untilMs: Number.MAX_SAFE_INTEGER, stacks, limit: maxOpenProblems };
  try {
    return eventLog?.problems(query).filter(({ ended_at: end }) => end === undefined);
  } catch {
    return undefined;
  }
}
