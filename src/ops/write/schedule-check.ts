// Checks schedules with the controller's own rules: a JSON schema can't check calendar expressions.
import { scheduleProblem } from '#platform/time/cron.ts';
import { scheduleOf } from '#model/jobs/defaults.ts';
import type { ClusterMeta, Service } from '#model/core/generated.ts';
import type { AnyRecord } from '#model/core/kinds.ts';
import { type Problem, show } from '#model/core/problem.ts';

/** Returns the problems of the schedules of a job, of backups, of updates or of the maintenance window. */
export function scheduleProblems(record: AnyRecord): Problem[] {
  const { schedule: cron = '@daily', time_zone = 'UTC', verify } = (record as Service).backup ?? {};
  const { follow } = (record as Service).update ?? {};
  // Each entry has a schedule, and the paths of the two fields that it comes from.
  return [
    {
      schedule: follow && { cron: follow.schedule, time_zone: follow.time_zone ?? 'UTC' },
      cron: 'update.follow.schedule',
      time_zone: 'update.follow.time_zone',
    },
    { schedule: scheduleOf(record as Service), cron: 'schedule.cron', time_zone: 'schedule.time_zone' },
    {
      schedule: (record as ClusterMeta).maintenance_window,
      cron: 'maintenance_window.cron',
      time_zone: 'maintenance_window.time_zone',
    },
    { schedule: { cron, time_zone }, cron: 'backup.schedule', time_zone: 'backup.time_zone' },
    {
      schedule: verify === undefined ? undefined : { cron: verify, time_zone: 'UTC' },
      cron: 'backup.verify',
      time_zone: '',
    },
  ].flatMap(({ schedule, ...paths }) => {
    const problem = schedule && scheduleProblem(schedule);
    if (!problem) return [];
    return [
      {
        path: `$.${paths[problem.field]}`,
        found: show(schedule[problem.field]),
        rule: problem.field,
        message: problem.message,
      },
    ];
  });
}
