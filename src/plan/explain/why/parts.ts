// Shared parts of explanations: their types, and common look-ups.
import { type Advice, advise, type WithActions } from '#model/core/advice.ts';
import type { Entry, InvalidRecord } from '#model/store/entry.ts';
import { dependencyFieldOf, desiredOf } from '#model/apps/defaults.ts';
import { serviceKindOf } from '#model/jobs/defaults.ts';
import type { Assignment, Event, JobRun, Service, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { parseTimestamp, timestamp } from '#model/core/time.ts';
import { clusterActionKinds } from '#plan/core/cluster/actions.ts';
import type { ClusterPlan } from '#plan/loops/cluster/cluster.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { cycleConditions, dependencyWait, lastRun } from '#plan/apps/services/dependencies.ts';
import { failedUpdateOf, recordedRevisions } from '#plan/apps/rollouts/requested-revision.ts';
import { previousRevision } from '#plan/apps/rollouts/rollback-target.ts';
import { hasEnded } from '#plan/jobs/run.ts';
import { explainReason } from '#model/explain/reasons.ts';
import { frozenReason } from '#plan/core/frozen.ts';
import type { EventKind } from '#plan/core/event.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { tiesOf } from '#plan/volumes/placement.ts';
import { failedRunAdvice } from '#plan/jobs/progress.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { About } from '#model/core/reason-row.ts';
import type { DeniedCall } from './denied-calls.ts';
import type { HostCertificate } from './https.ts';
import { type ExplainedReason, reasonIn } from '#plan/core/explained-reason.ts';
import { editCommand, releaseVolumeCommand, releaseCommand, rollbackAdvice } from '#model/core/commands.ts';

/** `ids`: the names in the record's key. An instance has its service and id, a run its service and run. */
export interface WhySubject {
  kind: EventKind;
  ids: readonly string[];
}

/** Something that keeps the actual state from becoming the desired one. */
export interface Obstacle extends WithActions {
  /** The record or slot that waits. */
  subject: string;
  /** Code in snake_case. */
  reason: string;
  message: string;
  since?: string;
  retry_at?: string;
  /** What the operator can do. */
  advice: string;
}

/** Something that the cluster will do by itself. */
export interface Step {
  action: string;
  /** A timestamp, `now`, or a condition. */
  when: string;
}

/** The answer of `why`. `desired` and `actual` are sentences. */
export interface Explanation {
  kind: WhySubject['kind'] | 'stack';
  id: string;
  desired: string[];
  actual: string[];
  blocked: Obstacle[];
  next: Step[];
  /** Events, newest last. */
  history: Event[];
  /** `compareCanary` has the error rates of this service. */
  has_canaries?: true;
}

/** Everything that `explain` reads. */
export interface WhyInput {
  snapshot: ClusterSnapshot;
  plan: ClusterPlan;
  /** All events in the store. */
  events: readonly Entry<Event>[];
  /** The leading controller, according to the store. */
  leader: string | undefined;
  /** The store is out of space and takes no writes. */
  storeFull?: boolean;
  /** Recent calls that no policy allows. */
  denied?: readonly DeniedCall[];
  certificates?: readonly HostCertificate[];
}

/** Values that replace the defaults of an obstacle. */
export interface ObstacleOverrides {
  since?: string | undefined;
  retryAt?: string | undefined;
  advice?: string | Advice | undefined;
  about?: Partial<About>;
}

/** The state of an explanation, for its parts. */
export interface Why extends WhyInput {
  context: PlanContext;
  tables: ClusterTables;
  answer: Omit<Explanation, 'kind' | 'id'>;
  /**
   * Adds an obstacle. Its advice comes from the catalog unless `advice` is given, and names the subjects in `about`.
   */
  block(subject: string, reason: ExplainedReason, more?: ObstacleOverrides): void;
  follow(action: string, when: string): void;
  /** The plan after this time, if nothing happens until then. */
  planIn(ms: number): ClusterPlan;
  /** When the actions of the plan are done. */
  soon: string;
}

/** Adds what the plan does now about the matching keys, except bookkeeping. */
export function followPlan(why: Why, concerns: (key: string) => boolean): void {
  const silent = new Set<string>([
    'status_write',
    'revision_record',
    'revision_delete',
    'build_advance',
    'pull_advance',
    'certificate_delete',
    'instance_ports',
    'cluster_uid',
    'backup_schedule',
  ]);
  for (const action of why.plan.actions) {
    if (silent.has(action.kind) || !concerns(action.key)) continue;
    if (why.leader === undefined) return why.follow('its pending changes begin', why.soon);
    why.follow(`${clusterActionKinds[action.kind]}: ${shortKey(why, action.key)}: ${action.reason}`, why.soon);
  }
}

/** Returns a key without the prefix of the cluster. */
export function shortKey({ tables }: Pick<Why, 'tables'>, key: string): string {
  const meta = keyOf(tables.clusterId, 'cluster');
  const prefix = meta.slice(0, meta.lastIndexOf('/') + 1);
  return key.startsWith(prefix) ? key.slice(prefix.length) : key;
}

/** Returns when the event last occurred, in ms since 1970. */
export function eventTimeMs(event: Event): number | undefined {
  return parseTimestamp(event.last_at);
}

/** Returns the latest event of a subject with one of the codes. */
export function lastEvent(
  events: readonly Entry<Event>[],
  kind: EventKind,
  id: string,
  ...reasons: string[]
): Event | undefined {
  let last: Event | undefined;
  for (const { record } of events) {
    if (record.kind !== kind || record.id !== id || !reasons.includes(record.reason)) continue;
    if (!last || (eventTimeMs(record) ?? 0) > (eventTimeMs(last) ?? 0)) last = record;
  }
  return last;
}

/** Returns the records of a table, or of one row of a nested table. */
export function recordsOf<R>(table: ReadonlyMap<string, Entry<R>> | undefined): R[] {
  return [...(table?.values() ?? [])].map(({ record }) => record);
}

/** Returns the status of a service that these actions write. */
export function plannedStatus({ context }: Why, { actions }: ClusterPlan, service: string): ServiceStatus | undefined {
  const key = context.key('service-status', service);
  return actions.find((action) => action.kind === 'status_write' && action.key === key)?.writes[0]?.record as
    | ServiceStatus
    | undefined;
}

/** Returns the assignment of an instance, on any node. */
export function assignmentOfInstance({ tables }: Why, service: string, id: string): Assignment | undefined {
  return recordsOf(tables.assignments.get(service)).find((record) => record.instance_id === id);
}

/** Returns the active run of a job. If there are several, the oldest one, for which the next scheduled run waits. */
export function activeRun({ tables }: Why, job: string): JobRun | undefined {
  const runs = [...(tables.jobRuns.get(job)?.values() ?? [])].filter(({ record }) => !hasEnded(record));
  return runs.sort((a, b) => a.createRevision - b.createRevision)[0]?.record;
}

/** Checks whether only the operator may move the instance. */
export function isBound(why: Why, { instance_id: id, pinned, service }: ServiceInstance): boolean {
  return pinned === true || tiesOf(why.context, assignmentOfInstance(why, service, id)).length > 0;
}

/** Returns the command that lets an instance leave its node, together with the services that share its data. */
export function releaseCommandOf(why: Why, instance: ServiceInstance): Advice {
  const ties = instance.pinned
    ? []
    : tiesOf(why.context, assignmentOfInstance(why, instance.service, instance.instance_id));
  return ties.length > 0 ? releaseVolumeCommand(...ties) : releaseCommand(instance);
}

/**
 * Returns the advice on replacing a faulty revision. It names `rollout undo` only if there is a revision to roll back
 * to.
 */
export function replaceAdvice({ tables }: Why, name: string): string | Advice {
  const service = tables.services.get(name)?.record;
  const update = failedUpdateOf(tables.statuses.get(name)?.record);
  if (update) return adviceOn(update.type, {}, update.details);
  const revisions = recordedRevisions(tables, name);
  const previous =
    service?.run &&
    serviceKindOf(service) === 'service' &&
    previousRevision(service, revisions, tables.statuses.get(name)?.record);
  if (previous && service.stack !== undefined)
    return advise`${rollbackAdvice(service.stack)}. For this service alone: photoncloud-ctl rollout undo ${name}`;
  return `apply a fixed revision${previous ? `, or run photoncloud-ctl rollout undo ${name}` : ''}`;
}

function awaited(context: Why['context'], service: Service): string[] {
  return (dependencyWait(context, service)?.details?.['services'] ?? []) as string[];
}

/**
 * Describes what a service waits for, as `when db is ready`; undefined if nothing, or if the service depends on itself.
 */
export function whenDependenciesAre({ context, tables }: Why, service: Service): string | undefined {
  if (cycleConditions(context, service.name).length > 0) return undefined;
  const texts = awaited(context, service).map((name) => {
    if (!service.after?.includes(name)) return `${name} has started`;
    return `${name} ${tables.services.get(name)?.record.kind === 'job' ? 'has succeeded' : 'is ready'}`;
  });
  return texts.length === 0 ? undefined : `when ${texts.join(' and ')}`;
}

/** Returns the advice on dependencies that are not ready; undefined if all are. */
export function dependencyAdvice({ context, tables }: Why, service: Service): string | Advice | undefined {
  const waits = awaited(context, service);
  const fieldOf = (name = ''): string => `\`${dependencyFieldOf(service, name)}\``;
  const unknown = waits.filter((name) => !tables.services.has(name) && !context.invalid.services.has(name));
  if (unknown.length > 0)
    return advise`apply service ${unknown.join(' and ')}, or correct the name in ${fieldOf(unknown[0])}: ${editCommand('service', service.name)}`;
  const [first] = waits;
  if (first === undefined) return undefined;
  const last = lastRun(recordsOf(tables.jobRuns.get(first)));
  if (last?.state === 'failed') return failedRunAdvice(last);
  const look = adviceOn('waiting_for_dependency', {}, { services: [first] });
  const instances = recordsOf(tables.instances.get(first));
  const stuck = instances.find(
    (instance) => desiredOf(instance) === 'running' && instance.state !== 'ready' && instance.reason !== undefined,
  );
  const cause = stuck && reasonIn(stuck, stuck.state ?? 'pending');
  if (!cause) return look;
  return `fix ${first} first (${cause.reason}: ${cause.message}): photoncloud-ctl why service/${first}`;
}

/** Returns the reason for an unreadable record. `effect`: its consequence. */
export function invalidRecordReason(broken: InvalidRecord, effect?: string): ExplainedReason {
  const frozen = frozenReason(broken);
  if (frozen) return explainReason(frozen);
  const [problem] = broken.problems;
  const place = problem ? `${problem.path} ${problem.message}` : 'it does not match its key';
  return {
    reason: 'invalid_record',
    message: `its record is invalid: ${place}${effect === undefined ? '' : `; ${effect}`}`,
  };
}

/** Adds an unreadable record as an obstacle. `effect`: its consequence. `edit`: the command that repairs it. */
export function blockBroken(why: Why, subject: string, broken: InvalidRecord, edit: Advice, effect?: string): void {
  why.block(subject, invalidRecordReason(broken, effect), { since: brokenSince(why, broken), about: { edit } });
}

/** Returns since when a record is invalid: from the conditions of affected services, else from its latest event. */
function brokenSince({ events, tables }: Why, { key }: InvalidRecord): string | undefined {
  for (const { record } of tables.statuses.values()) {
    const reported = record.conditions.find(
      (condition) => condition.type === 'invalid_record' && condition.key === key,
    );
    if (reported) return reported.since;
  }
  return events.find(({ record }) => record.reason === 'invalid_record' && record.details?.['key'] === key)?.record
    .last_at;
}

/** Formats a time in ms since 1970 as RFC 3339. */
export function timeText(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : timestamp(ms);
}

/** Adds what is wrong with the certificates of some hosts or nodes, and what the nodes do about it. */
export function blockCertificates(why: Why, isMeant: (row: HostCertificate) => boolean): void {
  for (const { host, node_id: node, problems } of (why.certificates ?? []).filter(isMeant)) {
    for (const problem of problems) {
      why.block(problem.reason === 'host_elsewhere' ? host : `${host} on ${node}`, problem, { about: { node } });
      if (problem.reason === 'https_pending') why.follow(`node ${node} gets a certificate for ${host}`, 'now');
      if (problem.reason === 'https_failed')
        why.follow(`node ${node} orders the certificate for ${host} again`, 'after a pause');
    }
  }
}
