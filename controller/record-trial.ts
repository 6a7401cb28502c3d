// Evaluates some records as if the cluster had no others of their kinds, so that the guard finds those that are slow.
import type { Input, Trial } from '#loop/plan-guard.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { oncePer } from '#model/core/once-per.ts';
import type { ParsedEntry, ValidEntry } from '#model/store/entry.ts';
import { type ClusterSnapshot, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { entryKindOf, keyAndRevisionOf } from '#plan/core/entries.ts';
import type { ProblemFacts } from '#plan/explain/problems/problem.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { planCluster } from '#plan/loops/cluster/cluster.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { planCallTargets } from '#plan/network/sidecars/call-targets.ts';

export interface RecordInput extends Input {
  parsed: ValidEntry;
  stack: string | undefined;
}

/**
 * What a deployer writes besides services, and what the reports of a node become. An invalid record of these kinds
 * counts as unknown, so it deletes no data and opens no access.
 */
const ofStacks: ReadonlySet<Kind> = new Set([
  'stack',
  'policy',
  'job-run',
  'backup-request',
  'database-change',
  'volume',
  'instance',
]);
const ofNodes: ReadonlySet<Kind> = new Set(['node', 'calls', 'tls-report']);

export const isFreezable = (kind: Kind): boolean => ofStacks.has(kind) || ofNodes.has(kind);
export const isOfNode = ({ parsed }: RecordInput): boolean => ofNodes.has(parsed.kind);

function inputOf(parsed: ValidEntry, owner: string, stack: string | undefined): RecordInput {
  const { entry, ids, kind } = parsed;
  const name = `${kind} ${Object.values(ids).join('/')} ${entry.modRevision}`;
  return { name, owner, stack, parsed, record: entry.record };
}

export const serviceInput = oncePer((service: ValidEntry<'service'>): RecordInput => {
  const { name, stack } = service.entry.record;
  return inputOf(service, stack ?? name, stack);
});

/** Returns the inputs of records that are no services. Those of unknown services all have the same owner. */
export function otherInputs(records: readonly ValidEntry[], services: readonly ValidEntry<'service'>[]): RecordInput[] {
  const byName = new Map(services.map((service) => [service.entry.record.name, serviceInput(service)]));
  return records.map((parsed) => {
    if (ofNodes.has(parsed.kind)) return inputOf(parsed, `node/${parsed.ids['node_id']}`, undefined);
    const stack = parsed.kind === 'stack' || parsed.kind === 'policy' ? parsed.entry.record.stack : undefined;
    if (stack !== undefined) return inputOf(parsed, stack, stack);

    // A policy between two stacks must not use up the time of either one.
    const named = servicesNamedBy(parsed).flatMap((name) => byName.get(name) ?? []);
    const owners = new Set(named.map(({ owner }) => owner));
    return inputOf(parsed, [...owners].join(' '), named[0]?.stack);
  });
}

function servicesNamedBy(parsed: ValidEntry): string[] {
  if (parsed.kind !== 'policy') return [parsed.ids['service'] ?? ''];
  return [parsed.entry.record.target_service, parsed.entry.record.source_service];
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

/**
 * Returns a trial that does all that the controller does with its inputs, and discards the results. A plan has a record
 * of `withheld` only as an input, and any other record of a service together with that service.
 */
export function recordTrial(
  snapshot: ClusterSnapshot,
  facts: ProblemFacts,
  withheld: readonly RecordInput[],
): Trial<RecordInput> {
  const keys = new Set(withheld.map(({ parsed }) => parsed.entry.key));
  const others = facts.all.filter((parsed) => isPlanned(parsed) && !keys.has(keyAndRevisionOf(parsed).key));
  const byService = Map.groupBy(others, serviceOf);
  const recordsOf = ({ parsed }: RecordInput): ParsedEntry[] =>
    parsed.kind === 'service' ? [parsed, ...(byService.get(parsed.entry.record.name) ?? [])] : [parsed];
  return {
    plan(inputs) {
      const all = [...(byService.get(undefined) ?? []), ...inputs.flatMap(recordsOf)];
      const tables = emptyTables(snapshot.tables.clusterId);
      for (const parsed of all) putParsed(tables, parsed);
      planCluster({ ...snapshot, tables });
      planCallTargets(tables);
      planAddresses({ ...snapshot, tables });
      findProblems({ ...facts, all });
    },
    instancesOf({ parsed }) {
      if (parsed.kind !== 'service') return 0;
      const { name, replicas = 1 } = parsed.entry.record;
      return Math.max(snapshot.tables.instances.get(name)?.size ?? 0, replicas);
    },
  };
}
