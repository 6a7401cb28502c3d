// Creates an agent's reports: the state of its instances, and the facts and conditions of its node. Pure.
// Guarantees: states only move forward, except among ready, unhealthy and completed. Unknown facts change nothing. Of
// unchanged reports, only the node's is written, for its heartbeat.
import { driverOff } from './local-instances.ts';
import { isLeaving, type LocalInstance, phaseOf, listens } from '#plan/core/node/local-instance.ts';
import type { InstanceReport, NodeReport, ServiceInstance } from '#model/core/generated.ts';
import { reportedFeatures } from '#model/ingress/caddy-features.ts';
import { driverNames, driverOf } from '#model/core/drivers.ts';
import { enabledDrivers, whyLost } from '#plan/core/node/engines.ts';
import {
  explainedFields,
  explainReason,
  reasonOfFailure,
  readReason,
  type Reason,
  reasonFields,
  type ReasonFields,
  reasonFieldsOf,
  reasonOf,
  sentenceOf,
  withDetails,
} from '#model/explain/reasons.ts';
import { reservedService } from '#model/network/rules.ts';
import { timestamp } from '#model/core/time.ts';
import type { Unit } from '#plan/core/unit.ts';
import { isTransientFailure, lastingAttempts } from '#plan/core/backoff.ts';
import { type ConditionView, mergeConditions } from '#plan/core/conditions.ts';
import { maxSources } from '#model/volumes/slot-volumes.ts';
import { sameJson, withoutUndefined, unlessEmpty } from '#model/core/json.ts';
import { closedStreams, servedStreams } from '#plan/network/sidecars/streams.ts';
import { isSlow, observedPart, withListeningPorts } from '#plan/core/observed-instance.ts';
import {
  type CopyIds,
  downAfterExits,
  instanceKey,
  instanceName,
  meshKey,
  meshProcessOf,
  type NodePlan,
  type NodeSnapshot,
  type TaskEnd,
} from '#plan/core/node/snapshot.ts';
import { type AddressView, movedAddress } from '#plan/nodes/lost-address.ts';
import { hookProblem } from '#plan/apps/health/pre-stop.ts';
import { databaseDueInMs, mainPortDueInMs, settlesInMs } from '#plan/apps/health/ready-without-port.ts';
import { isAwaitingVerify, whyUnverified } from '#plan/apps/health/verify.ts';
import { identityKey, identityProblem } from '#plan/certificates/node-certificate.ts';
import { postStartWait } from './post-start.ts';
import { endFacts, neverBegan, taskVerdict, type Verdict } from './task.ts';
import { needsMesh, portOf } from '#plan/network/addresses/service-addresses.ts';
import { appEndpoint } from '#plan/network/addresses/container-addresses.ts';
import { type RoutedAddress, routingProblems } from '#plan/network/addresses/routed-containers.ts';
import { hasMeshPorts, isServed, takenPort } from '#plan/network/sidecars/sidecars.ts';
import { takenAddresses } from '#plan/network/ports/port-table.ts';
import { accountsProblem } from '#plan/ingress/node/basic-auth.ts';
import { secureAddress } from '#plan/ingress/node/https.ts';
import { reportUnusable } from '#plan/ingress/node/unusable-routes.ts';
import { appliedRevision } from '#plan/ingress/node/caddy.ts';
import { floatingReport, keepalivedProblem } from '#plan/ingress/node/keepalived.ts';
import { servicesWithoutNames } from '#plan/network/names/resolv-conf.ts';
import { unreachableNodes } from '#plan/network/cuts/node-conditions.ts';
import { cutOffServicesProblem, sidecarPathProblem } from '#plan/network/cuts/sidecar-path.ts';
import { localCallsProblem } from '#plan/network/firewall/local-path.ts';
import { filterFailureOf, filterGate, filterProblem } from '#plan/network/firewall/updates.ts';
import { trustedHere } from '#plan/certificates/trust-bundle.ts';
import { divergedCopies, reportedMarks } from '#plan/volumes/marks.ts';
import { isClosed, whyHeld, whyUnchecked } from '#plan/volumes/new-database.ts';
import { secondWriterProblems } from '#plan/volumes/refuse-start.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';

/** How long an app may answer while its sidecar does not serve it before the agent reports the reason. */
const sidecarPatienceMs = 10_000;

