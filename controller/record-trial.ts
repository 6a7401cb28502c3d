// Evaluates some records as if the cluster had no others of their kinds, so that the guard finds those that are slow.
import type { Input, Trial } from '#loop/plan-guard.ts';
import { specKeyOf } from '#model/apps/run-specs.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { oncePer } from '#model/core/once-per.ts';
import type { ParsedEntry, ValidEntry } from '#model/store/entry.ts';
import { type ClusterSnapshot, emptyTables, putParsed } from '#plan/core/cluster/snapshot.ts';
import { entryKindOf, keyAndRevisionOf } from '#plan/core/entries.ts';
import type { ProblemFacts } from '#plan/explain/findings/facts.ts';
import { findProblems } from '#plan/explain/problems/problems.ts';
import { planCluster } from '#plan/loops/cluster/cluster.ts';
import { planAddresses } from '#plan/network/names/plan.ts';
import { planCallTargets } from '#plan/network/sidecars/call-targets.ts';
import type { AddressFacts } from '#plan/nodes/stated-address.ts';
import { planReports } from '#plan/reports/reports.ts';

export interface RecordInput extends Input {
  parsed: ValidEntry;
  stack: string | undefined;
}

/**
 * What deployers and nodes write besides services, and the records that repeat it. An invalid record of these kinds
 * deletes no data and opens no access, and the controller does not write it again at once, as it does a status.
 */
const stackKinds: ReadonlySet<Kind> = new Set([
  'stack',
  'policy',
  'job-run',
  'backup-request',
  'stack-backup',
  'database-change',
  'volume',
  'instance',
  'instance-report',
  'assignment',
  'revision',
  'backup',
  'archive',
  'move',
  'volume-order',
  'order-report',
]);
const nodeKinds: ReadonlySet<Kind> = new Set(['node', 'node-report', 'calls', 'tls-report']);

export const isFreezable = (kind: Kind): boolean => stackKinds.has(kind) || nodeKinds.has(kind);
export const isOfNode = ({ parsed }: RecordInput): boolean => nodeKinds.has(parsed.kind);

const idOf = ({ ids }: ValidEntry): string => Object.values(ids).join('/');

function inputOf(parsed: ValidEntry, owner: string, stack: string | undefined): RecordInput {
  const { entry, kind } = parsed;
  const name = `${kind} ${idOf(parsed)} ${entry.modRevision}`;
  return { name, owner, stack, parsed, record: entry.record };
}

export const serviceInput = oncePer((service: ValidEntry<'service'>): RecordInput => {
  const { name, stack } = service.entry.record;
  return inputOf(service, stack ?? name, stack);
});

/**
 * Wraps records other than services for the guard against slow plans. Each gets the `owner` that its planning time
 * counts for: its node, its stack, or the owners of the services that it names. Those of unknown services share one.
 */
export function otherInputs(records: readonly ValidEntry[], services: readonly ValidEntry<'service'>[]): RecordInput[] {
  const byName = new Map(services.map((service) => [service.entry.record.name, serviceInput(service)]));
  const orders = new Map(records.filter(({ kind }) => kind === 'volume-order').map((order) => [idOf(order), order]));
  return records.map((parsed) => {
    if (nodeKinds.has(parsed.kind)) return inputOf(parsed, `node/${parsed.ids['node_id']}`, undefined);
    const stack = parsed.kind === 'stack' || parsed.kind === 'policy' ? parsed.entry.record.stack : undefined;
    if (stack !== undefined) return inputOf(parsed, stack, stack);

    // The report of an order is only planned together with that order.
    const subject = parsed.kind === 'order-report' ? (orders.get(idOf(parsed)) ?? parsed) : parsed;
    const named = servicesNamedBy(subject).flatMap((name) => byName.get(name) ?? []);
    // A policy between two stacks must not use up the time of either one.
    const owners = new Set(named.map(({ owner }) => owner));
    return inputOf(parsed, [...owners].join(' '), named[0]?.stack);
  });
}

function servicesNamedBy(parsed: ValidEntry): string[] {
  if (parsed.kind === 'volume-order') return parsed.entry.record.volumes.flatMap(({ service }) => service ?? []);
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
  // Without it, no other report of its node is copied.
  if (kind === 'node-report') return true;
  return kind !== 'event' && !kinds[kind].path.startsWith('reports/');
}

/**
 * Returns a trial: its `plan` runs all planners on the given records plus the cluster-wide ones, and discards the
 * results, so that the caller can time it. A service brings its other records along. A record of `withheld` is part of
 * a plan only if it is given.
 */
export function recordTrial(
  { addresses, facts, snapshot }: { snapshot: ClusterSnapshot; facts: ProblemFacts; addresses: AddressFacts },
  withheld: readonly RecordInput[],
): Trial<RecordInput> {
  const keys = new Set(withheld.map(({ parsed }) => parsed.entry.key));
  const others = facts.all.filter((parsed) => isPlanned(parsed) && !keys.has(keyAndRevisionOf(parsed).key));
  const byService = Map.groupBy(others, serviceOf);
  const byKey = new Map(others.map((parsed) => [keyAndRevisionOf(parsed).key, parsed]));
  const recordsOf = ({ parsed }: RecordInput): ParsedEntry[] => {
    if (parsed.kind === 'service') return [parsed, ...(byService.get(parsed.entry.record.name) ?? [])];
    const runSpec = byKey.get(specKeyOf(snapshot.tables.clusterId, parsed) ?? '');
    return runSpec ? [runSpec, parsed] : [parsed];
  };
  return {
    plan(inputs) {
      const all = [...(byService.get(undefined) ?? []), ...new Set(inputs.flatMap(recordsOf))];
      const tables = emptyTables(snapshot.tables.clusterId);
      for (const parsed of all) putParsed(tables, parsed);
      planReports(tables, tables.reports.keys(), addresses);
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
