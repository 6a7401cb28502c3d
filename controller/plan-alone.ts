// Evaluates some services as if the cluster had no others, so that the guard finds those that are slow.
import type { Input } from '#loop/plan-guard.ts';
import { kinds } from '#model/core/kinds.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import { type ClusterSnapshot, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { entryKindOf } from '#plan/core/entries.ts';
import type { ProblemFacts } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { planCluster } from '#plan/loops/cluster/cluster.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { planCallTargets } from '#plan/network/sidecars/call-targets.ts';

/** Returns the service to which a record belongs; undefined if it concerns all. */
function serviceOf(parsed: ParsedEntry): string | undefined {
  const { ids, kind } = parsed.ok ? parsed : parsed.invalid;
  return kind === 'service' ? ids['name'] : ids['service'];
}

function isPlanned(parsed: ParsedEntry): boolean {
  const kind = entryKindOf(parsed);
  return kind !== 'event' && !kinds[kind].path.startsWith('reports/');
}

/** Returns a pure function that does all that the controller does with these services, and discards the results. */
export function plannerOfServices(
  snapshot: ClusterSnapshot,
  facts: ProblemFacts,
): (services: readonly Input[]) => void {
  const byService = Map.groupBy(facts.all.filter(isPlanned), serviceOf);
  return (services) => {
    const all = [undefined, ...services.map(({ key }) => key)].flatMap((name) => byService.get(name) ?? []);
    const tables = emptyTables(snapshot.tables.clusterId);
    for (const parsed of all) putParsed(tables, parsed);
    planCluster({ ...snapshot, tables });
    planCallTargets(tables);
    planAddresses({ ...snapshot, tables });
    findProblems({ ...facts, all });
  };
}