/** Returns the current state of an instance, and the reason for it. */
export function instanceVerdictOf(
  snapshot: NodeSnapshot,
  plan: NodePlan,
  work: LocalInstance,
  record: ServiceInstance,
): Verdict {
  if (record.state === 'gone') return unchanged(record);
  if (isLeaving(work)) return verdictOfLeaving(snapshot, work, record);
  const task = taskVerdict(snapshot, work, record);
  if (task) return task;

  const { endedWith, watch } = work.memory;
  if (record.state === 'draining' || watch === 'undecided') return unchanged(record);
  const databaseProblem = whyHeld(work) ?? whyUnchecked(work);
  if (databaseProblem) return unhealthy(databaseProblem);

  // A service of a stack that declares a port is a server. If its exit counted as completed, a rollout would replace a
  // working instance with it.
  const isServer = work.assignment.mesh.every_port === true && listens(work.assignment);
  if (endedWith === 0 && !isServer) return { state: 'completed' };
  if (endedWith !== undefined) return unhealthy(reasonOf('not_restarted', { exit_code: endedWith }));

  if (snapshot.isShuttingDown && work.outage === 'stop') return notReady(record, reasonFields(reasonOf('rebooting')));
  const engineProblem = whyEngineLost(snapshot, work, record);
  if (engineProblem) return notReady(record, reasonFields(engineProblem));
  const obstacle = whyNotRunning(snapshot, plan, work, record);
  if (work.isResting && record.state !== 'starting') return notReady(record, whyResting(obstacle));

  if (driverOf(work.assignment)) return verdictOfUnit(snapshot, work, record, obstacle);
  if (work.refusal) return notReady(record, reasonFields(work.refusal));
  return verdictOfRunning(snapshot, work, record);
}

/** Returns the state and the reason that the record already has. */
function unchanged(record: Verdict): Verdict {
  return { state: record.state, ...reasonFieldsOf(record) };
}

/** Returns why the engine of an app counts as lost. A task has no such reason: only its engine knows how it ends. */
function whyEngineLost(
  snapshot: NodeSnapshot,
  { assignment }: LocalInstance,
  record: ServiceInstance,
): Reason | undefined {
  const driver = driverOf(assignment);
  if (!driver || assignment.job) return undefined;
  return whyLost(snapshot, driver, record.container_id);
}

/** Returns the state of an instance that must leave this node: draining, or gone. */
function verdictOfLeaving(snapshot: NodeSnapshot, work: LocalInstance, record: ServiceInstance): Verdict {
  const driver = driverOf(work.assignment);
  const isDriverOff = driver !== undefined && snapshot.engines[driver] === undefined;

  // Without its driver the agent cannot see a unit, but a container id in the record shows that one was started.
  const mayHaveUnseenUnit = isDriverOff && record.container_id !== undefined;
  if (phaseOf(work, snapshot.monotonicMs) === 'gone' && !mayHaveUnseenUnit) return { state: 'gone' };
  if (neverBegan(snapshot, work, record)) return { state: 'gone' };

  if (isDriverOff) return { state: 'draining', ...reasonFields(driverOff(work.assignment, driver)) };
  const reason = whyEngineLost(snapshot, work, record) ?? hookProblem(snapshot, work.name);
  return reason ? { state: 'draining', ...reasonFields(reason) } : { state: 'draining' };
}

/** Returns the state of an instance that the agent runs itself. `obstacle` is what prevents its start, if known. */
function verdictOfUnit(
  snapshot: NodeSnapshot,
  work: LocalInstance,
  record: ServiceInstance,
  obstacle: ReasonFields | undefined,
): Verdict {
  if (!work.unit.known) {
    if (record.state === 'starting') return notReady(record, obstacle);
    // The engine does not respond, but probes of the app do not need it.
    return work.memory.probe ? verdictOfRunning(snapshot, work, record) : unchanged(record);
  }

  const unit = work.unit.value;
  if (!unit || unit.state === 'created' || work.isResting) return notReady(record, obstacle);
  if (unit.state === 'exited') return verdictOfExited(snapshot, work, obstacle);
  if (work.memory.restarting) return unhealthy(work.memory.restarting.reason);
  return verdictOfRunning(snapshot, work, record);
}

/** Returns `unhealthy`, with the reason why a unit has exited or stays down. */
function verdictOfExited(snapshot: NodeSnapshot, work: LocalInstance, obstacle: ReasonFields | undefined): Verdict {
  const { crash, halted } = work.memory;
  if (snapshot.isShuttingDown) return unhealthy(reasonOf('rebooting'));
  if (halted !== undefined) return unhealthy(reasonOf('store_outage', { after_s: work.assignment.stop_after_s ?? 0 }));

  const waitsForFirewall =
    obstacle?.reason_code && obstacle.reason_code === filterGate(snapshot, work.assignment)?.code;
  if (waitsForFirewall) return { state: 'unhealthy', ...obstacle };

  return unhealthy(work.refusal ?? startFailure(snapshot, work) ?? crash?.reason ?? reasonOf('exited'));
}

