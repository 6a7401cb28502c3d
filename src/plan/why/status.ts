// Summarizes a cluster, and finds what needs the operator's attention.
// Guarantees: pure; reports each problem once.
import type { ParsedEntry } from '#model/entry.ts';
import type { ClusterMeta, Condition, Node } from '#model/generated.ts';
import { explain, explainReason } from '#model/reasons.ts';
import { type About, adviceOn } from '#model/reasons/advice.ts';
import { editCommand, outputPlace } from '#model/reasons/commands.ts';
import { describeProblem } from '#model/validation/problem.ts';
import { nameOfStore } from '#plan/access/etcd-caveats.ts';
import type { StoreAccessFacts } from '#plan/doctor/facts.ts';
import { backupProblems } from '#plan/recovery/backups.ts';
import { keyProblems } from '#plan/secrets/master-keys.ts';
import { formatOf, formatRefusal, parseStoreMemory, trustStore } from '#plan/store/store-trust.ts';
import { deniedCalls } from './denied-calls.ts';
import { byId, idsOf, kindOf, recordsOf } from './entries.ts';
import { hostCertificates } from './https.ts';
import { type VersionInUse, versionsIn } from '#plan/upgrade/versions.ts';
import { type ExplainedReason, reasonIn } from './explained-reason.ts';

/** The cluster at one revision of its store. */
export interface StatusFacts {
  leader: string | undefined;
  revision: number;
  nowMs: number;
  all: readonly ParsedEntry[];
  /** Keys below the cluster's prefix that belong to no record. */
  strays: string[];
  /** Number of machines that wait for an approval. */
  waiting: number;
  /** The previous valid version of the meta record, if the store still has it. */
  previousMeta: ClusterMeta | undefined;
  /** Undefined if the store does not report it. */
  access: StoreAccessFacts | undefined;
}

/** A problem that needs the operator's attention. */
export interface StatusFinding {
  /** `cluster`, `store`, a key, or a record such as `service/web`, possibly with a slot. */
  subject: string;
  /** Code in snake_case. */
  reason: string;
  message: string;
  /** What the operator can do. */
  advice: string;
}

/** An overview of the cluster. A value is null if its record is missing or invalid; the counts include invalid records. */
export interface ClusterStatus {
  /** The state of the cluster's own record. `newer`: this version does not support the format that it names. */
  meta: 'valid' | 'invalid' | 'missing' | 'newer';
  cluster_id: string | null;
  environment: ClusterMeta['environment'] | null;
  uid: string | null;
  format: number | null;
  /** Of the living agents and controllers, the newest first. */
  versions: VersionInUse[];
  /** The leading controller. */
  leader: string | null;
  /** Of the store. */
  revision: number;
  counts: Record<'nodes' | 'nodes_active' | 'agents_alive' | 'services' | 'instances' | 'instances_ready' | 'invalid_records', number>;
  nodes: ({ node_id: string; valid: boolean; alive: boolean } & Required<Pick<Node, 'state' | 'intent'>>)[];
  services: ({ name: string; valid: boolean; managed: boolean } & Record<'desired' | 'ready' | 'updated', number | null>)[];
  findings: StatusFinding[];
}

/** The overview that follows from the facts. */
export function summarizeCluster(facts: StatusFacts): ClusterStatus {
  const { all, leader, revision } = facts;
  const [meta] = recordsOf(all, 'cluster');
  const [nodes, services, statuses] = [byId(all, 'node'), byId(all, 'service'), byId(all, 'service-status')];
  const liveness = byId(all, 'liveness');
  const ready = recordsOf(all, 'instance').filter(({ state, desired }) => state === 'ready' && (desired ?? 'running') === 'running');
  const newer = formatRefusal(formatOf(all.find((one) => kindOf(one) === 'cluster')));
  return {
    meta: newer ? 'newer' : meta ? 'valid' : byId(all, 'cluster').size > 0 ? 'invalid' : 'missing',
    cluster_id: meta?.cluster_id ?? null,
    environment: meta?.environment ?? null,
    uid: meta?.uid ?? null,
    format: newer?.details.format ?? (meta ? (meta.format ?? 1) : null),
    versions: versionsIn(all),
    leader: leader ?? null,
    revision,
    counts: {
      nodes: nodes.size,
      nodes_active: recordsOf(all, 'node').filter(({ state }) => state === 'active').length,
      agents_alive: liveness.size,
      services: services.size,
      instances: byId(all, 'instance').size,
      instances_ready: ready.length,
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
      const { desired = null, ready = null, updated = null } = statuses.get(name) ?? {};
      return { name, valid: service !== undefined, managed: service?.run !== undefined, desired, ready, updated };
    }),
    // Records of a newer format may look invalid here, and must not be repaired.
    findings: newer ? [findingOf('store', explainReason(newer))] : findingsOf(facts),
  };
}

/** Why programs do not trust this store, according to controllers and to the previous meta record. Agents write nothing to such a store. */
function trustFindings({ all, previousMeta }: StatusFacts): StatusFinding[] {
  const [meta] = recordsOf(all, 'cluster');
  const reported: ExplainedReason[] = recordsOf(all, 'controller').flatMap(({ distrust }) => distrust ?? []);
  const view = { revision: 0, meta: meta ?? ('invalid' as const), history: 'invalid' as const };
  const trust = trustStore(parseStoreMemory({ epoch: 0, revision: 0, ...previousMeta }), view);
  if (!trust.trusted) reported.push(explainReason(trust.refusal));
  return [...new Map(reported.map((one) => [one.reason, findingOf('store', one)])).values()];
}

