// The input of the cluster planner: the records of a cluster, sorted into tables, and what the controller knows only
// from watching the store.
// Guarantees: putParsed and removeKey change one record, at a cost that does not depend on the size of the cluster. An
// unchanged entry stays the same object, so that results may be cached by it.
// The caller must: parse each record once per change (parseEntry), and never change an entry or a table during a plan.
import type { MaintenanceResult, PruneResult } from '#model/backups/backups.ts';
import { expressionProblems } from '#model/placement/expressions.ts';
import type { Entry, InvalidRecord, ParsedEntry } from '#model/store/entry.ts';
import type * as t from '#model/core/generated.ts';
import { isReportedKind, type ParsedKey, parseKey } from '#model/core/keys.ts';
import { type AnyRecord, type Kind, kinds, type RecordByKind } from '#model/core/kinds.ts';
import type { SecretVersionId } from '#model/secrets/secrets.ts';
import { boundedInstanceReport, boundedNodeReport, boundedOrderStatus } from './report-bounds.ts';
import { RunSpecs } from './run-specs.ts';

/** Records by the names in their keys. Tables for the parts of services are nested, by service first. */
export interface ClusterTables {
  readonly clusterId: string;
  meta: Entry<t.ClusterMeta> | undefined;
  readonly nodes: Map<string, Entry<t.Node>>;
  /** By address. */
  readonly peers: Map<string, Entry<t.Peer>>;
  /** By their first address. */
  readonly ranges: Map<string, Entry<t.ContainerRange>>;
  readonly liveness: Map<string, Entry<t.Liveness>>;
  readonly services: Map<string, Entry<t.Service>>;
  readonly grants: Map<string, Entry<t.Grant>>;
  /** By stack. */
  readonly quotas: Map<string, Entry<t.Quota>>;
  readonly stacks: Map<string, Entry<t.Stack>>;
  /** stack → number. */
  readonly deployments: Map<string, Map<string, Entry<t.Deployment>>>;
  /** stack → number. */
  readonly deploymentStatuses: Map<string, Map<string, Entry<t.DeploymentStatus>>>;
  /** By `secretKey`. */
  readonly secrets: Map<string, Entry<t.Secret>>;
  readonly statuses: Map<string, Entry<t.ServiceStatus>>;
  /** What sidecars read of services. */
  readonly targets: Map<string, Entry<t.CallTarget>>;
  /** service → instance id. */
  readonly instances: Map<string, Map<string, Entry<t.ServiceInstance>>>;
  /** service → key: after a manual mistake, an instance id may exist on two nodes. */
  readonly assignments: Map<string, Map<string, Entry<t.Assignment>>>;
  /** The assignments above have their `run` from these. */
  readonly specs: RunSpecs;
  readonly ingress: Map<string, Entry<t.IngressTable>>;
  /** service → revision. */
  readonly revisions: Map<string, Map<string, Entry<t.ServiceRevision>>>;
  /** By key. */
  readonly moves: Map<string, Entry<t.Move>>;
  /** job → run. */
  readonly jobRuns: Map<string, Map<string, Entry<t.JobRun>>>;
  /** service → binding of its certificates. */
  readonly bindings: Map<string, Entry<t.CertificateBinding>>;
  /** service → node. */
  readonly issued: Map<string, Map<string, Entry<t.IssuedCertificate>>>;
  /** node → binding of its own certificates. */
  readonly nodeBindings: Map<string, Entry<t.CertificateBinding>>;
  /** By fingerprint. */
  readonly revoked: Map<string, Entry<t.RevokedCertificate>>;
  /** service → slot. */
  readonly volumes: Map<string, Map<string, Entry<t.Volume>>>;
  /** node → order id. */
  readonly orders: Map<string, Map<string, Entry<t.VolumeOrder>>>;
  /** service → slot. */
  readonly backups: Map<string, Map<string, Entry<t.Backup>>>;
  /** service → slot. */
  readonly archives: Map<string, Map<string, Entry<t.Archive>>>;
  readonly backupTargets: Map<string, Entry<t.BackupTarget>>;
  /** service → request. */
  readonly backupRequests: Map<string, Map<string, Entry<t.BackupRequest>>>;
  /** stack → backup id. */
  readonly stackBackups: Map<string, Map<string, Entry<t.StackBackup>>>;
  /** By server. */
  readonly databaseChanges: Map<string, Entry<t.DatabaseChange>>;
  /** By stack. */
  readonly takeovers: Map<string, Entry<t.Takeover>>;
  /** Virtual addresses of services. */
  readonly addresses: Map<string, Entry<t.ServiceAddress>>;
  readonly policies: Map<string, Entry<t.MTLSPolicy>>;
  /** Node → what its agent reports. Only `../reports/` reads it: everything else is decided on the copies. */
  readonly reports: Map<string, NodeReports>;
  authorities: Entry<t.CertificateAuthorities> | undefined;
  masterKeys: Entry<t.MasterKeys> | undefined;
  rebalance: Entry<t.Rebalance> | undefined;
  reboot: Entry<t.RollingReboot> | undefined;
  /** Only living controllers. */
  readonly controllers: Map<string, Entry<t.Controller>>;
  /** Broken records of all kinds, by key: unknown, never absent. */
  readonly invalid: Map<string, InvalidRecord>;
  /** Service → a number that changes with each change of its records. */
  readonly touched: Map<string, number>;
  changes: number;
  /** Changes of records that determine the virtual addresses of services. */
  nameChanges: number;
  /** Changes of records that determine the ranges and the WireGuard peers of nodes. */
  nodeChanges: number;
  secretChanges: number;
}