/** Returns the state that follows from the health check, and then from the verify probe. */
function verdictOfRunning(snapshot: NodeSnapshot, work: LocalInstance, record: ServiceInstance): Verdict {
  const verdict = verdictOfProbe(snapshot, work, record);
  const state = snapshot.verifications?.get(work.name);
  if (verdict.state !== 'ready' || !isAwaitingVerify(work, state, record)) return verdict;

  const reason = whyUnverified(work, state);
  return reason?.code === 'verify_failed' ? unhealthy(reason) : notReady(record, reason && reasonFields(reason));
}

/**
 * Returns why an app has not run since the boot. The wait for the sidecar is part of each boot, so it counts as
 * `rebooting`.
 */
function whyResting(obstacle: ReasonFields | undefined): ReasonFields {
  return obstacle?.reason_code === undefined || obstacle.reason_code === 'sidecar_pending'
    ? reasonFields(reasonOf('rebooting'))
    : obstacle;
}

/** Checks whether the agent would report an instance as ready now, apart from its verify probe. */
export function isReadyHere(snapshot: NodeSnapshot, work: LocalInstance): boolean {
  const runs = !driverOf(work.assignment) || (work.unit.known && work.unit.value?.state === 'running');
  return runs && !whyHeld(work) && verdictOfProbe(snapshot, work, { state: 'starting' }).state === 'ready';
}

function unhealthy(reason: Reason): Verdict {
  return { state: 'unhealthy', ...reasonFields(reason) };
}

/** Returns the state of an instance that is not ready: starting if it never was ready, otherwise unhealthy. */
function notReady(record: Verdict, reason: ReasonFields | undefined): Verdict {
  return { state: record.state === 'starting' ? 'starting' : 'unhealthy', ...reason };
}

/**
 * Returns why the last start failed, unless that may pass within seconds. It stays until a start succeeds, so that it
 * does not flap.
 */
function startFailure(snapshot: NodeSnapshot, work: LocalInstance): Reason | undefined {
  const wait = snapshot.waits.get(instanceKey(work.name));
  if (!wait || isTransientFailure(wait)) return undefined;
  // If the engine names no port, it means the app's published port.
  const port = wait.code === 'port_taken' ? work.assignment.app?.port : undefined;
  const reason = reasonOfFailure({ ...wait, facts: { ...(port !== undefined && { port }), ...wait.facts } });
  const attempts = lastingAttempts(wait);
  return attempts === undefined ? reason : withDetails(reason, { attempts });
}

/** Returns what keeps the agent from starting an instance, or undefined if that is not worth a report. */
function whyNotRunning(
  snapshot: NodeSnapshot,
  plan: NodePlan,
  work: LocalInstance,
  record: ServiceInstance,
): ReasonFields | undefined {
  const key = instanceKey(work.name);
  const { service } = work.assignment;
  // `waits` has the actions that have failed, and wait for their retry.
  if (snapshot.waits.has(key)) {
    const failure = startFailure(snapshot, work);
    return failure ? reasonFields(failure) : reasonFieldsOf(record);
  }
  const download = snapshot.downloads?.get(work.name);
  if (download) return reasonFields(reasonOf('image_downloading', { node: snapshot.nodeId, ...download }));
  const blocker = plan.blocked.find((blocked) => blocked.key === key);
  if (!blocker) return undefined;
  if (blocker.reason === 'secret_pending' && blocker.details?.['problem'] === undefined) return undefined;
  if (blocker.reason !== 'certificate_pending' && blocker.reason !== 'network_pending') return explainedFields(blocker);
  // Steps that take seconds are not reported: each report is a write that all watchers receive.
  const underlyingFailure = snapshot.waits.get(meshKey(service)) ?? snapshot.waits.get(`network/${service}`);
  return (
    underlyingFailure &&
    reasonFields(
      reasonOf(blocker.reason, {
        service,
        problem: underlyingFailure.message,
        advice: underlyingFailure.facts?.advice,
      }),
    )
  );
}

