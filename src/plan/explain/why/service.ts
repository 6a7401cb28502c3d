// Explains a service.
import { dependenciesOf, desiredOf, isGlobal, replicasOf, updateSettingsOf } from '#model/apps/defaults.ts';
import { machineUseOf } from '#model/apps/machine-use.ts';
import { listed } from '#model/core/phrases.ts';
import { runOf } from '#model/apps/run.ts';
import { scheduleOf, serviceKindOf } from '#model/jobs/defaults.ts';
import type { Event, JobRun, Node, Service, ServiceInstance, ServiceStatus } from '#model/core/generated.ts';
import { parseKey } from '#model/core/keys.ts';
import { failedUpdateOf } from '#plan/apps/rollouts/requested-revision.ts';
import { leftNodesOf } from '#plan/core/cluster/status.ts';
import { isAbsent } from '#plan/nodes/node-health.ts';
import { missingModuleDriver } from '#plan/placement/filters.ts';
import { servicesOfStep } from '#plan/volumes/rebalance-step.ts';
import { sitesOf } from '#plan/network/sidecars/sites.ts';
import { ignoredLimits } from '#plan/apps/instances/engine-limits.ts';
import { explain, readReason } from '#model/explain/reasons.ts';
import { enableDriver } from '#model/nodes/reasons.ts';
import { editCommand } from '#model/core/commands.ts';
import { routeProblems } from '#model/ingress/routes.ts';
import { explainBackups } from './backups.ts';
import { capabilityRemedy } from './capabilities.ts';
import { followInstance } from './prediction.ts';
import { explainFloating } from './floating-address.ts';
import { grantLines } from './grant.ts';
import { blockInstance, instanceLine, isUnknown, lastCrash, outputOfEvent } from './instance.ts';
import { localNameStates, wildcardNote } from './local-names.ts';
import { changeFailure, describeChange } from '#plan/databases/change.ts';
import { explainMoves, explainRebalance } from './moves.ts';
import { blockStart, blockWaiting } from './placement.ts';
import { blockRun, followRun, runLine } from './run.ts';
import {
  activeRun,
  blockBroken,
  blockCertificates,
  eventTimeMs,
  followPlan,
  plannedStatus,
  recordsOf,
  replaceAdvice,
  shortKey,
  timeText,
  whenDependenciesAre,
  type Why,
} from './parts.ts';
import { accountsFault } from './route-faults.ts';
import { streamStates } from './streams.ts';

const maxInstances = 8;
const maxRuns = 3;

/**
 * Returns a service's recorded status if the leading controller has seen the last change: the controller knows more
 * than the records show. Otherwise the status that the controller is about to write.
 */
function statusNow(why: Why, name: string): ServiceStatus | undefined {
  const recorded = why.tables.statuses.get(name)?.record;
  const asked = why.tables.services.get(name)?.modRevision ?? 0;
  // Without a leader, no plan is executed.
  if (why.leader === undefined || (recorded && recorded.observed_mod_revision >= asked)) return recorded;
  return plannedStatus(why, why.plan, name) ?? recorded;
}

/** Adds the service to the answer; false if nothing of it exists. */
export function explainService(why: Why, name: string): boolean {
  const { answer, context, leader, tables } = why;
  const entry = tables.services.get(name);
  const broken = context.invalid.services.get(name);
  const status = statusNow(why, name);
  const instances = instancesOf(why, name);
  if (!entry && !broken && instances.length === 0 && !tables.statuses.has(name)) return false;
  answer.desired.push(...describeDesired(entry?.record, broken !== undefined), ...grantLines(why, name));
  if (status) answer.actual.push(...statusLines(withoutUnknown(why, status, instances), entry?.record));
  else if (entry) answer.actual.push('waiting for a controller');
  if (entry && status?.rollout?.canary) answer.has_canaries = true;
  const runs = runsOf(why, name);
  answer.actual.push(
    ...instanceLines(why, instances),
    ...siteLines(why, instances),
    ...runs.slice(0, maxRuns).map(runLine),
  );
  if (entry) answer.actual.push(...limitLines(why, entry.record, instances), ...boundLines(entry.record, status));
  if (broken) blockBroken(why, `service ${name}`, broken, editCommand('service', name), 'its instances do not change');
  const observed = tables.statuses.get(name)?.record.observed_mod_revision ?? 0;
  if (entry && observed < entry.modRevision && leader !== undefined && !why.storeFull)
    why.block(`service ${name}`, explain('not_seen', { written: entry.modRevision, seen: observed }));
  if (status) blockStatus(why, name, status);
  explainMoves(why, (move) => [move, ...(move.slots ?? [])].some(({ service }) => service === name));
  explainRebalance(why, (step) => servicesOfStep(step).includes(name));
  explainDatabaseChange(why, name);
  blockBarred(why, name, instances);
  blockCertificates(why, ({ host }) => entry?.record.routes?.some((route) => route.host === host) ?? false);
  if (entry) explainRoutes(why, entry.record, status);
  for (const call of why.denied ?? [])
    if (call.source === name || call.target === name) why.block(`calls of ${call.source}`, call.reason);
  if (runs[0]) blockRun(why, runs[0]);
  if (entry) blockModule(why, entry.record);
  for (const record of instances) blockInstance(why, record);
  for (const run of runs) followRun(why, run);
  followService(why, name, status, entry?.record, instances);
  explainBackups(why, name);
  return true;
}

