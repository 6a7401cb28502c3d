// Orders the steps of a deployment that change nothing that runs: the pulls, a rehearsal, and the backup. Pure.
// Guarantees: the backup comes last, so that it lacks as few writes as possible.
import type { Deployment } from '#model/core/generated.ts';
import type { StatusChange } from '#model/stacks/deployments.ts';

/** Returns the state of a deployment that has ended this step. */
export function stateAfter(
  deployment: Pick<Deployment, 'backs_up' | 'rehearses'>,
  done: 'pulls' | 'rehearsal',
): StatusChange {
  if (done === 'pulls' && deployment.rehearses) return { state: 'rehearsing' };
  return { state: deployment.backs_up ? 'backing_up' : 'rolling_out' };
}
