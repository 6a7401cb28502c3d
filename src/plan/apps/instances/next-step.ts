// Plans the next safe step of one instance. Pure.
// Guarantees: units are created or removed only if the store is trusted. They are stopped only then, or if the service
// asks for it (`stop_after_s`, `health.restart_after_s`, `run.join`), or for a shutdown. An unreachable engine causes
// no step. A leaving unit is drained before it is stopped. In this module, only `run.join` waits for another instance.
import { imageKey } from '#plan/core/node/images-view.ts';
import {
  areNamesUnproven,
  closingGate,
  filterGate,
  isFilterPending,
  isHostFilterPending,
  isSidecarPending,
  isSidecarStarting,
} from '#plan/network/firewall/updates.ts';
import { tableOf, cgroupNameOf } from '#plan/network/firewall/table-names.ts';
import { capabilitiesOf, containerOptionsOf, type ResolvedRun, resolveRun } from '#model/apps/run.ts';
import { slotVariable } from '#model/network/subsets.ts';
import { runOfSlot } from '#model/volumes/mounts.ts';
import { abilitiesOf, driverOf } from '#model/core/drivers.ts';
import type { Assignment, DriverName, Run } from '#model/core/generated.ts';
import { explainReason, type Reason, reasonOf, sentenceOf } from '#model/explain/reasons.ts';
import { secretsDirectoryOf, unitSecretsOf } from '#plan/secrets/files-and-variables.ts';
import type { PublishedPort, Unit, UnitNetwork, UnitSpec } from '#plan/core/unit.ts';
import { isPublished, needsOtherAddress } from '#plan/network/addresses/container-addresses.ts';
import { defaultHostnameOf } from '#model/apps/unit-names.ts';
import { dnsOf, isResolvConfLost, isResolvConfPending, joinedResolvConfOf } from '#plan/network/names/resolv-conf.ts';
import { containerCheckOf } from '#plan/apps/health/container-check.ts';
import { hookStep } from '#plan/apps/health/pre-stop.ts';
import { isOver, outputIsDue, taskEnvironment, taskGate } from './task.ts';
import {
  listens,
  isEnding,
  isLeaving,
  type LocalInstance,
  type Steps,
  drainAtLeastMs,
  drainMs,
  phaseOf,
  serves,
} from '#plan/core/node/local-instance.ts';
import { livenessDueMs } from '#plan/apps/health/restart-unready.ts';
import { takenAddresses } from '#plan/network/ports/port-table.ts';
import { frozenReason, shutdownCause } from './outage.ts';
import { containerNetworkOf, controlAddress, needsMesh, portOf } from '#plan/network/addresses/service-addresses.ts';
import { instanceKey, type NodeAction, type NodeSnapshot } from '#plan/core/node/snapshot.ts';
import { needsUser, processUserOf } from '#plan/grants/process-users.ts';
import { whyHeld, whyUnchecked } from '#plan/volumes/new-database.ts';
import { withNewDatabases } from '#plan/volumes/unions.ts';
import { driverOff } from './local-instances.ts';
import { exposureOf, isTrialDue, trialSpecOf } from './trial.ts';
import { withoutUndefined, unlessEmpty } from '#model/core/json.ts';

/**
 * Failed starts before a broken unit is replaced. A new unit could fail for the same reason, so this must not happen
 * too often.
 */
const brokenAfter = 4;

/** A trial runs during the pause after a crash, but not so early that its result could be outdated. */
const trialAheadMs = 3000;

/**
 * Returns the pause before the agent counts the connections of an instance: short at first; undefined if its drain does
 * not wait for them.
 */
export function countAgainInMs(work: LocalInstance, monotonicMs: number): number | undefined {
  const since = work.memory.drainingSinceMs;
  if (since === undefined || !serves(work) || phaseOf(work, monotonicMs) !== 'draining') return undefined;
  return Math.min(500, Math.max(100, (monotonicMs - since) / 2));
}

