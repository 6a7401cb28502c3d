// status: prints an overview of the cluster, and what needs the operator's attention.
import { parseEntry } from '#model/entry.ts';
import { exitCodes } from '#model/errors.ts';
import type {
  ClusterMeta,
  Condition,
  Controller,
  Node,
  Service,
  ServiceInstance,
  ServiceStatus,
  WaitingMachine,
} from '#model/generated.ts';
import { clusterPrefix, leaderKey, parseKey } from '#model/keys.ts';
import type { Kind } from '#model/kinds.ts';
import { type About, adviceOn } from '#model/reasons/advice.ts';
import { explain, explainReason } from '#model/reasons.ts';
import { editCommand, outputPlace } from '#model/reasons/commands.ts';
import { describeProblem } from '#model/validation/problem.ts';
import type { StoreAccessFacts } from '#plan/doctor/facts.ts';
import { isKnown } from '#plan/doctor/finding.ts';
import { parseStoreMemory, trustStore } from '#plan/store/store-trust.ts';
import { nameOfStore } from '#plan/access/etcd-caveats.ts';
import { type ExplainedReason, reasonIn } from '#plan/why/explained-reason.ts';
import { tableOf } from '#cli/output/columns.ts';
import type { Context } from '#cli/context.ts';
import { accessTo } from './doctor/store.ts';
import { known } from './doctor/collect.ts';
import { nameOf } from '#ops/records/kinds.ts';
import { entryOf, type Found, idsOfFound, listKind } from '#ops/records/read.ts';
import { renderData } from '#cli/output/result.ts';
import { lastReadable } from '#ops/records/history.ts';
import { paint, renderTable, visible } from '#cli/output/table.ts';
import { count } from '#model/count.ts';
import { ofKind, viewOf } from '#cli/output/view.ts';

interface Overview {
  meta: ClusterMeta | undefined;
  leader: string | undefined;
  revision: number;
  all: Found[];
  /** Keys below the cluster's prefix that belong to no record. */
  strays: string[];
  /** Number of machines that wait for an approval. */
  waiting: number;
  /** The previous valid version of the meta record, if the store still has it. */
  previousMeta: ClusterMeta | undefined;
  /** Undefined if the store does not report it. */
  access: StoreAccessFacts | undefined;
}

export async function status(context: Context): Promise<number> {
  const overview = await readOverview(context);
  if (context.output === 'json' || context.output === 'yaml') context.terminal.out(renderData(context.output, overviewData(overview)));
  else printOverview(context, overview);
  // A mistyped name looks like an empty cluster: returns a failure.
  return ofKind(overview.all, 'cluster').length > 0 ? exitCodes.done : exitCodes.failed;
}

async function readOverview(context: Context): Promise<Overview> {
  const { store, clusterId } = context;
  const [{ kvs, revision }, access] = await Promise.all([store.list(clusterPrefix(clusterId)), known(() => accessTo(context))]);
  const all = kvs.flatMap((kv) => parseEntry(clusterId, kv) ?? []);
  const own = `${clusterPrefix(clusterId)}controller/`;
  const strays = kvs.filter(({ key }) => !parseKey(clusterId, key) && !key.startsWith(own)).map(({ key }) => key);
  const leader = kvs.find(({ key }) => key === leaderKey(clusterId));
  const [cluster] = ofKind(all, 'cluster');
  const previousMeta = cluster && (await previousMetaOf(context, cluster));
  const machines = (await listKind(context, 'waiting-machine')).flatMap(
    (one) => (entryOf(one)?.record as WaitingMachine | undefined) ?? [],
  );
  return {
    meta: cluster && (entryOf(cluster)?.record as ClusterMeta | undefined),
    leader: leader?.value,
    revision,
    all,
    strays,
    waiting: machines.filter(({ decision }) => decision === undefined).length,
    previousMeta,
    access: isKnown(access) ? access.value : undefined,
  };
}

async function previousMetaOf(context: Context, cluster: Found): Promise<ClusterMeta | undefined> {
  const { key, modRevision } = cluster.ok ? cluster.entry : cluster.invalid;
  return (await lastReadable(context, key, modRevision))?.entry.record as ClusterMeta | undefined;
}

interface Finding {
  about: string;
  reason: string;
  message: string;
  /** What the operator can do; absent if the message says it. */
  advice?: string;
}

