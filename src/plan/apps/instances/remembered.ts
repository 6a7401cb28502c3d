// Keeps what the agent must remember between snapshots: drains, crashes, addresses, and the last desired state. Pure.
// Guarantees: a drain starts only at the request of a trusted store, or during an outage if the service asks for it. If
// an assignment disappears, it is kept until nothing of its instance is left. If its record becomes unreadable, its
// last valid version is kept.
import { containerAddresses } from '#plan/network/addresses/container-addresses.ts';
import { isEnding, isLeaving, type LocalInstance, phaseOf } from '#plan/core/node/local-instance.ts';
import type { Assignment, ContainerRange, DriverName, Grant, IngressTable } from '#model/core/generated.ts';
import { driverOf } from '#model/core/drivers.ts';
import { sameJson } from '#model/core/json.ts';
import { afterCrash, exitReason, runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import { begunAfter, taskEnd } from './task.ts';
import { probeStateOf } from '#plan/apps/health/container-check.ts';
import { endAfter } from '#plan/apps/health/restart-policy.ts';
import { restartAfter } from '#plan/apps/health/restart-unready.ts';
import {
  instanceKey,
  type InstanceMemory,
  instanceName,
  type NodeSnapshot,
  type ProbeState,
} from '#plan/core/node/snapshot.ts';

/** The node's desired state from the last trusted store. Saved on disk for outages. */
export interface DesiredState {
  environment: string;
  appAddr: string;
  assignments: Assignment[];
  /** `service/instance` of unreadable records. */
  broken: string[];
  /** Last assignments of instances whose record is missing or unreadable. */
  leaving: Assignment[];
  /** `service/instance` of instances whose driver has always been off. */
  untouched?: string[];
  /** `service/instance` of tasks whose unit was seen: no other unit is created for them. */
  begun?: string[];
  /** Those of them that the agent has stopped for a shutdown or an outage. */
  interrupted?: string[];
  /** Exit codes of apps that stay ended, by `service/instance`. */
  ended?: Record<string, number>;
  /** Set if it was saved before this boot, and the agent has not trusted the store since. */
  isFromLastBoot?: true;
  /**
   * The apps that have not run since the boot, by `service/instance`, with their last run; null until their unit was
   * observed.
   */
  resting?: Record<string, string | null>;
  /** Of the services with assignments. */
  grants?: Grant[];
  table?: IngressTable;
  /** The ingress record exists, but was never readable: Caddy keeps its routes. */
  tableUnknown?: boolean;
  /** Of all nodes. */
  ranges?: ContainerRange[];
}

/** The desired state of a node, as read from the store. */
export interface DesiredRecords {
  environment: string;
  appAddr: string;
  assignments: Assignment[];
  broken: string[];
  /** Of the services with assignments, by service. */
  grants: ReadonlyMap<string, Grant | 'broken'>;
  /** `broken`: the record exists, but is unreadable. */
  table: IngressTable | undefined | 'broken';
  /** Of all nodes, by their first address. Absent: none. */
  ranges?: ReadonlyMap<string, ContainerRange | 'broken'>;
}

/** Adopts the store's current records. `drivers`: the drivers that this agent runs. */
export function desiredStateAfter(
  before: DesiredState | undefined,
  seen: DesiredRecords,
  drivers: ReadonlySet<DriverName>,
): DesiredState {
  const grants = [...seen.grants].flatMap(([service, grant]) =>
    grant === 'broken' ? (before?.grants?.find((one) => one.service === service) ?? []) : grant,
  );
  const ranges = [...(seen.ranges ?? [])].flatMap(([address, range]) =>
    range === 'broken' ? (before?.ranges?.find((one) => one.address === address) ?? []) : range,
  );
  const now = new Set(seen.assignments.map(instanceName));
  const leaving = new Map<string, Assignment>();
  for (const assignment of [...(before?.leaving ?? []), ...(before?.assignments ?? [])]) {
    const name = instanceName(assignment);
    if (!now.has(name)) leaving.set(name, assignment);
  }
  const table = seen.table === 'broken' ? before?.table : seen.table;
  const known = new Set(
    [...(before?.assignments ?? []), ...(before?.leaving ?? [])].filter(driverOf).map(instanceName),
  );
  const added = seen.assignments.filter((one) => !known.has(instanceName(one)));
  // Those that were assigned while the machine was off start in order too.
  const resting = { ...(before?.isFromLastBoot && atRest(added)), ...before?.resting };
  const sinceThen = new Set(before?.untouched);
  const untouched = [...seen.assignments, ...leaving.values()].flatMap((assignment) => {
    const [driver, name] = [driverOf(assignment), instanceName(assignment)];
    return driver && !drivers.has(driver) && (!known.has(name) || sinceThen.has(name)) ? [name] : [];
  });
  return {
    environment: seen.environment,
    appAddr: seen.appAddr,
    assignments: [...seen.assignments].sort((a, b) => (instanceName(a) < instanceName(b) ? -1 : 1)),
    broken: [...seen.broken].sort(),
    leaving: [...leaving.values()].sort((a, b) => (instanceName(a) < instanceName(b) ? -1 : 1)),
    ...(untouched.length > 0 && { untouched: untouched.sort() }),
    ...(before?.begun && { begun: before.begun }),
    ...(before?.interrupted && { interrupted: before.interrupted }),
    ...(before?.ended && { ended: before.ended }),
    ...(Object.keys(resting).length > 0 && { resting }),
    ...(grants.length > 0 && { grants }),
    ...(table && { table }),
    ...(seen.table === 'broken' && !table && { tableUnknown: true }),
    ...(ranges.length > 0 && { ranges }),
  };
}

function atRest(assignments: readonly Assignment[]): Record<string, null> {
  return Object.fromEntries(
    assignments.filter((one) => driverOf(one) && !one.job).map((one) => [instanceName(one), null]),
  );
}

/** Marks a saved desired state as that of a previous boot, with all its apps at rest. */
export function afterBoot(saved: DesiredState): DesiredState {
  return { ...saved, isFromLastBoot: true, resting: atRest([...saved.assignments, ...saved.leaving]) };
}

/**
 * Removes the apps that have started since the boot. Adds those that a shutdown has stopped: a soft reboot keeps the
 * boot id.
 */
export function withResting(
  desired: DesiredState,
  work: readonly LocalInstance[],
  isShuttingDown = false,
): DesiredState {
  const { resting: before = {}, ...rest } = desired;
  const runs = work.flatMap(({ isResting, memory, name, unit }) => {
    const run = unit.known && unit.value?.state === 'exited' ? runKey(unit.value) : '';
    if (isResting) return [[name, unit.known ? run : (before[name] ?? null)] as const];
    return isShuttingDown && memory.halted === run ? [[name, run] as const] : [];
  });
  const resting = Object.fromEntries(runs);
  if (sameJson(resting, before)) return desired;
  return runs.length > 0 ? { ...rest, resting } : rest;
}

/** Removes instances that left and of which nothing remains. An action in flight may still create or start a unit. */
export function withoutGone(
  desired: DesiredState,
  work: readonly LocalInstance[],
  { busy, monotonicMs }: Pick<NodeSnapshot, 'busy' | 'monotonicMs'>,
): DesiredState {
  const idle = work.filter(({ name, origin }) => origin === 'leaving' && !busy.has(instanceKey(name)));
  const gone = new Set(idle.filter((instance) => phaseOf(instance, monotonicMs) === 'gone').map(({ name }) => name));
  return gone.size === 0
    ? desired
    : { ...desired, leaving: desired.leaving.filter((assignment) => !gone.has(instanceName(assignment))) };
}

/** Adds the tasks that have started, and removes those of which nothing remains. */
export function withBegun(desired: DesiredState, work: readonly LocalInstance[]): DesiredState {
  const { begun: before = [], ...rest } = desired;
  const begun = begunAfter(before, work);
  if (sameJson(begun, before)) return desired;
  return begun.length > 0 ? { ...rest, begun } : rest;
}

/** Adds the tasks that the agent stops now: their end may be reported only after the boot. */
export function withInterrupted(
  desired: DesiredState,
  work: readonly LocalInstance[],
  monotonicMs: number,
): DesiredState {
  const { interrupted: before = [], ...rest } = desired;
  const tasks = work.filter(
    (one) => one.assignment.job && (before.includes(one.name) || phaseOf(one, monotonicMs) === 'halting'),
  );
  const interrupted = tasks.map(({ name }) => name);
  if (sameJson(interrupted, before)) return desired;
  return interrupted.length > 0 ? { ...rest, interrupted } : rest;
}

/** Notes the apps that stay ended. */
export function withEnded(desired: DesiredState, work: readonly LocalInstance[]): DesiredState {
  const { ended: before = {}, ...rest } = desired;
  const codes = work.flatMap(({ memory: { endedWith }, name }) =>
    endedWith === undefined ? [] : [[name, endedWith] as const],
  );
  const ended = Object.fromEntries(codes);
  if (sameJson(ended, before)) return desired;
  return codes.length > 0 ? { ...rest, ended } : rest;
}

/** Returns the memory of each instance after this snapshot. Calls `chance` once for each exited unit. */
export function remember(
  snapshot: Pick<
    NodeSnapshot,
    | 'nowMs'
    | 'monotonicMs'
    | 'trustLevel'
    | 'busy'
    | 'engines'
    | 'networks'
    | 'waits'
    | 'mesh'
    | 'ended'
    | 'interrupted'
  >,
  work: readonly LocalInstance[],
  probes: ReadonlyMap<string, ProbeState>,
  chance: () => number,
): Map<string, InstanceMemory> {
  const next = new Map<string, InstanceMemory>();
  const addresses = containerAddresses(snapshot, work);
  for (const one of work) {
    const { drainingSinceMs, drainBeganAt = snapshot.nowMs, crash, databases, inbound, listening } = one.memory;
    const memory: InstanceMemory = {};
    const ending = isEnding(one);
    const since =
      drainingSinceMs ??
      (snapshot.trustLevel === 'trusted' || one.outage === 'stop' ? snapshot.monotonicMs : undefined);
    if (ending && since !== undefined) {
      memory.drainingSinceMs = since;
      memory.drainBeganAt = drainBeganAt;
    }
    if (ending && inbound !== undefined) memory.inbound = inbound;
    if (one.isResting && snapshot.trustLevel !== 'waiting')
      memory.restingSinceMs = one.memory.restingSinceMs ?? snapshot.monotonicMs;
    if (listening) memory.listening = listening;
    if (databases) memory.databases = databases;
    const probe = probeStateOf(one, probes.get(one.name), snapshot.monotonicMs);
    if (probe) memory.probe = probe;
    const probed = { ...one, memory: { ...one.memory, ...(probe && { probe }) } };
    const restarting = ending
      ? undefined
      : restartAfter(probed, snapshot.monotonicMs, snapshot.busy.has(instanceKey(one.name)));
    if (restarting) memory.restarting = restarting;
    if (crash) memory.crash = crash;
    const address = addresses.get(one.name);
    if (address !== undefined) memory.address = address;
    const end = taskEnd(one, snapshot.nowMs, snapshot.interrupted?.includes(one.name) === true);
    if (end) memory.taskEnd = end;
    if (!isLeaving(one)) Object.assign(memory, endAfter(snapshot, one, restarting !== undefined));
    const mayStayEnded = memory.endedWith !== undefined || memory.watch === 'undecided';
    const unit = one.unit.known ? one.unit.value : undefined;
    if (!isLeaving(one) && unit?.state === 'exited' && !end && !mayStayEnded && !one.isResting) {
      // A unit that the agent stopped itself has not crashed.
      if (one.outage !== 'none' || one.memory.halted === runKey(unit)) memory.halted = runKey(unit);
      else
        memory.crash = afterCrash(
          crash,
          unit,
          snapshot.monotonicMs,
          chance(),
          restarting?.reason ?? exitReason(unit, one.assignment.resources),
        );
    }
    if (Object.keys(memory).length > 0) next.set(one.name, memory);
  }
  return next;
}