/** Returns the milliseconds until this instance needs another plan; undefined if time alone changes nothing. */
export function dueInMs(work: LocalInstance, monotonicMs: number): number | undefined {
  if (!isEnding(work)) {
    const exited = work.unit.known && work.unit.value?.state === 'exited';
    const leftMs = (exited ? (work.memory.crash?.retryAt ?? 0) : (livenessDueMs(work) ?? 0)) - monotonicMs;
    // An overdue step is already in the plan, or waits for something other than time.
    return leftMs > 0 ? leftMs : undefined;
  }
  const drainingSinceMs = work.memory.drainingSinceMs;
  if (drainingSinceMs === undefined || phaseOf(work, monotonicMs) !== 'draining') return undefined;
  const elapsedMs = monotonicMs - drainingSinceMs;
  return Math.max(0, Math.min(drainMs(work), elapsedMs < drainAtLeastMs ? drainAtLeastMs : Infinity) - elapsedMs);
}

/** Plans the next steps of an instance that the agent runs itself. */
export function planInstance(snapshot: NodeSnapshot, work: LocalInstance): Steps {
  const driver = driverOf(work.assignment);
  if (!driver) return steps();
  const key = instanceKey(work.name);
  const blocked = (reason: Reason, retryInMs?: number): Steps => ({
    actions: [],
    blocked: [
      { key, ...explainReason(reason), ...(retryInMs === undefined ? {} : { retryAt: snapshot.nowMs + retryInMs }) },
    ],
  });
  if (!snapshot.engines[driver] && !isLeaving(work)) return blocked(driverOff(work.assignment, driver));
  if (!work.unit.known) {
    const engineUnreachable = reasonOf('engine_unreachable', {
      driver,
      problem: work.unit.reason,
      advice: work.unit.advice,
    });
    return blocked(snapshot.engines[driver] ? engineUnreachable : driverOff(work.assignment, driver));
  }
  const at: Position = { snapshot, work, driver, unit: work.unit.value, blocked };
  const haltReason = snapshot.isShuttingDown ? reasonOf('rebooting') : storeOutage(work);
  const whyHalted = snapshot.isShuttingDown ? shutdownCause : sentenceOf(haltReason);
  switch (phaseOf(work, snapshot.monotonicMs)) {
    case 'desired':
      return snapshot.isShuttingDown ? blocked(haltReason) : stepsTowardsRunning(at);
    case 'stopping':
      if (snapshot.trustLevel === 'trusted') return stepsTowardsGone(at);
      return work.outage === 'stop' ? stepsTowardsStop(at, whyHalted) : blocked(frozenReason(snapshot));
    case 'draining':
      return blocked(reasonOf('draining'), dueInMs(work, snapshot.monotonicMs));
    case 'halting':
      return stepsTowardsStop(at, whyHalted);
    case 'halted':
      return blocked(haltReason);
    case 'gone':
    case 'unknown':
      return steps();
  }
}

interface Position {
  snapshot: NodeSnapshot;
  work: LocalInstance;
  driver: DriverName;
  unit: Unit | undefined;
  blocked: (reason: Reason, retryInMs?: number) => Steps;
}

function storeOutage({ assignment }: LocalInstance): Reason {
  return reasonOf('store_outage', { after_s: assignment.stop_after_s ?? 0 });
}

function actionFields(at: Position): { key: string; service: string; instance: string; driver: DriverName } {
  const { service, instance_id } = at.work.assignment;
  return { key: instanceKey(at.work.name), service, instance: instance_id, driver: at.driver };
}

/**
 * Returns the common fields of an action that starts an app, with the copies of volumes that it expects. The action's
 * handler checks those: an observation would be outdated after a pull.
 */
function startActionFields(at: Position): ReturnType<typeof actionFields> & Pick<Assignment, 'copies'> {
  const { copies } = at.work.assignment;
  return { ...actionFields(at), ...(copies && { copies }) };
}