/** Returns the state of a running app, from its sidecar, its `post_start` hook and its health check. */
function verdictOfProbe(snapshot: NodeSnapshot, work: LocalInstance, record: Verdict): Verdict {
  const { assignment, memory } = work;

  // The sidecar comes before the health check, because callers use even an instance whose check times out.
  if (needsMesh(snapshot, assignment)) {
    const taken = takenPort(snapshot, assignment);
    if (taken) return notReady(record, afterSidecarPatience(snapshot, work, taken));
    const down = whySidecarDown(snapshot, assignment.service);
    if (down) return notReady(record, reasonFields(down));
  }

  const hook = postStartWait(snapshot, work);
  if (hook?.code === 'post_start') return notReady(record, reasonFields(hook));
  if (hook) return unhealthy(hook);

  if (needsHealthCheck(work, snapshot.nowMs)) {
    if (!memory.probe) return unchanged(record);
    if (!memory.probe.ready) return verdictOfFailedCheck(snapshot, work, record, memory.probe);
  }

  // After a crash its reason stays, so that it does not flap.
  if (settlesInMs(work, snapshot.nowMs) !== undefined)
    return notReady(record, memory.crash && reasonFields(memory.crash.reason));
  if (isClosed(work) && !memory.databases?.isLate) return notReady(record, undefined);

  // The remaining conditions only keep an instance from becoming ready.
  if (record.state === 'ready') return { state: 'ready' };
  if (databaseDueInMs(work, snapshot.nowMs) !== undefined) return notReady(record, whyNotListening(work));
  if (awaitsSidecar(snapshot, work))
    return notReady(record, afterSidecarPatience(snapshot, work, reasonOf('sidecar_pending')));
  return { state: 'ready' };
}

/**
 * Returns a reason about the sidecar once the app has waited for `sidecarPatienceMs`. Before that it returns undefined,
 * as a previous instance may keep its port for a moment.
 */
function afterSidecarPatience(
  { monotonicMs, nowMs }: NodeSnapshot,
  { memory: { probe }, unit }: LocalInstance,
  reason: Reason,
): ReasonFields | undefined {
  const startedAt = unit.known ? unit.value?.startedAt : undefined;
  const waitedMs = probe ? monotonicMs - probe.sinceMs : nowMs - (startedAt ?? nowMs);
  return waitedMs >= sidecarPatienceMs ? reasonFields(reason) : undefined;
}

/** Checks whether an instance must pass a health check to be ready. */
function needsHealthCheck(work: LocalInstance, nowMs: number): boolean {
  const { app, health } = work.assignment;
  if (health.type === 'none') return false;

  const isProbed = health.type === 'command' || (app !== undefined && listens(work.assignment));
  // An image may have a check of its own, even if the app has no port.
  const hasCheck = isProbed || work.memory.probe !== undefined;
  const hasStoppedWaitingForPort = mainPortDueInMs(work, nowMs) === 0;
  return hasCheck && !hasStoppedWaitingForPort;
}

/** Returns the state of a running app that does not pass its health check. */
function verdictOfFailedCheck(
  snapshot: NodeSnapshot,
  work: LocalInstance,
  record: Verdict,
  probe: NonNullable<LocalInstance['memory']['probe']>,
): Verdict {
  const hasFailedEnough = probe.failures >= (work.assignment.health.unhealthy_after ?? 3);
  const getsCalls = record.state === 'ready' || record.reason_code === 'node_lost';

  // A new agent has no results yet. It keeps the state from before its restart, or from before the boot, until it has
  // seen enough failures: callers may be using the instance.
  if (!hasFailedEnough && getsCalls && !work.memory.crash) return unchanged(record);
  if (!hasFailedEnough && record.reason_code === 'rebooting') return unchanged(record);
  if (record.state === 'starting' && probe.failures === 0) return notReady(record, undefined);

  // Callers still use an instance whose reason has a timeout. So the reason has none until the sidecar has opened the
  // instance's port: another program may respond there.
  const mayGetCalls = getsCalls || isSlow(record) || !awaitsSidecar(snapshot, work);
  const isOnlySlow = mayGetCalls && probe.unreadySinceMs !== undefined;
  const reason = reasonOf('probe_failed', {
    problem: probe.reason,
    timeout_ms: isOnlySlow ? probe.timeoutMs : undefined,
  });
  return hasFailedEnough ? unhealthy(reason) : notReady(record, reasonFields(reason));
}

/** Returns why a database server is not ready; undefined during a usual start. */
function whyNotListening({ memory: { crash, databases } }: LocalInstance): ReasonFields | undefined {
  if (crash) return reasonFields(crash.reason);
  if (!databases?.isLate) return undefined;
  return reasonFields(reasonOf('probe_failed', { problem: 'the database server accepts no connections yet' }));
}

/** Returns why the sidecar of a service serves no call, unless it only restarts. */
function whySidecarDown({ mesh, waits }: NodeSnapshot, service: string): Reason | undefined {
  if (!mesh.processes.known || mesh.served.has(service)) return undefined;
  const process = meshProcessOf(mesh.isolation, service);
  const { failures = 0 } = mesh.processes.value.get(process) ?? {};
  const problem =
    waits.get(`process/${process}`)?.message ?? (failures >= downAfterExits ? 'it exits repeatedly' : undefined);
  return problem === undefined
    ? undefined
    : reasonOf('sidecar_down', {
        problem: `the sidecar, which passes calls to and between apps, does not run: ${problem}`,
      });
}

/**
 * Checks whether an instance waits for its sidecar. A container of a stack gets calls at its mesh port even if it
 * declares no port.
 */
