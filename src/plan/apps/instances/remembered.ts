// Keeps what the agent must remember between snapshots: drains, crashes, addresses, and the last desired state. Pure.
// Guarantees: a drain starts only at the request of a trusted store, or during an outage if the service asks for it. If
// an assignment disappears, it is kept until nothing of its instance is left. If its record becomes unreadable, its
// last valid version is kept.
import { containerAddresses } from '#plan/network/addresses/container-addresses.ts';
import { isEnding, isLeaving, type LocalInstance, phaseOf } from '#plan/core/node/local-instance.ts';
import type { Assignment, ContainerRange, DriverName, Grant, IngressTable } from '#model/core/generated.ts';
import { driverOf } from '#model/core/drivers.ts';
import { sameJson, withoutUndefined, unlessEmpty } from '#model/core/json.ts';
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
  /** The grants of the services with assignments. */
  grants?: Grant[];
  table?: IngressTable;
  /** The ingress record exists, but was never readable: Caddy keeps its routes. */
  tableUnknown?: boolean;
  /** The address ranges of all nodes. */
  ranges?: ContainerRange[];
}

/** The desired state of a node, as read from the store. */
export interface DesiredRecords {
  environment: string;
  appAddr: string;
  assignments: Assignment[];
  broken: string[];
  /** The grants of the services with assignments, by service. */
  grants: ReadonlyMap<string, Grant | 'broken'>;
  /** `broken`: the record exists, but is unreadable. */
  table: IngressTable | undefined | 'broken';
  /** The address ranges of all nodes, by their first address. */
  ranges?: ReadonlyMap<string, ContainerRange | 'broken'>;
}

/**
 * Returns the desired state after a read of the store. If a record is unreadable, its previous version stays. `drivers`
 * are those that this agent runs.
 */
export function desiredStateAfter(
  before: DesiredState | undefined,
  records: DesiredRecords,
  drivers: ReadonlySet<DriverName>,
): DesiredState {
  const grants = [...records.grants].flatMap(([service, grant]) =>
    grant === 'broken' ? (before?.grants?.find((previous) => previous.service === service) ?? []) : grant,
  );
  const ranges = [...(records.ranges ?? [])].flatMap(([address, range]) =>
    range === 'broken' ? (before?.ranges?.find((previous) => previous.address === address) ?? []) : range,
  );
  const table = records.table === 'broken' ? before?.table : records.table;

  // An instance whose assignment has disappeared keeps its last one while it leaves.
  const previous = [...(before?.leaving ?? []), ...(before?.assignments ?? [])];
  const leaving = new Map(previous.map((assignment) => [instanceName(assignment), assignment]));
  for (const assignment of records.assignments) leaving.delete(instanceName(assignment));

  // Apps that were assigned while the machine was off start in order with the others.
  const previouslyManaged = new Set(previous.filter(driverOf).map(instanceName));
  const added = records.assignments.filter((assignment) => !previouslyManaged.has(instanceName(assignment)));
  const addedWhileOff = before?.isFromLastBoot ? atRest(added) : {};
  const resting = { ...addedWhileOff, ...before?.resting };

  // An instance is untouched if its driver has been off ever since it was assigned, so it has no unit.
  const untouchedBefore = new Set(before?.untouched);
  const isUntouched = (assignment: Assignment): boolean => {
    const driver = driverOf(assignment);
    if (!driver || drivers.has(driver)) return false;
    const name = instanceName(assignment);
    return !previouslyManaged.has(name) || untouchedBefore.has(name);
  };
  const untouched = [...records.assignments, ...leaving.values()].filter(isUntouched).map(instanceName);

  return withoutUndefined<DesiredState>({
    environment: records.environment,
    appAddr: records.appAddr,
    assignments: records.assignments.toSorted(byInstanceName),
    broken: [...records.broken].sort(),
    leaving: [...leaving.values()].sort(byInstanceName),
    untouched: unlessEmpty(untouched.sort()),
    begun: before?.begun,
    interrupted: before?.interrupted,
    ended: before?.ended,
    resting: Object.keys(resting).length > 0 ? resting : undefined,
    grants: unlessEmpty(grants),
    table,
    tableUnknown: records.table === 'broken' && !table ? true : undefined,
    ranges: unlessEmpty(ranges),
  });
}

function byInstanceName(a: Assignment, b: Assignment): number {
  return instanceName(a) < instanceName(b) ? -1 : 1;
}

function atRest(assignments: readonly Assignment[]): Record<string, null> {
  return Object.fromEntries(
    assignments
      .filter((assignment) => driverOf(assignment) && !assignment.job)
      .map((assignment) => [instanceName(assignment), null]),
  );
}