/** Plans the next steps of an instance that should run: to create, start, restart or replace its unit. */
function stepsTowardsRunning(at: Position): Steps {
  const { snapshot, work, unit, blocked } = at;
  const isTrusted = snapshot.trustLevel === 'trusted';
  if (snapshot.trustLevel === 'waiting') return blocked(reasonOf('waiting'));
  if (isOver(snapshot, work) || work.memory.endedWith !== undefined) return steps();
  if (!unit && !isTrusted) return blocked(frozenReason(snapshot));

  const refusal = work.refusal ?? whyHeld(work);
  if (refusal && unit?.state !== 'running') return blocked(refusal);

  // The control address is part of the unit's environment. If its port is in use, the agent removes the unit, and
  // creates a new one after the controller has chosen another port.
  const portProblem = controlPortProblem(snapshot, work.assignment, unit);
  if (portProblem) return unit ? stepsTowardsGone(at, sentenceOf(portProblem)) : blocked(portProblem);
  if (!unit) return stepsTowardsUnit(at);

  const desired = work.assignment.revision;
  const actual = unit.labels.revision;
  const isOutdated = desired && actual && actual !== desired;
  if (isOutdated && isTrusted && work.origin === 'assigned')
    return stepsTowardsGone(at, `its revision is ${actual}; the desired revision is ${desired}`);

  if (unit.state === 'running') {
    const { restarting } = work.memory;
    return restarting ? steps(stopUnit(at, unit, sentenceOf(restarting.reason))) : steps();
  }

  if (unit.joined !== work.joining?.target?.id) {
    if (!isTrusted) return blocked(frozenReason(snapshot));
    return stepsTowardsGone(at, 'the container that it joins was replaced');
  }
  if (isBroken(at)) return stepsTowardsGone(at, 'it is damaged and cannot start again');
  if (unit.state === 'created') return firstStart(at, unit, 'created but not started');
  if (work.isResting) return firstStart(at, unit, 'the machine has booted');
  return restart(at, unit);
}

/** Returns a plan with these actions, in which nothing is blocked. */
function steps(...actions: NodeAction[]): Steps {
  return { actions, blocked: [] };
}

/** Plans the restart of a unit that has exited. After a crash, it first waits for the backoff. */
function restart(at: Position, unit: Unit): Steps {
  const { snapshot, work, blocked } = at;
  const { crash, halted } = work.memory;
  const backoffMs = crash ? crash.retryAt - snapshot.monotonicMs : 0;
  if (backoffMs <= trialAheadMs && isTrialDue(work, unit)) return trialSteps(at, unit);
  if (crash && backoffMs > 0)
    return blocked(reasonOf('crashed', { problem: sentenceOf(crash.reason), failures: crash.failures }), backoffMs);

  const gate = whyUnchecked(work) ?? filterGate(snapshot, work.assignment) ?? closingGate(snapshot, work);
  if (gate) return blocked(gate);

  const whyExited = crash ? sentenceOf(crash.reason) : 'it has exited';
  const reason = halted === undefined ? whyExited : 'the store is reachable again and still has its assignment';
  return steps({ ...startActionFields(at), kind: 'start_unit', unit: unit.id, restart: true, reason });
}

/** Plans the first start of a unit, or its first one after a boot. A due database trial, or a wait, comes before it. */
function firstStart(at: Position, unit: Unit, reason: string): Steps {
  if (isTrialDue(at.work, unit)) return trialSteps(at, unit);
  const gate = whyUnchecked(at.work) ?? startGate(at);
  return gate
    ? at.blocked(gate)
    : {
        actions: [{ ...startActionFields(at), kind: 'start_unit', unit: unit.id, restart: false, reason }],
        blocked: [],
      };
}

/**
 * Plans a trial start, which shows whether the app would open a new database. It has no network, so it waits for none.
 */
function trialSteps(at: Position, unit: Unit): Steps {
  const { snapshot, work } = at;
  const trial: NodeAction = {
    ...startActionFields(at),
    kind: 'try_unit',
    unit,
    spec: trialSpecOf(unitSpecOf(snapshot, work, undefined)),
    exposure: exposureOf(snapshot, work.assignment),
    reason: 'it could open a new database',
  };
  return steps(trial);
}

/** A previous sidecar may keep its ports for a moment. */
const takenAfterMs = 10_000;

/**
 * Returns why an app must not run with its control address: another process listens there and would receive the app's
 * calls.
 */
function controlPortProblem(
  snapshot: NodeSnapshot,
  assignment: Assignment,
  unit: Unit | undefined,
): Reason | undefined {
  const { monotonicMs, mesh, trustLevel } = snapshot;
  const control = controlAddress(snapshot, assignment.service);
  // The unit of a task is never replaced.
  if (control === undefined || (assignment.job && unit) || trustLevel !== 'trusted' || !needsMesh(snapshot, assignment))
    return undefined;
  if (!takenAddresses(snapshot, assignment.service).includes(control)) return undefined;
  if (monotonicMs - (mesh.pendingSinceMs ?? monotonicMs) >= takenAfterMs)
    return reasonOf('port_taken', { address: control, port: portOf(control) });
  return unit ? undefined : reasonOf('sidecar_pending', { address: control });
}