/** Everything below `reports/ID/` that the planner reads. */
export interface NodeReports {
  node: Entry<t.NodeReport> | undefined;
  /** By key. */
  readonly instances: Map<string, InstanceReportPlace>;
  /** By key. */
  readonly outputs: Map<string, JobOutputPlace>;
  /** By key. `status` is undefined if the report is invalid or too large. */
  readonly orders: Map<string, { orderId: string; modRevision: number; status: t.VolumeOrder['status'] }>;
  /** Key → mod_revision of the reports that the controller only deletes. */
  readonly others: Map<string, number>;
}

/** A report about an instance, valid or not. */
export interface InstanceReportPlace {
  service: string;
  instanceId: string;
  modRevision: number;
  /** Undefined if it is invalid. */
  record: t.InstanceReport | undefined;
}

interface JobOutputPlace {
  service: string;
  key: string;
  runId: string;
  modRevision: number;
  /** Empty if the report is invalid. */
  text: string;
}

/** The last valid state of lost or broken records (last-known.ts). */
export interface LastKnown {
  /** By instance key. */
  readonly instances: ReadonlyMap<string, t.ServiceInstance>;
  /** By assignment key. */
  readonly assignments: ReadonlyMap<string, t.Assignment>;
}

/** What the controller asks a registry, and with which login. */
export interface ImageQuestion extends ChosenLogin {
  image: string;
}

/** What a registry answered about an image: its digest, why there is none, or why it needs a login. */
export type ImageAnswer =
  | { digest: string; architectures?: string[] }
  /** `isAbsent`: the registry has responded, and has no such image. */
  | { problem: string; isAbsent?: true }
  | { refusal: string; advice: string | undefined };

/** A cron expression and its IANA time zone. */
export interface Schedule {
  cron: string;
  time_zone: string;
}

/** Evaluates schedules with calendars and time zones; comes with the snapshot. */
export interface Schedules {
  /**
   * Returns the first time of the schedule after `afterMs`; undefined if there is none, or if the schedule is invalid.
   */
  nextRun(schedule: Schedule, afterMs: number): number | undefined;
  /** Returns why a schedule is invalid, with the path of the problem. */
  problem(schedule: Schedule): { path: string; message: string } | undefined;
}

