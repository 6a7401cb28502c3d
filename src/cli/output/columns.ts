// Defines the table columns of each kind.
import { calledName } from '#model/core/address.ts';
import { statusOfStep } from '#model/volumes/orders.ts';
import { desiredOf, replicasOf } from '#model/apps/defaults.ts';
import { appAddrOf, intentOf, nodeStateOf } from '#model/nodes/defaults.ts';
import { calledProtocolOf, extraPortsOf } from '#model/network/ports.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { runOf } from '#model/apps/run.ts';
import type { AnyRecord, Kind, RecordByKind } from '#model/core/kinds.ts';
import { parseTimestamp } from '#model/core/time.ts';
import { statedAccessOf } from '#plan/network/policies/access-policy.ts';
import { tokenState } from '#plan/nodes/admission.ts';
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
  nodes: ReadonlyMap<string, t.Node>;
  /** Nodes with a live agent. */
  alive: ReadonlySet<string>;
  /** Services without a port: nothing listens on those of their instances. */
  portless: ReadonlySet<string>;
}

interface Column<R> {
  name: string;
  /** Only with -o wide. */
  wide?: boolean;
  cell: (record: R, view: View, ids: readonly string[], lease: string) => string | Cell;
}

/** Also the first columns of `grant list`. */
export const grantColumns: { name: string; cell: (record: t.Grant, view: Pick<View, 'nowMs'>) => string }[] = [
  { name: 'SERVICE', cell: (r) => r.service },
  { name: 'ACCESS', cell: (r) => r.access.join(',') },
  { name: 'REVISIONS', cell: (r) => (r.later_revisions ? 'all later' : r.spec_sha256 === undefined ? '' : 'one') },
  // A tag names other images over time.
  { name: 'IMAGE', cell: (r) => (r.image === undefined ? '' : r.image.includes('sha256:') ? 'pinned' : 'tag') },
  { name: 'BY', cell: (r) => r.granted_by ?? '' },
  { name: 'AGE', cell: (r, view) => ageOf(r.granted_at, view.nowMs) },
];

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
  const own = parseTimestamp(instance.last_heartbeat ?? '') ?? Number.NEGATIVE_INFINITY;
  const nodes = parseTimestamp(node?.last_heartbeat ?? '') ?? Number.NEGATIVE_INFINITY;
  return nodes > own ? node?.last_heartbeat : instance.last_heartbeat;
}

export function labelsText(labels: t.Labels | undefined): string {
  return Object.entries(labels ?? {})
    .map(([name, value]) => `${name}=${value}`)
    .join(',');
}

export function readyCell(service: t.Service, status: t.ServiceStatus | undefined): Cell {
  if (!status) return { text: service.run && service.mode !== 'global' ? `?/${replicasOf(service)}` : '?' };
  return { text: `${status.ready}/${status.desired}`, tone: status.ready + (status.completed ?? 0) >= status.desired ? 'good' : 'warn' };
}