/**
 * Checks whether a unit can never start again, and may be replaced. The unit of a task is replaced only if it needs
 * another address, before it ever ran.
 */
function isBroken({ snapshot, work }: Position): boolean {
  if (snapshot.trustLevel !== 'trusted' || work.origin !== 'assigned') return false;
  // The address is part of the unit: only another unit can have another one.
  if (needsOtherAddress(work)) return true;
  if (work.assignment.job) return false;
  if (work.unit.known && work.unit.value && isResolvConfLost(snapshot, work.assignment, work.unit.value)) return true;
  const wait = snapshot.waits.get(instanceKey(work.name));
  return wait?.code === 'unit_broken' && wait.failures >= brokenAfter;
}

/**
 * Returns why a first start, also that after a boot, must wait: for the rules of its bridge, for a certificate, without
 * which the sidecar can't identify the app to other services, or for a sidecar that responds to its first DNS query.
 */
function startGate(at: Position): Reason | undefined {
  const { snapshot, work } = at;
  const { run = {} } = work.assignment;
  const network = abilitiesOf(run).hasOwnNetwork ? containerNetworkOf(snapshot, work.assignment) : undefined;
  if (network && isFilterPending(snapshot, network)) return reasonOf('network_pending', { service: network.service });
  if (isHostFilterPending(snapshot, work.assignment))
    return reasonOf('network_pending', { service: work.assignment.service });
  const firewallWait = filterGate(snapshot, work.assignment) ?? closingGate(snapshot, work);
  if (firewallWait) return firewallWait;
  if (!needsMesh(snapshot, work.assignment)) return taskGate(snapshot, work.assignment);
  const { service } = work.assignment;
  const certificate = snapshot.mesh.certificates.get(service);
  // Without the store no controller signs, and an app that ran before may serve its published ports.
  const awaitsCertificate = !work.isResting || snapshot.trustLevel === 'trusted';
  if (awaitsCertificate && (!certificate || certificate.state === 'expired'))
    return reasonOf('certificate_pending', { service });
  const usesSidecarDns = network?.bridge !== undefined || run.network === 'host';
  // After a boot the sidecar of the node starts too, and processes call it at once.
  const isPending = work.isResting
    ? (awaitsCertificate || snapshot.mesh.files.has(service)) && isSidecarStarting(snapshot, service)
    : usesSidecarDns && isSidecarPending(snapshot, service);
  if (isPending) return reasonOf('sidecar_pending');
  return taskGate(snapshot, work.assignment);
}

/** Plans to get the image of an instance, to create its unit, and to start it if nothing prevents that. */
function stepsTowardsUnit(at: Position): Steps {
  const { snapshot, work, blocked } = at;
  const { assignment } = work;
  const run = runHere(snapshot, assignment);
  const { hasImage, hasOwnNetwork, isContainer } = abilitiesOf(run);
  const image = assignment.image_digest ?? run.image;

  const lacksUser = needsUser(assignment) && snapshot.processUsers && run.user === undefined;
  if (lacksUser) return blocked(reasonOf('users_used_up'));
  if (hasImage && !image) return blocked(reasonOf('invalid_record', { problem: 'the assignment names no image' }));

  // The image is pulled even while the unit waits for its network.
  const actions = hasImage && image ? pullIfMissing(at, image) : [];
  const network = hasOwnNetwork ? containerNetworkOf(snapshot, assignment) : undefined;
  const waitsForBridge = hasOwnNetwork && !network;
  const waitsForDns = isContainer && (areNamesUnproven(snapshot) || isResolvConfPending(snapshot));
  if (waitsForBridge || waitsForDns)
    return { ...blocked(reasonOf('network_pending', { service: assignment.service })), actions };

  // The service has a bridge even if its container stays off it: without one, the firewall would treat the service as
  // an app on the host network.
  const staysOffBridge = run.network === 'none' || run.join?.network;
  const spec = unitSpecOf(snapshot, work, staysOffBridge ? undefined : network);
  const reason = 'assigned to this node';
  actions.push({ ...startActionFields(at), kind: 'create_unit', spec, reason });

  const gate = startGate(at);
  if (gate) return { ...blocked(gate), actions };
  // Only the next plan starts a task: the store may be lost during the pull, and the task may then run elsewhere.
  if (assignment.job || isTrialDue(work, undefined)) return steps(...actions);
  return steps(...actions, { ...startActionFields(at), kind: 'start_unit', restart: false, reason });
}