/** What the store does not contain: since when each state exists, by the controller's monotonic clock. */
export interface ClusterMemory {
  /** When this process became the leader. It declares nothing lost within two lease times after that. */
  leaderSinceMs: number;
  /** Node id → since when its liveness is absent. A node that is not listed was never seen alive, or is alive. */
  readonly absentSinceMs: ReadonlyMap<string, number>;
  /** Instance key → since when it is ready, without a restart. */
  readonly readySinceMs: ReadonlyMap<string, number>;
  /** Machine → port → until when it is not allocated, as another process used it. */
  readonly avoidedPorts: ReadonlyMap<string, ReadonlyMap<number, number>>;
  /** Ingress node → since when its agent has not applied the current table. */
  readonly ingressBehindSinceMs: ReadonlyMap<string, number>;
  /** Key of an order → when it or its status last changed. */
  readonly orderChangedMs: ReadonlyMap<string, number>;
  /** Node → how far its clock is ahead, ms; 0 if it is right, absent if it is unknown. */
  readonly clockOffMs: ReadonlyMap<string, number>;
  /** The last valid state of lost or broken records. */
  readonly recall: LastKnown;
  /** What registries answered, by the keys of `ClusterPlan.images`. Absent if this program asks none. */
  readonly images?: ReadonlyMap<string, ImageAnswer>;
  /**
   * Node of `ClusterPlan.probes` → for how long its machine has not responded. A machine that is not listed is unknown.
   */
  readonly silentForMs?: ReadonlyMap<string, number | 'answers'>;
  /** The results of `ClusterPlan.prunes`. */
  readonly pruned?: ReadonlyMap<string, PruneResult>;
  /** The results of `ClusterPlan.maintenance`. */
  readonly maintained?: ReadonlyMap<string, MaintenanceResult>;
  /** The node of `ClusterPlan.quorumWithout`, once the other members of the store have a quorum. */
  readonly quorumWithout?: string | undefined;
  /** When mass loss last existed. The grace period of nodes that stay lost counts from then. */
  massLossMs?: number;
  /** When the controller's wall clock last jumped. */
  readonly clockJumpedMs?: number;
  /** Time of `ClusterPlan.timesAhead` → when a plan first had it. */
  readonly aheadSinceMs?: ReadonlyMap<number, number>;
  /** The controller's `trustedNow`, in ms since 1970. Read it with `trustedNowMs`. */
  readonly trustedMs?: number;
}

/** Everything that `planCluster` reads. */
export interface ClusterSnapshot {
  /** Revision of the store that the tables show. */
  revision: number;
  /** Wall clock, ms since 1970: for timestamps that are recorded. */
  nowMs: number;
  /** Monotonic clock, ms: for durations. */
  monotonicMs: number;
  /** Makes the ids of new instances different from all previous ones. */
  nonce: string;
  /** Random hex that becomes `meta.uid` if that is missing. */
  newUid: string;
  schedules: Schedules;
  tables: ClusterTables;
  memory: ClusterMemory;
  /**
   * The tables have only what a role for stacks sees: other services, and their use of the nodes, are unknown. Never
   * for a controller.
   */
  isPartial?: boolean;
}

/** Returns tables without records; `putParsed` fills them. */
export function emptyTables(clusterId: string): ClusterTables {
  return {
    clusterId,
    meta: undefined,
    nodes: new Map(),
    peers: new Map(),
    ranges: new Map(),
    liveness: new Map(),
    services: new Map(),
    grants: new Map(),
    quotas: new Map(),
    stacks: new Map(),
    deployments: new Map(),
    deploymentStatuses: new Map(),
    secrets: new Map(),
    statuses: new Map(),
    targets: new Map(),
    instances: new Map(),
    assignments: new Map(),
    specs: new RunSpecs(clusterId),
    ingress: new Map(),
    revisions: new Map(),
    moves: new Map(),
    jobRuns: new Map(),
    bindings: new Map(),
    issued: new Map(),
    nodeBindings: new Map(),
    revoked: new Map(),
    volumes: new Map(),
    orders: new Map(),
    backups: new Map(),
    archives: new Map(),
    backupTargets: new Map(),
    backupRequests: new Map(),
    stackBackups: new Map(),
    databaseChanges: new Map(),
    takeovers: new Map(),
    addresses: new Map(),
    policies: new Map(),
    reports: new Map(),
    authorities: undefined,
    masterKeys: undefined,
    rebalance: undefined,
    reboot: undefined,
    controllers: new Map(),
    invalid: new Map(),
    touched: new Map(),
    changes: 0,
    nameChanges: 0,
    nodeChanges: 0,
    secretChanges: 0,
  };
}