/** Why programs do not trust this store, according to controllers and to the previous meta record. Agents write nothing to such a store. */
function trustFindings({ all, meta, previousMeta }: Overview): Finding[] {
  const reported: ExplainedReason[] = ofKind(all, 'controller').flatMap(
    (one) => (entryOf(one)?.record as Controller | undefined)?.distrust ?? [],
  );
  const view = { revision: 0, meta: meta ?? ('invalid' as const), history: 'invalid' as const };
  const trust = trustStore(parseStoreMemory({ epoch: 0, revision: 0, ...previousMeta }), view);
  if (!trust.trusted) reported.push(explainReason(trust.refusal));
  return [...new Map(reported.map((one) => [one.reason, findingOf('store', one)])).values()];
}

/** Why instances are not ready, once for each service and reason. A lost node has a finding of its own. */
function instanceFindings(all: readonly Found[]): Finding[] {
  const stuck = new Map<string, { finding: Finding; instances: string[] }>();
  for (const one of ofKind(all, 'instance')) {
    const record = entryOf(one)?.record as ServiceInstance | undefined;
    if (record?.reason === undefined || record.reason_code === 'node_lost') continue;
    if (record.state !== 'starting' && record.state !== 'unhealthy') continue;
    const { service, node_id: node, instance_id: id } = record;
    const place = { service, node, instance: `${service}/${id}`, edit: editCommand('service', service), output: outputPlace(record) };
    const finding = findingOf(nameOf('service', [service]), reasonIn(record, record.state), place);
    const name = `${finding.about} ${finding.reason}`;
    const known = stuck.get(name);
    if (known) known.instances.push(record.instance_id);
    else stuck.set(name, { finding, instances: [record.instance_id] });
  }
  return [...stuck.values()].map(({ finding, instances: [first = '', ...others] }) => {
    const who = others.length === 0 ? first : `${first} and ${others.length} more`;
    return { ...finding, message: `${who}: ${finding.message}` };
  });
}

/** What needs the operator's attention: conditions, blocked services, invalid records, unknown fields and keys. */
function findings(overview: Overview): Finding[] {
  const { all, strays, waiting, access } = overview;
  const out = trustFindings(overview);
  if (access?.isFull)
    out.unshift(findingOf('store', explain('store_full', { problem: `${nameOfStore(access)} is out of space and accepts no writes` })));
  if (waiting > 0) out.push(findingOf(nameOf('cluster', []), explain('machine_waiting', { machines: waiting })));
  for (const key of strays) out.push(findingOf(key, explain('unknown_key')));
  const broken = new Set(all.flatMap((one) => (one.ok ? [] : [one.invalid.key])));
  for (const found of all) out.push(...recordFindings(found, broken));
  out.push(...instanceFindings(all));
  // Controllers and agents report invalid records too: prints each problem once.
  const seen = new Set<string>();
  return out.filter(
    ({ about, reason, message }) => !seen.has(`${about} ${reason} ${message}`) && seen.add(`${about} ${reason} ${message}`),
  );
}

function findingOf(about: string, { reason, details, message }: ExplainedReason, place: Partial<About> = {}): Finding {
  return { about, reason, message, advice: adviceOn(reason, place, details) };
}

/** `broken`: keys of invalid records, which have findings of their own. */
function recordFindings(found: Found, broken: ReadonlySet<string>): Finding[] {
  const ids = idsOfFound(found);
  const [id = ''] = ids;
  if (!found.ok) {
    const { kind, problems } = found.invalid;
    const place = { edit: editCommand(kind, ...ids) };
    return problems.map((problem) => findingOf(nameOf(kind, ids), { reason: 'invalid_record', message: describeProblem(problem) }, place));
  }
  const kind = found.kind === 'service-status' ? 'service' : found.kind;
  const about = nameOf(kind, ids);
  const place = { edit: editCommand(kind, ...ids), ...(kind === 'node' && { node: id }), ...(kind === 'service' && { service: id }) };
  const out = found.entry.unknown.map(({ path, nearest }) =>
    findingOf(about, { reason: 'unknown_field', message: `${path}${nearest ? `; did you mean ${nearest}?` : ''}` }, place),
  );
  const add = (conditions: readonly Condition[]): void => {
    // Every node and service has the condition mass_loss: reports it once, for the cluster.
    for (const { type, details, message, key } of conditions)
      if (!broken.has(key ?? '')) out.push(findingOf(type === 'mass_loss' ? 'cluster' : about, { reason: type, details, message }, place));
  };
  if (found.kind === 'node') add(found.entry.record.conditions ?? []);
  if (found.kind !== 'service-status') return out;
  const { conditions, blocked, rollout } = found.entry.record;
  add(conditions);
  for (const one of blocked) out.push(findingOf(one.slot === undefined ? about : `${about} slot ${one.slot}`, one, place));
  if (rollout?.state === 'failed' || rollout?.state === 'rolled_back')
    out.push(findingOf(about, { reason: `rollout_${rollout.state}`, message: rollout.message ?? rollout.revision }, place));
  return out;
}

