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
export function isLeaving(work: LocalInstance): boolean {
  return work.origin === 'leaving' || (work.origin === 'assigned' && work.assignment.desired !== 'running');
}

/** Checks whether an instance's connections must close, permanently or for an outage. */
export function isEnding(work: LocalInstance): boolean {
  return isLeaving(work) || work.outage === 'stop';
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

/** Returns why the agent stops a running container, to start it in new namespaces; undefined if it may stay. */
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

/** Returns the phase of an instance: `gone` only if it is certain that nothing of it is left. */
export function phaseOf(work: LocalInstance, monotonicMs: number): Phase {
  if (!isLeaving(work)) return work.outage === 'none' ? 'desired' : phaseInOutage(work, monotonicMs);
  if (!work.unit.known) return 'unknown';
  const { value: unit } = work.unit;
  // A managed instance is gone without its unit. For an app that the agent does not run, the drain must end first.
  if (!unit && driverOf(work.assignment)) return 'gone';
  if (!isDrained(work, monotonicMs)) return 'draining';
  return unit ? 'stopping' : 'gone';
}

function phaseInOutage(work: LocalInstance, monotonicMs: number): Phase {
  if (!work.unit.known) return 'unknown';
  if (work.unit.value?.state !== 'running') return 'halted';
  if (work.outage === 'stay') return 'desired';
  return isDrained(work, monotonicMs) ? 'halting' : 'draining';
}

export function serves(work: LocalInstance): boolean {
  if (driverOf(work.assignment) === undefined) return true;
  return !work.unit.known || work.unit.value?.state === 'running';
}

/**
 * Returns how long an instance may drain. An app without a port has no connections to wait for; of a unit without
 * `app`, this is unknown. A missing record needs a minimum drain: if the whole store was emptied, the agent may notice
 * that only later.
 */
export function drainMs({ assignment, memory, origin }: LocalInstance): number {
  const drainS = listens(assignment) || memory.listening || !assignment.app ? drainSecondsOf(assignment) : 0;
  return Math.max(1000 * drainS, origin === 'leaving' ? drainAtLeastMs : 0);
}

/** Checks whether an instance's connections have closed, or its drain has timed out. */
export function isDrained(work: LocalInstance, monotonicMs: number): boolean {
  const since = work.memory.drainingSinceMs;
  if (!serves(work) && work.origin === 'assigned') return true;
  if (since === undefined) return false;
  const elapsedMs = monotonicMs - since;
  if (!serves(work)) return elapsedMs >= drainAtLeastMs;
  if (elapsedMs >= drainMs(work)) return true;
  // The sidecar reports 0 only after it has stopped listening, for which it waits until its callers have left.
  const isAnnounced = work.origin === 'assigned' && isLeaving(work);
  return work.memory.inbound === 0 && (isAnnounced || elapsedMs >= drainAtLeastMs);
}

/** Returns when the agent stops the app even if connections are open, in ms since 1970. */
export function drainEndsAt(work: LocalInstance): number | undefined {
  const { drainBeganAt } = work.memory;
  return drainBeganAt === undefined ? undefined : drainBeganAt + drainMs(work);
}
