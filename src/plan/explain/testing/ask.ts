// Asks a cluster in memory as the commands do: with its records and events, and without the controller's memory.
import type { Event } from '#model/core/generated.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import { parseEntry } from '#model/validation/parse-entry.ts';
import { indexFacts, type ProblemFacts } from '#plan/explain/findings/facts.ts';
import { memoryOfRecords } from '#plan/explain/findings/memory.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import type { Explanation, WhyInput, WhySubject } from '#plan/explain/why/parts.ts';
import { explain, whyInputOf } from '#plan/explain/why/why.ts';
import { clusterId, type ModelCluster } from '#plan/loops/cluster/testing/model-cluster.ts';

/** Facts that differ from those of a cluster with a leader. */
export type Asked = Partial<ProblemFacts> & { events?: readonly Event[] };

export function factsOf({ nowMs, store }: ModelCluster, { events = [], ...more }: Asked = {}): ProblemFacts {
  const records = [...store].flatMap(([key, stored]) => parseEntry(clusterId, { ...stored, key, lease: '1' }) ?? []);
  const parsedEvents = events.map((record, at): ParsedEntry => {
    const entry = { key: `e${at}`, modRevision: at + 1, createRevision: at + 1, lease: '1', record, unknown: [] };
    return { ok: true, kind: 'event', ids: { id: entry.key }, entry };
  });
  const unknown = { strays: [], waiting: 0, previousMeta: undefined, access: undefined };
  return { clusterId, all: [...records, ...parsedEvents], nowMs, leader: 'controller-1', term: 0, ...unknown, ...more };
}

export function askProblems(cluster: ModelCluster, asked?: Asked): ClusterProblem[] {
  return findProblems(factsOf(cluster, asked));
}

export function whyInputFor(cluster: ModelCluster, asked?: Asked): WhyInput {
  const facts = indexFacts(factsOf(cluster, asked));
  const snapshot = cluster.snapshot();
  const memory = memoryOfRecords(snapshot.tables, facts.events, facts.term, snapshot);
  return whyInputOf(facts, { ...snapshot, memory });
}

export function askWhy(cluster: ModelCluster, subject: WhySubject, asked?: Asked): Explanation | undefined {
  return explain(whyInputFor(cluster, asked), subject);
}