/** Why instances are not ready, once for each service and reason. A lost node has a finding of its own. */
function instanceFindings(all: readonly ParsedEntry[]): StatusFinding[] {
  const stuck = new Map<string, { finding: StatusFinding; instances: string[] }>();
  for (const record of recordsOf(all, 'instance')) {
    if (record.reason === undefined || record.reason_code === 'node_lost') continue;
    if (record.state !== 'starting' && record.state !== 'unhealthy') continue;
    const { service, node_id: node, instance_id: id } = record;
    const place = { service, node, instance: `${service}/${id}`, edit: editCommand('service', service), output: outputPlace(record) };
    const finding = findingOf(`service/${service}`, reasonIn(record, record.state), place);
    const name = `${finding.subject} ${finding.reason}`;
    const known = stuck.get(name);
    if (known) known.instances.push(record.instance_id);
    else stuck.set(name, { finding, instances: [record.instance_id] });
  }
  return [...stuck.values()].map(({ finding, instances: [first = '', ...others] }) => {
    const names = others.length === 0 ? first : `${first} and ${others.length} more`;
    return { ...finding, message: `${names}: ${finding.message}` };
  });
}

/** What needs the operator's attention: conditions, blocked services, invalid records, unknown fields and keys. */
function findingsOf(facts: StatusFacts): StatusFinding[] {
  const { all, strays, waiting, access } = facts;
  const out = trustFindings(facts);
  if (access?.isFull)
    out.unshift(findingOf('store', explain('store_full', { problem: `${nameOfStore(access)} is out of space and accepts no writes` })));
  const controllers = recordsOf(all, 'controller');
  for (const problem of [...keyProblems(recordsOf(all, 'master-keys')[0], controllers), ...backupProblems(controllers, facts.nowMs)])
    out.push(findingOf('cluster', explainReason(problem)));
  if (waiting > 0) out.push(findingOf('cluster', explain('machine_waiting', { machines: waiting })));
  for (const key of strays) out.push(findingOf(key, explain('unknown_key')));
  const broken = new Set(all.flatMap((one) => (one.ok ? [] : [one.invalid.key])));
  for (const found of all) out.push(...recordFindings(found, broken));
  out.push(...instanceFindings(all));
  for (const call of deniedCalls(all, facts.nowMs)) out.push(findingOf(`service/${call.source}`, explain('call_denied', call)));
  for (const { node_id: node, problems } of hostCertificates(all, facts.nowMs))
    out.push(...problems.map((problem) => findingOf(problem.reason === 'host_elsewhere' ? 'cluster' : `node/${node}`, problem, { node })));
  // Controllers and agents report invalid records too: prints each problem once.
  const seen = new Set<string>();
  return out.filter(
    ({ subject, reason, message }) => !seen.has(`${subject} ${reason} ${message}`) && seen.add(`${subject} ${reason} ${message}`),
  );
}

function findingOf(subject: string, { reason, details, message }: ExplainedReason, place: Partial<About> = {}): StatusFinding {
  return { subject, reason, message, advice: adviceOn(reason, place, details) };
}

/** `broken`: keys of invalid records, which have findings of their own. */
function recordFindings(found: ParsedEntry, broken: ReadonlySet<string>): StatusFinding[] {
  const ids = idsOf(found);
  const [id = ''] = ids;
  if (!found.ok) {
    const { kind, problems } = found.invalid;
    const place = { edit: editCommand(kind, ...ids) };
    return problems.map((problem) =>
      findingOf([kind, ...ids].join('/'), { reason: 'invalid_record', message: describeProblem(problem) }, place),
    );
  }
  const kind = found.kind === 'service-status' ? 'service' : found.kind;
  const subject = [kind, ...ids].join('/');
  const place = { edit: editCommand(kind, ...ids), ...(kind === 'node' && { node: id }), ...(kind === 'service' && { service: id }) };
  const out = found.entry.unknown.map(({ path, nearest }) =>
    findingOf(subject, { reason: 'unknown_field', message: `${path}${nearest ? `; did you mean ${nearest}?` : ''}` }, place),
  );
  const add = (conditions: readonly Condition[]): void => {
    // Every node and service has the condition mass_loss: reports it once, for the cluster.
    for (const { type, details, message, key } of conditions)
      if (!broken.has(key ?? ''))
        out.push(findingOf(type === 'mass_loss' ? 'cluster' : subject, { reason: type, details, message }, place));
  };
  if (found.kind === 'node') add(found.entry.record.conditions ?? []);
  if (found.kind !== 'service-status') return out;
  const { conditions, blocked, rollout } = found.entry.record;
  add(conditions);
  for (const one of blocked) out.push(findingOf(one.slot === undefined ? subject : `${subject} slot ${one.slot}`, one, place));
  if (rollout?.state === 'failed' || rollout?.state === 'rolled_back')
    out.push(findingOf(subject, { reason: `rollout_${rollout.state}`, message: rollout.message ?? rollout.revision }, place));
  return out;
}
