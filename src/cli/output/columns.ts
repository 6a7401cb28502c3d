// Defines the table columns of each kind.
import { calledName } from '#model/core/address.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { desiredOf, replicasOf } from '#model/apps/defaults.ts';
import { appAddrOf, intentOf, nodeStateOf } from '#model/nodes/defaults.ts';
import { calledProtocolOf, extraPortsOf } from '#model/network/ports.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { runOf } from '#model/apps/run.ts';
import type { Kind, RecordByKind } from '#model/core/kinds.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { workOf } from '#plan/databases/change.ts';
import { statedAccessOf } from '#plan/network/policies/access-policy.ts';
import { tokenState } from '#plan/nodes/join-admission.ts';
import { isBound } from '#plan/secrets/master-keys.ts';
import { bytesText } from '#model/core/bytes.ts';
import { age } from '#model/core/duration.ts';
import type { Problem } from '#model/core/problem.ts';
import { routeText } from '#model/ingress/routes.ts';
import type { ListedRecord } from '#ops/records/get.ts';
import { recordOfDocument } from '#ops/store/read.ts';
import { type Cell, cut, type TableRow } from './table.ts';
import type { Tone } from '#platform/terminal.ts';
import type * as t from '#model/core/generated.ts';

/** Data from other records that a table shows. */
export interface View {
  nowMs: number;
  statuses: ReadonlyMap<string, t.ServiceStatus>;
  failedRuns: ReadonlyMap<string, t.JobRun>;
  /** By service: an instance that waits for a decision about its data. */
  held: ReadonlyMap<string, t.ServiceInstance>;
  nodes: ReadonlyMap<string, t.Node>;
  /** Nodes with a live agent. */
  alive: ReadonlySet<string>;
  /** A restore waits for its confirmation, so no agent reports. */
  isFrozen: boolean;
  /** Services without a port: nothing listens on those of their instances. */
  portless: ReadonlySet<string>;
}

type CellOf<R> = (record: R, view: View, ids: readonly string[], lease: string) => string | Cell;

/** The name of a field that a cell shows as it is; a list with commas. */
type Field<R> = {
  [N in keyof R]-?: R[N] extends string | number | readonly string[] | undefined ? N : never;
}[keyof R] &
  string;

/**
 * By their titles, in their order. A column in `{ wide: … }` appears only with -o wide, unless it has a `brief` form.
 */
type Columns<R> = Record<string, Field<R> | CellOf<R> | { wide: Field<R> | CellOf<R>; brief?: CellOf<R> }>;

const stateTones: Record<string, Tone> = {
  ready: 'good',
  active: 'good',
  alive: 'good',
  complete: 'good',
  completed: 'good',
  succeeded: 'good',
  open: 'good',
  approved: 'good',
  waiting: 'warn',
  starting: 'warn',
  pending: 'warn',
  provisioning: 'warn',
  draining: 'warn',
  cordoned: 'warn',
  progressing: 'warn',
  unhealthy: 'bad',
  failed: 'bad',
  rejected: 'bad',
  revoked: 'bad',
  expired: 'bad',
  not_yet_valid: 'bad',
  lost: 'bad',
  rolled_back: 'bad',
  gone: 'dim',
  used: 'dim',
};

export function stateCell(text: string): Cell {
  const tone = stateTones[text];
  return tone ? { text, tone } : { text };
}

/** Formats the time since a timestamp; empty if there is none. */
export function ageOf(timestamp: string | undefined, nowMs: number): string {
  const at = timestamp === undefined ? undefined : parseTimestamp(timestamp);
  return at === undefined ? '' : age(nowMs - at);
}

/** Formats the time until a timestamp. */
export function untilOf(timestamp: string, nowMs: number): Cell {
  const at = parseTimestamp(timestamp) ?? nowMs;
  return at <= nowMs ? { text: 'expired', tone: 'bad' } : { text: `in ${age(at - nowMs)}` };
}