function countsOf(all: readonly Found[]): {
  nodes: number;
  active: number;
  alive: number;
  services: number;
  instances: number;
  ready: number;
  invalid: number;
} {
  const records = <R>(kind: Kind): R[] => ofKind(all, kind).flatMap((one) => (entryOf(one)?.record as R | undefined) ?? []);
  const instances = records<ServiceInstance>('instance');
  return {
    nodes: ofKind(all, 'node').length,
    active: records<Node>('node').filter(({ state }) => state === 'active').length,
    alive: ofKind(all, 'liveness').length,
    services: ofKind(all, 'service').length,
    instances: ofKind(all, 'instance').length,
    ready: instances.filter(({ state, desired }) => state === 'ready' && (desired ?? 'running') === 'running').length,
    invalid: all.filter(({ ok }) => !ok).length,
  };
}

function printOverview({ clusterId, output, terminal, clock }: Context, overview: Overview): void {
  const { meta, leader, revision, all } = overview;
  const { colour } = terminal;
  const out = (text: string): void => terminal.out(text);
  const counts = countsOf(all);
  const trouble =
    ofKind(all, 'cluster').length > 0
      ? ` has an invalid meta record: ${adviceOn('invalid_meta')}`
      : ` has no meta record: ${adviceOn('no_meta')}`;
  out(`cluster    ${clusterId}${meta ? ` (${meta.environment})` : paint(trouble, 'bad', colour)}\n`);
  out(`leader     ${leader === undefined ? paint('none: no controller leads', 'bad', colour) : visible(leader)}\n`);
  out(`nodes      ${counts.active} active of ${counts.nodes}, ${count(counts.alive, 'agent')} alive\n`);
  out(`instances  ${counts.ready} ready of ${counts.instances}, ${count(counts.services, 'service')}\n`);
  out(`revision   ${revision}\n`);
  const view = viewOf(clock.now(), ofKind(all, 'service-status'), ofKind(all, 'node'), ofKind(all, 'liveness'), ofKind(all, 'service'));
  for (const kind of ['node', 'service', 'instance'] as const) {
    const some = ofKind(all, kind);
    if (some.length === 0 || (kind === 'instance' && output !== 'wide')) continue;
    const { header, rows } = tableOf(kind, some, view, output === 'wide');
    out(`\n${renderTable(header, rows, colour)}`);
  }
  const found = findings(overview);
  if (found.length === 0) return;
  out('\nNeeds attention:\n');
  for (const { about, reason, message, advice } of found) {
    out(`  ${visible(about)}: ${paint(reason, 'warn', colour)}: ${visible(message)}\n`);
    if (advice !== undefined) out(`    do: ${visible(advice)}\n`);
  }
}

function overviewData(overview: Overview): Record<string, unknown> {
  const { meta, leader, revision, all } = overview;
  const { nodes, active, alive, services, instances, ready, invalid } = countsOf(all);
  return {
    cluster_id: meta?.cluster_id ?? null,
    environment: meta?.environment ?? null,
    uid: meta?.uid ?? null,
    leader: leader ?? null,
    revision,
    counts: { nodes, nodes_active: active, agents_alive: alive, services, instances, instances_ready: ready, invalid_records: invalid },
    nodes: ofKind(all, 'node').map((one) => nodeData(one, all)),
    services: ofKind(all, 'service').map((one) => serviceData(one, all)),
    findings: findings(overview),
  };
}

function nodeData(found: Found, all: readonly Found[]): Record<string, unknown> {
  const [id] = idsOfFound(found);
  const node = entryOf(found)?.record as Node | undefined;
  const alive = ofKind(all, 'liveness').some((one) => idsOfFound(one)[0] === id);
  return { node_id: id, valid: found.ok, state: node?.state ?? 'pending', intent: node?.intent ?? 'active', alive };
}

function serviceData(found: Found, all: readonly Found[]): Record<string, unknown> {
  const [name] = idsOfFound(found);
  const service = entryOf(found)?.record as Service | undefined;
  const statusOf = ofKind(all, 'service-status').find((one) => idsOfFound(one)[0] === name);
  const record = statusOf && (entryOf(statusOf)?.record as ServiceStatus | undefined);
  return {
    name,
    valid: found.ok,
    managed: service?.run !== undefined,
    desired: record?.desired ?? null,
    ready: record?.ready ?? null,
    updated: record?.updated ?? null,
  };
}