/** Adds that no node can run a module, unless a run reports that already. */
function blockModule(why: Why, service: Service): void {
  const message = missingModuleDriver(service, recordsOf(why.tables.nodes));
  if (message !== undefined && !why.answer.blocked.some(({ reason }) => reason === 'no_node'))
    why.block(`service ${service.name}`, { reason: 'no_node', message }, { advice: enableDriver });
}

/**
 * Adds where TCP and UDP routes listen and `.local` names are announced, and what keeps a node from serving any route.
 */
function explainRoutes(why: Why, service: Service, status: ServiceStatus | undefined): void {
  const { liveness, nodes } = why.tables;
  const all = recordsOf(nodes);
  const alive = all.filter(({ node_id: id }) => liveness.has(id));
  const { missing, served } = streamStates(service, alive, status?.conditions);
  if (served.length > 0) why.answer.actual.push(`listens at ${served.join(', ')}`);
  for (const { node = 'NODE', reason } of missing)
    why.block(`routes of ${service.name}`, reason, { about: { node, edit: editCommand('node', node) } });
  for (const node of alive) blockIngress(why, service.name, node);
  const { announced, problems } = localNameStates(status?.hosts?.names ?? [], all, liveness);
  why.answer.actual.push(...announced, ...(status?.hosts?.names ?? []).flatMap((host) => wildcardNote(host) ?? []));
  for (const problem of problems) why.block(`routes of ${service.name}`, problem);
  if (service.routes?.length) explainFloating(why);
}

/** Adds the faults that a node reports about the HTTP routes of a service, or about its whole Caddy. */
function blockIngress(why: Why, name: string, node: Node): void {
  const table = why.tables.ingress.get(node.node_id)?.record;
  if (!table?.routes.some(({ service }) => service === name)) return;
  const ofCaddy =
    node.conditions?.filter(({ reason }) => routeProblems.has(reason) || reason === 'caddy_too_old') ?? [];
  for (const fault of [ofCaddy, accountsFault(name, node, table) ?? []].flat())
    why.block(`routes of ${name} on ${node.node_id}`, fault, { about: { node: node.node_id } });
}

/** Adds nodes that may not have a certificate of the service: it runs there, but all its calls fail. */
function blockBarred(why: Why, name: string, instances: readonly ServiceInstance[]): void {
  for (const node of new Set(instances.map(({ node_id: id }) => id))) {
    for (const condition of why.tables.nodes.get(node)?.record.conditions ?? [])
      if (condition.type === 'certificate_revoked' && condition.details?.['service'] === name)
        why.block(`calls of ${name} on ${node}`, condition);
  }
}

function instancesOf({ tables }: Why, name: string): ServiceInstance[] {
  const rank = (record: ServiceInstance): number =>
    record.state === 'ready' && (record.desired ?? 'running') === 'running' ? 1 : 0;
  return recordsOf(tables.instances.get(name)).sort(
    (a, b) => rank(a) - rank(b) || (a.slot ?? 0) - (b.slot ?? 0) || (a.instance_id < b.instance_id ? -1 : 1),
  );
}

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

function withoutUnknown(why: Why, status: ServiceStatus, instances: readonly ServiceInstance[]): ServiceStatus {
  if (!instances.some((instance) => isUnknown(why, instance))) return status;
  const known = instances.filter((instance) => instance.state === 'ready' && !isUnknown(why, instance)).length;
  return { ...status, ready: Math.min(status.ready, known), updated: Math.min(status.updated, known) };
}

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