/** Returns the later heartbeat of the instance and its node: agents do not write unchanged instances again. */
export function heartbeatOf(instance: t.ServiceInstance, node: t.Node | undefined): string | undefined {
  const instanceMs = parseTimestamp(instance.last_heartbeat ?? '') ?? Number.NEGATIVE_INFINITY;
  const nodeMs = parseTimestamp(node?.last_heartbeat ?? '') ?? Number.NEGATIVE_INFINITY;
  return nodeMs > instanceMs ? node?.last_heartbeat : instance.last_heartbeat;
}

export function labelsText(labels: t.Labels | undefined): string {
  return Object.entries(labels ?? {})
    .map(([name, value]) => `${name}=${value}`)
    .join(',');
}

export function readyCell(service: t.Service, status: t.ServiceStatus | undefined): Cell {
  if (!status) return { text: service.run && service.mode !== 'global' ? `?/${replicasOf(service)}` : '?' };
  return {
    text: `${status.ready}/${status.desired}`,
    tone: status.ready + (status.completed ?? 0) >= status.desired ? 'good' : 'warn',
  };
}

/**
 * Returns the STATUS cell of a service: its most urgent problem, else the state of its rollout or its readiness. `held`
 * is an instance that waits for an operator's decision about its data.
 */
export function statusText(status: t.ServiceStatus | undefined, failedRun?: t.JobRun, held?: t.ServiceInstance): Cell {
  if (!status) return { text: 'waiting for a controller', tone: 'warn' };
  if (held) return { text: `${held.reason_code}: waits for a decision; see why ${held.service}`, tone: 'bad' };
  const [condition] = status.conditions;
  if (condition) return { text: `${condition.type}: ${condition.message}`, tone: 'bad' };
  const [blocked] = status.blocked;
  if (blocked) return { text: `${blocked.reason}: ${blocked.message}`, tone: 'warn' };
  if (failedRun) return { text: `run ${failedRun.run_id} failed`, tone: 'bad' };
  if (status.rollout && status.rollout.state !== 'complete') return stateCell(status.rollout.state);
  const missing = status.desired - status.ready - (status.completed ?? 0);
  if (missing > 0) return { text: `${missing} not ready`, tone: 'warn' };
  return { text: status.completed ? `${status.completed} completed` : 'ok', tone: 'good' };
}

/** Formats one change after another: `$.replicas: 3 → 5`. */
function changesText({ changes = [], more_changes: more }: t.AuditRecord): string {
  const texts = changes.map(({ path, before = 'none', after = 'none' }) => `${path}: ${before} → ${after}`);
  return [...texts, ...(more === undefined ? [] : [`${more} more`])].join('; ');
}

const briefWidth = 40;

/** Formats the changes as `changesText` if they are short, and otherwise names only their fields. */
function briefChanges(record: t.AuditRecord): string {
  const text = changesText(record);
  return text.length <= briefWidth
    ? text
    : cut((record.changes ?? []).map(({ path }) => path.replace('$.', '')).join(', '), briefWidth);
}

