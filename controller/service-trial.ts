// Evaluates some services as if the cluster had no others, so that the guard finds those that are slow.
import type { Input, Trial } from '#loop/plan-guard.ts';
import type { Service } from '#model/core/generated.ts';
import { kinds } from '#model/core/kinds.ts';
import type { ParsedEntry } from '#model/store/entry.ts';
import { type ClusterSnapshot, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { entryKindOf } from '#plan/core/entries.ts';
import type { ProblemFacts } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { planCluster } from '#plan/loops/cluster/cluster.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { planCallTargets } from '#plan/network/sidecars/call-targets.ts';

export interface ServiceInput extends Input {
  record: Service;
}

/** Returns the service to which a record belongs; undefined if it concerns all. */
function serviceOf(parsed: ParsedEntry): string | undefined {
  const { ids, kind } = parsed.ok ? parsed : parsed.invalid;
  return kind === 'service' ? ids['name'] : ids['service'];
}

function isPlanned(parsed: ParsedEntry): boolean {
  const kind = entryKindOf(parsed);
  return kind !== 'event' && !kinds[kind].path.startsWith('reports/');
}

/** Returns a trial that does all that the controller does with services, and discards the results. */
export function serviceTrial(snapshot: ClusterSnapshot, facts: ProblemFacts): Trial<ServiceInput> {
  const byService = Map.groupBy(facts.all.filter(isPlanned), serviceOf);
  return {
    plan(services) {
      const all = [undefined, ...services.map(({ record }) => record.name)].flatMap(
        (name) => byService.get(name) ?? [],
      );
      const tables = emptyTables(snapshot.tables.clusterId);
      for (const parsed of all) putParsed(tables, parsed);
      planCluster({ ...snapshot, tables });
      planCallTargets(tables);
      planAddresses({ ...snapshot, tables });
      findProblems({ ...facts, all });
    },
    instancesOf: ({ record }) => Math.max(snapshot.tables.instances.get(record.name)?.size ?? 0, record.replicas ?? 1),
  };
}
