// `run.join`: chooses the container whose namespaces an instance joins, and notices when they are lost. Pure.
// Guarantees: the target runs, stays, belongs to the same stack, and may start itself. No join leads to a namespace of
// the machine.
import type { Assignment } from '#model/core/generated.ts';
import { networkFilesOf } from '#model/apps/joins.ts';
import { type Reason, reasonOf } from '#model/explain/reasons.ts';
import type { Joining } from '#plan/core/node/local-instance.ts';
import type { Observed } from '#plan/core/node/snapshot.ts';
import type { Unit } from '#plan/core/unit.ts';

/** The part of a `LocalInstance` that matters here. */
interface Local {
  assignment: Assignment;
  origin: string;
  unit: Observed<Unit | undefined>;
  refusal?: Reason;
  joining?: Joining;
}

const unitOf = ({ unit }: Local): Unit | undefined => (unit.known ? unit.value : undefined);

/**
 * Adds `joining` to each instance with `run.join`: the container whose namespaces it joins, and whether it has lost its
 * present ones. An instance that has no such container gets a refusal, and waits.
 */
export function withJoins<One extends Local>(
  work: One[],
  nowMs: number,
  needsGrant: (instance: One) => boolean,
): One[] {
  return work.map((instance) => {
    const join = instance.assignment.run?.join;
    if (!join || !instance.unit.known) return instance;
    const targetOrProblem =
      (needsGrant(instance) && findIntruder(instance, work, nowMs)) || joinTargetOf(instance, join.service, work);
    const isLost = hasLostNamespaces(instance, work, nowMs);
    if (typeof targetOrProblem !== 'string') return { ...instance, joining: { target: targetOrProblem, isLost } };
    // As `Local`: the compiler cannot intersect all reasons with all reasons.
    const local: Local = instance;
    const refusal = local.refusal ?? reasonOf('join_waits', { service: join.service, problem: targetOrProblem });
    return { ...local, joining: { isLost }, refusal } as One;
  });
}

/** Returns the container that an instance joins, or a text that says why there is none. */
function joinTargetOf(joiner: Local, service: string, work: readonly Local[]): Unit | string {
  const { run = {}, stack } = joiner.assignment;
  const isAlreadyJoined = (instance: Local): number => Number(unitOf(instance)?.id === unitOf(joiner)?.joined);
  const [target] = work
    .filter(
      ({ assignment, origin }) =>
        assignment.service === service && assignment.desired === 'running' && origin !== 'leaving',
    )
    .filter((instance) => unitOf(instance)?.state === 'running')
    .sort((a, b) => isAlreadyJoined(b) - isAlreadyJoined(a) || (a.assignment.slot ?? 0) - (b.assignment.slot ?? 0));
  const unit = target && unitOf(target);
  const targetRun = target?.assignment.run ?? {};
  if (!target || !unit) return 'it has no running container on this node';
  if (stack === undefined || target.assignment.stack !== stack) return 'it belongs to another stack';
  if (target.refusal?.code === 'grant_missing') return 'no grant covers it';
  if (run.join?.pid && targetRun.pid === 'host') return "it is among the machine's processes; use pid host instead";
  if (!run.join?.network) return unit;
  if (targetRun.network === 'host') return 'it is on the host network; use network host instead';
  // Docker would mount its file writable, also a file of the machine.
  const file = networkFilesOf(targetRun).find((path) => !networkFilesOf(run).includes(path));
  return file === undefined ? unit : `it mounts its own ${file}; mount one here too`;
}

/**
 * Returns a message that names a container which must stop before the joiner starts; undefined if there is none. Such a
 * container still runs in shared namespaces although it has lost its right to them, and could reach new processes there
 * for up to an hour.
 */
function findIntruder(joiner: Local, work: readonly Local[], nowMs: number): string | undefined {
  const { stack } = joiner.assignment;
  const found = work.find((instance) => {
    const unit = unitOf(instance);
    if (
      instance === joiner ||
      unit?.state !== 'running' ||
      unit.joined === undefined ||
      (instance.assignment.stack ?? stack) !== stack
    )
      return false;
    return (
      instance.refusal?.code === 'grant_missing' ||
      !instance.assignment.run?.join ||
      hasLostNamespaces(instance, work, nowMs)
    );
  });
  return found && `${found.assignment.instance_id} must stop first`;
}

/** Checks whether the container that an instance has joined no longer runs, or has restarted since. */
function hasLostNamespaces(joiner: Local, work: readonly Local[], nowMs: number): boolean {
  const { joined, startedAt } = unitOf(joiner) ?? {};
  if (joined === undefined || startedAt === undefined) return false;
  const { startedAt: targetStartedAt = 0, state } = work.map(unitOf).find((unit) => unit?.id === joined) ?? {};
  // A start in the future means that the clock was set back: each restart would seem too early again.
  return state !== 'running' || (targetStartedAt > startedAt && targetStartedAt <= nowMs);
}
