// Turns a prune or the maintenance of a repository into a task, whose failure is a result for the planner.
import type { Task } from '#loop/planned-tasks.ts';
import { asPhotonError } from '#model/core/errors.ts';

/**
 * Wraps work on a repository as a task that reports its result or its problem. `work` returns undefined if this
 * controller has no keys.
 */
export function repositoryTask<Input, Result>(
  work: (input: Input, signal: AbortSignal) => Promise<Result> | undefined,
): Task<Input, Result | { problem: string }> {
  return async (input, signal, report) => {
    try {
      report((await work(input, signal)) ?? { problem: 'the leading controller has no CA, and so no keys' });
    } catch (thrown) {
      const error = asPhotonError(thrown);
      // Otherwise this controller stops, and the next leader does the work.
      if (error.code !== 'aborted') report({ problem: error.explain() });
    }
  };
}
