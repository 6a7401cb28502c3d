// One instance on a node, and its phase. Pure.
import { drainSecondsOf } from '#model/apps/defaults.ts';
import { driverOf } from '#model/core/drivers.ts';
import type { Assignment } from '#model/core/generated.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { Blocked } from '#plan/core/plan.ts';
import type { Unit } from '#plan/core/unit.ts';
import type { InstanceMemory, NodeAction, Observed } from './snapshot.ts';

/** One instance on this node: its assignment, and what the agent observes and remembers of it. */
export interface LocalInstance {
  name: string;
  assignment: Assignment;
  /**
   * `assigned`: the store has its record; `broken`: the record is unreadable, and its last valid version is used;
   * `leaving`: the record is gone.
   */
  origin: 'assigned' | 'broken' | 'leaving';
  /** The value is undefined if there is no unit, as for every instance that the agent does not run. */
  unit: Observed<Unit | undefined>;
  memory: InstanceMemory;
  /** Whether it stops until the store is reachable again, or until the machine has booted. */
  outage: Outage;
  /** Set if its app has not run since the machine has booted. */
  isResting?: true;
  /**
   * Why it may not start. A registered app that is refused has no `app` in its assignment, so that nothing connects to
   * it.
   */
  refusal?: Reason;
  /** Only with `run.join`, while its engine answers. */
  joining?: Joining;
}

/** halting, halted: the agent stops it, or has stopped it, for an outage of the store or a shutdown. */
export type Phase = 'desired' | 'draining' | 'stopping' | 'gone' | 'halting' | 'halted' | 'unknown';

/** Checks whether the controller stops an instance, or has deleted its assignment. */
export function isLeaving(instance: LocalInstance): boolean {
  return instance.origin === 'leaving' || (instance.origin === 'assigned' && instance.assignment.desired !== 'running');
}

/** Checks whether an instance's connections must close: it is being removed, or stops for an outage or a shutdown. */
export function isEnding(instance: LocalInstance): boolean {
  return isLeaving(instance) || instance.outage === 'stop';
}

/** The result of one part of the node planner. */
export interface Steps {
  actions: NodeAction[];
  blocked: Blocked[];
}

/** What an instance with `run.join` finds on its node. */
export interface Joining {
  /** The container that its next start joins; absent if it must wait. */
  target?: Unit;
  /** The container that its unit has joined has ended since. */
  isLost: boolean;
}

/**
 * Returns the reason `join_lost` if this container shares the namespaces of another service's container (`run.join`),
 * and that one has exited since. The agent must then restart it in new namespaces. Otherwise returns undefined.
 */
export function whyRejoin({ assignment, joining }: Pick<LocalInstance, 'assignment' | 'joining'>): Reason | undefined {
  const service = assignment.run?.join?.service;
  return joining?.isLost && service !== undefined ? reasonOf('join_lost', { service }) : undefined;
}

/** stay: it is not started, but keeps running for now; stop: it is drained and stopped. */
export type Outage = 'none' | 'stay' | 'stop';

/** Checks whether the app listens: queue workers and most tasks have no port for a protocol. */
export function listens({ protocol }: Pick<Assignment, 'protocol'>): boolean {
  return protocol !== undefined;
}

/** Shortest drain, if the controller has not announced it to callers. */
export const drainAtLeastMs = 3000;

/**
 * Returns the phase of an instance on its node. An instance that is being removed is `draining` while its connections
 * close, then `stopping` while its unit (container or process) exists, then `gone`. It is `unknown` while its engine
 * does not respond: `gone` means that certainly nothing of it is left.
 */
export function phaseOf(instance: LocalInstance, monotonicMs: number): Phase {
  if (!isLeaving(instance)) return instance.outage === 'none' ? 'desired' : phaseInOutage(instance, monotonicMs);
  if (!instance.unit.known) return 'unknown';
  const { value: unit } = instance.unit;
  // A managed instance is gone without its unit. For an app that the agent does not run, the drain must end first.
  if (!unit && driverOf(instance.assignment)) return 'gone';
  if (!isDrained(instance, monotonicMs)) return 'draining';
  return unit ? 'stopping' : 'gone';
}

/**
 * Returns the phase of an instance that stays assigned, but may not start because the store is unreachable or the
 * machine shuts down. If its app runs, it continues (`outage` is `stay`), or is drained and then stopped (`halting`).
 */
function phaseInOutage(instance: LocalInstance, monotonicMs: number): Phase {
  if (!instance.unit.known) return 'unknown';
  if (instance.unit.value?.state !== 'running') return 'halted';
  if (instance.outage === 'stay') return 'desired';
  return isDrained(instance, monotonicMs) ? 'halting' : 'draining';
}

/** Checks whether an app may still have connections: it runs, its state is unknown, or the agent does not run it. */
export function serves(instance: LocalInstance): boolean {
  if (driverOf(instance.assignment) === undefined) return true;
  return !instance.unit.known || instance.unit.value?.state === 'running';
}

/**
 * Returns how long an instance may wait for its connections to close. An app without a port needs no drain; without
 * `app` in the assignment, a port is assumed. If the assignment was deleted (`leaving`), the drain is at least
 * `drainAtLeastMs`: if the whole store was emptied, the agent may notice that only later.
 */
export function drainMs({ assignment, memory, origin }: LocalInstance): number {
  const mayHaveConnections = listens(assignment) || memory.listening || !assignment.app;
  const drainS = mayHaveConnections ? drainSecondsOf(assignment) : 0;
  return Math.max(1000 * drainS, origin === 'leaving' ? drainAtLeastMs : 0);
}

/**
 * Checks whether an instance's drain is over: its app does not run, the drain has timed out, or its inbound connections
 * have closed. The result waits for `drainAtLeastMs` in two cases: the app does not run and the store has no valid
 * assignment; or the connections have closed, but the controller has not announced the drain to callers.
 */
export function isDrained(instance: LocalInstance, monotonicMs: number): boolean {
  const since = instance.memory.drainingSinceMs;
  if (!serves(instance) && instance.origin === 'assigned') return true;
  if (since === undefined) return false;
  const elapsedMs = monotonicMs - since;
  if (!serves(instance)) return elapsedMs >= drainAtLeastMs;
  if (elapsedMs >= drainMs(instance)) return true;
  // The sidecar reports 0 only after it has stopped listening, for which it waits until its callers have left.
  const isAnnounced = instance.origin === 'assigned' && isLeaving(instance);
  return instance.memory.inbound === 0 && (isAnnounced || elapsedMs >= drainAtLeastMs);
}

/** Returns when the agent stops the app even if connections are open, in ms since 1970; undefined before a drain. */
export function drainEndsAt(instance: LocalInstance): number | undefined {
  const { drainBeganAt } = instance.memory;
  return drainBeganAt === undefined ? undefined : drainBeganAt + drainMs(instance);
}