/** Returns a memory without observations, so that nothing is in doubt because of time. For `diff` and tests. */
export function emptyMemory(): ClusterMemory {
  return {
    leaderSinceMs: Number.NEGATIVE_INFINITY,
    absentSinceMs: new Map(),
    readySinceMs: new Map(),
    avoidedPorts: new Map(),
    ingressBehindSinceMs: new Map(),
    orderChangedMs: new Map(),
    clockOffMs: new Map(),
    recall: { instances: new Map(), assignments: new Map() },
  };
}

/**
 * Updates `readySinceMs`, the time since which each instance is ready without a restart, for the new record of an
 * instance. Call it before `putParsed`: it compares with the previous record in `tables`.
 */
export function noteReadiness(
  readySinceMs: Map<string, number>,
  tables: ClusterTables,
  { key, record }: Entry<t.ServiceInstance>,
  monotonicMs: number,
): void {
  // An app may crash and be ready again between two reports.
  const hasRestarted =
    tables.instances.get(record.service)?.get(record.instance_id)?.record.restarts !== record.restarts;
  if (record.state !== 'ready') readySinceMs.delete(key);
  else if (hasRestarted || !readySinceMs.has(key)) readySinceMs.set(key, monotonicMs);
}

/**
 * Puts a record into its table, in place of the previous one under its key. An invalid record goes to `tables.invalid`
 * instead, and an agent's report to `tables.reports`. An assignment gets the `run` of its run spec; if that arrives
 * later, the assignment is put again. Ignores kinds that the planner does not read.
 */
export function putParsed(tables: ClusterTables, incoming: ParsedEntry): void {
  const { kind, ids } = incoming.ok ? incoming : incoming.invalid;
  const { key } = incoming.ok ? incoming.entry : incoming.invalid;
  const parsed = kind === 'assignment' ? tables.specs.putAssignment(key, incoming) : withExpressionsChecked(incoming);
  if (kind === 'run-spec') for (const waiting of tables.specs.putSpec(key, parsed)) putParsed(tables, waiting);
  if (isReport(kind, ids)) putReport(tables, parsed);
  else if (parsed.ok) {
    tables.invalid.delete(key);
    if (parsed.kind === 'instance') countPortChange(tables, parsed.entry.record);
    setRecord(tables, key, parsed, parsed.entry);
  } else {
    setRecord(tables, key, { kind, ids }, undefined);
    tables.invalid.set(key, parsed.invalid);
  }
}

/**
 * Marks a service as invalid if one of its expressions is. `parseEntry` does not check them, as agents and sidecars use
 * it too.
 */
function withExpressionsChecked(parsed: ParsedEntry): ParsedEntry {
  if (!parsed.ok || parsed.kind !== 'service') return parsed;
  const { createRevision, key, modRevision, record } = parsed.entry;
  const problems = expressionProblems(record);
  return problems.length === 0
    ? parsed
    : {
        ok: false,
        invalid: { key, kind: 'service', ids: parsed.ids, modRevision, createRevision, problems, service: record },
      };
}

/** The names of the tables that have this type. */
type TableName<Table> = {
  [Name in keyof ClusterTables]: ClusterTables[Name] extends Table ? Name : never;
}[keyof ClusterTables];

/** Where the kinds are kept whose key has no id. */
const singleTables: { [K in Kind]?: TableName<Entry<RecordByKind[K]> | undefined> } = {
  cluster: 'meta',
  ca: 'authorities',
  'master-keys': 'masterKeys',
  rebalance: 'rebalance',
  reboot: 'reboot',
};

/** Where the kinds are kept that are found by the ids of their key, joined by a slash. */
const flatTables: { [K in Kind]?: TableName<Map<string, Entry<RecordByKind[K]>>> } = {
  node: 'nodes',
  peer: 'peers',
  'container-range': 'ranges',
  liveness: 'liveness',
  service: 'services',
  grant: 'grants',
  quota: 'quotas',
  stack: 'stacks',
  secret: 'secrets',
  'service-status': 'statuses',
  'call-target': 'targets',
  ingress: 'ingress',
  'service-certificate': 'bindings',
  'node-certificate': 'nodeBindings',
  'revoked-certificate': 'revoked',
  'backup-target': 'backupTargets',
  'database-change': 'databaseChanges',
  takeover: 'takeovers',
  'service-address': 'addresses',
  policy: 'policies',
  controller: 'controllers',
};

