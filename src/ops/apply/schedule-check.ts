// Checks schedules with the controller's own rules: a JSON schema can't check calendar expressions.
import { scheduleProblem } from '#platform/time/cron.ts';
import { scheduleOf } from '#model/defaults.ts';
import type { Service } from '#model/generated.ts';
import type { AnyRecord } from '#model/kinds.ts';
import { type Problem, show } from '#model/validation/problem.ts';

/** The problems of a service's schedule; none if it has no schedule. */
export function scheduleProblems(record: AnyRecord): Problem[] {
  const schedule = scheduleOf(record as Service);
  const problem = schedule && scheduleProblem(schedule);
  if (!problem) return [];
  return [{ path: `$.schedule.${problem.field}`, found: show(schedule[problem.field]), rule: problem.field, message: problem.message }];
}
