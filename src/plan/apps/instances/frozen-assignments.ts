// Takes the assignments that the agent has frozen out of its desired state (ADR 49). Pure.
// Guarantees: a frozen instance is treated like one whose record is unreadable. It can still be removed.
import type { Assignment } from '#model/core/generated.ts';
import { driverOf } from '#model/core/drivers.ts';
import { keyOf } from '#model/core/keys.ts';
import { explain } from '#model/explain/reasons.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import { instanceName } from '#plan/core/node/snapshot.ts';
import type { DesiredState } from './remembered.ts';

export interface FrozenAssignment {
  why: string;
  /** Its last version that was not frozen. Without one, the agent leaves the instance alone. */
  previous: Assignment | undefined;
}

/** By `service/instance`. */
type Frozen = ReadonlyMap<string, FrozenAssignment>;

/** Returns only as much of an assignment as its stop needs. */
function stoppedAssignment(assignment: Assignment): Assignment {
  const { instance_id, managed, node_id, run = {}, service } = assignment;
  const { stop_signal, stop_timeout_s, unit } = run;
  const driver = driverOf(assignment);
  const stop = {
    ...(stop_signal !== undefined && { stop_signal }),
    ...(stop_timeout_s !== undefined && { stop_timeout_s }),
    ...(unit !== undefined && { unit }),
  };
  return {
    instance_id,
    service,
    node_id,
    managed,
    desired: 'stopped',
    ...(driver && { run: { driver, ...stop } }),
    health: { type: 'none' },
    mesh: { mode: 'none' },
  };
}

/**
 * Takes the assignments that the agent has frozen, and so must not act on, out of the desired state. One that should
 * run is treated like an unreadable record, and keeps its previous version. Any other is reduced to its stop.
 */
export function withoutFrozen(desired: DesiredState, frozen: Frozen): DesiredState {
  if (frozen.size === 0) return desired;
  const running = desired.assignments.filter((assignment) => assignment.desired === 'running').map(instanceName);
  const leftUntouched = new Set([...running, ...desired.broken].filter((name) => frozen.has(name)));
  const plannable = (assignments: readonly Assignment[]): Assignment[] =>
    assignments
      .filter((assignment) => !leftUntouched.has(instanceName(assignment)))
      .map((assignment) => (frozen.has(instanceName(assignment)) ? stoppedAssignment(assignment) : assignment));
  return {
    ...desired,
    assignments: plannable(desired.assignments),
    leaving: [...plannable(desired.leaving), ...[...leftUntouched].flatMap((name) => frozen.get(name)?.previous ?? [])],
    broken: [...new Set([...desired.broken, ...leftUntouched])].sort(),
  };
}

/** Returns the conditions of the node that name its frozen assignments. */
export function frozenConditions(clusterId: string, { assignments }: DesiredState, frozen: Frozen): ConditionView[] {
  return assignments.flatMap((assignment) => {
    const problem = frozen.get(instanceName(assignment))?.why;
    if (problem === undefined) return [];
    const key = keyOf(clusterId, 'assignment', assignment.node_id, assignment.service, assignment.instance_id);
    return { type: 'record_frozen', ...explain('record_frozen', { key, problem }), key };
  });
}