function awaitsSidecar(snapshot: NodeSnapshot, work: LocalInstance): boolean {
  const { assignment } = work;
  if (!needsMesh(snapshot, assignment)) return false;
  const acceptsEveryPort = assignment.mesh.every_port === true && appEndpoint(work)?.container === 'own';
  return !(acceptsEveryPort ? hasMeshPorts(snapshot.mesh.served, assignment) : isServed(snapshot, assignment));
}

/** What an agent reports about an instance besides its state. */
export interface InstanceFacts {
  restarts: number;
  /** How a task ended. */
  taskEnd?: TaskEnd;
  imageDigest?: string;
  /** The ports at which its container listens now. */
  listening?: readonly number[];
  secretVersions?: string[] | undefined;
  /** Whether its container has volumes of its image, and those with data. */
  hasImageVolumes?: boolean;
  writtenVolumes?: readonly string[] | undefined;
  /** If they are unknown, the record keeps the previous ones. */
  unwritableMounts?: InstanceReport['unwritable_mounts'];
  fenceS?: number | undefined;
  copies?: CopyIds | undefined;
  databases?: InstanceReport['databases'];
  verify?: InstanceReport['verify'];
  /** The container's address for other nodes. If it is unknown, the record keeps the previous one. */
  routed?: RoutedAddress | undefined;
  /** The subset of the instance. If it is unknown, the record keeps the previous one. */
  member?: Pick<InstanceReport, 'subset'> | undefined;
}

/** Returns the record of an instance with what the agent observes now. */
export function instanceAfter(
  record: ServiceInstance,
  verdict: Verdict,
  unit: Unit | undefined,
  facts: InstanceFacts,
): ServiceInstance {
  const { health_note: _note, reason: _reason, reason_code: _code, reason_details: _details, ...rest } = record;
  const next: ServiceInstance = { ...rest, ...verdict, ...withListeningPorts(record, facts.listening) };

  if (facts.routed || verdict.state === 'gone') delete next.container_address;
  if (verdict.state !== 'gone') Object.assign(next, facts.routed);
  if (facts.member) delete next.subset;
  Object.assign(next, facts.member);

  if (facts.restarts > 0) next.restarts = facts.restarts;
  if (unit) next.container_id = unit.id;
  if (unit?.startedAt !== undefined) next.started = true;
  if (facts.secretVersions) next.secret_versions = facts.secretVersions;
  if (unit?.health?.note !== undefined && verdict.state === 'ready') next.health_note = unit.health.note;

  if (facts.verify) next.verify = facts.verify;
  else delete next.verify;
  if (facts.fenceS !== undefined) next.fence_s = facts.fenceS;
  else delete next.fence_s;
  if (facts.copies) next.copies = facts.copies;
  if (facts.databases) next.databases = facts.databases;
  if (facts.hasImageVolumes) next.has_image_volumes = true;
  if (facts.writtenVolumes?.length) next.written_volumes = facts.writtenVolumes.slice(0, maxSources);
  if (facts.unwritableMounts) next.unwritable_mounts = facts.unwritableMounts;
  if (facts.unwritableMounts?.length === 0) delete next.unwritable_mounts;
  if (facts.imageDigest !== undefined) next.image_digest = facts.imageDigest;
  return Object.assign(next, endFacts(verdict.state, facts.taskEnd));
}

/**
 * Returns the report that the agent writes for an instance; undefined if it would add nothing to the `last` report or,
 * without one, to the record. `before` and `after`: the record without and with what the agent observes now. `isAsked`:
 * the controller waits for a first report, whatever it says.
 */
export function instanceReport(
  {
    before,
    after,
    last,
    isAsked,
  }: { before: ServiceInstance; after: ServiceInstance; last: InstanceReport | undefined; isAsked: boolean },
  nowMs: number,
): InstanceReport | undefined {
  const next = observedPart(after);
  if (sameJson(next, observedPart(last ?? before)) && (last !== undefined || !isAsked)) return undefined;
  return { ...next, reported_at: timestamp(nowMs) };
}

/** The facts of a machine that placement constraints can test. An absent field is unknown. */
export type Platform = Pick<NodeReport, 'arch' | 'devices' | 'system'>;

/** What an agent reports about its machine. */
export interface NodeFacts {
  machineId: string;
  hostname: string;
  cpuMillicores: number;
  memoryBytes: number;
  platform?: Platform;
  /** Absent for Docker. */
  containerEngine?: string | undefined;
  hasUsernsRemap?: boolean | undefined;
  /** Port of the agent's API; absent if it serves none. */
  apiPort?: number;
  /** Ids of the images that users have pushed. */
  images?: readonly string[];
  pools?: NodeReport['pools'];
  localNames?: NodeReport['local_names'] | undefined;
  wireguard?: NodeReport['wireguard'] | undefined;
  osUpdate?: NodeReport['os_update'] | undefined;
  /** Conditions that the agent reports. */
  conditions: ConditionView[];
  volumes?: Pick<NodeReport, 'volumes' | 'volumes_epoch'>;
  /** Absent if the address was not checked. */
  address?: AddressView;
}