const briefName = (name: string): string => cut(name.replace(/^spiffe:\/\/photoncloud\/[^/]+\//, ''), briefWidth);

/** Returns the program that a service runs: its image, or the command line of a process. */
export function programOf(run: t.Run | undefined): string {
  return run?.image ?? run?.unit ?? cut((run?.command ?? []).join(' '), 40);
}

function accessCell(policy: t.MTLSPolicy): Cell {
  const access = statedAccessOf(policy);
  return { text: access ?? '', ...(access && { tone: access === 'allow' ? 'good' : 'bad' }) };
}

function portsText(service: t.Service): string {
  if (calledProtocolOf(service) === undefined) return '';
  const main = { protocol: service.protocol, port: service.ports[service.protocol] };
  return [main, ...extraPortsOf(service)].map(({ port, protocol }) => `${protocol}:${port}`).join(',');
}

/** Returns a column with the age of a timestamp. */
function since<N extends string>(field: N): CellOf<{ [name in NoInfer<N>]?: string }> {
  return (record, view) => ageOf(record[field], view.nowMs);
}

/** Returns a column with one of the ids in the key. */
function keyId(at: number): CellOf<unknown> {
  return (_record, _view, ids) => ids[at] ?? '';
}

const expiry: CellOf<{ expires_at: string }> = (r, view) => untilOf(r.expires_at, view.nowMs);
const conditionsCell: CellOf<t.Node | t.NodeReport> = (r) => ({
  text: (r.conditions ?? []).map(({ type }) => type).join(','),
  tone: 'bad',
});
const outcomeText: CellOf<t.RollingReboot | t.DatabaseChange> = (r) => r.outcome ?? r.message ?? '';

/** Also the first columns of `grant list`. */
const grant: Columns<t.Grant> = {
  SERVICE: 'service',
  ACCESS: 'access',
  REVISIONS: (r) => (r.later_revisions ? 'all later' : r.spec_sha256 === undefined ? '' : 'one'),
  // A tag names other images over time.
  IMAGE: (r) => (r.image === undefined ? '' : r.image.includes('sha256:') ? 'pinned' : 'tag'),
  BY: 'granted_by',
  AGE: since('granted_at'),
};

const service: Columns<t.Service> = {
  SERVICE: 'name',
  READY: (r, view) => readyCell(r, view.statuses.get(r.name)),
  UPDATED: (r, view) => String(view.statuses.get(r.name)?.updated ?? ''),
  PROTOCOL: portsText,
  DRIVER: (r) => runOf(r)?.driver ?? 'unmanaged',
  IMAGE: (r) => programOf(r.run),
  MESH: { wide: (r) => `${meshModeOf(r)}${r.mtls_required ? ', mtls' : ''}` },
  REVISION: { wide: (r, view) => view.statuses.get(r.name)?.revision ?? '' },
  ROUTES: { wide: (r) => (r.routes ?? []).map(routeText).join(',') },
  STATUS: (r, view) =>
    statusText(
      view.statuses.get(r.name),
      r.kind === 'job' ? view.failedRuns.get(r.name) : undefined,
      view.held.get(r.name),
    ),
};

const node: Columns<t.Node> = {
  NODE: 'node_id',
  STATE: (r) => stateCell(nodeStateOf(r)),
  INTENT: (r) => stateCell(intentOf(r)),
  AGENT: (r, view) => stateCell(view.alive.has(r.node_id) ? 'alive' : view.isFrozen ? 'unknown' : 'lost'),
  ROLES: 'roles',
  IP: 'ip',
  HEARTBEAT: since('last_heartbeat'),
  APP_ADDR: { wide: (r) => appAddrOf(r) },
  ARCH: { wide: 'arch' },
  CPU: { wide: (r) => (r.capacity?.cpu_millicores === undefined ? '' : `${r.capacity.cpu_millicores}m`) },
  MEMORY: { wide: (r) => bytesText(r.capacity?.memory_bytes) },
  LABELS: { wide: (r) => labelsText(r.labels) },
  CONDITIONS: conditionsCell,
};

const instance: Columns<t.ServiceInstance> = {
  SERVICE: 'service',
  INSTANCE: 'instance_id',
  NODE: 'node_id',
  STATE: (r) => stateCell(r.state),
  DESIRED: (r) => stateCell(desiredOf(r)),
  PORT: (r, view) => (view.portless.has(r.service) ? '' : String(r.port)),
  MESH: (r, view) => (r.mesh_port === undefined || view.portless.has(r.service) ? '' : `${r.ip}:${r.mesh_port}`),
  RESTARTS: (r) => ({ text: String(r.restarts ?? 0), ...(r.restarts && { tone: 'warn' }) }),
  AGE: since('registered_at'),
  SLOT: { wide: (r) => `${r.slot ?? ''}${r.pinned ? ' pinned' : ''}` },
  REVISION: { wide: 'revision' },
  VERSION: { wide: 'version' },
  HEARTBEAT: { wide: (r, view) => ageOf(heartbeatOf(r, view.nodes.get(r.node_id)), view.nowMs) },
  CONTAINER: { wide: (r) => (r.container_id ?? '').slice(0, 12) },
  REASON: 'reason',
};

const certificate: Columns<t.CertificateBinding> = {
  SUBJECT: 'subject',
  EXPIRES: expiry,
  ROTATED: since('last_rotated_at'),
  CA: 'ca_id',
  FINGERPRINT: { wide: 'fingerprint_sha256' },
};

const columns: { [K in Kind]: Columns<RecordByKind[K]> } = {
  service,
  node,
  instance,
  'service-certificate': certificate,
  'node-certificate': certificate,
  cluster: {
    CLUSTER: 'cluster_id',
    ENVIRONMENT: 'environment',
    UID: 'uid',
    EPOCH: (r) => String(r.epoch ?? 0),
    AGE: since('created_at'),
  },
  history: {
    CHANGED: since('changed_at'),
    LEADERS: (r) => String(r.leaders.at(-1)?.number ?? ''),
    LATEST: (r) => `${r.leaders.at(-1)?.id}/${r.leaders.at(-1)?.changes}`,
  },
  liveness: {
    NODE: keyId(0),
    AGENT_UID: 'agent_uid',
    VERSION: 'version',
    SESSION: 'session',
    LEASE: { wide: (_r, _view, _ids, lease) => lease },
    MACHINE: { wide: 'machine_id' },
    BOOT: { wide: 'boot_id' },
  },
  'node-report': { NODE: keyId(0), HEARTBEAT: since('last_heartbeat'), DRIVERS: 'drivers', CONDITIONS: conditionsCell },
  'instance-report': {
    NODE: keyId(0),
    SERVICE: keyId(1),
    INSTANCE: keyId(2),
    STATE: (r) => stateCell(r.state),
    REPORTED: since('reported_at'),
    REASON: 'reason',
  },
  'service-status': {
    SERVICE: keyId(0),
    READY: (r) => `${r.ready}/${r.desired}`,
    UPDATED: 'updated',
    REVISION: 'revision',
    OBSERVED: { wide: 'observed_mod_revision' },
    ROLLOUT: (r) => stateCell(r.rollout?.state ?? ''),
    STATUS: (r) => statusText(r),
  },
  assignment: {
    NODE: 'node_id',
    SERVICE: 'service',
    INSTANCE: 'instance_id',
    DESIRED: (r) => stateCell(r.desired),
    APP: (r) => (r.app ? `${r.app.addr}:${r.app.port}` : ''),
    MESH: (r) => (r.mesh.bind ? `${r.mesh.bind.addr}:${r.mesh.bind.port}` : r.mesh.mode),
    CONTROL: { wide: (r) => String(r.mesh.control ?? '') },
    REVISION: { wide: 'revision' },
    MANAGED: (r) => (r.managed ? 'yes' : 'no'),
  },
  'run-spec': { NODE: 'node_id', SERVICE: 'service', SPEC: 'spec_id', IMAGE: (r) => r.run.image ?? '' },
  ingress: {
    NODE: keyId(0),
    REVISION: 'revision',
    ROUTES: (r) => String(r.routes.length),
    HOSTS: (r) => [...new Set(r.routes.map(({ host }) => host))].join(','),
    LISTEN: { wide: 'listen' },
  },
  policy: {
    POLICY: 'policy_id',
    ENVIRONMENT: 'environment',
    SOURCE: 'source_service',
    TARGET: 'target_service',
    MODE: 'mode',
    MTLS: (r) => (r.mtls_required === undefined ? '' : r.mtls_required ? 'required' : 'optional'),
    ACCESS: accessCell,
    UPDATED: since('updated_at'),
  },
  'issued-certificate': {
    SERVICE: keyId(0),
    NODE: 'node_id',
    EXPIRES: expiry,
    CA: 'ca_id',
    SERIAL: { wide: 'serial' },
    FINGERPRINT: 'fingerprint_sha256',
  },
  'revoked-certificate': {
    FINGERPRINT: 'fingerprint_sha256',
    SUBJECT: 'subject',
    REVOKED: (r, view) =>
      (parseTimestamp(r.revoked_at) ?? 0) > view.nowMs
        ? untilOf(r.revoked_at, view.nowMs)
        : ageOf(r.revoked_at, view.nowMs),
    REASON: 'reason',
  },
  backup: {
    SLOT: (r) => `${r.service}/${r.slot}`,
    BACKUPS: (r) => String(r.snapshots.length),
    LAST: (r, view) => ageOf(r.snapshots[0]?.at, view.nowMs),
  },
  archive: {
    SLOT: (r) => `${r.service}/${r.slot}`,
    BASES: (r) => String(r.bases.length),
    BEHIND: (r, view) => ageOf(r.bases.flatMap(({ wal }) => wal)[0]?.until, view.nowMs),
  },
  'backup-target': { NAME: 'name', LOCATION: (r) => r.storage.location },
  'backup-request': { REQUEST: (r) => `${r.service}/${r.request_id}`, TASK: 'task', ENDED: since('ended_at') },
  'stack-backup': { BACKUP: (r) => `${r.stack}/${r.backup_id}`, TRIGGER: 'trigger', ENDED: since('ended_at') },
  rebalance: {
    STEPS: (r) => String(r.steps.length),
    DONE: (r) => String(r.steps.filter(({ state }) => state === 'done').length),
    AGE: since('requested_at'),
  },
  reboot: { MACHINES: (r) => String(r.steps.length), DONE: 'done', STATE: outcomeText },
  'database-change': { SERVER: 'service', CHANGE: workOf, STATE: outcomeText },
  stack: {
    STACK: 'stack',
    DEPLOYMENT: (r) => String(r.deployment ?? '-'),
    VARIABLES: (r) => r.variables?.names.join(',') ?? '-',
  },
  'stack-status': { STACK: 'stack', COMMIT: (r) => r.attempt?.commit ?? '-', STATE: (r) => r.attempt?.state ?? '-' },
  deployment: { STACK: 'stack', NUMBER: 'number', BY: 'created_by', AGE: since('created_at') },
  'deployment-status': { STACK: 'stack', NUMBER: 'number', STATE: 'state' },
  takeover: {
    STACK: 'stack',
    NODE: 'node_id',
    PHASE: 'phase',
    REASON: (r) => r.message ?? r.return_problem ?? r.problem ?? '',
  },
  catalog: { NAME: 'name', URL: 'url' },
  'alert-channel': { NAME: 'name', HOST: 'host' },
  'alert-state': { NAME: 'name', OPEN: (r) => String(r.open.length) },
  move: { SERVICE: 'service', ID: 'move_id', FROM: 'from', TO: 'to', PHASE: (r) => r.phase ?? 'pending' },
  'master-keys': {
    CURRENT: 'current',
    KEPT: (r) => (r.sealed?.includes(r.current) ? 'in shares' : 'on disk'),
    TANG: (r) => (isBound(r, r.current) ? 'yes' : 'no'),
    NEXT: (r) => r.next ?? '-',
    PREVIOUS: (r) => r.previous ?? '-',
  },
  ca: {
    CA: (r) => r.authorities.map(({ ca_id }) => ca_id).join(','),
    STATE: (r) => r.authorities.map(({ state }) => state).join(','),
    EXPIRES: (r) => r.authorities.map(({ not_after }) => not_after).join(','),
  },
  revision: {
    SERVICE: 'service',
    REVISION: 'revision',
    IMAGE: (r) => programOf(r.spec.run),
    FAILED: (r) => ({ text: r.failed ? 'yes' : '', tone: 'bad' }),
    AGE: since('created_at'),
    DIGEST: { wide: 'image_digest' },
  },
  event: {
    LAST: since('last_at'),
    COUNT: 'count',
    SUBJECT: (r) => `${r.kind}/${r.id}`,
    REASON: 'reason',
    MESSAGE: 'message',
    CAUSE: { wide: 'cause' },
    BY: { wide: 'by' },
  },
  'job-run': {
    JOB: 'service',
    RUN: 'run_id',
    STATE: (r) => stateCell(r.state ?? 'pending'),
    TASKS: (r) => `${(r.tasks ?? []).filter(({ state }) => state === 'succeeded').length}/${(r.tasks ?? []).length}`,
    EXIT: 'exit_code',
    TRIGGER: 'trigger',
    AGE: since('created_at'),
    MESSAGE: 'message',
  },
  'job-output': {
    JOB: 'service',
    RUN: 'run_id',
    TASK: 'task',
    NODE: 'node_id',
    AGE: since('written_at'),
    BYTES: (r) => String(r.text.length),
  },
  calls: {
    NODE: 'node_id',
    CALLS: (r) => r.calls.map(({ source, target }) => `${source} → ${target}`).join(', '),
    SINCE: since('since'),
    REPORTED: since('updated_at'),
  },
  'call-target': { SERVICE: 'service', PROTOCOL: (r) => r.spec?.protocol ?? '' },
  'volume-order': {
    NODE: 'node_id',
    ORDER: 'order_id',
    TASK: 'task',
    STEP: 'step',
    STATE: (r) => statusOfStep(r)?.state ?? '',
    PROBLEM: (r) => statusOfStep(r)?.problem ?? '',
  },
  'order-report': { NODE: 'node_id', ORDER: 'order_id', STATE: (r) => r.status.state },
  'tls-report': { NODE: 'node_id', HOSTS: (r) => r.hosts.map(({ host }) => host).join(',') },
  peer: {
    ADDRESS: 'address',
    TYPE: 'type',
    NAME: 'name',
    OWNER: (r) => r.owner?.user ?? '',
    ENDPOINT: 'endpoint',
    VIA: (r) => r.via ?? (r.type === 'device' ? 'no longer works: delete it, and add it again' : ''),
    PUBLIC_KEY: { wide: 'public_key' },
  },
  'container-range': { RANGE: 'range', NODE: 'node_id' },
  'service-address': {
    ADDRESS: 'address',
    SERVICE: (r) => calledName(r),
    STACK: { wide: 'stack' },
    RELEASED: since('released_at'),
  },
  grant,
  quota: {
    STACK: 'stack',
    CPU: (r) => (r.cpu_millicores === undefined ? '' : `${r.cpu_millicores}m`),
    MEMORY: (r) => bytesText(r.memory_bytes),
  },
  secret: {
    NAME: 'name',
    SCOPE: 'scope',
    VERSION: (r) => r.versions[0]?.version ?? '',
    CHANGED: (r, view) => ageOf(r.versions[0]?.created_at, view.nowMs),
  },
  'api-request': { STATE: 'state' },
  'secret-value': { NAME: 'name', SCOPE: 'scope', VERSION: 'version', KEY: 'key_id' },
  volume: { SERVICE: 'service', SLOT: 'slot', NODE: 'node_id', VOLUMES: 'sources', AGE: since('created_at') },
  controller: { CONTROLLER: 'controller_id', NAME: 'name', API: 'api', CA: { wide: 'ca_ids' }, VERSION: 'version' },
  'client-certificate': { CERTIFICATE: 'fingerprint_sha256', USER: 'user', ROLE: 'role', EXPIRES: expiry },
  user: { NAME: 'name', AGE: since('created_at') },
  'login-budget': { BUDGET: 'budget', FULL: 'full_at' },
  credential: { TYPE: 'type', ID: 'id', USER: 'user', EXPIRES: 'expires_at' },
  oidc: {
    ISSUER: 'issuer',
    CLIENT: 'client_id',
    GROUPS: (r) => [...new Set(r.roles.map(({ group }) => group))].join(','),
  },
  'join-token': {
    TOKEN: 'token_id',
    STATE: (r, view) => stateCell(tokenState(r, view.nowMs)),
    EXPIRES: expiry,
    USED: (r) => `${(r.used ?? []).length}/${r.uses ?? 1}`,
    NODE: (r) => r.node_id ?? (r.used ?? []).map(({ node_id }) => node_id).join(','),
    ROLES: 'roles',
    LABELS: { wide: (r) => labelsText(r.labels) },
    BY: { wide: 'created_by' },
  },
  'waiting-machine': {
    MACHINE: 'machine_id',
    HOSTNAME: 'hostname',
    IP: 'ip',
    'ASKED FROM': { wide: 'remote_ip' },
    STATE: (r) => stateCell(r.decision ?? 'waiting'),
    ANNOUNCED: since('announced_at'),
    KEY: 'key_sha256',
  },
  'audit-record': {
    AT: 'at',
    ACTION: 'action',
    SUBJECT: { wide: 'subject', brief: (r) => briefName(r.subject) },
    ACTOR: { wide: 'actor', brief: (r) => briefName(r.actor) },
    RESULT: (r) => ({ text: r.result, ...(r.result === 'refused' && { tone: 'bad' as const }) }),
    REASON: { wide: 'reason', brief: (r) => cut(r.reason ?? '', briefWidth) },
    COUNT: { wide: (r) => String(r.count ?? 1) },
    RECORD: { wide: (r) => `${r.writer}/${r.seq}` },
    CHANGES: { wide: changesText, brief: briefChanges },
  },
  'audit-head': { WRITER: 'writer', NAME: 'name', RECORDS: (r) => String(Number(r.seq)) },
};

/** What a table needs of a record. */
export type TableRecord = Pick<ListedRecord, 'id' | 'valid' | 'lease'> & { record: object };

/** Returns the header and rows of a table. The row of an invalid record has its ids and its first problem. */
export function recordTable(
  kind: Kind,
  records: readonly TableRecord[],
  view: View,
  wide: boolean,
): { header: string[]; rows: TableRow[] } {
  const shown = Object.entries(columns[kind] as unknown as Columns<Fields>).flatMap(([title, column]) => {
    const form = typeof column === 'object' ? column[wide ? 'wide' : 'brief'] : column;
    return form === undefined ? [] : [[title, cellOf(form)] as const];
  });
  const cells = shown.map(([, cell]) => cell);
  return { header: shown.map(([title]) => title), rows: records.map((record) => rowOf(kind, record, cells, view)) };
}

type Fields = Record<string, string | number | readonly string[] | undefined>;

function cellOf(column: string | CellOf<Fields>): CellOf<Fields> {
  return typeof column === 'string' ? (record) => [record[column] ?? []].flat().join(',') : column;
}

/** Returns the table row of a record. The row of an invalid record has its ids and its first problem. */
function rowOf(
  kind: Kind,
  { id, valid, lease = '0', record }: TableRecord,
  shown: readonly CellOf<Fields>[],
  view: View,
): TableRow {
  const ids = id.split('/');
  if (!valid) {
    const [problem] = (record as { problems: Problem[] }).problems;
    const cells = shown.map((_, at) => ids[at] ?? '');
    // The last column is the widest, so it shows the problem.
    return [
      ...cells.slice(0, -1),
      { text: `INVALID: ${problem?.path ?? '$'} ${problem?.message ?? ''}`, tone: 'bad' as const },
    ];
  }
  const fields = recordOfDocument(kind, record) as unknown as Fields;
  return shown.map((cell) => cell(fields, view, ids, lease));
}
