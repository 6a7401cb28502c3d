// Rules for the fields that only jobs have, and those that only services have.
import type { Service } from '#model/core/generated.ts';
import { childPath, type Refuse } from '#model/core/problem.ts';

/** The fields that a job does not have. */
export const serviceOnly = [
  'mode',
  'replicas',
  'stopped',
  'returned_to',
  'promoted',
  'routes',
  'update',
  'health',
  'disconnect',
  'recover',
  'restart',
  'pre_stop',
  'backup',
  'extra_ports',
  'subsets',
] as const;

/**
 * Refuses fields that don't fit the kind: a job has no replicas, calls or updates, and a service has no runs. Also
 * refuses a job without `run`, and a service or job that waits for itself.
 */
export function checkJob(service: Service, refuse: Refuse): void {
  const isJob = service.kind === 'job';
  for (const field of isJob ? serviceOnly : (['job', 'schedule'] as const)) {
    // `stack stop` stops a cron job too.
    if (service[field] === undefined || (field === 'stopped' && service.schedule)) continue;
    const message = isJob
      ? 'is for long-running services; leave it out of a job'
      : 'is for jobs; leave it out or set kind to job';
    refuse(`$.${field}`, service[field], isJob ? 'service_only' : 'job_only', message);
  }
  if (isJob && !service.run) refuse('$.run', undefined, 'required', 'is missing: a job needs a program to run');
  if (isJob && service.run?.restart_policy !== undefined)
    refuse(
      '$.run.restart_policy',
      service.run.restart_policy,
      'service_only',
      'is for long-running services; set job.retries instead',
    );
  if (isJob && service.run?.post_start !== undefined)
    refuse(
      '$.run.post_start',
      service.run.post_start,
      'service_only',
      'is for long-running services; add the command to that of the job',
    );
  for (const field of ['after', 'after_started'] as const) {
    const at = service[field]?.indexOf(service.name) ?? -1;
    if (at >= 0) refuse(childPath(`$.${field}`, at), service.name, 'self', 'must not contain the service itself');
  }
}
