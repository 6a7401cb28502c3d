// Fills in the defaults of jobs and their schedules.
import type * as t from '#model/core/generated.ts';

/** Returns the kind of a service: `service` runs continuously, and `job` to completion. */
export function serviceKindOf(service: Pick<t.Service, 'kind'>): 'service' | 'job' {
  return service.kind ?? 'service';
}

export interface ResolvedJob {
  parallelism: number;
  retries: number;
  /** Absent: no time limit. */
  deadline_s?: number;
  keep: number;
}

/** Returns the settings for the runs of a job, with their defaults. */
export function jobSettingsOf(service: Pick<t.Service, 'job'>): ResolvedJob {
  const job = service.job ?? {};
  return {
    parallelism: job.parallelism ?? 1,
    retries: job.retries ?? 0,
    ...(job.deadline_s !== undefined && { deadline_s: job.deadline_s }),
    keep: job.keep ?? 10,
  };
}

export type ResolvedSchedule = Required<NonNullable<t.Service['schedule']>>;

/** Returns the schedule of a job, with its defaults; undefined if it has none. That of a stopped job is paused. */
export function scheduleOf(service: Pick<t.Service, 'schedule' | 'stopped'>): ResolvedSchedule | undefined {
  const { schedule } = service;
  return (
    schedule && {
      cron: schedule.cron,
      time_zone: schedule.time_zone ?? 'UTC',
      concurrency: schedule.concurrency ?? 'forbid',
      paused: schedule.paused === true || service.stopped === true,
      start_within_s: schedule.start_within_s ?? 300,
    }
  );
}