/** Returns the action that gets an image, or none if the node has it. */
function pullIfMissing(at: Position, image: string): NodeAction[] {
  const { stack } = at.work.assignment;
  if (at.snapshot.images.has(imageKey(image, stack))) return [];

  const pull = { ...actionFields(at), kind: 'ensure_image', image, reason: `runs ${image}` } as const;
  return [stack === undefined ? pull : { ...pull, stack }];
}

/** Plans to stop and remove the unit of an instance. `why` replaces the reason that follows from its assignment. */
function stepsTowardsGone(at: Position, why?: string): Steps {
  const { work, unit } = at;
  if (!unit) return steps();
  const reason =
    why ??
    (work.origin === 'leaving' ? 'no longer assigned to this node' : `its desired state is ${work.assignment.desired}`);
  const { stack } = work.assignment;
  const remove: NodeAction = {
    ...actionFields(at),
    kind: 'remove_unit',
    unit: unit.id,
    ...(stack !== undefined && { stack }),
    reason,
  };
  if (outputIsDue(at.snapshot, work)) return at.blocked(reasonOf('output_pending'));
  if (unit.state !== 'running') return steps(remove);
  const stop = stepsTowardsStop(at, reason);
  // Before a task's unit is removed, the agent must read its exit code and its last output.
  if (work.assignment.job && work.origin === 'assigned') return stop;
  const stopsNow = stop.actions.some(({ kind }) => kind === 'stop_unit');
  return stopsNow ? { ...stop, actions: [...stop.actions, remove] } : stop;
}

/** Plans to stop a running unit. If the service has a `pre_stop` hook, that comes first. */
function stepsTowardsStop(at: Position, reason: string): Steps {
  const { snapshot, work, unit, blocked } = at;
  if (unit?.state !== 'running') return steps();
  const hook = hookStep(snapshot, work, unit);
  if (hook.action === 'wait') return blocked(reasonOf('pre_stop', { path: work.assignment.pre_stop?.path ?? '/' }));
  if (hook.action === 'nothing') return { actions: [stopUnit(at, unit, reason)], blocked: [] };
  return {
    actions: [{ ...actionFields(at), kind: 'pre_stop', unit: hook.unit, target: hook.target, reason }],
    blocked: [],
  };
}

function stopUnit(at: Position, unit: Unit, reason: string): NodeAction {
  const run = resolveRun(at.work.assignment.run ?? {});
  return {
    ...actionFields(at),
    kind: 'stop_unit',
    unit: unit.id,
    signal: run.stop_signal,
    timeoutS: run.stop_timeout_s,
    reason,
  };
}

/** Returns the run spec with its defaults, and with the user that a new process gets on this node. */
function runHere(snapshot: NodeSnapshot, assignment: Assignment): ResolvedRun {
  const user = processUserOf(snapshot.processUsers, assignment);
  return resolveRun({ ...assignment.run, ...(user !== undefined && { user }) });
}

/**
 * Returns the environment variables of an app: its own, its ports, and those that name its instance and its sidecar. A
 * container of a stack gets no ports and no names of its instance.
 */
