// Findings of jobs: their failed runs.
import { type Advice, advise, commandFor } from '#model/core/advice.ts';
import { abilitiesOf, moduleFailure } from '#model/core/drivers.ts';
import type { JobOutput, JobRun, Service } from '#model/core/generated.ts';
import { explain } from '#model/explain/reasons.ts';
import { orderedDomainsOf } from '#model/ingress/dns-certificates.ts';
import { lastFailedRuns } from '#model/jobs/failed-runs.ts';
import { lastOutputLine } from '#plan/apps/health/last-output.ts';
import { entriesOf } from '#plan/core/cluster/snapshot.ts';
import { isOneOff } from '#model/jobs/one-off.ts';
import { isOutputOf } from '#plan/jobs/progress.ts';
import type { IndexedFacts } from './facts.ts';
import { type ClusterFinding, findingOf, quiet, serviceSubject } from './finding.ts';

/**
 * Returns a finding for each failed run of a job. It is quiet, so that `problems` does not list it, unless it is the
 * job's latest failure and no later run has completed. That of a one-off run is always quiet: its operator sees the
 * result. So is that of a certificate's job, whose finding has the cause.
 */
export function jobFindings({ all, nowMs, tables }: IndexedFacts): ClusterFinding[] {
  const runs = entriesOf(tables.jobRuns).map(({ record }) => record);
  const lastFailed = lastFailedRuns(runs, nowMs);
  const outputs = Map.groupBy(
    all.flatMap((parsed) => (parsed.ok && parsed.kind === 'job-output' ? parsed.entry.record : [])),
    ({ run_id: id }) => id,
  );
  return runs
    .filter(({ state }) => state === 'failed')
    .map((run) => {
      const { ended_at: since, message: problem, run_id: id, service } = run;
      const job = tables.services.get(service)?.record;
      const failure = explain('run_failed', { started: startedTasks(run), problem });
      const advice = moduleAdvice(job, run);
      const output = failedOutput(run, outputs.get(id) ?? []);
      const finding = findingOf(serviceSubject(service), failure, { service, run: id, since, advice, output });
      const isListed = job?.kind === 'job' && !isOneOff(job) && orderedDomainsOf(job).length === 0;
      const isCurrent = isListed && lastFailed.get(service) === run;
      return isCurrent ? finding : quiet(finding);
    });
}

/** Returns the last lines of the first task of a run that has failed. */
function failedOutput(run: JobRun, outputs: readonly JobOutput[]): string | undefined {
  const failed = run.tasks?.find(({ state }) => state === 'failed');
  const output = failed && outputs.find((candidate) => isOutputOf(run, failed.index, candidate));
  return output && lastOutputLine(output.text);
}

export function startedTasks({ tasks = [] }: JobRun): number {
  return tasks.filter(({ attempts }) => attempts > 0).length;
}

/** Returns advice if a task of a WASI job exited with the code which means that its module could not run. */
function moduleAdvice(job: Service | undefined, { run_id: id, service, tasks = [] }: JobRun): Advice | undefined {
  const task = tasks.find(({ exit_code: code }) => code === moduleFailure);
  if (!task || !job?.run || !abilitiesOf(job.run).isModule) return undefined;
  const causes = `its module is missing on ${task.node_id ?? 'its node'}, its digest is not run.digest, or wasmer failed`;
  return advise`code ${moduleFailure} means that ${causes}. Read which: ${commandFor('readJobOutput', { run: `${service}/${id}` })}`;
}
