// Explains a service.
import { advise, commandFor, commandLine } from '#model/core/advice.ts';
import { dependenciesOf, desiredOf, isGlobal, replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { machineUseOf } from '#model/apps/machine-use.ts';
import { listed } from '#model/core/phrases.ts';
import { runOf } from '#model/apps/run.ts';
import { scheduleOf, serviceKindOf } from '#model/jobs/defaults.ts';
import type { JobRun, Node, Service, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { parseKey } from '#model/core/keys.ts';
import { leftNodesOf } from '#plan/core/cluster/status.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';
import { servicesOfStep } from '#plan/volumes/rebalance-step.ts';
import { sitesOf } from '#plan/network/sidecars/sites.ts';
import { ignoredLimits } from '#plan/apps/instances/engine-limits.ts';
import { explain, readReason } from '#model/explain/reasons.ts';
import { editCommand } from '#model/core/commands.ts';
import { routeProblems } from '#model/ingress/routes.ts';
import { explainBackups } from './backups.ts';
import { capabilityRemedy } from '#plan/explain/findings/capabilities.ts';
import { followInstance } from './prediction.ts';
import { explainFloating } from './floating-address.ts';
import { grantLines } from './grant.ts';
import { blockInstance, instanceLine } from './instance.ts';
import { localNameStates, wildcardNote } from '#plan/explain/findings/local-names.ts';
import { describeChange } from '#plan/databases/change.ts';
import { explainMoves, explainRebalance } from './moves.ts';
import { blockStart, blockWaiting } from './placement.ts';
import { blockRun, followRun, runLine } from './run.ts';
import {
  activeRun,
  blockBroken,
  blockCertificate,
  followPlan,
  plannedStatus,
  replaceAdvice,
  shortKey,
  timeText,
  whenDependenciesAre,
  type Why,
} from './parts.ts';
import { accountsFault } from '#plan/explain/findings/route-faults.ts';
import { streamStates } from '#plan/explain/findings/streams.ts';
import { meshModeOf } from '#model/network/defaults.ts';
import { recordsOf, withoutUnknown } from '#plan/explain/findings/facts.ts';
import { type ClusterFinding, findingOf, quiet, serviceSubject } from '#plan/explain/findings/finding.ts';
import { lastCrashOf, outputOfEvent, placedInstanceIds } from '#plan/explain/findings/instances.ts';
import { oldestFirst } from '#plan/core/entries.ts';

const maxInstances = 8;
const maxRuns = 3;

/**
 * Returns a service's recorded status if the leading controller has seen the last change: the controller knows more
 * than the records show. Otherwise the status that the controller is about to write.
 */
function statusNow(why: Why, name: string): ServiceStatus | undefined {
  const recorded = why.tables.statuses.get(name)?.record;
  const lastChangeRevision = why.tables.services.get(name)?.modRevision ?? 0;
  // Without a leader, no plan is executed.
  if (why.leader === undefined || (recorded && recorded.observed_mod_revision >= lastChangeRevision)) return recorded;
  return plannedStatus(why, why.plan, name) ?? recorded;
}

/**
 * Adds a service to an explanation: its desired and actual state, its obstacles (`block…`), its next steps (`follow…`)
 * and its backups. Returns false if nothing of it exists.
 */
export function explainService(why: Why, name: string): boolean {
  const { answer, context, tables } = why;
  const entry = tables.services.get(name);
  const invalidRecord = context.invalid.services.get(name);
  const status = statusNow(why, name);
  const instances = instancesOf(why, name);
  if (!entry && !invalidRecord && instances.length === 0 && !tables.statuses.has(name)) return false;
  answer.desired.push(...describeDesired(entry?.record, invalidRecord !== undefined), ...grantLines(why, name));
  if (status) answer.actual.push(...statusLines(withoutUnknown(why.facts, name, status), entry?.record));
  else if (entry) answer.actual.push('waiting for a controller');
  if (entry && status?.rollout?.canary) answer.has_canaries = true;
  const runs = runsOf(why, name);
  answer.actual.push(
    ...instanceLines(why, instances),
    ...siteLines(why, instances),
    ...runs.slice(0, maxRuns).map(runLine),
  );
  if (entry) answer.actual.push(...limitLines(why, entry.record, instances), ...boundLines(entry.record, status));

  if (invalidRecord) blockBroken(why, invalidRecord, 'its instances do not change');
  if (status) blockRepeated(why, name, status);
  for (const finding of why.findingsOf(serviceSubject(name))) blockServiceFinding(why, name, finding);
  if (status && status !== tables.statuses.get(name)?.record) notePlanned(why, name, status);
  blockNodeFaults(why, name, instances);
  explainMoves(why, (move) => [move, ...(move.slots ?? [])].some(({ service }) => service === name));
  explainRebalance(why, (step) => servicesOfStep(step).includes(name));
  explainDatabaseChange(why, name);
  if (entry) explainRoutes(why, entry.record, status);
  if (runs[0]) blockRun(why, runs[0]);
  for (const record of instances) blockInstance(why, record);
  for (const run of runs) followRun(why, run);
  followService(why, name, status, entry?.record, instances);
  explainBackups(why, name);
  return true;
}

/** Adds the findings of other subjects that a service's conditions repeat: a mass loss, and invalid records. */
function blockRepeated(why: Why, name: string, { conditions }: ServiceStatus): void {
  const subject = `service ${name}`;
  for (const { key, message, type } of conditions) {
    if (type === 'mass_loss') {
      const massLoss = why.findings.find((finding) => finding.subject === 'cluster' && finding.reason === type);
      if (massLoss) why.block(massLoss, { subject });
    } else if (key !== undefined && key !== why.context.key('service', name)) {
      const invalid = why.findings.find((finding) => finding.key === key);
      if (invalid) why.block(invalid, { subject, message });
    }
  }
}

/** Adds a finding of a service to its obstacles, unless another part of the explanation shows it. */
function blockServiceFinding(why: Why, name: string, finding: ClusterFinding): void {
  const { instance, key, reason, run, service, slot, subject } = finding;
  // Other parts of the answer have these, with more detail.
  if ((instance ?? key ?? run) !== undefined || reason === 'left_node' || reason === 'mass_loss') return;
  if (reason === 'node_lost' && isOnAbsentNode(why, name, slot)) return;

  if (reason === 'rollout_failed' || reason === 'rollout_rolled_back') blockRollout(why, name, finding);
  else if (reason === 'call_denied' || reason === 'call_unrouted')
    why.block(finding, { subject: `calls of ${service}` });
  else if (subject.startsWith('service/')) blockWaiting(why, finding);
  else why.block(finding);
}

function isOnAbsentNode(why: Why, name: string, slot: number | undefined): boolean {
  return recordsOf(why.tables.instances.get(name)).some(
    ({ node_id: node, slot: own }) =>
      own === slot && (isAbsent(why.context.nodes.get(node)) || !why.tables.nodes.has(node)),
  );
}

/** Adds the obstacles that the controller is about to write into the status, as notices without a `since`. */
function notePlanned(why: Why, name: string, planned: ServiceStatus): void {
  const recorded = why.findingsOf(serviceSubject(name));
  const conditions = planned.conditions.flatMap(({ details, key, message, type }) =>
    key === undefined && type !== 'mass_loss' ? { reason: type, details, message, slot: undefined } : [],
  );
  for (const entry of [...planned.blocked, ...conditions]) {
    const { reason, slot } = entry;
    if (recorded.some((finding) => finding.reason === reason && finding.slot === slot)) continue;
    const scope = { service: name, slot, since: undefined, about: { edit: editCommand('service', name) } };
    blockWaiting(why, quiet(findingOf(serviceSubject(name, slot), entry, scope)));
  }
}

/** Adds the faults of nodes that name the service, and sidecars that are down where its instances need them. */
function blockNodeFaults(why: Why, name: string, instances: readonly ServiceInstance[]): void {
  const service = why.tables.services.get(name)?.record;
  const needsSidecar = service !== undefined && meshModeOf(service) === 'agent';
  const nodes = new Set(instances.map(({ node_id: id }) => id));
  for (const finding of why.findings) {
    const { condition, details, node = '', reason } = finding;
    if (!condition || !why.tables.liveness.has(node)) continue;
    const isAffected = details?.['service'] === name || (reason === 'sidecar_down' && needsSidecar && nodes.has(node));
    const part = reason === 'route_closed' ? 'routes' : 'calls';
    if (isAffected) why.block(finding, { subject: `${part} of ${name} on ${node}` });
  }
}

/** Adds where TCP and UDP routes listen and `.local` names are announced, and what keeps a node from serving a route. */
function explainRoutes(why: Why, service: Service, status: ServiceStatus | undefined): void {
  const { liveness, nodes } = why.tables;
  const all = recordsOf(nodes);
  const alive = all.filter(({ node_id: id }) => liveness.has(id));
  const { served } = streamStates(service, alive, status?.conditions);
  if (served.length > 0) why.answer.actual.push(`listens at ${served.join(', ')}`);
  const names = status?.hosts?.names ?? [];
  why.answer.actual.push(...localNameStates(names, all, liveness).announced);
  why.answer.actual.push(...names.flatMap((host) => wildcardNote(host) ?? []));

  const hosts = new Set(service.routes?.map(({ host }) => host));
  for (const finding of why.findings)
    if (finding.host !== undefined && hosts.has(finding.host)) blockCertificate(why, finding);
  for (const node of alive) blockIngress(why, service.name, node);
  if (service.routes?.length) explainFloating(why);
}

/** Adds the faults that a node reports about the HTTP routes of a service, its whole Caddy, or the sidecar behind it. */
function blockIngress(why: Why, name: string, node: Node): void {
  const table = why.tables.ingress.get(node.node_id)?.record;
  if (!table?.routes.some(({ service }) => service === name)) return;

  const subject = `routes of ${name} on ${node.node_id}`;
  const accountsProblem = accountsFault(name, node, table);
  for (const finding of why.findingsOf(`node/${node.node_id}`)) {
    const { condition, reason } = finding;
    if (reason === 'accounts_unusable' && accountsProblem)
      why.block(finding, { subject, message: accountsProblem.message });
    if (routeProblems.has(condition?.reason ?? '') || reason === 'caddy_too_old' || reason === 'sidecar_down')
      why.block(finding, { subject });
  }
}

/** Returns the instances of a service: those that are not ready or are ending first, then by slot. */
function instancesOf({ tables }: Why, name: string): ServiceInstance[] {
  const rank = (record: ServiceInstance): number =>
    record.state === 'ready' && (record.desired ?? 'running') === 'running' ? 1 : 0;
  return recordsOf(tables.instances.get(name)).sort(
    (a, b) => rank(a) - rank(b) || (a.slot ?? 0) - (b.slot ?? 0) || (a.instance_id < b.instance_id ? -1 : 1),
  );
}

/** Describes the desired state of a service, as lines. */
function describeDesired(service: Service | undefined, broken: boolean): string[] {
  if (!service) return [broken ? 'unknown: its record is invalid' : 'deleted: its instances end'];
  const run = runOf(service);
  if (!run) return ['registered only: its instances are started outside PhotonCloud'];
  const what = run.image ?? run.unit ?? (run.command ?? []).join(' ');
  if (serviceKindOf(service) === 'job') {
    const when = service.schedule
      ? `on the schedule ${service.schedule.cron}${service.schedule.paused ? ', which is paused' : ''}${service.stopped ? ', stopped until stack start' : ''}`
      : 'on request';
    return [`a job: ${what}, driver ${run.driver}, ${when}`];
  }
  const replicas = replicasOf(service);
  const number = isGlobal(service)
    ? 'on each matching node, 1 instance'
    : `${replicas} ${replicas === 1 ? 'instance' : 'instances'}`;
  const lines = [`${number} of ${what}, driver ${run.driver}`];
  if (service.stopped) lines.push('stopped until stack start');
  if (updateSettingsOf(service).paused) lines.push('rollouts paused');
  if (dependenciesOf(service).length > 0) lines.push(`starts after ${dependenciesOf(service).join(', ')}`);
  return lines;
}

/** Describes the counts of a service's instances and its unfinished rollout, as lines. */
function statusLines(status: ServiceStatus, service: Service | undefined): string[] {
  const isJob = service !== undefined && serviceKindOf(service) === 'job';
  const lines = isJob
    ? []
    : [
        `${status.ready} of ${status.desired} ready${status.completed ? `, ${status.completed} completed` : ''}${status.revision === undefined ? '' : `, ${status.updated} of revision ${status.revision}`}`,
      ];
  const { rollout } = status;
  if (!rollout || isJob) return lines;
  const from = rollout.from_revision === undefined ? '' : ` from ${rollout.from_revision}`;
  const deadline =
    rollout.state === 'progressing' && rollout.deadline !== undefined ? `; fails at ${rollout.deadline}` : '';
  if (rollout.state !== 'complete')
    lines.push(
      `rollout${from} to ${rollout.revision} is ${rolloutState(rollout.state)}, started ${rollout.since}${deadline}`,
    );
  if (rollout.canary) lines.push(`canaries: ${status.updated} of ${rollout.canary.instances} ready`);
  return lines;
}

const rolloutState = (state: string): string => state.replace('_', ' ');

function instanceLines(why: Why, instances: readonly ServiceInstance[]): string[] {
  const shown = instances.slice(0, maxInstances).map((record) => instanceLine(why, record));
  const more = instances.length - shown.length;
  return more > 0 ? [...shown, `and ${more} more`] : shown;
}

function siteLines({ tables }: Why, instances: readonly ServiceInstance[]): string[] {
  const sites = sitesOf(tables);
  const ready = instances.filter(
    (instance) => instance.state === 'ready' && desiredOf(instance) === 'running' && !instance.has_no_port,
  );
  const own = new Set(ready.flatMap(({ node_id: id }) => sites.get(id) ?? []));
  return own.size === 0
    ? []
    : [`callers prefer their own site; sites with a ready instance: ${[...own].sort().join(', ')}`];
}

/** Returns the lines that say to which nodes a service is bound, and which nodes it has left. */
function boundLines({ run }: Service, status: ServiceStatus | undefined): string[] {
  const nodes = [...new Set((status?.last_nodes ?? []).flatMap(({ bound, node_id: id }) => (bound ? id : [])))];
  const use = run?.join ? undefined : machineUseOf(run);
  const bound =
    nodes.length === 0 || use === undefined
      ? []
      : [`bound to ${listed(nodes)} until a drain or a loss, because it ${use}`];
  return [
    ...bound,
    ...leftNodesOf(status)
      .slice(0, maxInstances)
      .map(({ message }) => message),
  ];
}

/** Returns a line for each node with an instance of the service that cannot enforce its resource limits. */
function limitLines({ tables }: Why, service: Service, instances: readonly ServiceInstance[]): string[] {
  return [...new Set(instances.map(({ node_id: id }) => id))].flatMap((node) => {
    const condition = tables.nodes.get(node)?.record.conditions?.find(({ type }) => type === 'limits_off');
    const reason = condition && readReason(condition.type, condition.details);
    const limits = reason?.code === 'limits_off' ? ignoredLimits(service, reason.details.limits) : [];
    return limits.length === 0
      ? []
      : [
          `${node} can't enforce its limits for ${limits.join(', ')}: see ${commandLine('explainSubject', { subject: `node/${node}` })}`,
        ];
  });
}

/** Returns the runs of a job, newest first. */
function runsOf({ tables }: Why, name: string): JobRun[] {
  return oldestFirst(tables.jobRuns.get(name)?.values()).reverse();
}

/**
 * Adds a failed or rolled-back rollout as an obstacle, with the last crash of its revision. If its instances could not
 * start at all, the advice is to fix that first.
 */
function blockRollout(why: Why, name: string, finding: ClusterFinding): void {
  const { blocked = [], rollout } = why.tables.statuses.get(name)?.record ?? {};
  if (rollout?.state !== 'failed' && rollout?.state !== 'rolled_back') return;
  const { from_revision: from, revision } = rollout;
  const newInstances = instancesOf(why, name).filter((record) => record.revision === revision);
  const couldNotStart =
    newInstances.every(({ state }) => state === 'ready' || state === 'completed') &&
    (blocked.some(({ reason }) => startReasons.has(reason)) ||
      (from !== undefined && blockRolledBackRevision(why, name, revision)));
  const retryAdvice =
    from === undefined
      ? 'fix that: the controller then starts the missing instances'
      : advise`fix that; if the service itself did not change, then run ${commandFor('restartService', { service: name })}`;
  const crash = lastCrashOf(why.facts, name, revision);
  const remedy = crash && capabilityRemedy(why.tables.services.get(name)?.record.run, outputOfEvent(crash));
  const createdCount = couldNotStart ? newInstances.length : Math.max(1, newInstances.length);
  const explained = explain(`rollout_${rollout.state}`, { revision, made: createdCount, previous: from });
  why.block(finding, {
    message: crash ? `${explained.message}. ${crash.id}: ${crash.message}` : explained.message,
    advice: couldNotStart ? retryAdvice : remedy,
    about: { replace: replaceAdvice(why, name) },
  });
}

const startReasons: ReadonlySet<string> = new Set([
  'no_node',
  'bound_to_node',
  'node_unfit',
  'waiting_for_dependency',
  'quota_exceeded',
  'quota_needs_resources',
  'quota_in_use',
  'size_exceeded',
]);

/**
 * Adds what prevents a revision from starting after the service returned to the previous one. Returns whether there is
 * an obstacle.
 */
function blockRolledBackRevision(why: Why, name: string, revision: string): boolean {
  const service = why.tables.services.get(name)?.record;
  if (!service || placedInstanceIds(why.facts, name, revision).length > 0) return false;
  // During a rollout, a node may exceed max_per_node by one.
  const { max_per_node: _max, ...placement } = service.placement ?? {};
  return blockStart(why, 'the new revision', { ...service, placement });
}

/** Adds to an explanation what happens next to a service, and when. */
function followService(
  why: Why,
  name: string,
  status: ServiceStatus | undefined,
  service: Service | undefined,
  instances: readonly ServiceInstance[],
): void {
  const blocked = status?.blocked ?? [];
  // The plan of `why` has no responses of registries, so its actions are wrong while a login is missing.
  const needsLogin = blocked.some(({ reason }) => reason === 'login_needed');
  if (!needsLogin)
    followPlan(why, (key) => isKeyOfService(why.tables.clusterId, key, name) && !isUnplaceable(why, key, blocked));
  for (const record of instances) followInstance(why, record);

  // All further steps need a controller.
  if (why.leader === undefined) return;
  if (needsLogin) return why.follow('the controller asks the registry again', 'after a login, and about every minute');

  const whenReady = service && whenDependenciesAre(why, service);
  if (whenReady !== undefined && blocked.some(({ reason }) => reason === 'waiting_for_dependency'))
    why.follow('the waiting instances start', whenReady);

  for (const { slot, reason, message, retry_at: retryAt } of blocked) {
    // The instance itself shows what follows from a lost node.
    if (retryAt === undefined || reason === 'node_lost') continue;
    why.follow(`the controller retries ${slot === undefined ? name : `slot ${slot}`}: ${message}`, retryAt);
  }

  followTimers(why, name, status, service);
  if (status) followRollout(why, status, instances);
}

/**
 * Checks whether the plan creates the instance with this key in a slot for which the controller has found no node. The
 * controller knows more than the records, so it will not start that one.
 */
function isUnplaceable({ plan }: Why, key: string, blocked: ServiceStatus['blocked']): boolean {
  const creation = plan.actions.find((action) => action.key === key && action.kind === 'instance_create');
  const record = creation?.writes.find((write) => write.key === key)?.record as ServiceInstance | undefined;
  return record !== undefined && blocked.some(({ reason, slot }) => reason === 'no_node' && slot === record.slot);
}

/** Adds what happens to a service at a known time: the deadline of a rollout, `min_ready_s`, and its schedule. */
function followTimers(why: Why, name: string, status: ServiceStatus | undefined, service: Service | undefined): void {
  const { context, plan, tables } = why;
  const serviceKey = context.key('service', name);

  for (const { key, reason, message, retryAt } of plan.blocked) {
    const when = timeText(retryAt);
    if (when === undefined) continue;

    if (reason === 'min_ready' && isKeyOfService(tables.clusterId, key, name)) {
      why.note(shortKey(why, key), { reason, message }, { retryAt: when });
      why.follow(`${shortKey(why, key)} counts as available, and the rollout continues`, when);
    }
    if (key !== serviceKey) continue;

    if (reason === 'rollout_deadline') why.follow(describeDeadline(why, name, status, service), when);
    if (reason === 'run_under_way') why.follow('the due run is missed unless the current run has ended by then', when);
    if (reason === 'schedule') {
      const checkOfTag = 'the controller asks the registry whether the tag has moved';
      why.follow(service?.update?.follow ? checkOfTag : nextRunText(why, service), when);
    }
  }
}

/** Says whether a rollout fails or rolls back at its deadline. */
function describeDeadline(
  { tables }: Why,
  name: string,
  status: ServiceStatus | undefined,
  service: Service | undefined,
): string {
  // `followed` is set if the revision is an automatic update to the new image of a tag.
  const { followed } = tables.revisions.get(name)?.get(status?.revision ?? '')?.record ?? {};
  const hasRollback = followed?.from !== undefined || (service && updateSettingsOf(service).auto_rollback);
  const from = status?.rollout?.from_revision;

  const rollsBack = hasRollback && !followed?.has_data && from !== undefined;
  const outcome = rollsBack ? 'rolls back' : 'fails';
  return `the rollout ${outcome} unless the new revision is ready by then`;
}

/** Adds the next step of a rollout that waits: for an operator to promote its canaries, or for its new instances. */
function followRollout(why: Why, status: ServiceStatus, instances: readonly ServiceInstance[]): void {
  const { desired, revision, rollout } = status;
  if (rollout?.canary) return why.follow('the rollout replaces the old instances', 'after rollout promote');
  if (rollout?.state !== 'progressing') return;

  const updated = instances.filter((record) => record.revision === revision && desiredOf(record) === 'running');
  const isOneUnready = updated.some(({ state }) => state !== 'ready' && state !== 'completed');
  if (updated.length < desired && isOneUnready)
    why.follow('the rollout continues with the next instance', 'when those of the new revision are ready');
}

/** Describes the next scheduled run of a job, which may have to wait for the current one. */
function nextRunText(why: Why, service: Service | undefined): string {
  const schedule = service && scheduleOf(service);
  const running = service && activeRun(why, service.name);
  return running && schedule?.concurrency === 'forbid'
    ? `the next run is due and starts when ${running.run_id} ends; it is missed if that takes ${schedule.start_within_s} s longer (schedule.concurrency forbid)`
    : 'the next run starts';
}

function isKeyOfService(clusterId: string, key: string, service: string): boolean {
  const ids = parseKey(clusterId, key)?.ids;
  return ids !== undefined && (ids['service'] ?? ids['name']) === service;
}

function explainDatabaseChange(why: Why, name: string): void {
  const change = why.tables.databaseChanges.get(name)?.record;
  if (!change) return;
  const text = describeChange(change, why.snapshot.nowMs);
  if (text !== undefined) why.answer.actual.push(text);
  if (change.outcome === undefined)
    why.follow(
      `the controller continues the ${change.upgrade ? 'upgrade' : change.restore ? 'restore' : 'rotation'}`,
      'now',
    );
}