function environmentOf(snapshot: NodeSnapshot, assignment: Assignment): Record<string, string> {
  const { app, extra_ports: extra = [], run } = assignment;
  const { isContainer } = abilitiesOf(run ?? {});
  const port = isContainer ? app?.container_port : app?.port;
  // An image may use PORT for another of its ports.
  const configuredPort = isContainer ? run?.env?.['PORT'] : undefined;
  const control = needsMesh(snapshot, assignment) ? controlAddress(snapshot, assignment.service) : undefined;
  const meshVariable = control === undefined ? {} : { PHOTONCLOUD_MESH: `http://${control}` };
  const slotVariables = assignment.subsets && {
    [slotVariable]: String(assignment.slot ?? 0),
    ...(assignment.is_seed && { PHOTONCLOUD_SEED: assignment.instance_id }),
  };
  // As with Docker Compose: PORT would override that of the image. Only PHOTONCLOUD_MESH has the address of
  // `upstreams`.
  if (isContainer && assignment.stack !== undefined)
    return {
      ...run?.env,
      ...taskEnvironment(assignment),
      ...slotVariables,
      ...(assignment.mesh.upstreams?.length && meshVariable),
    };
  return {
    // A process listens only on this address, so that it is not reachable from elsewhere. `HOST` of the service
    // overrides it.
    ...(app && !isContainer && listens(assignment) ? { HOST: app.addr } : {}),
    // Many programs fail without a home directory, and a user that the agent chose has no entry in /etc/passwd.
    ...(run?.user === undefined && /^\d/.test(processUserOf(snapshot.processUsers, assignment) ?? '')
      ? { HOME: '/' }
      : {}),
    ...run?.env,
    ...(port === undefined || !listens(assignment) ? {} : { PORT: configuredPort ?? String(port) }),
    // A container listens where its image decides.
    ...Object.fromEntries((isContainer ? [] : extra).map((port) => [`PORT_${port.port}`, String(port.app_port)])),
    ...taskEnvironment(assignment),
    PHOTONCLOUD_SERVICE: assignment.service,
    PHOTONCLOUD_INSTANCE: assignment.instance_id,
    PHOTONCLOUD_NODE: snapshot.nodeId,
    ...slotVariables,
    ...meshVariable,
  };
}

/** Returns the extra ports of an app that callers reach at a port of this machine. */
function publishedExtra(
  snapshot: NodeSnapshot,
  assignment: Assignment,
  network: UnitNetwork | undefined,
): PublishedPort[] {
  const { app, extra_ports: extra = [] } = assignment;
  if (!app || assignment.run?.network === 'host') return [];
  const { hasOwnNetwork } = abilitiesOf(assignment.run ?? {});
  return extra
    .filter(({ host_port: fixed }) => !hasOwnNetwork || isPublished(snapshot, assignment, network, fixed))
    .map(({ app_port: port, port: inside }) => ({ addr: app.addr, port, containerPort: inside }));
}

/** Converts the volumes of a slot to the mounts of its unit. */
export function volumesOf(
  run: ResolvedRun,
  { service, slot }: Pick<Assignment, 'service' | 'slot'>,
): UnitSpec['volumes'] {
  return runOfSlot(run, slot).volumes.map(
    ({
      content,
      driver_opts: driverOpts,
      external,
      file,
      must_exist: mustExist,
      origin,
      pool,
      previous_content: previousContent,
      read_only: readOnly,
      relabel,
      source,
      target,
    }) => ({
      source,
      target,
      readOnly,
      ...(external && { isExternal: true }),
      ...(driverOpts && { driverOpts }),
      ...(mustExist && { mustExist }),
      ...(relabel && { relabel }),
      ...(file && !source.startsWith('/') && { isFile: true }),
      ...(pool && { pool }),
      ...((origin ?? content) && { hidesImage: true }),
      ...(content && { content }),
      ...(previousContent && { needsUpdate: true }),
      ...(origin && { sentFor: { stack: origin.replace(/:.*/s, ''), slot: `${service}/${slot ?? 0}` } }),
    }),
  );
}