/** Types of conditions that the agent owns. Other programs own all other conditions of the record. */
export const agentConditions = [
  'engine_unreachable',
  'driver_off',
  'live_restore_off',
  'limits_off',
  'limits_ignored',
  'memory_exhausted',
  'disk_full',
  'disk_low',
  'backup_target_low',
  'disk_read_only',
  'pool_unmounted',
  'database_on_union',
  'copy_diverged',
  'second_writer',
  'second_writer_killed',
  'caddy_off',
  'caddy_unreachable',
  'caddy_refused',
  'caddy_too_old',
  'accounts_unusable',
  'floating_failed',
  'floating_in_use',
  'floating_command_failed',
  'sidecar_down',
  'identity_lost',
  'certificate_failed',
  'certificate_expired',
  'certificate_revoked',
  'mesh_off',
  'isolation_off',
  'local_calls_off',
  'remote_calls_off',
  'node_unreachable',
  'sidecar_unreachable',
  'services_cut_off',
  'outside_range',
  'range_in_use',
  'names_off',
  'names_missing',
  'sidecar_problem',
  'route_closed',
  'environment_mismatch',
  'invalid_assignment',
  'invalid_ingress',
  'record_frozen',
  'address_gone',
] as const;
type AgentCondition = (typeof agentConditions)[number];

/** Checks whether a failed action is still needed: a refused route may have been removed meanwhile. */
function isStillPlanned({ busy, waits }: NodeSnapshot, { actions, blocked }: NodePlan, key: string): boolean {
  return (
    busy.has(key) ||
    actions.some((action) => action.key === key) ||
    blocked.some(({ reason }) => reason === waits.get(key)?.code)
  );
}

/** Returns why Caddy does not run, or lacks the routes. */
function* caddyProblems(snapshot: NodeSnapshot, plan: NodePlan): Generator<NodeProblem> {
  const wait = isStillPlanned(snapshot, plan, 'caddy') ? snapshot.waits.get('caddy') : undefined;
  if (wait?.code === 'caddy_refused') yield [wait.code, reasonOfFailure(wait)];
  if (wait?.code === 'process_failed')
    yield ['caddy_unreachable', reasonOf('caddy_unreachable', { problem: wait.message })];
  const { process, running, table } = snapshot.caddy;
  if (table && !running.known && process.known && (process.value.failures ?? 0) >= downAfterExits)
    yield [
      'caddy_unreachable',
      reasonOf('caddy_unreachable', { problem: 'the reverse proxy (Caddy) exits repeatedly' }),
    ];
  for (const blocked of plan.blocked) {
    const reason = readReason(blocked.reason, blocked.details);
    if (reason?.code === 'caddy_off' || reason?.code === 'caddy_unreachable') yield [reason.code, reason];
  }
}

/** A problem of the node: the type of its condition, and its reason. */
type NodeProblem = [AgentCondition, Reason];

/** Returns the node's current problems, without duplicates. */
export function nodeConditionsOf(snapshot: NodeSnapshot, plan: NodePlan): ConditionView[] {
  const problems = [
    ...engineProblems(snapshot),
    ...storageProblems(snapshot),
    ...identityProblems(snapshot),
    ...failedActionProblems(snapshot),
    ...caddyProblems(snapshot, plan),
    ...ingressProblems(snapshot),
    ...sidecarProblems(snapshot),
    ...networkProblems(snapshot),
  ];

  const conditions: ConditionView[] = [];
  for (const [type, reason] of problems) {
    const condition = { type, ...explainReason(reason) };
    if (!conditions.some((other) => sameJson(other, condition))) conditions.push(condition);
  }
  return conditions;
}

/** Yields the engines that do not respond, and the drivers that are off although an instance needs them. */
function* engineProblems(snapshot: NodeSnapshot): Generator<NodeProblem> {
  const leaving = snapshot.leaving.filter((assignment) => !snapshot.untouched.has(instanceName(assignment)));
  const neededDrivers = new Set([...snapshot.assignments, ...leaving].map((assignment) => driverOf(assignment)));

  for (const driver of driverNames) {
    const engine = snapshot.engines[driver];
    if (engine && !engine.known)
      yield [
        'engine_unreachable',
        reasonOf('engine_unreachable', { driver, problem: engine.reason, advice: engine.advice }),
      ];
    if (!engine && neededDrivers.has(driver)) yield ['driver_off', reasonOf('driver_off', { driver })];
  }
}

