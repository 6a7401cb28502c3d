// Finds the jobs whose last run has failed, for `problems` and for tables.
import type { JobRun } from '#model/core/generated.ts';

/** Returns the last completed run of each job, if it has failed. */
export function lastFailedRuns(runs: Iterable<JobRun>): Map<string, JobRun> {
  const last = new Map<string, JobRun>();
  for (const run of runs) {
    if (run.state !== 'failed' && run.state !== 'succeeded') continue;
    const latestSoFar = last.get(run.service)?.created_at ?? '';
    if (run.created_at >= latestSoFar) last.set(run.service, run);
  }
  return new Map([...last].filter(([, { state }]) => state === 'failed'));
}