/** Returns the spec of an instance's container or process. */
export function unitSpecOf(snapshot: NodeSnapshot, work: LocalInstance, network: UnitNetwork | undefined): UnitSpec {
  const { assignment, name } = work;
  const { instance_id: instance, resources, revision = '', service, slot = 0 } = assignment;
  const run = runHere(snapshot, assignment);
  const { hasImage, isContainer, schedulesChecks } = abilitiesOf(run);

  return withoutUndefined<UnitSpec>({
    labels: { cluster: snapshot.clusterId, node: snapshot.nodeId, service, instance, revision },
    image: hasImage ? (assignment.image_digest ?? run.image) : undefined,
    command: run.command,
    digest: run.digest,
    args: run.args,
    unit: run.unit,
    env: environmentOf(snapshot, assignment),
    envFile: run.env_file,
    secrets: run.secrets && unitSecretsOf(run, secretsDirectoryOf(snapshot.secrets.root, name)),
    user: run.user,
    volumes: withNewDatabases(volumesOf(run, assignment), assignment),
    imageVolumes: run.image_volumes === undefined ? undefined : { prefix: run.image_volumes, slot },
    volumePaths: run.volume_paths,
    ...portFieldsOf(snapshot, assignment, run, network),
    ...networkFieldsOf(snapshot, work, run, network),
    cpuMillicores: resources?.cpu_millicores,
    memoryBytes: resources?.memory_bytes,
    stopSignal: run.stop_signal || undefined,
    check: schedulesChecks ? containerCheckOf(assignment) : undefined,
    once: assignment.job ? true : undefined,
    sandbox: withoutUndefined<UnitSpec['sandbox']>({
      capAdd: isContainer ? capabilitiesOf(run) : run.sandbox.cap_add,
      noNewPrivileges: run.sandbox.no_new_privileges,
      pidsLimit: run.sandbox.pids_limit,
      readOnlyRoot: run.sandbox.read_only_root,
      unconfined: run.sandbox.unconfined,
    }),
    container: isContainer ? containerFieldsOf(assignment, run) : undefined,
  });
}

/** Returns the fields of a spec that say which ports the unit exposes, and which it publishes on this machine. */
function portFieldsOf(
  snapshot: NodeSnapshot,
  assignment: Assignment,
  run: ResolvedRun,
  network: UnitNetwork | undefined,
): Pick<UnitSpec, 'publish' | 'publishExtra' | 'exposed' | 'publications'> {
  const { extra_ports: extraPorts = [] } = assignment;
  const app = listens(assignment) ? assignment.app : undefined;
  const needsHostPort = !abilitiesOf(run).hasOwnNetwork || isPublished(snapshot, assignment, network, run.host_port);
  const isMainPublished = app && run.network !== 'host' && needsHostPort;
  const isExposed = app && network && !run.join?.network;

  return withoutUndefined({
    publish: isMainPublished ? { addr: app.addr, port: app.port, containerPort: app.container_port } : undefined,
    publishExtra: unlessEmpty(publishedExtra(snapshot, assignment, network)),
    exposed: isExposed ? [app.container_port, ...extraPorts.map(({ port }) => port)] : undefined,
    publications: run.publish,
  });
}

/** Returns the fields of a spec that say which network the unit is on, and how it resolves names. */
function networkFieldsOf(
  snapshot: NodeSnapshot,
  { assignment, joining, memory }: LocalInstance,
  run: ResolvedRun,
  network: UnitNetwork | undefined,
): Pick<UnitSpec, 'network' | 'joined' | 'cgroup' | 'address' | 'dns' | 'resolvConf'> {
  const isOnHost = run.network === 'host';
  const table = tableOf(snapshot.clusterId, snapshot.nodeId);
  // The sidecar responds only to the DNS queries of services in the mesh.
  const usesSidecarDns = (isOnHost || network?.bridge !== undefined) && needsMesh(snapshot, assignment);
  const dns = usesSidecarDns ? dnsOf(snapshot, run) : undefined;

  return withoutUndefined({
    network: network?.name,
    joined: joining?.target?.id,
    ...joinedResolvConfOf(run, joining?.target),
    cgroup: isOnHost ? cgroupNameOf(table, assignment.service) : undefined,
    address: network ? memory.address : undefined,
    ...dns,
  });
}

/** Returns the options that only a container has. */
function containerFieldsOf(assignment: Assignment, run: ResolvedRun): NonNullable<UnitSpec['container']> {
  const options = containerOptionsOf(run);
  // A container that shares the network of the machine, or of another container, shares its host name too.
  const sharesNetwork = run.network === 'host' || run.join?.network;
  const container = sharesNetwork ? { ...options } : { hostname: defaultHostnameOf(assignment), ...options };

  if (run.external_networks) container.external_networks = withReplicaName(run.external_networks, assignment);
  return container;
}

type ExternalNetworks = NonNullable<Run['external_networks']>;

/** Adds the name that Docker Compose gives a replica to its aliases on networks of Docker. */
function withReplicaName(networks: ExternalNetworks, { service, slot = 0, stack }: Assignment): ExternalNetworks {
  return stack === undefined
    ? networks
    : networks.map((network) => ({ ...network, aliases: [...(network.aliases ?? []), `${service}-${slot + 1}`] }));
}
