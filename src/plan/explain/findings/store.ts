// Findings of the store: its space, its members, and whether the daemons trust it.
import type { Controller } from '#model/core/generated.ts';
import { explain, explainReason } from '#model/explain/reasons.ts';
import { nameOfStore } from '#plan/access/etcd-caveats.ts';
import { byId } from '#plan/core/entries.ts';
import type { ExplainedReason } from '#plan/core/explained-reason.ts';
import { parseStoreMemory, trustStore } from '#plan/store/store-trust.ts';
import { type IndexedFacts, recordsOf, type StoreAccessFacts } from './facts.ts';
import { type ClusterFinding, findingOf } from './finding.ts';

export function storeFindings(facts: IndexedFacts): ClusterFinding[] {
  const controllers = recordsOf(facts.tables.controllers);
  const downHosts = controllers.flatMap(({ down_members: hosts = [] }) => hosts);
  return [
    ...(facts.access ? spaceFindings(facts.access) : []),
    ...trustFindings(controllers, refusalOfMeta(facts)),
    ...downHosts.map((host) => findingOf('store', explain('store_member_down', { host }))),
  ];
}

/** Finds a full store, and nodes that use most of their share. */
export function spaceFindings(access: StoreAccessFacts): ClusterFinding[] {
  const { crowded = [], isAlmostFull, isFull } = access;
  const name = nameOfStore(access);
  const problems: string[] = [];
  if (isFull) problems.push(`${name} is out of space and accepts no writes`);
  if (isAlmostFull) problems.push(`${name} is almost full and accepts no writes of deployers`);

  return [
    ...problems.map((problem) => findingOf('store', explain('store_full', { problem }))),
    ...crowded.map(({ bytes, limit, nodeId: node, part }) =>
      findingOf('store', explain('share_crowded', { node, part, bytes, limit }), { node }),
    ),
  ];
}

/** Finds why the store is not trusted, once for each reason. `own`: what the reader has found itself. */
export function trustFindings(controllers: readonly Controller[], own?: ExplainedReason): ClusterFinding[] {
  const refusals = [...controllers.map(({ distrust }) => distrust), own].filter((refusal) => refusal !== undefined);
  const byReason = new Map(refusals.map((refusal) => [refusal.reason, refusal]));
  // Critical even if only a newer controller knows the reason.
  return [...byReason.values()].map((refusal) => findingOf('store', refusal, { severity: 'critical' }));
}

/**
 * Returns why a daemon that knows the previous version of the cluster's meta record would not trust the store with the
 * current one; undefined if it would.
 */
function refusalOfMeta({ all, previousMeta, tables }: IndexedFacts): ExplainedReason | undefined {
  const meta = tables.meta?.record ?? (byId(all, 'cluster').size > 0 ? 'invalid' : 'absent');
  const memory = parseStoreMemory({ epoch: 0, revision: 0, ...previousMeta });
  const trust = trustStore(memory, { revision: 0, meta, history: 'invalid' });
  if (trust.trusted) return undefined;

  const refusal = explainReason(trust.refusal);
  const since = refusal.reason === 'restore_unconfirmed' ? tables.meta?.record.restore?.restored_at : undefined;
  return { ...refusal, since };
}
