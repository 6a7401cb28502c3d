// Keeps an instance from starting on data that its predecessor still writes to. Pure.
// The controller stops the predecessor first, unless its record is gone, as after a restore of the store.
import { explain } from '#model/explain/reasons.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import type { LocalInstance, Steps } from '#plan/core/node/local-instance.ts';
import { instanceKey, type NodeAction } from '#plan/core/node/snapshot.ts';

const startsApp = ({ kind }: NodeAction): boolean => kind === 'start_unit' || kind === 'try_unit';

/** Returns `steps` without a start while an unassigned instance of the service still runs on its data. */
export function afterPreviousWriter(all: readonly LocalInstance[], work: LocalInstance, steps: Steps): Steps {
  const previous = steps.actions.some(startsApp) ? all.find((other) => writesDataOf(work, other)) : undefined;
  if (!previous) return steps;

  const wait = explain('previous_writer', { instance: previous.assignment.instance_id });
  return {
    actions: steps.actions.filter((action) => !startsApp(action)),
    blocked: [{ key: instanceKey(work.name), ...wait }],
  };
}

function writesDataOf({ assignment }: LocalInstance, other: LocalInstance): boolean {
  const unit = other.unit.known ? other.unit.value : undefined;
  if (other.origin !== 'leaving' || other.assignment.service !== assignment.service || unit?.state !== 'running')
    return false;

  // The slot of a unit without any assignment is unknown.
  const { slot = assignment.slot } = other.assignment;
  const hasData = dataVolumes(assignment.run).length > 0 || (unit.imageVolumes ?? []).length > 0;
  return hasData && slot === assignment.slot;
}