/** They must leave room for the other conditions of the node. */
const maxUnionDatabases = 4;

/** Yields the disks that are full, almost full or read-only, the databases on unions, and the diverged copies. */
function* storageProblems(snapshot: NodeSnapshot): Generator<NodeProblem> {
  const { lowDisks = [], unionDatabases = [], unusableDisks = [] } = snapshot;
  for (const { path, resource, target } of lowDisks) {
    if (target === undefined) yield ['disk_low', reasonOf('disk_low', { path, resource })];
    else yield ['backup_target_low', reasonOf('backup_target_low', { target, path, resource })];
  }

  for (const { path, problem } of unusableDisks) {
    if (problem === 'full') yield ['disk_full', reasonOf('no_space', { path })];
    else yield ['disk_read_only', reasonOf('disk_read_only', { path })];
  }

  for (const database of unionDatabases.slice(0, maxUnionDatabases))
    yield ['database_on_union', reasonOf('database_on_union', database)];

  for (const reason of divergedCopies(snapshot)) yield ['copy_diverged', reason];
}

/** Yields the problem of a node that can no longer prove its identity. */
function* identityProblems({ identity, nodeId }: NodeSnapshot): Generator<NodeProblem> {
  const lost = identity && identityProblem(nodeId, identity);
  if (lost) yield ['identity_lost', reasonOf('identity_lost', { problem: lost.message, advice: lost.next })];
}

/** Returns the action keys of the certificates that this node needs: its own, and those of the services on it. */
function certificateKeysOf({ assignments, leaving }: NodeSnapshot): Set<string> {
  return new Set([identityKey, ...[...assignments, ...leaving].map(({ service }) => meshKey(service))]);
}

/** Yields the failed actions that concern the whole node: a full disk, a certificate, or the start of a sidecar. */
function* failedActionProblems(snapshot: NodeSnapshot): Generator<NodeProblem> {
  const certificateKeys = certificateKeysOf(snapshot);
  const failures = [...snapshot.waits].sort(([a], [b]) => (a < b ? -1 : 1));

  for (const [key, failure] of failures) {
    const { code } = failure;
    const isRefused = code.startsWith('api_') || code === 'certificate_invalid' || code === 'invalid_config';
    if (code === 'disk_full') yield ['disk_full', reasonOfFailure(failure)];
    if (isRefused && certificateKeys.has(key)) yield ['certificate_failed', reasonOfFailure(failure)];
    if (key.startsWith('process/')) yield ['sidecar_down', reasonOfFailure(failure)];
  }
}

/** Yields what an ingress node cannot serve: the PROXY protocol, the accounts of routes, or the floating address. */
function* ingressProblems(snapshot: NodeSnapshot): Generator<NodeProblem> {
  const { features, running, table } = snapshot.caddy;
  const lacksProxyProtocol = table?.proxies?.proxy_protocol && !features?.includes('proxy_protocol');
  if (running.known && lacksProxyProtocol) yield ['caddy_too_old', reasonOf('caddy_too_old')];

  for (const reason of [accountsProblem(snapshot.caddy), keepalivedProblem(snapshot)])
    if (reason) yield [reason.code, reason];
}

/** Yields the sidecars that crash, the certificates that they cannot use, and the problems that they report. */
function* sidecarProblems(snapshot: NodeSnapshot): Generator<NodeProblem> {
  const { barred, certificates, processes, served } = snapshot.mesh;
  for (const [name, { failures = 0 }] of processes.known ? processes.value : []) {
    // The message has no count, so that it does not flap.
    if (failures >= downAfterExits)
      yield ['sidecar_down', reasonOf('crashed', { problem: `${name} exits repeatedly` })];
  }

  for (const [service, { notAfter, state }] of certificates) {
    if (state !== 'expired') continue;
    yield ['certificate_expired', reasonOf('certificate_expired', { service, expired_at: timestamp(notAfter) })];
  }

  const certificateKeys = certificateKeysOf(snapshot);
  for (const [service, problem] of barred) {
    if (!certificateKeys.has(meshKey(service))) continue;
    yield ['certificate_revoked', reasonOf('certificate_revoked', { service, problem })];
  }

  for (const [service, { problems }] of served) {
    for (const problem of problems.slice(0, 4))
      yield ['sidecar_problem', reasonOf('sidecar_problem', { service, problem })];
    // An instance reports its own ports that are in use, but ingress routes have no instance.
    if (service !== reservedService) continue;
    for (const address of takenAddresses(snapshot, service))
      yield ['sidecar_problem', reasonOf('port_taken', { address, port: portOf(address) })];
  }

  for (const reason of closedStreams(snapshot)) yield ['route_closed', reason];
}

