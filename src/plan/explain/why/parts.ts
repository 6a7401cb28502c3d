// Shared parts of explanations: their types, and common look-ups.
import { type Advice, advise, commandFor, type WithActions } from '#model/core/advice.ts';
import type { InvalidRecord } from '#model/store/entry.ts';
import { dependencyFieldOf, desiredOf } from '#model/apps/defaults.ts';
import { serviceKindOf } from '#model/jobs/defaults.ts';
import type { Assignment, Event, JobRun, Service, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { keyOf } from '#model/core/keys.ts';
import { timestamp } from '#model/core/time.ts';
import { clusterActionKinds } from '#plan/core/cluster/actions.ts';
import type { ClusterPlan } from '#plan/loops/cluster/cluster.ts';
import type { PlanContext } from '#plan/placement/context.ts';
import { cycleConditions, dependencyWait, lastRunOf } from '#plan/apps/services/dependencies.ts';
import { failedUpdateOf, recordedRevisions } from '#plan/apps/rollouts/requested-revision.ts';
import { previousRevision } from '#plan/apps/rollouts/rollback-target.ts';
import { hasEnded } from '#plan/jobs/run.ts';
import type { EventKind } from '#plan/core/event.ts';
import type { ClusterSnapshot, ClusterTables } from '#plan/core/cluster/snapshot.ts';
import { tiesOf } from '#plan/volumes/placement.ts';
import { failedRunAdvice } from '#plan/jobs/progress.ts';
import { programName } from '#model/core/command-table.ts';
import { adviceOn } from '#model/explain/advice.ts';
import type { About, Severity } from '#model/core/reason-row.ts';
import { type ExplainedReason, reasonIn } from '#plan/core/explained-reason.ts';
import { editCommand, releaseVolumeCommand, releaseCommand, rollbackAdvice } from '#model/core/commands.ts';
import { type IndexedFacts, recordsOf } from '#plan/explain/findings/facts.ts';
import { type ClusterFinding, serviceSubject } from '#plan/explain/findings/finding.ts';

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
  /** As in `problems`, which lists all but the notices of normal waits. */
  severity: Severity;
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
  facts: IndexedFacts;
  /** Of the whole cluster. */
  findings: readonly ClusterFinding[];
}

/** What `why` adds to a finding, from the plan or from a search for a node. */
export interface Elaboration {
  /** The part of the explained subject that waits. */
  subject?: string;
  message?: string;
  retryAt?: string | undefined;
  advice?: string | Advice | undefined;
  /** More that the advice may name. */
  about?: Partial<About>;
}

/** The state of an explanation, for its parts. */
export interface Why extends WhyInput {
  context: PlanContext;
  tables: ClusterTables;
  /** The leading controller, according to the store. */
  leader: string | undefined;
  answer: Omit<Explanation, 'kind' | 'id'>;
  /** Adds a finding as an obstacle, with its reason, severity and `since`. */
  block(finding: ClusterFinding, more?: Elaboration): void;
  /** Adds a wait that only the plan shows, as a notice. */
  note(subject: string, reason: ExplainedReason, more?: Elaboration): void;
  /** Returns the findings of `service/NAME`, `node/ID` or `instance/SERVICE/ID`, and those that affect it. */
  findingsOf(subject: string): readonly ClusterFinding[];
  follow(action: string, when: string): void;
  /** The plan after this time, if nothing happens until then. */
  planIn(ms: number): ClusterPlan;
  /** When the actions of the plan are done. */
  soon: string;
}

/**
 * Adds the controller's planned actions on the keys that `concerns` selects to the next steps of an explanation, except
 * bookkeeping. Without a leading controller, it adds one step for all of them.
 */
