// Shows the upgrade, rotation or restore of a database server as an activity. Pure.
import { type Activity, type ActivityStatus, openState, waitingForController } from '#model/activities/activity.ts';
import type { DatabaseChange } from '#model/core/generated.ts';
import { workOf } from '#plan/databases/change.ts';

/** Returns the name of a change's activity. */
export function changeName({ request_id: id, service }: Pick<DatabaseChange, 'request_id' | 'service'>): string {
  return `${service}/${id}`;
}

export function changeActivity(change: DatabaseChange): Activity {
  const { cancelled, outcome, output, phase, service, since, stack } = change;
  return {
    kind: 'database-change',
    name: changeName(change),
    description: `${workOf(change)} of ${service}`,
    service,
    ...(stack !== undefined && { stack }),
    since,
    ...(outcome === undefined && phase !== undefined && { step: phase }),
    is_cancellable: !cancelled && outcome !== 'done',
    ...(output && { failure: { output } }),
    ...changeStatus(change),
  };
}

function changeStatus(change: DatabaseChange): ActivityStatus {
  const { message, outcome, phase, problem = 'done' } = change;
  if (outcome === 'done') return { state: 'succeeded', message: problem };
  if (outcome === 'failed') return { state: change.was_cancelled ? 'cancelled' : 'failed', message: problem };

  const progress = message ?? waitingForController;
  if (phase === 'returning') return { state: 'rolling_back', message: progress };
  const hasBegun = phase !== undefined || message !== undefined;
  return { state: openState({ hasBegun, isCancelled: change.cancelled }), message: progress };
}
