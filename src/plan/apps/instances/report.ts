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
import { sameJson } from '#model/core/json.ts';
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
import { isAlmostFull } from '#plan/images/unused-images.ts';
import { unreachableNodes } from '#plan/network/cuts/node-conditions.ts';
import { localCallsProblem } from '#plan/network/firewall/local-path.ts';
import { filterFailureOf, filterGate, filterProblem } from '#plan/network/firewall/updates.ts';
import { trustedHere } from '#plan/certificates/trust-bundle.ts';
import { divergedCopies, reportedMarks } from '#plan/volumes/marks.ts';
import { isClosed, whyHeld, whyUnchecked } from '#plan/volumes/new-database.ts';
import { secondWriterProblems } from '#plan/volumes/refuse-start.ts';
import { caddyAddressesOf } from '#model/ingress/routes.ts';

/** How long an app may answer while its sidecar does not serve it before the agent reports the reason. */
const sidecarPatienceMs = 10_000;

/** Returns the current state and reason of an instance. */
export function instanceVerdictOf(
  snapshot: NodeSnapshot,
  plan: NodePlan,
  work: LocalInstance,
  record: ServiceInstance,
): Verdict {
  const kept: Verdict = { state: record.state, ...reasonFieldsOf(record) };
  if (record.state === 'gone') return kept;
  const task = isLeaving(work) ? undefined : taskVerdict(snapshot, work, record);
  if (task) return task;
  const waits = whyNotRunning(snapshot, plan, work, record);
  const driver = driverOf(work.assignment);
  // A task ends by itself, and only its engine knows how.
  const lost = driver && !work.assignment.job ? whyLost(snapshot, driver, record.container_id) : undefined;
  if (isLeaving(work)) {
    // An unreachable engine recovers by itself. If the driver is off, the operator must turn it on.
    const off = driver !== undefined && snapshot.engines[driver] === undefined;
    const gone = phaseOf(work, snapshot.monotonicMs) === 'gone';
    // An agent that lost its state files does not know that the unit was started, but the record has its id.
    if (gone && !(off && record.container_id !== undefined)) return { state: 'gone' };
    if (neverBegan(snapshot, work, record)) return { state: 'gone' };
    const reason = off ? driverOff(work.assignment, driver) : (lost ?? hookProblem(snapshot, work.name));
    return { state: 'draining', ...(reason && reasonFields(reason)) };
  }
  const { endedWith, watch } = work.memory;
  if (record.state === 'draining' || watch === 'undecided') return kept;
  const held = whyHeld(work) ?? whyUnchecked(work);
  if (held) return unhealthy(held);
  // A compose file that declares a port describes a server. As completed, it would replace a working one.
  const isServer = work.assignment.mesh.every_port === true && listens(work.assignment);
  if (endedWith === 0 && !isServer) return { state: 'completed' };
  if (endedWith !== undefined) return unhealthy(reasonOf('not_restarted', { exit_code: endedWith }));
  if (snapshot.isShuttingDown && work.outage === 'stop') return notReady(record, reasonFields(reasonOf('rebooting')));
  if (lost) return notReady(record, reasonFields(lost));
  if (work.isResting && record.state !== 'starting') return notReady(record, whyResting(waits));
  if (driver) {
    if (!work.unit.known && record.state === 'starting') return notReady(record, waits);
    // Probes of the app do not need the engine.
    if (!work.unit.known) return work.memory.probe ? verdictOfRunning(snapshot, work, record) : kept;
    const unit = work.unit.value;
    if (!unit || unit.state === 'created') return notReady(record, waits);
    const { crash, halted, restarting } = work.memory;
    if (work.isResting) return notReady(record, waits);
    if (unit.state === 'exited' && snapshot.isShuttingDown) return unhealthy(reasonOf('rebooting'));
    if (unit.state === 'exited' && halted !== undefined)
      return unhealthy(reasonOf('store_outage', { after_s: work.assignment.stop_after_s ?? 0 }));
    // The firewall, not the app, is why it stays down.
    if (
      unit.state === 'exited' &&
      waits?.reason_code &&
      waits.reason_code === filterGate(snapshot, work.assignment)?.code
    )
      return { state: 'unhealthy', ...waits };
    if (unit.state === 'exited')
      return unhealthy(work.refusal ?? startFailure(snapshot, work) ?? crash?.reason ?? reasonOf('exited'));
    if (restarting) return unhealthy(restarting.reason);
  } else if (work.refusal) return notReady(record, reasonFields(work.refusal));
  return verdictOfRunning(snapshot, work, record);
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
function whyResting(waits: ReasonFields | undefined): ReasonFields {
  return waits?.reason_code === undefined || waits.reason_code === 'sidecar_pending'
    ? reasonFields(reasonOf('rebooting'))
    : waits;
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

function whyNotRunning(
  snapshot: NodeSnapshot,
  plan: NodePlan,
  work: LocalInstance,
  record: ServiceInstance,
): ReasonFields | undefined {
  const key = instanceKey(work.name);
  const { service } = work.assignment;
  if (snapshot.waits.has(key)) {
    const failure = startFailure(snapshot, work);
    return failure ? reasonFields(failure) : reasonFieldsOf(record);
  }
  const download = snapshot.downloads?.get(work.name);
  if (download) return reasonFields(reasonOf('image_downloading', { node: snapshot.nodeId, ...download }));
  const found = plan.blocked.find((blocked) => blocked.key === key);
  if (!found) return undefined;
  if (found.reason === 'secret_pending' && found.details?.['problem'] === undefined) return undefined;
  if (found.reason !== 'certificate_pending' && found.reason !== 'network_pending') return explainedFields(found);
  // Steps that take seconds are not reported: each report is a write that all watchers receive.
  const behind = snapshot.waits.get(meshKey(service)) ?? snapshot.waits.get(`network/${service}`);
  return (
    behind && reasonFields(reasonOf(found.reason, { service, problem: behind.message, advice: behind.facts?.advice }))
  );
}

function verdictOfProbe(snapshot: NodeSnapshot, work: LocalInstance, record: Verdict): Verdict {
  const { probe } = work.memory;
  const kept: Verdict = { state: record.state, ...reasonFieldsOf(record) };
  const { app, health } = work.assignment;
  const taken = needsMesh(snapshot, work.assignment) ? takenPort(snapshot, work.assignment) : undefined;
  // A previous instance may keep its port for a moment.
  const startedAt = work.unit.known ? work.unit.value?.startedAt : undefined;
  const waitedMs = probe ? snapshot.monotonicMs - probe.sinceMs : snapshot.nowMs - (startedAt ?? snapshot.nowMs);
  const whyUnserved = waitedMs >= sidecarPatienceMs ? reasonFields(taken ?? reasonOf('sidecar_pending')) : undefined;
  // First, because callers also use an instance whose probe times out.
  if (taken !== undefined) return notReady(record, whyUnserved);
  const down = needsMesh(snapshot, work.assignment) ? whySidecarDown(snapshot, work.assignment.service) : undefined;
  if (down) return notReady(record, reasonFields(down));
  const hook = postStartWait(snapshot, work);
  if (hook) return hook.code === 'post_start' ? notReady(record, reasonFields(hook)) : unhealthy(hook);
  const isProbed = health.type === 'command' || (app !== undefined && listens(work.assignment));
  // An image may have a check of its own, even if the app has no port.
  if (health.type !== 'none' && (isProbed || probe) && mainPortDueInMs(work, snapshot.nowMs) !== 0) {
    if (!probe) return kept;
    if (!probe.ready) {
      const limit = work.assignment.health.unhealthy_after ?? 3;
      // Callers use it, as a previous agent reported it as ready. It stays so until this agent has seen enough
      // failures.
      const isCalled = record.state === 'ready' || record.reason_code === 'node_lost';
      if (isCalled && !work.memory.crash && probe.failures < limit) return kept;
      // It has not failed yet after a boot, and callers may use it.
      if (record.reason_code === 'rebooting' && probe.failures < limit) return kept;
      const counted = probe.failures > 0 || record.state !== 'starting';
      if (!counted) return notReady(record, undefined);
      const enough = record.state !== 'starting' || probe.failures >= limit;
      // With a timeout, callers may use the instance. Until its sidecar has opened its port, another program may answer
      // there.
      const isServing = isCalled || isSlow(record) || !awaitsSidecar(snapshot, work);
      const reason = reasonOf('probe_failed', {
        problem: probe.reason,
        timeout_ms: probe.unreadySinceMs === undefined || !isServing ? undefined : probe.timeoutMs,
      });
      return { state: enough ? 'unhealthy' : 'starting', ...reasonFields(reason) };
    }
  }
  // After a crash its reason stays, so that it does not flap.
  if (settlesInMs(work, snapshot.nowMs) !== undefined)
    return notReady(record, work.memory.crash && reasonFields(work.memory.crash.reason));
  if (isClosed(work) && !work.memory.databases?.isLate) return notReady(record, undefined);
  if (record.state !== 'ready' && databaseDueInMs(work, snapshot.nowMs) !== undefined)
    return notReady(record, whyNotListening(work));
  if (record.state !== 'ready' && awaitsSidecar(snapshot, work)) return notReady(record, whyUnserved);
  return { state: 'ready' };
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
  const isOpen = assignment.mesh.every_port === true && appEndpoint(work)?.container === 'own';
  return !(isOpen ? hasMeshPorts(snapshot.mesh.served, assignment) : isServed(snapshot, assignment));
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
  copies?: CopyIds | undefined;
  databases?: InstanceReport['databases'];
  verify?: InstanceReport['verify'];
  /** Absent if it is unknown: the last one stays. */
  routed?: RoutedAddress | undefined;
  /** Absent if it is unknown: the last one stays. */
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
  if (facts.copies) next.copies = facts.copies;
  if (facts.databases) next.databases = facts.databases;
  if (facts.hasImageVolumes) next.has_image_volumes = true;
  if (facts.writtenVolumes?.length) next.written_volumes = facts.writtenVolumes.slice(0, maxSources);
  if (facts.imageDigest !== undefined) next.image_digest = facts.imageDigest;
  return Object.assign(next, endFacts(verdict.state, facts.taskEnd));
}

/**
 * Returns the report of an instance; undefined if it would add nothing to the last report or, without one, to the
 * record. `isAsked`: the controller waits for a report, whatever it says.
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

/** What constraints read of a machine. An absent field is unknown. */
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
  'disk_read_only',
  'pool_unmounted',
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
function* caddyProblems(snapshot: NodeSnapshot, plan: NodePlan): Generator<[AgentCondition, Reason]> {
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

/** Returns the node's current problems. */
export function nodeConditionsOf(snapshot: NodeSnapshot, plan: NodePlan): ConditionView[] {
  const found: ConditionView[] = [];
  const add = (type: AgentCondition, reason: Reason): void => {
    const condition = { type, ...explainReason(reason) };
    if (!found.some((view) => sameJson(view, condition))) found.push(condition);
  };
  for (const driver of driverNames) {
    const engine = snapshot.engines[driver];
    if (engine && !engine.known)
      add(
        'engine_unreachable',
        reasonOf('engine_unreachable', { driver, problem: engine.reason, advice: engine.advice }),
      );
    const left = snapshot.leaving.filter((assignment) => !snapshot.untouched.has(instanceName(assignment)));
    if (!engine && [...snapshot.assignments, ...left].some((assignment) => driverOf(assignment) === driver))
      add('driver_off', reasonOf('driver_off', { driver }));
  }
  if (snapshot.engineDisk && isAlmostFull(snapshot.engineDisk))
    add('disk_low', reasonOf('disk_low', { path: snapshot.engineDisk.path }));
  for (const { path, problem } of snapshot.unusableDisks ?? [])
    if (problem === 'full') add('disk_full', reasonOf('no_space', { path }));
    else add('disk_read_only', reasonOf('disk_read_only', { path }));
  for (const reason of divergedCopies(snapshot)) add('copy_diverged', reason);
  const lost = snapshot.identity && identityProblem(snapshot.nodeId, snapshot.identity);
  if (lost) add('identity_lost', reasonOf('identity_lost', { problem: lost.message, advice: lost.next }));
  const here = new Set([
    identityKey,
    ...[...snapshot.assignments, ...snapshot.leaving].map(({ service }) => meshKey(service)),
  ]);
  for (const [key, wait] of [...snapshot.waits].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (wait.code === 'disk_full') add('disk_full', reasonOfFailure(wait));
    // A refused certificate does not matter after its service has left the node.
    if (
      here.has(key) &&
      (wait.code.startsWith('api_') || wait.code === 'certificate_invalid' || wait.code === 'invalid_config')
    )
      add('certificate_failed', reasonOfFailure(wait));
    if (key.startsWith('process/')) add('sidecar_down', reasonOfFailure(wait));
  }
  for (const [type, reason] of caddyProblems(snapshot, plan)) add(type, reason);
  const { features, running, table } = snapshot.caddy;
  if (running.known && table?.proxies?.proxy_protocol && !features?.includes('proxy_protocol'))
    add('caddy_too_old', reasonOf('caddy_too_old'));
  for (const reason of [accountsProblem(snapshot.caddy), keepalivedProblem(snapshot)])
    if (reason) add(reason.code, reason);
  if (snapshot.mesh.processes.known) {
    for (const [name, { failures = 0 }] of snapshot.mesh.processes.value) {
      // The message stays the same, so that it does not flap.
      if (failures >= downAfterExits) add('sidecar_down', reasonOf('crashed', { problem: `${name} exits repeatedly` }));
    }
  }
  for (const [service, certificate] of snapshot.mesh.certificates) {
    if (certificate.state === 'expired')
      add(
        'certificate_expired',
        reasonOf('certificate_expired', { service, expired_at: timestamp(certificate.notAfter) }),
      );
  }
  for (const [service, problem] of snapshot.mesh.barred) {
    if (here.has(meshKey(service))) add('certificate_revoked', reasonOf('certificate_revoked', { service, problem }));
  }
  for (const [service, served] of snapshot.mesh.served) {
    for (const problem of served.problems.slice(0, 4))
      add('sidecar_problem', reasonOf('sidecar_problem', { service, problem }));
    // Ingress routes have no instance that could report this problem.
    for (const address of service === reservedService ? takenAddresses(snapshot, service) : [])
      add('sidecar_problem', reasonOf('port_taken', { address, port: portOf(address) }));
  }
  for (const reason of closedStreams(snapshot)) add('route_closed', reason);
  const unfiltered = filterProblem(snapshot);
  // Also on an empty node: otherwise it would get instances again.
  if (unfiltered && filterFailureOf(snapshot) !== undefined)
    add('isolation_off', reasonOf('filter_failed', { problem: sentenceOf(unfiltered) }));
  else if (unfiltered && snapshot.assignments.some((assignment) => needsMesh(snapshot, assignment)))
    add(unfiltered.code, unfiltered);
  const detour = localCallsProblem(snapshot);
  if (detour) add(detour.code, detour);
  for (const reason of [...routingProblems(snapshot), ...secondWriterProblems(snapshot)]) add(reason.code, reason);
  for (const reason of unreachableNodes(snapshot)) add(reason.code, reason);
  const nameless = servicesWithoutNames(snapshot);
  if (nameless.length > 0) add('names_missing', reasonOf('names_missing', { services: nameless }));
  if (!snapshot.mesh.enabled && snapshot.assignments.some((assignment) => assignment.mesh.mode === 'agent')) {
    add('mesh_off', reasonOf('mesh_off'));
  }
  return found;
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
  const since = timestamp(snapshot.nowMs);
  const now = facts.conditions.map((condition) => ({ ...condition, since }));
  const conditions = mergeConditions(before.conditions ?? [], now, () => true).slice(0, maxConditions);
  const moved = movedAddress(facts.address);
  const applied = appliedNow(snapshot, before.ingress_revision);
  const caddy = caddyNow(snapshot, before.caddy);
  const streams = servedStreams(snapshot, before.streams);
  const floating = floatingReport(snapshot, before.floating);
  const trusted = trustedHere(snapshot) ?? before.trusted_cas;
  const next: NodeReport = {
    last_heartbeat: before.last_heartbeat ?? since,
    machine_id: facts.machineId,
    hostname: facts.hostname,
    capacity: { cpu_millicores: facts.cpuMillicores, memory_bytes: facts.memoryBytes },
    ...facts.platform,
    ...(moved && { moved }),
    drivers: enabledDrivers(snapshot),
    ...(facts.containerEngine !== undefined && { container_engine: facts.containerEngine }),
    policy: snapshot.policy,
    ...(facts.apiPort !== undefined && { api_port: facts.apiPort }),
    ...(applied !== undefined && { ingress_revision: applied }),
    ...(caddy && { caddy }),
    ...(streams && { streams }),
    ...(floating && { floating }),
    ...(facts.localNames && { local_names: facts.localNames }),
    ...(facts.wireguard && { wireguard: facts.wireguard }),
    ...(facts.osUpdate && { os_update: facts.osUpdate }),
    ...facts.volumes,
    ...reportedMarks(snapshot),
    ...(facts.pools?.length && { pools: facts.pools }),
    ...(trusted && { trusted_cas: trusted }),
    ...(facts.images && facts.images.length > 0 && { images: [...facts.images] }),
    ...(conditions.length > 0 && { conditions }),
  };
  return heartbeatDue || !sameJson(next, before) ? { ...next, last_heartbeat: since } : undefined;
}

/** Returns the revision of the ingress table that Caddy runs. An unreachable Caddy keeps its routes. */
function appliedNow(snapshot: NodeSnapshot, before: number | undefined): number | undefined {
  const { running, table } = snapshot.caddy;
  if (!running.known && table) return before;
  return appliedRevision(snapshot) ?? (table ? before : undefined);
}

function caddyNow(snapshot: NodeSnapshot, before: NodeReport['caddy']): NodeReport['caddy'] {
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