/** Returns the most urgent problem of a service, else the state of its rollout. */
export function statusText(status: t.ServiceStatus | undefined, failedRun?: t.JobRun): Cell {
  if (!status) return { text: 'waiting for a controller', tone: 'warn' };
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

const service: Column<t.Service>[] = [
  { name: 'SERVICE', cell: (r) => r.name },
  { name: 'READY', cell: (r, view) => readyCell(r, view.statuses.get(r.name)) },
  { name: 'UPDATED', cell: (r, view) => String(view.statuses.get(r.name)?.updated ?? '') },
  { name: 'PROTOCOL', cell: portsText },
  { name: 'DRIVER', cell: (r) => runOf(r)?.driver ?? 'unmanaged' },
  { name: 'IMAGE', cell: (r) => programOf(r.run) },
  { name: 'MESH', wide: true, cell: (r) => `${meshModeOf(r)}${r.mtls_required ? ', mtls' : ''}` },
  { name: 'REVISION', wide: true, cell: (r, view) => view.statuses.get(r.name)?.revision ?? '' },
  { name: 'ROUTES', wide: true, cell: (r) => (r.routes ?? []).map(routeText).join(',') },
  { name: 'STATUS', cell: (r, view) => statusText(view.statuses.get(r.name), r.kind === 'job' ? view.failedRuns.get(r.name) : undefined) },
];

const node: Column<t.Node>[] = [
  { name: 'NODE', cell: (r) => r.node_id },
  { name: 'STATE', cell: (r) => stateCell(nodeStateOf(r)) },
  { name: 'INTENT', cell: (r) => stateCell(intentOf(r)) },
  { name: 'AGENT', cell: (r, view) => stateCell(view.alive.has(r.node_id) ? 'alive' : 'lost') },
  { name: 'ROLES', cell: (r) => (r.roles ?? []).join(',') },
  { name: 'IP', cell: (r) => r.ip },
  { name: 'HEARTBEAT', cell: (r, view) => ageOf(r.last_heartbeat, view.nowMs) },
  { name: 'APP_ADDR', wide: true, cell: (r) => appAddrOf(r) },
  { name: 'ARCH', wide: true, cell: (r) => r.arch ?? '' },
  { name: 'CPU', wide: true, cell: (r) => (r.capacity?.cpu_millicores === undefined ? '' : `${r.capacity.cpu_millicores}m`) },
  { name: 'MEMORY', wide: true, cell: (r) => bytesText(r.capacity?.memory_bytes) },
  { name: 'LABELS', wide: true, cell: (r) => labelsText(r.labels) },
  { name: 'CONDITIONS', cell: (r) => ({ text: (r.conditions ?? []).map(({ type }) => type).join(','), tone: 'bad' }) },
];

const instance: Column<t.ServiceInstance>[] = [
  { name: 'SERVICE', cell: (r) => r.service },
  { name: 'INSTANCE', cell: (r) => r.instance_id },
  { name: 'NODE', cell: (r) => r.node_id },
  { name: 'STATE', cell: (r) => stateCell(r.state) },
  { name: 'DESIRED', cell: (r) => stateCell(desiredOf(r)) },
  { name: 'PORT', cell: (r, view) => (view.portless.has(r.service) ? '' : String(r.port)) },
  { name: 'MESH', cell: (r, view) => (r.mesh_port === undefined || view.portless.has(r.service) ? '' : `${r.ip}:${r.mesh_port}`) },
  { name: 'RESTARTS', cell: (r) => ({ text: String(r.restarts ?? 0), ...(r.restarts && { tone: 'warn' }) }) },
  { name: 'AGE', cell: (r, view) => ageOf(r.registered_at, view.nowMs) },
  { name: 'SLOT', wide: true, cell: (r) => `${r.slot ?? ''}${r.pinned ? ' pinned' : ''}` },
  { name: 'REVISION', wide: true, cell: (r) => r.revision ?? '' },
  { name: 'VERSION', wide: true, cell: (r) => r.version ?? '' },
  { name: 'HEARTBEAT', wide: true, cell: (r, view) => ageOf(heartbeatOf(r, view.nodes.get(r.node_id)), view.nowMs) },
  { name: 'CONTAINER', wide: true, cell: (r) => (r.container_id ?? '').slice(0, 12) },
  { name: 'REASON', cell: (r) => r.reason ?? '' },
];

const certificate: Column<t.CertificateBinding>[] = [
  { name: 'SUBJECT', cell: (r) => r.subject },
  { name: 'EXPIRES', cell: (r, view) => untilOf(r.expires_at, view.nowMs) },
  { name: 'ROTATED', cell: (r, view) => ageOf(r.last_rotated_at, view.nowMs) },
  { name: 'CA', cell: (r) => r.ca_id },
  { name: 'FINGERPRINT', wide: true, cell: (r) => r.fingerprint_sha256 },
];

const columns: { [K in Kind]: Column<RecordByKind[K]>[] } = {
  service,
  node,
  instance,
  'service-certificate': certificate,
  'node-certificate': certificate,
  cluster: [
    { name: 'CLUSTER', cell: (r) => r.cluster_id },
    { name: 'ENVIRONMENT', cell: (r) => r.environment },
    { name: 'UID', cell: (r) => r.uid ?? '' },
    { name: 'EPOCH', cell: (r) => String(r.epoch ?? 0) },
    { name: 'AGE', cell: (r, view) => ageOf(r.created_at, view.nowMs) },
  ],
  history: [
    { name: 'CHANGED', cell: (r, view) => ageOf(r.changed_at, view.nowMs) },
    { name: 'LEADERS', cell: (r) => String(r.leaders.at(-1)?.number ?? '') },
    { name: 'LATEST', cell: (r) => `${r.leaders.at(-1)?.id}/${r.leaders.at(-1)?.changes}` },
  ],
  liveness: [
    { name: 'NODE', cell: (_r, _view, ids) => ids[0] ?? '' },
    { name: 'AGENT_UID', cell: (r) => r.agent_uid },
    { name: 'VERSION', cell: (r) => r.version },
    { name: 'SESSION', cell: (r) => r.session },
    { name: 'LEASE', wide: true, cell: (_r, _view, _ids, lease) => lease },
    { name: 'MACHINE', wide: true, cell: (r) => r.machine_id },
    { name: 'BOOT', wide: true, cell: (r) => r.boot_id },
  ],
  'node-report': [
    { name: 'NODE', cell: (_r, _view, ids) => ids[0] ?? '' },
    { name: 'HEARTBEAT', cell: (r, view) => ageOf(r.last_heartbeat, view.nowMs) },
    { name: 'DRIVERS', cell: (r) => (r.drivers ?? []).join(',') },
    { name: 'CONDITIONS', cell: (r) => ({ text: (r.conditions ?? []).map(({ type }) => type).join(','), tone: 'bad' }) },
  ],
  'instance-report': [
    { name: 'NODE', cell: (_r, _view, ids) => ids[0] ?? '' },
    { name: 'SERVICE', cell: (_r, _view, ids) => ids[1] ?? '' },
    { name: 'INSTANCE', cell: (_r, _view, ids) => ids[2] ?? '' },
    { name: 'STATE', cell: (r) => stateCell(r.state) },
    { name: 'REPORTED', cell: (r, view) => ageOf(r.reported_at, view.nowMs) },
    { name: 'REASON', cell: (r) => r.reason ?? '' },
  ],
  'service-status': [
    { name: 'SERVICE', cell: (_r, _view, ids) => ids[0] ?? '' },
    { name: 'READY', cell: (r) => `${r.ready}/${r.desired}` },
    { name: 'UPDATED', cell: (r) => String(r.updated) },
    { name: 'REVISION', cell: (r) => r.revision ?? '' },
    { name: 'OBSERVED', wide: true, cell: (r) => String(r.observed_mod_revision) },
    { name: 'ROLLOUT', cell: (r) => stateCell(r.rollout?.state ?? '') },
    { name: 'STATUS', cell: (r) => statusText(r) },
  ],
  assignment: [
    { name: 'NODE', cell: (r) => r.node_id },
    { name: 'SERVICE', cell: (r) => r.service },
    { name: 'INSTANCE', cell: (r) => r.instance_id },
    { name: 'DESIRED', cell: (r) => stateCell(r.desired) },
    { name: 'APP', cell: (r) => (r.app ? `${r.app.addr}:${r.app.port}` : '') },
    { name: 'MESH', cell: (r) => (r.mesh.bind ? `${r.mesh.bind.addr}:${r.mesh.bind.port}` : r.mesh.mode) },
    { name: 'CONTROL', wide: true, cell: (r) => String(r.mesh.control ?? '') },
    { name: 'REVISION', wide: true, cell: (r) => r.revision ?? '' },
    { name: 'MANAGED', cell: (r) => (r.managed ? 'yes' : 'no') },
  ],
  'run-spec': [
    { name: 'NODE', cell: (r) => r.node_id },
    { name: 'SERVICE', cell: (r) => r.service },
    { name: 'SPEC', cell: (r) => r.spec_id },
    { name: 'IMAGE', cell: (r) => r.run.image ?? '' },
  ],
  ingress: [
    { name: 'NODE', cell: (_r, _view, ids) => ids[0] ?? '' },
    { name: 'REVISION', cell: (r) => String(r.revision) },
    { name: 'ROUTES', cell: (r) => String(r.routes.length) },
    { name: 'HOSTS', cell: (r) => [...new Set(r.routes.map(({ host }) => host))].join(',') },
    { name: 'LISTEN', wide: true, cell: (r) => r.listen.join(',') },
  ],
  policy: [
    { name: 'POLICY', cell: (r) => r.policy_id },
    { name: 'ENVIRONMENT', cell: (r) => r.environment },
    { name: 'SOURCE', cell: (r) => r.source_service },
    { name: 'TARGET', cell: (r) => r.target_service },
    { name: 'MODE', cell: (r) => r.mode ?? '' },
    { name: 'MTLS', cell: (r) => (r.mtls_required === undefined ? '' : r.mtls_required ? 'required' : 'optional') },
    { name: 'ACCESS', cell: accessCell },
    { name: 'UPDATED', cell: (r, view) => ageOf(r.updated_at, view.nowMs) },
  ],
  'issued-certificate': [
    { name: 'SERVICE', cell: (_r, _view, ids) => ids[0] ?? '' },
    { name: 'NODE', cell: (r) => r.node_id },
    { name: 'EXPIRES', cell: (r, view) => untilOf(r.expires_at, view.nowMs) },
    { name: 'CA', cell: (r) => r.ca_id },
    { name: 'SERIAL', wide: true, cell: (r) => r.serial },
    { name: 'FINGERPRINT', cell: (r) => r.fingerprint_sha256 },
  ],
  'revoked-certificate': [
    { name: 'FINGERPRINT', cell: (r) => r.fingerprint_sha256 },
    { name: 'SUBJECT', cell: (r) => r.subject },
    {
      name: 'REVOKED',
      cell: (r, view) =>
        (parseTimestamp(r.revoked_at) ?? 0) > view.nowMs ? untilOf(r.revoked_at, view.nowMs) : ageOf(r.revoked_at, view.nowMs),
    },
    { name: 'REASON', cell: (r) => r.reason },
  ],
  backup: [
    { name: 'SLOT', cell: (r) => `${r.service}/${r.slot}` },
    { name: 'BACKUPS', cell: (r) => String(r.snapshots.length) },
    { name: 'LAST', cell: (r, view) => ageOf(r.snapshots[0]?.at, view.nowMs) },
  ],
  'backup-target': [
    { name: 'NAME', cell: (r) => r.name },
    { name: 'LOCATION', cell: (r) => r.storage.location },
  ],
  'backup-request': [
    { name: 'REQUEST', cell: (r) => `${r.service}/${r.request_id}` },
    { name: 'TASK', cell: (r) => r.task },
    { name: 'ENDED', cell: (r, view) => ageOf(r.ended_at, view.nowMs) },
  ],
  rebalance: [
    { name: 'STEPS', cell: (r) => String(r.steps.length) },
    { name: 'DONE', cell: (r) => String(r.steps.filter(({ state }) => state === 'done').length) },
    { name: 'AGE', cell: (r, view) => ageOf(r.requested_at, view.nowMs) },
  ],
  reboot: [
    { name: 'MACHINES', cell: (r) => String(r.steps.length) },
    { name: 'DONE', cell: (r) => String(r.done) },
    { name: 'STATE', cell: (r) => r.outcome ?? r.message ?? '' },
  ],
  'database-change': [
    { name: 'SERVER', cell: (r) => r.service },
    { name: 'CHANGE', cell: (r) => (r.upgrade ? `upgrade to ${r.upgrade.image}` : 'rotation') },
    { name: 'STATE', cell: (r) => r.outcome ?? r.message ?? '' },
  ],
  'alert-channel': [
    { name: 'NAME', cell: (r) => r.name },
    { name: 'HOST', cell: (r) => r.host },
  ],
  'alert-state': [
    { name: 'NAME', cell: (r) => r.name },
    { name: 'OPEN', cell: (r) => String(r.open.length) },
  ],
  move: [
    { name: 'SERVICE', cell: (r) => r.service },
    { name: 'ID', cell: (r) => r.move_id },
    { name: 'FROM', cell: (r) => r.from ?? '' },
    { name: 'TO', cell: (r) => r.to },
    { name: 'PHASE', cell: (r) => r.phase ?? 'pending' },
  ],
  'master-keys': [
    { name: 'CURRENT', cell: (r) => r.current },
    { name: 'KEPT', cell: (r) => (r.sealed?.includes(r.current) ? 'in shares' : 'on disk') },
    { name: 'NEXT', cell: (r) => r.next ?? '-' },
    { name: 'PREVIOUS', cell: (r) => r.previous ?? '-' },
  ],
  ca: [
    { name: 'CA', cell: (r) => r.authorities.map(({ ca_id }) => ca_id).join(',') },
    { name: 'STATE', cell: (r) => r.authorities.map(({ state }) => state).join(',') },
    { name: 'EXPIRES', cell: (r) => r.authorities.map(({ not_after }) => not_after).join(',') },
  ],
  revision: [
    { name: 'SERVICE', cell: (r) => r.service },
    { name: 'REVISION', cell: (r) => r.revision },
    { name: 'IMAGE', cell: (r) => programOf(r.spec.run) },
    { name: 'FAILED', cell: (r) => ({ text: r.failed ? 'yes' : '', tone: 'bad' }) },
    { name: 'AGE', cell: (r, view) => ageOf(r.created_at, view.nowMs) },
    { name: 'DIGEST', wide: true, cell: (r) => r.image_digest ?? '' },
  ],
  event: [
    { name: 'LAST', cell: (r, view) => ageOf(r.last_at, view.nowMs) },
    { name: 'COUNT', cell: (r) => String(r.count) },
    { name: 'SUBJECT', cell: (r) => `${r.kind}/${r.id}` },
    { name: 'REASON', cell: (r) => r.reason },
    { name: 'MESSAGE', cell: (r) => r.message },
    { name: 'CAUSE', wide: true, cell: (r) => r.cause ?? '' },
    { name: 'BY', wide: true, cell: (r) => r.by ?? '' },
  ],
  'job-run': [
    { name: 'JOB', cell: (r) => r.service },
    { name: 'RUN', cell: (r) => r.run_id },
    { name: 'STATE', cell: (r) => stateCell(r.state ?? 'pending') },
    { name: 'TASKS', cell: (r) => `${(r.tasks ?? []).filter(({ state }) => state === 'succeeded').length}/${(r.tasks ?? []).length}` },
    { name: 'EXIT', cell: (r) => String(r.exit_code ?? '') },
    { name: 'TRIGGER', cell: (r) => r.trigger },
    { name: 'AGE', cell: (r, view) => ageOf(r.created_at, view.nowMs) },
    { name: 'MESSAGE', cell: (r) => r.message ?? '' },
  ],
  'job-output': [
    { name: 'JOB', cell: (r) => r.service },
    { name: 'RUN', cell: (r) => r.run_id },
    { name: 'TASK', cell: (r) => r.task },
    { name: 'NODE', cell: (r) => r.node_id },
    { name: 'AGE', cell: (r, view) => ageOf(r.written_at, view.nowMs) },
    { name: 'BYTES', cell: (r) => String(r.text.length) },
  ],
  calls: [
    { name: 'NODE', cell: (r) => r.node_id },
    { name: 'CALLS', cell: (r) => r.calls.map(({ source, target }) => `${source} → ${target}`).join(', ') },
    { name: 'SINCE', cell: (r, view) => ageOf(r.since, view.nowMs) },
    { name: 'REPORTED', cell: (r, view) => ageOf(r.updated_at, view.nowMs) },
  ],
  'call-target': [
    { name: 'SERVICE', cell: (r) => r.service },
    { name: 'PROTOCOL', cell: (r) => r.spec?.protocol ?? '' },
  ],
  'volume-order': [
    { name: 'NODE', cell: (r) => r.node_id },
    { name: 'ORDER', cell: (r) => r.order_id },
    { name: 'TASK', cell: (r) => r.task },
    { name: 'STEP', cell: (r) => r.step ?? '' },
    { name: 'STATE', cell: (r) => statusOfStep(r)?.state ?? '' },
    { name: 'PROBLEM', cell: (r) => statusOfStep(r)?.problem ?? '' },
  ],
  'order-report': [
    { name: 'NODE', cell: (r) => r.node_id },
    { name: 'ORDER', cell: (r) => r.order_id },
    { name: 'STATE', cell: (r) => r.status.state },
  ],
  'tls-report': [
    { name: 'NODE', cell: (r) => r.node_id },
    { name: 'HOSTS', cell: (r) => r.hosts.map(({ host }) => host).join(',') },
  ],
  peer: [
    { name: 'ADDRESS', cell: (r) => r.address },
    { name: 'TYPE', cell: (r) => r.type },
    { name: 'NAME', cell: (r) => r.name },
    { name: 'ENDPOINT', cell: (r) => r.endpoint ?? '' },
    { name: 'VIA', cell: (r) => r.via ?? '' },
    { name: 'PUBLIC_KEY', cell: (r) => r.public_key, wide: true },
  ],
  'service-address': [
    { name: 'ADDRESS', cell: (r) => r.address },
    { name: 'SERVICE', cell: (r) => calledName(r) },
    { name: 'STACK', cell: (r) => r.stack ?? '', wide: true },
    { name: 'RELEASED', cell: (r, view) => ageOf(r.released_at, view.nowMs) },
  ],
  grant: grantColumns,
  quota: [
    { name: 'STACK', cell: (r) => r.stack },
    { name: 'CPU', cell: (r) => (r.cpu_millicores === undefined ? '' : `${r.cpu_millicores}m`) },
    { name: 'MEMORY', cell: (r) => bytesText(r.memory_bytes) },
  ],
  secret: [
    { name: 'NAME', cell: (r) => r.name },
    { name: 'SCOPE', cell: (r) => r.scope },
    { name: 'VERSION', cell: (r) => r.versions[0]?.version ?? '' },
    { name: 'CHANGED', cell: (r, view) => ageOf(r.versions[0]?.created_at, view.nowMs) },
  ],
  'api-request': [{ name: 'STATE', cell: (r) => r.state }],
  'secret-value': [
    { name: 'NAME', cell: (r) => r.name },
    { name: 'SCOPE', cell: (r) => r.scope },
    { name: 'VERSION', cell: (r) => r.version },
    { name: 'KEY', cell: (r) => r.key_id },
  ],
  volume: [
    { name: 'SERVICE', cell: (r) => r.service },
    { name: 'SLOT', cell: (r) => r.slot },
    { name: 'NODE', cell: (r) => r.node_id },
    { name: 'VOLUMES', cell: (r) => r.sources.join(',') },
    { name: 'AGE', cell: (r, view) => ageOf(r.created_at, view.nowMs) },
  ],
  controller: [
    { name: 'CONTROLLER', cell: (r) => r.controller_id },
    { name: 'NAME', cell: (r) => r.name ?? '' },
    { name: 'API', cell: (r) => r.api.join(',') },
    { name: 'CA', wide: true, cell: (r) => r.ca_ids.join(',') },
    { name: 'VERSION', cell: (r) => r.version },
  ],
  'client-certificate': [
    { name: 'CERTIFICATE', cell: (r) => r.fingerprint_sha256 },
    { name: 'USER', cell: (r) => r.user },
    { name: 'ROLE', cell: (r) => r.role },
    { name: 'EXPIRES', cell: (r, view) => untilOf(r.expires_at, view.nowMs) },
  ],
  credential: [
    { name: 'TYPE', cell: (r) => r.type },
    { name: 'ID', cell: (r) => r.id },
    { name: 'USER', cell: (r) => r.user },
    { name: 'EXPIRES', cell: (r) => r.expires_at },
  ],
  oidc: [
    { name: 'ISSUER', cell: (r) => r.issuer },
    { name: 'CLIENT', cell: (r) => r.client_id },
    { name: 'GROUPS', cell: (r) => [...new Set(r.roles.map(({ group }) => group))].join(',') },
  ],
  'join-token': [
    { name: 'TOKEN', cell: (r) => r.token_id },
    { name: 'STATE', cell: (r, view) => stateCell(tokenState(r, view.nowMs)) },
    { name: 'EXPIRES', cell: (r, view) => untilOf(r.expires_at, view.nowMs) },
    { name: 'USED', cell: (r) => `${(r.used ?? []).length}/${r.uses ?? 1}` },
    { name: 'NODE', cell: (r) => r.node_id ?? (r.used ?? []).map(({ node_id }) => node_id).join(',') },
    { name: 'ROLES', cell: (r) => (r.roles ?? []).join(',') },
    { name: 'LABELS', wide: true, cell: (r) => labelsText(r.labels) },
    { name: 'BY', wide: true, cell: (r) => r.created_by ?? '' },
  ],
  'waiting-machine': [
    { name: 'MACHINE', cell: (r) => r.machine_id },
    { name: 'HOSTNAME', cell: (r) => r.hostname },
    { name: 'IP', cell: (r) => r.ip },
    { name: 'ASKED FROM', wide: true, cell: (r) => r.remote_ip ?? '' },
    { name: 'STATE', cell: (r) => stateCell(r.decision ?? 'waiting') },
    { name: 'ANNOUNCED', cell: (r, view) => ageOf(r.announced_at, view.nowMs) },
    { name: 'KEY', cell: (r) => r.key_sha256 },
  ],
  'audit-record': [
    { name: 'AT', cell: (r) => r.at },
    { name: 'ACTION', cell: (r) => r.action },
    { name: 'SUBJECT', cell: (r) => r.subject },
    { name: 'ACTOR', cell: (r) => r.actor },
    { name: 'RESULT', cell: (r) => ({ text: r.result, ...(r.result === 'refused' && { tone: 'bad' as const }) }) },
    { name: 'REASON', cell: (r) => r.reason ?? '' },
    { name: 'COUNT', wide: true, cell: (r) => String(r.count ?? 1) },
    { name: 'RECORD', wide: true, cell: (r) => `${r.writer}/${r.seq}` },
    { name: 'CHANGES', cell: changesText },
  ],
  'audit-head': [
    { name: 'WRITER', cell: (r) => r.writer },
    { name: 'NAME', cell: (r) => r.name },
    { name: 'RECORDS', cell: (r) => String(Number(r.seq)) },
  ],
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
  const shown = (columns[kind] as Column<AnyRecord>[]).filter((column) => wide || !column.wide);
  return { header: shown.map(({ name }) => name), rows: records.map((one) => rowOf(kind, one, shown, view)) };
}

function rowOf(kind: Kind, { id, valid, lease = '0', record }: TableRecord, shown: readonly Column<AnyRecord>[], view: View): TableRow {
  const ids = id.split('/');
  if (!valid) {
    const [problem] = (record as { problems: Problem[] }).problems;
    const cells = shown.map((_, at) => ids[at] ?? '');
    // The last column is the widest, so it shows the problem.
    return [...cells.slice(0, -1), { text: `INVALID: ${problem?.path ?? '$'} ${problem?.message ?? ''}`, tone: 'bad' as const }];
  }
  const fields = recordOfDocument(kind, record);
  return shown.map((column) => column.cell(fields, view, ids, lease));
}
