// Finds the jobs whose last run has failed, for `problems` and for tables.
import type { JobRun } from '#model/core/generated.ts';
import { pastMs } from '#model/core/time.ts';

/** Returns the last completed run of each job, if it has failed. One from the future counts as the oldest. */
export function lastFailedRuns(runs: Iterable<JobRun>, nowMs: number): Map<string, JobRun> {
  const last = new Map<string, JobRun>();
  for (const run of runs) {
    if (run.state !== 'failed' && run.state !== 'succeeded') continue;
    const latestSoFarMs = pastMs(last.get(run.service)?.created_at, nowMs);
    if (pastMs(run.created_at, nowMs) >= latestSoFarMs) last.set(run.service, run);
  }
  return new Map([...last].filter(([, { state }]) => state === 'failed'));
}
