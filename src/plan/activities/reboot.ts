// Shows a rolling reboot, or an update of operating systems, as an activity. Pure.
import { type Activity, type ActivityStatus, openState, waitingForController } from '#model/activities/activity.ts';
import { sha256Hex } from '#model/core/digest.ts';
import type { RollingReboot } from '#model/core/generated.ts';

const outcomes = { done: 'succeeded', failed: 'failed', timed_out: 'failed', cancelled: 'cancelled' } as const;

/**
 * Returns the id of a run's activity. It depends only on the steps, so a repeated request continues the same activity,
 * and a request for other machines supersedes it.
 */
export function rebootId({ steps }: Pick<RollingReboot, 'steps'>): { kind: 'reboot' | 'os-update'; name: string } {
  const isUpdate = steps.some((step) => step.update !== undefined);
  const machines = steps.map((step) => (isUpdate ? step.node_id : `${step.node_id}/${step.boot_id}`));
  return { kind: isUpdate ? 'os-update' : 'reboot', name: sha256Hex(machines.join(' ')).slice(0, 8) };
}

export function rebootActivity(run: RollingReboot): Activity {
  const id = rebootId(run);
  const nodes = run.steps.map((step) => step.node_id).join(', ');
  const machines = run.steps.map((step, index) => ({ node: step.node_id, ...machineStatus(run, index) }));
  return {
    ...id,
    description: `${id.kind === 'reboot' ? 'reboot' : 'update'} of ${nodes}`,
    since: run.since,
    is_cancellable: !run.cancelled && run.outcome !== 'done' && run.outcome !== 'cancelled',
    machines,
    timeout_s: run.timeout_s,
    ...(run.outcome === 'timed_out' && { failure: { timed_out: true } }),
    ...runStatus(run, machines),
  };
}

/** Returns the status of a rolling reboot: that of the machine in progress, or all results once every one is done. */
function runStatus(run: RollingReboot, machines: NonNullable<Activity['machines']>): ActivityStatus {
  const current = machines[run.done];
  if (!current)
    return { state: 'succeeded', message: machines.map(({ message, node }) => `${node}: ${message}`).join('; ') };

  const { node, ...status } = current;
  const message = `${node}: ${status.message}`;
  if (run.outcome !== undefined) return { ...status, message };
  return { ...status, message, share: run.done / machines.length };
}

function machineStatus(run: RollingReboot, index: number): ActivityStatus {
  const { advice, cancelled, done, message, outcome, steps } = run;
  if (index < done) return { state: 'succeeded', message: steps[index]?.result ?? 'rebooted' };
  if (index > done) return { state: 'queued', message: 'queued' };

  const current = { message: message ?? waitingForController, ...(advice !== undefined && { advice }) };
  if (outcome !== undefined) return { state: outcomes[outcome], ...current };
  return { state: openState({ hasBegun: message !== undefined, isCancelled: cancelled }), ...current };
}