export function followPlan(why: Why, concerns: (key: string) => boolean): void {
  const bookkeepingKinds = new Set<string>([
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
    if (bookkeepingKinds.has(action.kind) || !concerns(action.key)) continue;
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

/**
 * Returns the command that lets an instance leave its node, together with the services that share its data. Unless the
 * instance was placed by hand, it releases the volumes that tie the instance there, if any.
 */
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
    return advise`${rollbackAdvice(service.stack)}. For this service alone: ${commandFor('undoRollout', { service: name })}`;
  return advise`deploy or apply a fixed version${previous ? advise`, or run ${commandFor('undoRollout', { service: name })}` : ''}`;
}

function awaitedDependencies(context: Why['context'], service: Service): string[] {
  return (dependencyWait(context, service)?.details?.['services'] ?? []) as string[];
}

/**
 * Describes what a service waits for, as `when db is ready`; undefined if nothing, or if the service depends on itself.
 */
export function whenDependenciesAre({ context, tables }: Why, service: Service): string | undefined {
  if (cycleConditions(context, service.name).length > 0) return undefined;
  const texts = awaitedDependencies(context, service).map((name) => {
    if (!service.after?.includes(name)) return `${name} has started`;
    return `${name} ${tables.services.get(name)?.record.kind === 'job' ? 'has succeeded' : 'is ready'}`;
  });
  return texts.length === 0 ? undefined : `when ${texts.join(' and ')}`;
}

/**
 * Returns the advice for a service that waits for its dependencies: on those that do not exist, or else on why the
 * first one is not ready. Undefined if it waits for none.
 */
export function dependencyAdvice({ context, tables }: Why, service: Service): string | Advice | undefined {
  const awaited = awaitedDependencies(context, service);
  const fieldOf = (name = ''): string => `\`${dependencyFieldOf(service, name)}\``;
  const unknown = awaited.filter((name) => !tables.services.has(name) && !context.invalid.services.has(name));
  if (unknown.length > 0)
    return advise`apply service ${unknown.join(' and ')}, or correct the name in ${fieldOf(unknown[0])}: ${editCommand('service', service.name)}`;
  const [first] = awaited;
  if (first === undefined) return undefined;
  const latestRun = lastRunOf(tables, first);
  if (latestRun?.state === 'failed') return failedRunAdvice(latestRun);
  const generalAdvice = adviceOn('waiting_for_dependency', {}, { services: [first] });
  const instances = recordsOf(tables.instances.get(first));
  const stuck = instances.find(
    (instance) => desiredOf(instance) === 'running' && instance.state !== 'ready' && instance.reason !== undefined,
  );
  const cause = stuck && reasonIn(stuck, stuck.state ?? 'pending');
  if (!cause) return generalAdvice;
  // The message may quote an app or a commit, whose commands a reader would take for our advice.
  const detail = cause.message.toLowerCase().includes(programName) ? '' : `: ${cause.message}`;
  return advise`fix ${first} first (${cause.reason}${detail}): ${commandFor('explainSubject', { subject: `service/${first}` })}`;
}

/** Adds an invalid record as one obstacle, with its first fault. `effect`: its consequence. */
export function blockBroken(why: Why, broken: InvalidRecord, effect?: string, more: Elaboration = {}): void {
  const finding = why.findings.find(({ key }) => key === broken.key);
  if (!finding) return;

  const [problem] = broken.problems;
  const fault = `its record is invalid: ${problem?.path} ${problem?.message}${effect === undefined ? '' : `; ${effect}`}`;
  why.block(finding, { ...more, message: finding.reason === 'invalid_record' ? fault : finding.message });
}

/**
 * Adds as an obstacle a reason that the plan gives for a service. It uses the service's finding with that reason and
 * slot if there is one, and otherwise adds a notice.
 */
export function blockForService(
  why: Why,
  { service, slot }: { service: string; slot?: number | undefined },
  reason: ExplainedReason,
  more: Elaboration & { subject: string },
): void {
  const finding = why
    .findingsOf(serviceSubject(service))
    .find(
      (other) =>
        other.reason === reason.reason &&
        other.instance === undefined &&
        (slot === undefined || other.slot === undefined || other.slot === slot),
    );
  if (finding) why.block(finding, { message: reason.message, ...more });
  else why.note(more.subject, reason, more);
}

/** Formats a time in ms since 1970 as RFC 3339. */
export function timeText(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : timestamp(ms);
}

/** Adds a finding of a host name's certificate, and what its node does about it. */
export function blockCertificate(why: Why, finding: ClusterFinding): void {
  const { host, node, reason, subject } = finding;
  why.block(finding, { subject: subject === 'cluster' ? `${host}` : `${host} on ${node}` });
  if (reason === 'https_pending') why.follow(`node ${node} gets a certificate for ${host}`, 'now');
  if (reason === 'https_failed') why.follow(`node ${node} orders the certificate for ${host} again`, 'after a pause');
}