/** Where the kinds are kept that are found by the first id of their key, then by the second. */
const nestedTables: { [K in Kind]?: TableName<Map<string, Map<string, Entry<RecordByKind[K]>>>> } = {
  deployment: 'deployments',
  'deployment-status': 'deploymentStatuses',
  instance: 'instances',
  revision: 'revisions',
  'job-run': 'jobRuns',
  'issued-certificate': 'issued',
  volume: 'volumes',
  'volume-order': 'orders',
  backup: 'backups',
  archive: 'archives',
  'backup-request': 'backupRequests',
  'stack-backup': 'stackBackups',
};

/** Sets the entry under a key in the table of its kind, and counts the change; `undefined` removes the entry. */
function setRecord(
  tables: ClusterTables,
  key: string,
  { kind, ids }: ParsedKey,
  entry: Entry<AnyRecord> | undefined,
): void {
  countChange(tables, kind, ids);
  const single = singleTables[kind];
  const flat = flatTables[kind];
  const nested = nestedTables[kind];
  const path = Object.values(ids);
  if (single) Object.assign(tables, { [single]: entry });
  else if (flat) setIn(tables[flat], path.join('/'), entry);
  else if (nested) setNested(tables[nested], path[0] ?? '', path[1] ?? '', entry);
  else if (kind === 'assignment') setNested(tables.assignments, ids['service'] ?? '', key, entry);
  else if (kind === 'move') setIn(tables.moves, key, entry);
}

/** Checks whether a record is a report that an agent wrote. An invalid report affects nothing but its copy. */
function isReport(kind: Kind, ids: Readonly<Record<string, string>>): boolean {
  return kinds[kind].path.startsWith('reports/') || (isReportedKind(kind) && ids['node_id'] !== undefined);
}

/**
 * Puts a record that an agent has written into the reports of its node, cut to the allowed size. Of an invalid report
 * only the key and revision are kept, or nothing if it is that of the node. Ignores events.
 */
function putReport(tables: ClusterTables, parsed: ParsedEntry): void {
  const { kind, ids } = parsed.ok ? parsed : parsed.invalid;
  if (kind === 'event') return;
  const { key, modRevision } = parsed.ok ? parsed.entry : parsed.invalid;
  const { node_id: nodeId = '', service = '', instance_id: instanceId = '', run_id: runId = '' } = ids;
  const reports: NodeReports = tables.reports.get(nodeId) ?? {
    node: undefined,
    instances: new Map(),
    outputs: new Map(),
    orders: new Map(),
    others: new Map(),
  };
  tables.reports.set(nodeId, reports);
  if (kind === 'node-report')
    reports.node =
      parsed.ok && parsed.kind === 'node-report'
        ? { ...parsed.entry, record: boundedNodeReport(parsed.entry.record) }
        : undefined;
  else if (kind === 'job-output')
    reports.outputs.set(key, {
      key,
      service,
      runId,
      modRevision,
      text: parsed.ok && parsed.kind === kind ? parsed.entry.record.text : '',
    });
  else if (kind === 'order-report') {
    const status = parsed.ok && parsed.kind === 'order-report' ? boundedOrderStatus(parsed.entry.record) : undefined;
    reports.orders.set(key, { orderId: ids['order_id'] ?? '', modRevision, status });
  } else if (kind === 'instance-report') {
    const record =
      parsed.ok && parsed.kind === 'instance-report' ? boundedInstanceReport(parsed.entry.record) : undefined;
    reports.instances.set(key, { service, instanceId, modRevision, record });
  } else reports.others.set(key, modRevision);
}

