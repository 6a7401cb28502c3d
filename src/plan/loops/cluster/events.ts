// Events of a cluster: from each completed action of the controller, and from each new finding of a pass. `rows` has a
// row for every kind of action; a row without events says why.
// Guarantees: pure; the same action gives the same events; a subject has at most as many events as there are codes
// here.
import type {
  CertificateAuthorities,
  DatabaseChange,
  IngressTable,
  Move,
  Node,
  ServiceInstance,
  ServiceStatus,
} from '#model/core/generated.ts';
import { parseKey } from '#model/core/keys.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { explain, type Explained, explainReason, type ReasonCode } from '#model/explain/reasons.ts';
import { backupEvents } from '#plan/backups/findings.ts';
import { describeVersions } from '#plan/secrets/versions.ts';
import type { ClusterAction, ClusterActionKind, RecordWrite } from '#plan/core/cluster/actions.ts';
import { caAuditEntries } from '#plan/certificates/ca-record.ts';
import { conditionEvents, eventId, type EventKind, type EventNote, type ReportedProblem } from '#plan/core/event.ts';
import { explainChange } from '#plan/databases/change.ts';
import { explainMove } from '#plan/volumes/move-record.ts';
import { missedEvents, runEvents } from '#plan/jobs/events.ts';
import type { ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { invalidReason, leftNodesOf } from '#plan/core/cluster/status.ts';

/** A completed action, and the tables from before it. */
interface Done {
  action: ClusterAction;
  tables: ClusterTables;
}

type Row = { none: string } | ((done: Done) => EventNote[]);

const rows: Record<ClusterActionKind, Row> = {
  target_write: { none: 'bookkeeping: the change of its service has an event' },
  report_copy: { none: 'the agent writes the events of its reports' },
  node_move: addressChangeEvents,
  report_delete: { none: 'bookkeeping: the deletion of its subject has an event' },
  cluster_uid: ({ tables, action }) => [
    { kind: 'cluster', id: tables.clusterId, ...explain('uid_given'), cause: action.reason },
  ],
  ca_step: { none: 'the change of the record has its own event, like a change by an operator' },
  node_update: nodeEvents,
  instances_lost: (done) => instanceNotes(done, ({ node_id: node }) => explain('node_lost', { node })),
  move_start: { none: 'its first step has the event' },
  move_advance: dataMoveEvents,
  move_forget: { none: 'bookkeeping: the end of the move has an event' },
  order_close: { none: 'bookkeeping: the end of the move has an event' },
  rebalance_advance: { none: 'the instances and the moves of its steps have the events' },
  reboot_advance: { none: 'the drain, the loss and the return of each node have the events' },
  deployment_advance: { none: 'the outcome of the deployment has the event' },
  takeover_advance: { none: 'its record shows each phase, and its services have the events' },
  clone_advance: { none: 'the outcome of its deployment has the event' },
  database_advance: ({ action }) => {
    const change = action.writes[0]?.record as DatabaseChange | undefined;
    // Runs and rollouts have the events of its steps.
    return change?.outcome ? [{ kind: 'service', id: change.service, ...explainChange(change) }] : [];
  },
  job_schedule: runEvents,
  job_advance: (done) => [
    ...unknownDigestEvents(done),
    ...runEvents(done),
    ...taskPlacementEvents(done),
    ...deletionEvents(done),
  ],
  backup_start: { none: 'its end has an event' },
  backup_advance: backupEvents,
  backup_schedule: { none: 'bookkeeping: an overdue backup is a problem' },
  backup_request: { none: 'bookkeeping: the backup has its events' },
  archive_advance: { none: 'it happens twice a minute, and a failure is a problem' },
  job_forget: { none: 'bookkeeping: the end of the run has an event' },
  grant_pin: { none: 'bookkeeping: the record of the revision has the same image' },
  instance_grant: { none: 'the status of its service has the event' },
  revision_record: unknownDigestEvents,
  pull_advance: { none: 'the status of its service shows the pull, and has the events' },
  build_advance: { none: 'the status of its service shows the build, and has the events' },
  member_rebuild: (done) => [
    ...subjectNotes(done.tables, done.action.key, explain('member_rebuilt'), done.action.reason),
    ...deletionEvents(done),
  ],
  instance_create: (done) => [
    ...instanceNotes(done, ({ node_id: node, slot, revision }) => explain('placed', { node, slot, revision })),
    ...deletionEvents(done),
  ],
  instance_adopt: (done) => instanceNotes(done, ({ node_id: node, slot }) => explain('adopted', { node, slot })),
  instance_restore: (done) => instanceNotes(done, () => explain('restored')),
  instance_drain: (done) => instanceNotes(done, () => explain('draining')),
  instance_delete: deletionEvents,
  instance_ports: { none: 'bookkeeping: the ports themselves do not change' },
  assignment_write: ({ action }) => {
    const [write] = action.writes.filter(({ key, record }) => key === action.key && record !== undefined);
    // A changed assignment needs no event: the edit of its service has one.
    return write?.expect === 0 ? assignmentNotes(action, () => explain('assigned')) : [];
  },
  assignment_delete: ({ action, tables }) => subjectNotes(tables, action.key, explain('unassigned'), action.reason),
  spec_write: { none: 'bookkeeping: its assignments do not change' },
  spec_delete: { none: 'bookkeeping: no assignment names it' },
  ingress_write: ({ action, tables }) => {
    // If only the ports behind the routes changed, nothing is published.
    const table = action.writes.find(({ key }) => key === action.key)?.record as IngressTable | undefined;
    if (!table) return [];
    const { revision, routes } = table;
    return subjectNotes(
      tables,
      action.key,
      explain('routes_published', { revision, routes: routes.length }),
      action.reason,
    );
  },
  ingress_delete: ({ action, tables }) => subjectNotes(tables, action.key, explain('routes_withdrawn'), action.reason),
  revision_delete: { none: 'bookkeeping: nothing uses the revision' },
  volume_delete: ({ action, tables }) => subjectNotes(tables, action.key, explain('data_lost'), action.reason),
  certificate_revoke: ({ action, tables }) =>
    subjectNotes(tables, action.key, explain('certificate_revoked'), action.reason),
  certificate_delete: { none: 'bookkeeping: the certificate is no longer used' },
  range_write: { none: 'bookkeeping: in a WireGuard mesh, a node with containers outside a range has a condition' },
  peer_write: { none: 'bookkeeping: the record of the node has its key and its connections' },
  peer_delete: { none: 'the deletion of the node is in the audit log' },
  address_write: { none: 'bookkeeping: a service without an address has a condition' },
  status_write: statusEvents,
  status_delete: ({ action, tables }) => subjectNotes(tables, action.key, explain('deleted'), action.reason),
};

/** Returns the events to write after an action is done. `tables`: the tables that the action was planned with. */
export function eventsOfAction(action: ClusterAction, tables: ClusterTables): EventNote[] {
  const row = rows[action.kind];
  return typeof row === 'function' ? row({ action, tables }) : [];
}

// ---------------------------------------------------------------- subjects

const subjectKinds: Readonly<Record<string, EventKind>> = {
  cluster: 'cluster',
  history: 'cluster',
  ca: 'cluster',
  node: 'node',
  'node-certificate': 'node',
  liveness: 'node',
  ingress: 'node',
  service: 'service',
  'service-status': 'service',
  'call-target': 'service',
  revision: 'service',
  'service-certificate': 'service',
  'issued-certificate': 'service',
  volume: 'service',
  grant: 'service',
  move: 'service',
  instance: 'instance',
  assignment: 'instance',
  'job-run': 'job-run',
  'job-output': 'job-run',
  policy: 'policy',
  'service-address': 'cluster',
};

/**
 * Returns the object (cluster, node, service, instance, job run or policy) under which events about a key of the store
 * are listed; undefined if that kind of key has none.
 */
export function eventSubjectOf(clusterId: string, key: string): Pick<EventNote, 'kind' | 'id' | 'service'> | undefined {
  const parsed = parseKey(clusterId, key);
  const kind = parsed && subjectKinds[parsed.kind];
  if (!kind) return undefined;
  const { ids } = parsed;
  const service = ids['service'];
  if (kind === 'cluster') return { kind, id: clusterId };
  if (kind === 'service') return { kind, id: service ?? ids['name'] ?? '' };
  if (kind === 'job-run')
    return { kind, id: eventId(kind, [service ?? '', ids['run_id'] ?? '']), ...(service !== undefined && { service }) };
  const id = ids['instance_id'] ?? ids['node_id'] ?? ids['policy_id'] ?? '';
  return { kind, id, ...(kind === 'instance' && service !== undefined && { service }) };
}

function subjectNotes(tables: ClusterTables, key: string, explained: Explained, cause: string): EventNote[] {
  const subject = eventSubjectOf(tables.clusterId, key);
  return subject ? [{ ...subject, ...explained, cause }] : [];
}

type ExplainInstance = (record: Pick<ServiceInstance, 'node_id' | 'slot' | 'revision'>) => Explained;

/** Returns the event for the instance whose record an action writes, or else whose assignment it writes. */
function instanceNotes({ action }: Done, explainInstance: ExplainInstance): EventNote[] {
  const found = action.writes
    .map(({ record }) => record)
    .find((record): record is ServiceInstance => isInstance(record));
  return found ? [noteOf(found, explainInstance(found), action.reason)] : assignmentNotes(action, explainInstance);
}

/** Returns the instance's event for an action that writes only its assignment. */
function assignmentNotes(action: ClusterAction, explainInstance: ExplainInstance): EventNote[] {
  const record = action.writes
    .map((write) => write.record as unknown as ServiceInstance | undefined)
    .find((instance) => instance?.instance_id !== undefined);
  return record ? [noteOf(record, explainInstance(record), action.reason)] : [];
}

function noteOf({ instance_id, service }: ServiceInstance, explained: Explained, cause: string): EventNote {
  return { kind: 'instance', id: instance_id, service, ...explained, cause };
}

function isInstance(record: AnyRecord | undefined): record is ServiceInstance {
  return record !== undefined && 'instance_id' in record && 'state' in record;
}

/** Returns the events of the instances that an action deletes. */
function deletionEvents({ action, tables }: Done): EventNote[] {
  return action.writes.flatMap(({ key, record }: RecordWrite) => {
    if (record || parseKey(tables.clusterId, key)?.kind !== 'instance') return [];
    return subjectNotes(tables, key, explain('deleted'), key === action.key ? action.reason : 'it has stopped');
  });
}

// ---------------------------------------------------------------- nodes

/** Conditions that have their own events. */
const reportedOtherwise: ReadonlySet<string> = new Set(['node_lost', 'draining', 'mass_loss', 'route_errors']);

/** Returns the event for a node whose IP address an action changes. */
function addressChangeEvents({ action, tables }: Done): EventNote[] {
  const after = action.writes[0]?.record as Node | undefined;
  const from = after && tables.nodes.get(after.node_id)?.record.ip;
  return from
    ? subjectNotes(tables, action.key, explain('address_changed', { from, to: after.ip }), action.reason)
    : [];
}

/** Returns the events for a write of a node's record, such as lost, failed, draining and changed conditions. */
function nodeEvents({ action, tables }: Done): EventNote[] {
  const after = action.writes[0]?.record as Node | undefined;
  if (!after) return [];
  const id = after.node_id;
  const before = tables.nodes.get(id)?.record;
  const conditionOf = (node: Node | undefined, type: string) =>
    (node?.conditions ?? []).find((condition) => condition.type === type);
  const wasLost = conditionOf(before, 'node_lost');
  const isLost = conditionOf(after, 'node_lost');
  const wasDraining = conditionOf(before, 'draining');
  const isDraining = conditionOf(after, 'draining');
  const notes: EventNote[] = [];
  const add = (explained: Explained): void => void notes.push({ kind: 'node', id, ...explained, cause: action.reason });
  if (isLost && !wasLost) add(explain('lost'));
  if (after.state === 'failed' && before?.state !== 'failed') add(explain('failed'));
  if (wasLost && !isLost) add(explain('back'));
  else if (after.state === 'active' && before?.state !== 'active') add(explain('active'));
  if (isDraining && !wasDraining) add(explain('draining', { node: id }));
  if (isDraining?.reason === 'done' && wasDraining?.reason !== 'done') add(explain('drained'));
  notes.push(
    ...conditionEvents(
      { kind: 'node', id },
      before?.conditions ?? [],
      after.conditions ?? [],
      (type) => !reportedOtherwise.has(type),
    ),
  );
  return notes;
}

// ---------------------------------------------------------------- services

const rolloutCodes = {
  progressing: 'rollout_started',
  paused: 'rollout_paused',
  complete: 'rollout_complete',
  failed: 'rollout_failed',
  rolled_back: 'rollout_rolled_back',
} as const satisfies Record<NonNullable<ServiceStatus['rollout']>['state'], ReasonCode>;

/** Broken records and mass loss are reported once, not for every affected service. */
const reportedElsewhere: ReadonlySet<string> = new Set(['invalid_record', 'mass_loss']);

/**
 * Returns the events for a write of a service's status, such as scaled, a step of its rollout, and changed conditions.
 */
function statusEvents({ action, tables }: Done): EventNote[] {
  const after = action.writes[0]?.record as ServiceStatus | undefined;
  const id = parseKey(tables.clusterId, action.key)?.ids['service'];
  if (!after || id === undefined) return [];
  const before = tables.statuses.get(id)?.record;
  const subject = { kind: 'service' as const, id };
  const notes: EventNote[] = [];
  if (!before) notes.push({ ...subject, ...explain('created', { desired: after.desired }) });
  else if (before.desired !== after.desired && tables.services.get(id)?.record.run)
    notes.push({ ...subject, ...explain('scaled', { from: before.desired, to: after.desired }) });
  notes.push(
    ...rolloutEvents(tables, subject, before?.rollout, after.rollout),
    ...missedEvents(tables, id, before, after),
  );

  const knownDepartures = new Set(leftNodesOf(before).map(({ since }) => since));
  const [departure] = leftNodesOf(after).flatMap(({ since, slot: _slot, ...explained }) =>
    knownDepartures.has(since) ? [] : explained,
  );
  if (departure) notes.push({ ...subject, ...departure });

  const blockers = (status: ServiceStatus | undefined): ReportedProblem[] =>
    (status?.blocked ?? []).map(({ reason, details, message, slot }) => ({
      type: reason,
      reason,
      ...(details && { details }),
      message: slot === undefined ? message : `slot ${slot}: ${message}`,
    }));
  // The rollout reports its pause, and a move its own steps.
  const hasOwnEvents = (reason: string): boolean =>
    [
      'rollout_paused',
      'held_for_backup',
      'held_for_move',
      'held_for_restore',
      'restore_failed',
      'move_failed',
      'move_cancelled',
    ].includes(reason);
  notes.push(
    ...conditionEvents(
      subject,
      blockers(before),
      blockers(after),
      (reason) => !hasOwnEvents(reason) && reason !== 'image_pending',
    ),
  );
  notes.push(
    ...conditionEvents(subject, before?.conditions ?? [], after.conditions, (type) => !reportedElsewhere.has(type)),
  );
  return notes;
}

/** Returns the events for a rollout that has begun or has changed its state. */
function rolloutEvents(
  { revisions, services }: Done['tables'],
  subject: Pick<EventNote, 'kind' | 'id'>,
  before: ServiceStatus['rollout'],
  after: ServiceStatus['rollout'],
): EventNote[] {
  if (!after || (before?.state === after.state && before.revision === after.revision && before.since === after.since))
    return [];
  const { revision, from_revision: previous, state } = after;
  const details = { service: subject.id, revision, previous };
  const restoredRun =
    state === 'rolled_back' ? revisions.get(subject.id)?.get(previous ?? '')?.record.spec.run : undefined;
  const secrets = describeVersions(restoredRun, services.get(subject.id)?.record.run);
  const cause = after.message !== undefined && { cause: after.message };
  const isSameRollout = before?.revision === revision && before.since === after.since;
  const notes: EventNote[] = [];
  // A rollout that ends within one pass needs a start event too.
  if (!isSameRollout && state !== 'progressing' && state !== 'paused')
    notes.push({ ...subject, ...explain('rollout_started', details) });
  // A canary that waits for its promotion has an event through the status's `blocked` list.
  if (after.canary?.ready_at !== undefined) return notes;
  const resumed = isSameRollout && before.state === 'paused' && state === 'progressing';
  notes.push({
    ...subject,
    ...explain(resumed ? 'rollout_resumed' : rolloutCodes[state], { ...details, ...(secrets && { secrets }) }),
    ...cause,
  });
  return notes;
}

/**
 * Returns the events of new revisions that run a tag without a known digest. The events of the rollout name the
 * revisions.
 */
function unknownDigestEvents({ action, tables }: Done): EventNote[] {
  return action.writes.flatMap(({ expect, key, record }) => {
    if (expect !== 0 || !record || !('image_problem' in record) || record.image_problem === undefined) return [];
    const { image_problem: problem, spec } = record;
    return subjectNotes(
      tables,
      key,
      explain('digest_unknown', { image: spec.run.image ?? '', problem }),
      action.reason,
    );
  });
}

/** Returns an event for each service of a move, when the move enters a new phase. */
function dataMoveEvents({ action, tables }: Done): EventNote[] {
  const move = action.writes.find(({ key }) => key === action.key)?.record as Move | undefined;
  if (!move || move.phase === tables.moves.get(action.key)?.record.phase) return [];
  const services = new Set([move, ...(move.slots ?? [])].map(({ service }) => service));
  return [...services].map((id) => ({ kind: 'service', id, ...explainMove(tables, move) }));
}

// ---------------------------------------------------------------- jobs

/** Returns the events of the instances that the tasks of a run start. */
function taskPlacementEvents({ action }: Done): EventNote[] {
  return action.writes.flatMap(({ record, expect }) =>
    expect === 0 && isInstance(record)
      ? [noteOf(record, explain('placed', { node: record.node_id }), action.reason)]
      : [],
  );
}

// ---------------------------------------------------------------- findings

/** What a pass found that no action reports. */
export interface ClusterFindings {
  massLoss: boolean;
  lostCount: number;
  /** Key → mod_revision of broken records. */
  invalid: ReadonlyMap<string, number>;
  authorities: CertificateAuthorities | undefined;
}

/** Returns the findings of a pass, to compare them with those of the next pass. */
export function findingsOf(tables: ClusterTables, plan: { massLoss: boolean; lostCount: number }): ClusterFindings {
  const invalid = new Map<string, number>();
  for (const [key, broken] of tables.invalid) invalid.set(key, broken.modRevision);
  return { massLoss: plan.massLoss, lostCount: plan.lostCount, invalid, authorities: tables.authorities?.record };
}

/**
 * Returns the events for what has changed between the findings of two passes: a mass loss of nodes that has begun or
 * ended, changed CAs, and records that have become invalid or were fixed. `before` is undefined for the first pass of a
 * leader, which reports the current mass loss and invalid records as new.
 */
export function eventsOfFindings(
  tables: ClusterTables,
  before: ClusterFindings | undefined,
  now: ClusterFindings,
): EventNote[] {
  const notes: EventNote[] = [];
  const cluster = { kind: 'cluster' as const, id: tables.clusterId };
  if (now.massLoss && !before?.massLoss) notes.push({ ...cluster, ...explain('mass_loss', { nodes: now.lostCount }) });
  if (before?.massLoss && !now.massLoss) notes.push({ ...cluster, ...explain('mass_loss_over') });
  // A new leader does not know the previous CAs.
  if (before && now.authorities && now.authorities !== before.authorities)
    for (const [code, auditEntries] of Map.groupBy(
      caAuditEntries(before.authorities, now.authorities),
      ({ action }) => action,
    ))
      notes.push({ ...cluster, ...explain(code, { changes: auditEntries.map(({ reason }) => reason) }) });
  if (before?.invalid.size === 0 && now.invalid.size === 0) return notes;
  for (const key of [...now.invalid.keys()].sort()) {
    const subject = eventSubjectOf(tables.clusterId, key);
    const broken = tables.invalid.get(key);
    if (subject && broken && before?.invalid.get(key) !== now.invalid.get(key))
      notes.push({ ...subject, ...explainReason(invalidReason(broken)) });
  }
  for (const key of [...(before?.invalid.keys() ?? [])].sort()) {
    const subject = eventSubjectOf(tables.clusterId, key);
    if (subject && !now.invalid.has(key)) notes.push({ ...subject, ...explain('mended', { key }) });
  }
  return notes;
}
