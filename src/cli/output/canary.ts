// The error rates of a rollout with canaries, for `rollout status` and `why`.
import { asPhotonError } from '#model/core/errors.ts';
import type { CanaryCalls } from '#ops/explain/canary.ts';
import { describeCalls } from '#plan/explain/usage/error-rates.ts';
import type { Context } from '#cli/core/context.ts';

/** Reads the error rates. Never rejects: the rest of the answer is useful without the figures. */
export async function readCanaryCalls(
  { ops }: Context,
  service: string,
): Promise<{ calls?: CanaryCalls; lines: string[] }> {
  try {
    const calls = await ops.compareCanary({ service });
    return { calls, lines: [...calls.revisions.map(describeCalls), ...calls.unanswered.map(({ message }) => message)] };
  } catch (thrown) {
    return { lines: [`could not read the error rates: ${asPhotonError(thrown).message}`] };
  }
}