/** Removes one report of a node, and the node's entry in `tables.reports` once that is empty. */
function removeReport(tables: ClusterTables, key: string, kind: Kind, nodeId: string): void {
  const reports = tables.reports.get(nodeId);
  if (!reports) return;
  if (kind === 'node-report') reports.node = undefined;
  reports.instances.delete(key);
  reports.outputs.delete(key);
  reports.orders.delete(key);
  reports.others.delete(key);
  if (!reports.node && reports.instances.size + reports.outputs.size + reports.orders.size + reports.others.size === 0)
    tables.reports.delete(nodeId);
}

/** Removes the record under a key. */
export function removeKey(tables: ClusterTables, key: string): void {
  tables.invalid.delete(key);
  const parsed = parseKey(tables.clusterId, key);
  if (!parsed) return;
  const { kind, ids } = parsed;
  if (isReport(kind, ids)) return removeReport(tables, key, kind, ids['node_id'] ?? '');
  if (kind === 'assignment') tables.specs.removeAssignment(key);
  if (kind === 'run-spec') for (const waiting of tables.specs.putSpec(key, undefined)) putParsed(tables, waiting);
  setRecord(tables, key, { kind, ids }, undefined);
}

const serviceAddressKinds: ReadonlySet<Kind> = new Set([
  'cluster',
  'service',
  'grant',
  'policy',
  'quota',
  'service-address',
]);
const nodeKinds: ReadonlySet<Kind> = new Set(['cluster', 'node', 'peer', 'container-range']);

/** Increments the change counters that this kind of record affects, so that cached results are computed again. */
function countChange(tables: ClusterTables, kind: Kind, ids: Readonly<Record<string, string>>): void {
  if (serviceAddressKinds.has(kind)) tables.nameChanges++;
  if (nodeKinds.has(kind)) tables.nodeChanges++;
  if (kind === 'secret') tables.secretChanges++;
  const service = kind === 'service' ? ids['name'] : ids['service'];
  if (service === undefined) return;

  tables.changes++;
  tables.touched.set(service, tables.changes);
}

/**
 * Increments `nameChanges` if the new record of an instance has another number of listening ports than the previous
 * one; the list only grows, so its length is enough. The deletion of an instance is not counted: the next full pass
 * releases its ports.
 */
function countPortChange(
  tables: ClusterTables,
  { instance_id: id, listening_ports: ports, service }: t.ServiceInstance,
): void {
  const previousPorts = tables.instances.get(service)?.get(id)?.record.listening_ports;
  if (ports?.length !== previousPorts?.length) tables.nameChanges++;
}

/** Sets a value in a map; `undefined` deletes it. */
function setIn(table: Map<string, unknown>, id: string, entry: unknown): void {
  if (entry) table.set(id, entry);
  else table.delete(id);
}

/** Sets a value in a map of maps; `undefined` deletes it, and an inner map that becomes empty. */
function setNested(table: Map<string, Map<string, unknown>>, outer: string, inner: string, entry: unknown): void {
  const row = table.get(outer) ?? new Map<string, unknown>();
  setIn(row, inner, entry);
  setIn(table, outer, row.size > 0 ? row : undefined);
}

/** Returns all entries of a nested table. */
export function entriesOf<R>(table: ReadonlyMap<string, ReadonlyMap<string, Entry<R>>>): Entry<R>[] {
  return [...table.values()].flatMap((row) => [...row.values()]);
}

/** The result of `chooseLogin`. */
export interface ChosenLogin {
  /** Absent if the cluster has none. */
  secret?: SecretVersionId;
  /** For `registry login --stack`: that of the secret, else that of the service. */
  stack?: string;
}

/**
 * Returns the status of the newest deployment of a stack that the controller has begun, up to the current one;
 * undefined if there is none. A status has `uses_data` once its deployment has begun.
 */
export function currentDeploymentStatus(tables: ClusterTables, stack = ''): t.DeploymentStatus | undefined {
  const currentNumber = tables.stacks.get(stack)?.record.deployment ?? 0;
  const statuses = [...(tables.deploymentStatuses.get(stack)?.values() ?? [])].map(({ record }) => record);
  const begun = statuses.filter((status) => status.number <= currentNumber && status.uses_data !== undefined);
  return begun.sort((a, b) => b.number - a.number)[0];
}
