// Lists jobs and their runs.
import { PhotonError } from '#model/core/errors.ts';
import type { JobRun, Service, ServiceStatus } from '#model/core/generated.ts';
import type { OpContext } from '#ops/core/context.ts';
import { readValid } from '#ops/store/change.ts';
import { checkExists, listKind, printable } from '#ops/store/read.ts';
import { newestFirst } from './find-run.ts';
import { isOver } from '#plan/jobs/progress.ts';
import type { RunDocument } from './runs.ts';
import { recordsIn, keyIdsOf, recordIn } from '#plan/core/entries.ts';

/** A job with the state of its runs. */
export interface JobSummary extends Pick<Service, 'schedule'>, Pick<ServiceStatus, 'next_run_at'> {
  job: string;
  /** The number of runs that have not ended. */
  active: number;
  last_run?: JobRun;
}

/**
 * Returns all jobs, sorted by name. Throws `invalid_argument` if the cluster does not exist.
 * @role viewer for stacks
 */
export async function listJobs(context: OpContext): Promise<JobSummary[]> {
  const [services, statuses, runs] = await Promise.all([
    listKind(context, 'service'),
    listKind(context, 'service-status'),
    listKind(context, 'job-run'),
  ]);
  if (services.length === 0) await checkExists(context);
  const jobs = recordsIn(services).filter(({ kind }) => kind === 'job');
  const statusOf = new Map(statuses.map((status) => [keyIdsOf(status)[0], recordIn(status)]));
  return jobs.map(({ name, schedule, stopped }) => {
    const valid = recordsIn(newestFirst(runs.filter((run) => keyIdsOf(run)[0] === name)));
    const next = statusOf.get(name)?.next_run_at;
    return {
      job: name,
      ...(schedule && { schedule: { ...schedule, ...(stopped && { paused: true }) } }),
      active: valid.filter((run) => !isOver(run)).length,
      ...(valid[0] && { last_run: valid[0] }),
      ...(next !== undefined && { next_run_at: next }),
    };
  });
}

/** A run, or the document of an invalid record. */
export type ListedRun = RunDocument | { invalid: true; key: string };

/**
 * Returns the runs of a job, newest first. Throws `not_found`, `invalid_record`, and `unsupported` if the service is
 * not a job.
 * @role viewer for stacks
 */
export async function listRuns(context: OpContext, { job }: { job: string }): Promise<ListedRun[]> {
  const { record: service } = await readValid(context, 'service', [job]);
  if (service.kind !== 'job') throw new PhotonError('unsupported', 'is not a job', { where: `service/${job}` });
  return newestFirst(await listKind(context, 'job-run', [job])).map(printable) as ListedRun[];
}
