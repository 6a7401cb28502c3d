// Lists every instance that is assigned to this node, or has left something here. Pure.
import type { Assignment, DriverName } from '#model/core/generated.ts';
import { dependenciesOf } from '#model/apps/defaults.ts';
import { driverNames, driverOf } from '#model/core/drivers.ts';
import { machinePortsOf } from '#model/network/publish.ts';
import { type Reason, reasonOf, sentenceOf } from '#model/explain/reasons.ts';
import { isOnTrial } from '#model/network/trial.ts';
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import { grantMissing, runGap, workloadOfAssignment } from '#plan/grants/grants.ts';
import { assignmentRefusal } from '#plan/grants/node-policy.ts';
import type { Unit } from '#plan/core/unit.ts';
import { withJoins } from './joins.ts';
import { runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { usesCopy } from '#plan/volumes/mounts.ts';
import { whyMarked } from '#plan/volumes/marks.ts';
import { hasFailedToStop, outageOf } from './outage.ts';
import { portNeededByCluster } from '#plan/network/addresses/service-addresses.ts';
import { instanceKey, instanceName, type NodeSnapshot, type Observed } from '#plan/core/node/snapshot.ts';
import { reservedBy } from '#plan/grants/reserved.ts';

/** Finds the unit of an assignment in its driver's engine. The result is unknown if that engine was not observed. */
function unitOf(snapshot: NodeSnapshot, assignment: Assignment): Observed<Unit | undefined> {
  const driver = driverOf(assignment);
  if (!driver) return { known: true, value: undefined };
  const engine = snapshot.engines[driver];
  // If the driver was always off, there is no unit. If it was on before, there may be one.
  if (!engine && snapshot.untouched.has(instanceName(assignment))) return { known: true, value: undefined };
  if (!engine) return { known: false, reason: sentenceOf(driverOff(assignment, driver)) };
  if (!engine.known) return engine;
  const { service, instance_id } = assignment;
  return {
    known: true,
    value: engine.value.find((unit) => unit.labels.service === service && unit.labels.instance === instance_id),
  };
}

/**
 * Returns the reason `driver_off`: the agent does nothing for this instance. If the instance is leaving, it may still
 * be running.
 */
export function driverOff(
  { desired, node_id, service, instance_id }: Assignment,
  driver: DriverName,
): Reason<'driver_off'> {
  const assignment = desired === 'running' ? undefined : `assignments/${node_id}/${service}/${instance_id}`;
  return reasonOf('driver_off', { driver, assignment });
}

/** Builds an assignment for a unit without one: only the unit's labels are known. */
export function orphanAssignment(unit: Unit, driver: DriverName, nodeId: string): Assignment {
  return {
    instance_id: unit.labels.instance,
    service: unit.labels.service,
    node_id: nodeId,
    managed: true,
    desired: 'stopped',
    run: { driver },
    health: { type: 'none' },
    mesh: { mode: 'none' },
  };
}

/**
 * Returns why no grant covers an assignment. The controller checks this too, but a grant may expire later, or while no
 * controller runs.
 */
function whyUngranted({ grants }: NodeSnapshot, assignment: Assignment): Reason | undefined {
  const workload = workloadOfAssignment(assignment, reservedBy(grants));
  const gap = runGap(
    grants.find(({ service }) => service === assignment.service),
    workload,
  );
  return gap && grantMissing(assignment.service, workload, gap);
}

/**
 * Returns `port_taken` for a port at a bridge's address, which placement does not know: the app would get a stopped
 * sidecar's calls.
 */
function takenGateway({ networks }: NodeSnapshot, { run }: Assignment): Reason | undefined {
  for (const { addr, port } of machinePortsOf(run)) {
    const owner = networks.known ? networks.value.find(({ gateway }) => gateway === addr) : undefined;
    if (owner)
      return reasonOf('port_taken', {
        port,
        problem: `the address ${addr} belongs to the sidecar of ${owner.service}`,
      });
  }
  return undefined;
}

/**
 * Checks an assignment against the node's policy, its grant, the ports of the cluster, and the marks on its volumes.
 * Returns it with the first refusal, if any. A refused one loses its upstreams on forbidden ports and, if the agent
 * does not run it, the address of its app.
 */
function admitted(snapshot: NodeSnapshot, assignment: Assignment): Pick<LocalInstance, 'assignment' | 'refusal'> {
  const policyRefusal = assignmentRefusal(snapshot.policy, assignment);
  const port = portNeededByCluster(snapshot, assignment);
  const problem = port && `port ${port} belongs to a program of the cluster: ${snapshot.ownPorts?.get(port)}`;
  const portRefusal = problem ? reasonOf('port_taken', { port, problem }) : undefined;
  const refusal = policyRefusal
    ? reasonOf('policy_refused', policyRefusal)
    : (whyUngranted(snapshot, assignment) ??
      portRefusal ??
      takenGateway(snapshot, assignment) ??
      whyMarked(snapshot, assignment));
  if (!refusal) return { assignment };
  const isForbidden = (port: number): boolean =>
    snapshot.ownPorts?.has(port) === true || assignment.host_access?.includes(`loopback:${port}`) === true;
  const { upstreams = [] } = assignment.mesh;
  const allowedUpstreams = upstreams.filter(({ bind }) => !isForbidden(bind));
  const limited =
    allowedUpstreams.length < upstreams.length
      ? { ...assignment, mesh: { ...assignment.mesh, upstreams: allowedUpstreams } }
      : assignment;
  const { app: _app, ...withoutApp } = limited;
  return { assignment: assignment.managed ? limited : withoutApp, refusal };
}

/**
 * Checks whether an app has not run since the boot. `lastRun`: the key of its last run before the boot; null if its
 * unit has not been observed yet, and undefined if the app is not listed as resting.
 */
function isResting(lastRun: string | null | undefined, observed: LocalInstance['unit']): boolean {
  const unit = observed.known ? observed.value : undefined;
  if (lastRun === undefined || unit?.state === 'running') return false;
  return unit?.state !== 'exited' || lastRun === null || lastRun === runKey(unit);
}

/**
 * Returns the instances with their step in a shutdown, in `outage`: `stay` while a running app of this node depends on
 * the instance, and otherwise `stop`. The apps of a dependency cycle stop together.
 */
function inShutdown(snapshot: NodeSnapshot, work: readonly LocalInstance[]): LocalInstance[] {
  const byService = Map.groupBy(work, ({ assignment }) => assignment.service);
  const allDependenciesOf = (service: string): Set<string> => {
    const needed = new Set([service]);
    for (const name of needed)
      for (const instance of byService.get(name) ?? [])
        for (const next of dependenciesOf(instance.assignment)) needed.add(next);
    return needed;
  };
  const needs = new Map([...byService.keys()].map((service) => [service, allDependenciesOf(service)]));
  const isRunning = ({ name, unit }: LocalInstance): boolean =>
    unit.known && unit.value?.state === 'running' && !hasFailedToStop(snapshot, instanceKey(name));
  const runningServices = work.filter(isRunning).map(({ assignment }) => assignment.service);
  return work.map((instance) => {
    const { desired, service } = instance.assignment;
    const isNeeded = runningServices.some((other) => needs.get(other)?.has(service) && !needs.get(service)?.has(other));
    const stays = isNeeded && desired === 'running' && instance.origin !== 'leaving' && instance.outage !== 'stop';
    return { ...instance, outage: stays ? 'stay' : 'stop' };
  });
}

/** Returns every instance that is assigned to this node or still exists here, in a stable order. */
export function localInstancesOf(snapshot: NodeSnapshot): LocalInstance[] {
  const work = new Map<string, LocalInstance>();
  const add = (assignment: Assignment, origin: LocalInstance['origin'], name = instanceName(assignment)): void => {
    if (work.has(name)) return;
    const outage = outageOf(snapshot, assignment);
    const memory = snapshot.memory.get(name) ?? {};
    const unit = unitOf(snapshot, assignment);
    const restingField = isResting(snapshot.resting?.[name], unit) && { isResting: true as const };
    work.set(name, { name, origin, unit, memory, outage, ...restingField, ...admitted(snapshot, assignment) });
  };
  for (const assignment of snapshot.assignments) add(assignment, 'assigned');
  for (const assignment of snapshot.leaving)
    add(assignment, snapshot.broken.has(instanceName(assignment)) ? 'broken' : 'leaving');
  for (const driver of driverNames) {
    const engine = snapshot.engines[driver];
    for (const unit of engine?.known ? engine.value : []) {
      const name = `${unit.labels.service}/${unit.labels.instance}`;
      if (snapshot.broken.has(name) || isOnTrial(unit.labels.service, snapshot.nowMs)) continue;
      const owner = work.get(name);
      // A unit of the wrong driver must go, like a unit without an assignment.
      const hasWrongDriver = owner !== undefined && driverOf(owner.assignment) !== driver;
      add(orphanAssignment(unit, driver, snapshot.nodeId), 'leaving', hasWrongDriver ? `${name}@${driver}` : name);
    }
  }
  const sorted = [...work.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  return withJoins(
    snapshot.isShuttingDown ? inShutdown(snapshot, sorted) : sorted,
    snapshot.nowMs,
    ({ assignment }) => workloadOfAssignment(assignment, reservedBy(snapshot.grants)).access.length > 0,
  );
}

/** Checks whether an instance runs, or may: its engine does not respond, or an action may be starting it. */
export function mayRun(
  { busy }: Pick<NodeSnapshot, 'busy'>,
  { name, unit }: Pick<LocalInstance, 'name' | 'unit'>,
): boolean {
  return !unit.known || unit.value?.state === 'running' || busy.has(instanceKey(name));
}

/** Returns the names of the instances that may be running and use this node's copy of the volume `source`. */
export function instancesUsing(
  snapshot: Pick<NodeSnapshot, 'busy'>,
  work: readonly LocalInstance[],
  source: string,
): string[] {
  return work
    .filter((instance) => usesCopy(instance.assignment, source) && mayRun(snapshot, instance))
    .map(({ name }) => name);
}
