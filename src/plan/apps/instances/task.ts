// Plans the tasks of jobs on this node: a unit starts once, and its result is reported before it is removed. Pure.
// Guarantees: an exited unit is never started again, and a missing one is not replaced. No task starts while the store
// is not trusted, because the task may run elsewhere by then. A task is `gone` only after its output is saved, or can't
// be saved.
import type { LocalInstance } from '#plan/core/node/local-instance.ts';
import type { Assignment, ServiceInstance } from '#model/core/generated.ts';
import { type Reason, reasonFields, type ReasonFields, reasonFieldsOf, reasonOf } from '#model/explain/reasons.ts';
import { timestamp } from '#model/core/time.ts';
import { needsOtherAddress } from '#plan/network/addresses/container-addresses.ts';
import { exitReason } from '#plan/apps/health/readiness-and-crashes.ts';
import { frozenReason } from './outage.ts';
import { needsMesh } from '#plan/network/addresses/service-addresses.ts';
import type { NodeSnapshot, TaskEnd } from '#plan/core/node/snapshot.ts';
import type { Unit } from '#plan/core/unit.ts';

/** State and reason of an instance. */
export type Verdict = Pick<ServiceInstance, 'state'> & ReasonFields;

type Seen = Pick<NodeSnapshot, 'begun' | 'outputs'>;

/** Returns how a task ended; undefined if it has not, or if the instance is not a task. */
export function taskEnd(
  { assignment, unit, memory }: Pick<LocalInstance, 'assignment' | 'unit' | 'memory'>,
  nowMs: number,
  isInterrupted: boolean,
): TaskEnd | undefined {
  if (!assignment.job) return undefined;
  const seen = unit.known ? unit.value : undefined;
  return memory.taskEnd ?? (seen?.state === 'exited' ? endOf(seen, assignment, nowMs, isInterrupted) : undefined);
}

function endOf(unit: Unit, { resources }: LocalInstance['assignment'], nowMs: number, isInterrupted: boolean): TaskEnd {
  const { exitCode, endedAt } = unit;
  // It may exit with 0 before its work is done.
  if (isInterrupted) return { endedAtMs: endedAt ?? nowMs, reason: reasonOf('task_stopped') };
  return {
    endedAtMs: endedAt ?? nowMs,
    ...(exitCode !== undefined && { exitCode }),
    ...(exitCode !== 0 && { reason: exitReason(unit, resources) }),
  };
}

/** Checks whether the task's unit has exited or disappeared: no unit is created or started for it again. */
export function isOver(
  { begun }: Seen,
  { assignment, name, unit }: Pick<LocalInstance, 'assignment' | 'name' | 'unit'>,
): boolean {
  if (!assignment.job || !unit.known) return false;
  return unit.value ? unit.value.state === 'exited' : begun.has(name);
}

/**
 * Checks whether the task certainly never ran, although its engine is unreachable: the agent starts a unit only after
 * it has seen it. An agent that lost its state files relies on the record.
 */
export function neverBegan(
  { begun }: Seen,
  { assignment, name, unit }: Pick<LocalInstance, 'assignment' | 'name' | 'unit'>,
  record: ServiceInstance,
): boolean {
  return assignment.job !== undefined && !unit.known && !begun.has(name) && record.container_id === undefined;
}

/** Checks whether the task's output must still be saved before its unit is removed. */
export function outputIsDue(
  { outputs }: Seen,
  { assignment, name, origin, unit }: Pick<LocalInstance, 'assignment' | 'name' | 'origin' | 'unit'>,
): boolean {
  return (
    assignment.job !== undefined &&
    origin === 'assigned' &&
    unit.known &&
    unit.value?.state === 'exited' &&
    !outputs.has(name)
  );
}

/**
 * Returns the tasks whose unit was seen, until nothing of them is left on this node. A unit replaced before it ran does
 * not count.
 */
export function begunAfter(before: readonly string[], work: readonly LocalInstance[]): string[] {
  const known = new Set(before);
  const isSeen = ({ name, unit }: LocalInstance): boolean =>
    known.has(name) || (unit.known && unit.value !== undefined);
  const isReplaced = (instance: LocalInstance): boolean =>
    instance.unit.known && instance.unit.value?.state === 'created' && needsOtherAddress(instance);
  return work
    .filter((instance) => instance.assignment.job !== undefined && isSeen(instance) && !isReplaced(instance))
    .map(({ name }) => name)
    .sort();
}

/** Returns why a task can't start yet. It starts only once, so everything that it needs must be ready. */
export function taskGate(snapshot: NodeSnapshot, assignment: Assignment): Reason | undefined {
  if (!assignment.job) return undefined;
  if (snapshot.trustLevel !== 'trusted') return frozenReason(snapshot);
  if (!needsMesh(snapshot, assignment) || snapshot.mesh.served.has(assignment.service)) return undefined;
  return reasonOf('sidecar_pending');
}

/** Returns the state of a task that has exited by itself; undefined if the task is reported like any other instance. */
export function taskVerdict(snapshot: Seen, work: LocalInstance, record: ServiceInstance): Verdict | undefined {
  if (!isOver(snapshot, work)) return undefined;
  if (outputIsDue(snapshot, work)) return { state: record.state, ...reasonFieldsOf(record) };
  const { taskEnd: end } = work.memory;
  if (end) return { state: 'gone', ...(end.reason && reasonFields(end.reason)) };
  return { state: 'gone', ...reasonFields(reasonOf('vanished')) };
}

/** Returns the exit code and end time for the record of a completed task. */
export function endFacts(
  state: ServiceInstance['state'],
  end: TaskEnd | undefined,
): Pick<ServiceInstance, 'exit_code' | 'ended_at'> {
  if (state !== 'gone' || !end) return {};
  return { ended_at: timestamp(end.endedAtMs), ...(end.exitCode !== undefined && { exit_code: end.exitCode }) };
}

/** Returns the environment variables that identify a task to its app. */
export function taskEnvironment({ job }: Assignment): Record<string, string> {
  if (!job) return {};
  return { PHOTONCLOUD_RUN: job.run_id, PHOTONCLOUD_TASK: String(job.index), PHOTONCLOUD_ATTEMPT: String(job.attempt) };
}