/** Marks a saved desired state as that of a previous boot, with all its apps at rest. */
export function afterBoot(saved: DesiredState): DesiredState {
  return { ...saved, isFromLastBoot: true, resting: atRest([...saved.assignments, ...saved.leaving]) };
}

/**
 * Updates `resting`, the apps that have not run since the boot, each with the key of its last run. Removes those that
 * have started, and adds those that a shutdown has stopped, because a soft reboot keeps the boot id. Returns the same
 * object if nothing changes.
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
    (instance) =>
      instance.assignment.job && (before.includes(instance.name) || phaseOf(instance, monotonicMs) === 'halting'),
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

type MemoryInput = Pick<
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
  | 'lostPools'
>;

/** Returns the memory of each instance after this snapshot. Calls `random` once for each crashed unit. */
export function remember(
  snapshot: MemoryInput,
  work: readonly LocalInstance[],
  probes: ReadonlyMap<string, ProbeState>,
  random: () => number,
): Map<string, InstanceMemory> {
  const addresses = containerAddresses(snapshot, work);
  const memories = new Map<string, InstanceMemory>();
  for (const instance of work) {
    const memory = memoryAfter(snapshot, instance, probes.get(instance.name), addresses.get(instance.name));
    Object.assign(memory, exitAfter(snapshot, instance, memory, random));
    if (Object.keys(memory).length > 0) memories.set(instance.name, memory);
  }
  return memories;
}

/** Returns the memory of one instance after this snapshot, apart from a new crash. */
function memoryAfter(
  snapshot: MemoryInput,
  instance: LocalInstance,
  probeResult: ProbeState | undefined,
  address: InstanceMemory['address'] | undefined,
): InstanceMemory {
  const { monotonicMs, nowMs } = snapshot;
  const { memory: before, name } = instance;
  const waitsSinceBoot = instance.isResting && snapshot.trustLevel !== 'waiting';

  const probe = probeStateOf(instance, probeResult, monotonicMs);
  const probed = probe ? { ...instance, memory: { ...before, probe } } : instance;
  const isBusy = snapshot.busy.has(instanceKey(name));
  const restarting = isEnding(instance) ? undefined : restartAfter(probed, snapshot, isBusy);

  const memory = withoutUndefined<InstanceMemory>({
    ...drainAfter(snapshot, instance),
    restingSinceMs: waitsSinceBoot ? (before.restingSinceMs ?? monotonicMs) : undefined,
    listening: before.listening,
    databases: before.databases,
    probe,
    restarting,
    crash: before.crash,
    address,
    taskEnd: taskEnd(instance, nowMs, snapshot.interrupted?.includes(name) === true),
  });
  if (isLeaving(instance)) return memory;
  return { ...memory, ...endAfter(snapshot, instance, restarting !== undefined) };
}

/** Returns what the agent remembers of an instance's drain: when it began, and how many connections are open. */
function drainAfter(snapshot: MemoryInput, instance: LocalInstance): InstanceMemory {
  if (!isEnding(instance)) return {};
  const { drainingSinceMs, drainBeganAt, inbound } = instance.memory;
  const drain: InstanceMemory = inbound === undefined ? {} : { inbound };

  const mayBegin = snapshot.trustLevel === 'trusted' || instance.outage === 'stop';
  if (drainingSinceMs !== undefined || mayBegin) {
    drain.drainingSinceMs = drainingSinceMs ?? snapshot.monotonicMs;
    drain.drainBeganAt = drainBeganAt ?? snapshot.nowMs;
  }
  return drain;
}

/**
 * Classifies the exit of a unit that should run: `halted` if the agent has stopped it for an outage or a shutdown, and
 * otherwise `crash`, with the backoff. Returns no field if it has not exited, or may stay ended.
 */
function exitAfter(
  snapshot: MemoryInput,
  instance: LocalInstance,
  memory: InstanceMemory,
  random: () => number,
): InstanceMemory {
  const unit = instance.unit.known ? instance.unit.value : undefined;
  if (unit?.state !== 'exited' || isLeaving(instance) || instance.isResting) return {};
  const mayStayEnded = memory.taskEnd || memory.endedWith !== undefined || memory.watch === 'undecided';
  if (mayStayEnded) return {};

  const wasStoppedByAgent = instance.outage !== 'none' || instance.memory.halted === runKey(unit);
  if (wasStoppedByAgent) return { halted: runKey(unit) };

  const reason = memory.restarting?.reason ?? exitReason(unit, instance.assignment.resources);
  return { crash: afterCrash(instance.memory.crash, unit, snapshot.monotonicMs, random(), reason) };
}
