// Shows the record of a takeover as two activities: the takeover, and the hand-back that undoes it. Pure.
import { actionsField, adviceFields, advise, commandFor } from '#model/core/advice.ts';
import type { Activity, ActivityStatus } from '#model/activities/activity.ts';
import type { Takeover } from '#model/core/generated.ts';
import { isUnderWay } from '#model/stacks/takeover.ts';

/** Checks whether the old containers return, or have returned, because a user has asked for it. */
export function isHandedBack({ phase, problem }: Takeover): boolean {
  return (phase === 'returning' || phase === 'returned') && problem === undefined;
}

export function takeoverActivity(takeover: Takeover): Activity {
  const { failed_service: service, phase, project } = takeover;
  return {
    kind: 'takeover',
    description: `takeover of the project ${project}`,
    ...commonFields(takeover),
    is_cancellable: isUnderWay(takeover) && phase !== 'returning',
    ...(service !== undefined && { failure: { service } }),
    ...takeoverStatus(takeover),
  };
}

export function handBackActivity(takeover: Takeover): Activity {
  return {
    kind: 'hand-back',
    description: `hand-back to the project ${takeover.project}`,
    ...commonFields(takeover),
    is_cancellable: false,
    ...handBackStatus(takeover),
  };
}

function commonFields(takeover: Takeover) {
  const { phase, since, stack } = takeover;
  return { name: stack, stack, since, ...(isUnderWay(takeover) && { step: phase }) };
}

/** Converts the phase of a takeover to the status of an activity. */
function takeoverStatus(takeover: Takeover): ActivityStatus {
  const { phase, problem, stack } = takeover;
  if (isUnderWay(takeover))
    return { state: phase === 'returning' ? 'rolling_back' : 'running', message: takeover.message ?? phase };
  // The phase `running` is the successful end: the stack runs in place of the old containers.
  if (phase === 'running') {
    const warning = advise`Do not run docker compose up again; to undo it: ${commandFor('handBackStack', { stack })}`;
    return {
      state: 'succeeded',
      message: `has replaced the containers of Docker Compose. ${warning.text}`,
      ...actionsField(warning),
    };
  }

  const returned = returnStatus(takeover);
  const message = `${problem ?? 'an operator has cancelled the takeover'}. ${returned.message}`;
  if (returned.state === 'failed') return { ...returned, message };
  return { state: problem === undefined ? 'cancelled' : 'rolled_back', message };
}

function handBackStatus(takeover: Takeover): ActivityStatus {
  if (isUnderWay(takeover)) return { state: 'running', message: takeover.message ?? takeover.phase };
  if (takeover.phase === 'running') return { state: 'superseded', message: 'it was taken over again' };
  return returnStatus(takeover);
}

/** Returns how the way back to the old containers has ended. */
function returnStatus({ containers, node_id: node, return_problem: problem, stack }: Takeover): ActivityStatus {
  if (problem !== undefined)
    return {
      state: 'failed',
      message: `The stack is deleted, but not all old containers run: ${problem}`,
      ...adviceFields(advise`repair that on ${node}, and run: ${commandFor('handBackStack', { stack })}`),
    };

  const result = containers.some((container) => container.is_running) ? 'are as before' : 'stay stopped, as before';
  return { state: 'succeeded', message: `The stack is deleted, and the old containers on ${node} ${result}` };
}
