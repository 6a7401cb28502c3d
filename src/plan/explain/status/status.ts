// Summarizes a cluster. Pure.
import type { ClusterMeta, Node } from '#model/core/generated.ts';
import { indexFacts, type ProblemFacts, withoutUnknown } from '#plan/explain/findings/facts.ts';
import type { ClusterProblem } from '#plan/explain/problems/problem.ts';
import { problemsIn } from '#plan/explain/problems/problems.ts';
import { type FloatingState, floatingStateOf } from '#plan/ingress/floating-address.ts';
import { isInternalJob } from '#plan/jobs/one-off.ts';
import { formatOf, formatRefusal } from '#plan/store/store-trust.ts';
import { type VersionInUse, versionsIn } from '#plan/install/upgrade/versions.ts';
import { byId, entryKindOf, validRecordsOf } from '#plan/core/entries.ts';
import { oldestFormat } from '#model/store/format.ts';

/**
 * An overview of the cluster. A value is null if its record is missing or invalid; the counts include invalid records.
 */
export interface ClusterStatus {
  /** The state of the cluster's own record. `unsupported`: this version does not support the format that it names. */
  meta: 'valid' | 'invalid' | 'missing' | 'unsupported';
  cluster_id: string | null;
  environment: ClusterMeta['environment'] | null;
  uid: string | null;
  format: number | null;
  /** Of the living agents and controllers, the newest first. */
  versions: VersionInUse[];
  /** The leading controller. */
  leader: string | null;
  /** Null if the cluster has no floating address. */
  floating: FloatingState | null;
  /** Of the store. */
  revision: number;
  counts: Record<
    'nodes' | 'nodes_active' | 'agents_alive' | 'services' | 'instances' | 'instances_ready' | 'invalid_records',
    number
  >;
  nodes: ({ node_id: string; valid: boolean; alive: boolean } & Required<Pick<Node, 'state' | 'intent'>>)[];
  services: ({ name: string; valid: boolean; managed: boolean } & Record<
    'desired' | 'ready' | 'updated',
    number | null
  >)[];
  findings: ClusterProblem[];
}

/** Summarizes the cluster's nodes, services and problems for `status`. */
export function summarizeCluster(facts: ProblemFacts & { revision: number }): ClusterStatus {
  const { all, leader, revision } = facts;
  const indexed = indexFacts(facts);
  const [meta] = validRecordsOf(all, 'cluster');
  // In these maps, an invalid record has the value undefined.
  const nodes = byId(all, 'node');
  const services = byId(all, 'service');
  const statuses = byId(all, 'service-status');
  for (const [name, service] of services) if (service && isInternalJob(service)) services.delete(name);
  const liveness = byId(all, 'liveness');
  const readyInstances = validRecordsOf(all, 'instance').filter(
    ({ desired = 'running', node_id: id, state }) =>
      state === 'ready' && desired === 'running' && !indexed.silent.has(id),
  );
  const unsupportedFormat = formatRefusal(formatOf(all.find((entry) => entryKindOf(entry) === 'cluster')));
  return {
    meta: unsupportedFormat ? 'unsupported' : meta ? 'valid' : byId(all, 'cluster').size > 0 ? 'invalid' : 'missing',
    cluster_id: meta?.cluster_id ?? null,
    environment: meta?.environment ?? null,
    uid: meta?.uid ?? null,
    format: unsupportedFormat?.details.format ?? (meta ? (meta.format ?? oldestFormat) : null),
    versions: versionsIn(all),
    leader: leader ?? null,
    floating: floatingStateOf(meta, validRecordsOf(all, 'node'), liveness, facts.nowMs) ?? null,
    revision,
    counts: {
      nodes: nodes.size,
      nodes_active: validRecordsOf(all, 'node').filter(({ state }) => state === 'active').length,
      agents_alive: liveness.size,
      services: services.size,
      instances: byId(all, 'instance').size,
      instances_ready: readyInstances.length,
      invalid_records: all.filter(({ ok }) => !ok).length,
    },
    nodes: [...nodes].map(([id, node]) => ({
      node_id: id,
      valid: node !== undefined,
      state: node?.state ?? 'pending',
      intent: node?.intent ?? 'active',
      alive: liveness.has(id),
    })),
    services: [...services].map(([name, service]) => {
      const status = statuses.get(name);
      const { desired = null, ready = null, updated = null } = status ? withoutUnknown(indexed, name, status) : {};
      return { name, valid: service !== undefined, managed: service?.run !== undefined, desired, ready, updated };
    }),
    findings: problemsIn(indexed),
  };
}