function limitLines({ tables }: Why, service: Service, instances: readonly ServiceInstance[]): string[] {
  return [...new Set(instances.map(({ node_id: id }) => id))].flatMap((node) => {
    const condition = tables.nodes.get(node)?.record.conditions?.find(({ type }) => type === 'limits_off');
    const reason = condition && readReason(condition.type, condition.details);
    const limits = reason?.code === 'limits_off' ? ignoredLimits(service, reason.details.limits) : [];
    return limits.length === 0
      ? []
      : [`${node} can't enforce its limits for ${limits.join(', ')}: see photoncloud-ctl why node/${node}`];
  });
}

/** Returns the runs of a job, newest first. */
function runsOf({ tables }: Why, name: string): JobRun[] {
  return recordsOf(tables.jobRuns.get(name)).sort((a, b) => (a.created_at < b.created_at ? 1 : -1));
}

/** Adds a failed rollout, after what prevented it from starting instances. */
function blockRollout(why: Why, name: string, { blocked, rollout }: ServiceStatus): void {
  if (rollout?.state !== 'failed' && rollout?.state !== 'rolled_back') return;
  const { deadline, from_revision: from, revision } = rollout;
  const own = instancesOf(why, name).filter((record) => record.revision === revision);
  const isHeld =
    own.every(({ state }) => state === 'ready' || state === 'completed') &&
    (blocked.some(({ reason }) => startReasons.has(reason)) ||
      (from !== undefined && blockPrevious(why, name, revision)));
  const again =
    from === undefined
      ? 'fix that: the controller then starts the missing instances'
      : `fix that; if the service itself did not change, then run photoncloud-ctl rollout restart ${name}`;
  const crash = lastCrashOf(why, name, revision);
  const remedy = crash && capabilityRemedy(why.tables.services.get(name)?.record.run, outputOfEvent(crash));
  const made = isHeld ? own.length : Math.max(1, own.length);
  const explained = explain(`rollout_${rollout.state}`, { revision, made, previous: from });
  why.block(
    `service ${name}`,
    { ...explained, message: crash ? `${explained.message}. ${crash.id}: ${crash.message}` : explained.message },
    // It failed at its deadline; `since` of a rollout is its start.
    { since: deadline, advice: isHeld ? again : remedy, about: { replace: replaceAdvice(why, name), service: name } },
  );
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
function blockPrevious(why: Why, name: string, revision: string): boolean {
  const service = why.tables.services.get(name)?.record;
  if (!service || placedInstanceIds(why, name, revision).length > 0) return false;
  // During a rollout, a node may exceed max_per_node by one.
  const { max_per_node: _max, ...placement } = service.placement ?? {};
  return blockStart(why, `revision ${revision}`, { ...service, placement });
}

/**
 * Returns the ids of a revision's instances from the events, because the instances of a failed revision may be deleted.
 */
function placedInstanceIds({ events }: Why, name: string, revision: string): string[] {
  return events.flatMap(({ record: { details, id, reason, service } }) =>
    service === name && reason === 'placed' && details?.['revision'] === revision ? [id] : [],
  );
}

function lastCrashOf(why: Why, name: string, revision: string): Event | undefined {
  const crashes = placedInstanceIds(why, name, revision).flatMap((id) => lastCrash(why, { instance_id: id }) ?? []);
  return crashes.sort((a, b) => (eventTimeMs(a) ?? 0) - (eventTimeMs(b) ?? 0)).at(-1);
}

function blockStatus(why: Why, name: string, status: ServiceStatus): void {
  const isOnAbsentNode = (slot: number | undefined): boolean =>
    instancesOf(why, name).some(
      ({ node_id: node, slot: own }) =>
        own === slot && (isAbsent(why.context.nodes.get(node)) || !why.tables.nodes.has(node)),
    );
  for (const obstacle of status.blocked) {
    const { slot, reason } = obstacle;
    // The instance itself reports this obstacle.
    if (reason === 'node_lost' && isOnAbsentNode(slot)) continue;
    const what = slot === undefined ? `service ${name}` : `slot ${slot}`;
    blockWaiting(why, what, obstacle, name);
  }
  if (!failedUpdateOf(status)) blockRollout(why, name, status);
  const lost = why.context.nodes.known.find(
    ({ health, livenessRevision }) => health === 'doubt' && livenessRevision === 0,
  );
  for (const { type, details, message, since, key } of status.conditions) {
    if (type === 'invalid_record' && key === why.context.key('service', name)) continue;
    const parsed = key === undefined ? undefined : parseKey(why.tables.clusterId, key);
    const about = {
      service: name,
      ...(parsed && { edit: editCommand(parsed.kind, ...Object.values(parsed.ids)) }),
      ...(type === 'mass_loss' && lost && { node: lost.id }),
    };
    why.block(`service ${name}`, { reason: type, details, message, since }, { about });
  }
}

function followService(
  why: Why,
  name: string,
  status: ServiceStatus | undefined,
  service: Service | undefined,
  instances: readonly ServiceInstance[],
): void {
  const { context, plan, tables } = why;
  // The controller knows more than the records: it does not start instances that its status reports as unplaceable.
  const stuck = new Set((status?.blocked ?? []).filter(({ reason }) => reason === 'no_node').map(({ slot }) => slot));
  const isStuck = (key: string): boolean => {
    const made = plan.actions.find((action) => action.key === key && action.kind === 'instance_create');
    const record = made?.writes.find((write) => write.key === key)?.record as ServiceInstance | undefined;
    return record !== undefined && stuck.has(record.slot);
  };
  // This plan has no answers of registries.
  const needsLogin = status?.blocked.some(({ reason }) => reason === 'login_needed');
  if (!needsLogin) followPlan(why, (key) => isOf(tables.clusterId, key, name) && !isStuck(key));
  for (const record of instances) followInstance(why, record);
  if (why.leader === undefined) return;
  if (needsLogin) return why.follow('the controller asks the registry again', 'after a login, and about every minute');
  const there = service && whenDependenciesAre(why, service);
  if (there !== undefined && status?.blocked.some(({ reason }) => reason === 'waiting_for_dependency'))
    why.follow('the waiting instances start', there);
  for (const { slot, reason, message, retry_at: retryAt } of status?.blocked ?? []) {
    // The instance itself shows what follows from a lost node.
    if (retryAt === undefined || reason === 'node_lost') continue;
    why.follow(`the controller retries ${slot === undefined ? name : `slot ${slot}`}: ${message}`, retryAt);
  }
  const own = context.key('service', name);
  const { followed } = tables.revisions.get(name)?.get(status?.revision ?? '')?.record ?? {};
  const rollback =
    !followed?.has_data && (followed?.from !== undefined || (service && updateSettingsOf(service).auto_rollback));
  for (const { key, reason, message, retryAt } of plan.blocked) {
    const when = timeText(retryAt);
    if (when === undefined) continue;
    if (key === own && reason === 'rollout_deadline') {
      const from = status?.rollout?.from_revision;
      const then = rollback && from !== undefined ? `rolls back to revision ${from}` : 'fails';
      why.follow(`the rollout ${then} unless revision ${status?.rollout?.revision ?? ''} is ready by then`, when);
    } else if (reason === 'min_ready' && isOf(tables.clusterId, key, name)) {
      why.block(shortKey(why, key), { reason, message }, { retryAt: when });
      why.follow(`${shortKey(why, key)} counts as available, and the rollout continues`, when);
    } else if (key === own && reason === 'schedule')
      why.follow(
        service?.update?.follow
          ? 'the controller asks the registry whether the tag has moved'
          : nextRunText(why, service),
        when,
      );
    else if (key === own && reason === 'run_under_way')
      why.follow('the due run is missed unless the current run has ended by then', when);
  }
  const fresh = instances.filter((record) => record.revision === status?.revision && desiredOf(record) === 'running');
  const waits =
    status?.rollout?.state === 'progressing' &&
    fresh.length < status.desired &&
    fresh.some(({ state }) => state !== 'ready' && state !== 'completed');
  if (status?.rollout?.canary) why.follow('the rollout replaces the old instances', 'after rollout promote');
  else if (waits)
    why.follow('the rollout continues with the next instance', `when those of revision ${status.revision} are ready`);
}

function nextRunText(why: Why, service: Service | undefined): string {
  const schedule = service && scheduleOf(service);
  const running = service && activeRun(why, service.name);
  return running && schedule?.concurrency === 'forbid'
    ? `the next run is due and starts when ${running.run_id} ends; it is missed if that takes ${schedule.start_within_s} s longer (schedule.concurrency forbid)`
    : 'the next run starts';
}

function isOf(clusterId: string, key: string, service: string): boolean {
  const ids = parseKey(clusterId, key)?.ids;
  return ids !== undefined && (ids['service'] ?? ids['name']) === service;
}

function explainDatabaseChange(why: Why, name: string): void {
  const change = why.tables.databaseChanges.get(name)?.record;
  if (!change) return;
  const failure = changeFailure(change, why.snapshot.nowMs);
  const text = describeChange(change, why.snapshot.nowMs);
  if (failure) why.block(`service ${name}`, { ...failure, since: change.since });
  if (text !== undefined) why.answer.actual.push(text);
  if (change.outcome === undefined)
    why.follow(
      `the controller continues the ${change.upgrade ? 'upgrade' : change.restore ? 'restore' : 'rotation'}`,
      'now',
    );
}
