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
 * Adds `joining` to the instances with `run.join`, and a refusal to those that must wait. `isGranted`: whether an
 * instance needs a grant.
 */
export function withJoins<One extends Local>(work: One[], nowMs: number, isGranted: (instance: One) => boolean): One[] {
  return work.map((instance) => {
    const join = instance.assignment.run?.join;
    if (!join || !instance.unit.known) return instance;
    const found =
      (isGranted(instance) && intruderBeside(instance, work, nowMs)) || joinTargetOf(instance, join.service, work);
    const isLost = hasLost(instance, work, nowMs);
    if (typeof found !== 'string') return { ...instance, joining: { target: found, isLost } };
    // As `Local`: the compiler cannot intersect all reasons with all reasons.
    const local: Local = instance;
    const refusal = local.refusal ?? reasonOf('join_waits', { service: join.service, problem: found });
    return { ...local, joining: { isLost }, refusal } as One;
  });
}

/** Returns the container that an instance joins, or a text that says why there is none. */
function joinTargetOf(joiner: Local, service: string, work: readonly Local[]): Unit | string {
  const { run = {}, stack } = joiner.assignment;
  const isJoined = (instance: Local): number => Number(unitOf(instance)?.id === unitOf(joiner)?.joined);
  const [found] = work
    .filter(
      ({ assignment, origin }) =>
        assignment.service === service && assignment.desired === 'running' && origin !== 'leaving',
    )
    .filter((instance) => unitOf(instance)?.state === 'running')
    .sort((a, b) => isJoined(b) - isJoined(a) || (a.assignment.slot ?? 0) - (b.assignment.slot ?? 0));
  const unit = found && unitOf(found);
  const other = found?.assignment.run ?? {};
  if (!found || !unit) return 'it has no running container on this node';
  if (stack === undefined || found.assignment.stack !== stack) return 'it belongs to another stack';
  if (found.refusal?.code === 'grant_missing') return 'no grant covers it';
  if (run.join?.pid && other.pid === 'host') return "it is among the machine's processes; use pid host instead";
  if (!run.join?.network) return unit;
  if (other.network === 'host') return 'it is on the host network; use network host instead';
  // Docker would mount its file writable, also a file of the machine.
  const file = networkFilesOf(other).find((path) => !networkFilesOf(run).includes(path));
  return file === undefined ? unit : `it mounts its own ${file}; mount one here too`;
}

/**
 * Names a container that must stop first: one that lost its right to shared namespaces reaches new processes there for
 * up to an hour.
 */
function intruderBeside(joiner: Local, work: readonly Local[], nowMs: number): string | undefined {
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
      instance.refusal?.code === 'grant_missing' || !instance.assignment.run?.join || hasLost(instance, work, nowMs)
    );
  });
  return found && `${found.assignment.instance_id} must stop first`;
}

function hasLost(joiner: Local, work: readonly Local[], nowMs: number): boolean {
  const { joined, startedAt } = unitOf(joiner) ?? {};
  if (joined === undefined || startedAt === undefined) return false;
  const { startedAt: since = 0, state } = work.map(unitOf).find((unit) => unit?.id === joined) ?? {};
  // A start in the future means that the clock was set back: each restart would seem too early again.
  return state !== 'running' || (since > startedAt && since <= nowMs);
}