/**
 * Yields the problems of the firewall, of routes and calls between nodes, and of names; also second writers of data.
 */
function* networkProblems(snapshot: NodeSnapshot): Generator<NodeProblem> {
  const { assignments, mesh } = snapshot;
  const unfiltered = filterProblem(snapshot);
  if (unfiltered && filterFailureOf(snapshot) !== undefined) {
    // A node reports a failed firewall even if it is empty: otherwise it would get instances again.
    yield ['isolation_off', reasonOf('filter_failed', { problem: sentenceOf(unfiltered) })];
  } else if (unfiltered && assignments.some((assignment) => needsMesh(snapshot, assignment))) {
    yield [unfiltered.code, unfiltered];
  }

  const reasons = [
    // Without the sidecars, calls are not just slower.
    sidecarPathProblem(snapshot) ?? localCallsProblem(snapshot),
    cutOffServicesProblem(snapshot),
    ...routingProblems(snapshot),
    ...secondWriterProblems(snapshot),
    ...unreachableNodes(snapshot),
  ];
  for (const reason of reasons) if (reason) yield [reason.code, reason];

  const nameless = servicesWithoutNames(snapshot);
  if (nameless.length > 0) yield ['names_missing', reasonOf('names_missing', { services: nameless })];

  const needsSidecar = assignments.some((assignment) => assignment.mesh.mode === 'agent');
  if (needsSidecar && !mesh.enabled) yield ['mesh_off', reasonOf('mesh_off')];
}

const maxConditions = 40;

/**
 * Returns the report of the node; undefined if nothing has changed and no heartbeat is due. `facts` has all conditions
 * to report.
 */
export function nodeReport(
  snapshot: NodeSnapshot,
  before: Partial<NodeReport>,
  facts: NodeFacts,
  heartbeatDue: boolean,
): NodeReport | undefined {
  const now = timestamp(snapshot.nowMs);
  const found = facts.conditions.map((condition) => ({ ...condition, since: now }));
  const conditions = mergeConditions(before.conditions ?? [], found, () => true).slice(0, maxConditions);

  const next = withoutUndefined<NodeReport>({
    last_heartbeat: before.last_heartbeat ?? now,
    machine_id: facts.machineId,
    hostname: facts.hostname,
    capacity: { cpu_millicores: facts.cpuMillicores, memory_bytes: facts.memoryBytes },
    ...facts.platform,
    moved: movedAddress(facts.address),
    drivers: enabledDrivers(snapshot),
    container_engine: facts.containerEngine,
    has_userns_remap: facts.hasUsernsRemap || undefined,
    policy: snapshot.policy,
    api_port: facts.apiPort,
    ingress_revision: ingressRevisionOf(snapshot, before.ingress_revision),
    caddy: caddyReportOf(snapshot, before.caddy),
    streams: servedStreams(snapshot, before.streams),
    floating: floatingReport(snapshot, before.floating),
    local_names: facts.localNames,
    wireguard: facts.wireguard,
    os_update: facts.osUpdate,
    ...facts.volumes,
    ...reportedMarks(snapshot),
    previous_bind_mounts: unlessEmpty(snapshot.previousBindMounts?.slice()),
    lost_backups: unlessEmpty(snapshot.lostBackups?.slice()),
    pools: unlessEmpty(facts.pools),
    trusted_cas: trustedHere(snapshot) ?? before.trusted_cas,
    images: unlessEmpty(facts.images?.slice()),
    conditions: unlessEmpty(conditions),
  });

  if (!heartbeatDue && sameJson(next, before)) return undefined;
  return { ...next, last_heartbeat: now };
}

/** Returns the revision of the ingress table that Caddy runs. An unreachable Caddy keeps its routes. */
function ingressRevisionOf(snapshot: NodeSnapshot, before: number | undefined): number | undefined {
  const { running, table } = snapshot.caddy;
  if (!running.known && table) return before;
  return appliedRevision(snapshot) ?? (table ? before : undefined);
}

/** Returns what the node reports about Caddy. While Caddy does not respond, the previous report stays. */
function caddyReportOf(snapshot: NodeSnapshot, before: NodeReport['caddy']): NodeReport['caddy'] {
  const { caddy } = snapshot;
  if (!caddy.table || caddy.mode === 'off') return undefined;
  if (!caddy.running.known) return before;
  const listen = caddyAddressesOf(caddy.table, caddy);
  return {
    listen: listen.slice(0, 16),
    features: reportedFeatures(caddy.features ?? []),
    // In one report with `ingress_revision`, so that a wait never sees the routes without their faults.
    ...reportUnusable(snapshot, caddy.table, secureAddress(listen) !== undefined),
  };
}
