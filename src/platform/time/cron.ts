// Computes the run times of cron schedules in their time zone, with the library croner.
// Guarantees: run times are whole minutes, strictly after the given time, and equal on every machine with the same time
// zone data. An invalid schedule is returned as a problem, never thrown. Daylight saving: a schedule without a wildcard
// in minute and hour names times of day. A skipped time runs in the first minute after the gap, a repeated one runs
// once. Other schedules follow the clock: skipped times do not run, repeated hours run twice.
import { unlessThrown } from '#model/core/unless-thrown.ts';
import type { Schedule, Schedules } from '#plan/core/cluster/snapshot.ts';
import { Cron } from 'croner';

const nicknames: Readonly<Record<string, string>> = {
  '@hourly': '0 * * * *',
  '@daily': '0 0 * * *',
  '@weekly': '0 0 * * 0',
  '@monthly': '0 0 1 * *',
  '@yearly': '0 0 1 1 *',
};

/** Parsed schedules, as a controller asks for the same ones again and again. */
const parsed = new Map<string, Cron | ScheduleProblem>();
const maxParsed = 10_000;

/** Why a schedule is invalid, in words for its author. */
export interface ScheduleProblem {
  /** Field of the schedule. */
  field: 'cron' | 'time_zone';
  message: string;
}

/** Returns what is wrong with a schedule, without the field's path; undefined if it is valid. */
export function scheduleProblem(schedule: Schedule): ScheduleProblem | undefined {
  const parsedCron = readSchedule(schedule);
  return parsedCron instanceof Cron ? undefined : parsedCron;
}

/** The schedules as the planner uses them. */
export const cronSchedules: Schedules = {
  problem: (schedule) => {
    const problem = scheduleProblem(schedule);
    return problem && { path: `$.schedule.${problem.field}`, message: problem.message };
  },
  nextRun: (schedule, afterMs) => {
    const parsedCron = readSchedule(schedule);
    return parsedCron instanceof Cron ? parsedCron.nextRun(new Date(afterMs))?.getTime() : undefined;
  },
};

function isZone(name: string): boolean {
  return unlessThrown(() => new Intl.DateTimeFormat('en', { timeZone: name }).format(0) !== '') ?? false;
}

/** Returns a parsed schedule, or its problem, from a cache that is emptied when it is full. */
function readSchedule({ cron, time_zone: zone }: Schedule): Cron | ScheduleProblem {
  const key = `${zone} ${cron}`;
  const cached = parsed.get(key);
  if (cached !== undefined) return cached;
  if (parsed.size >= maxParsed) parsed.clear();
  const parsedCron = parse(cron, zone);
  parsed.set(key, parsedCron);
  return parsedCron;
}

/** Parses a cron expression in a time zone, or returns what is wrong with either. */
function parse(cron: string, zone: string): Cron | ScheduleProblem {
  if (!isZone(zone)) {
    return {
      field: 'time_zone',
      message: `must be a time zone of the IANA database, such as UTC or Europe/Berlin; found ${JSON.stringify(zone)}`,
    };
  }
  const cronProblem = (message: string): ScheduleProblem => ({ field: 'cron', message });
  const fields = Object.hasOwn(nicknames, cron) ? nicknames[cron] : cron;
  const expected = `must be five fields (minute, hour, day of month, month, day of week) or one of ${Object.keys(nicknames).join(', ')}; found ${JSON.stringify(cron)}`;
  if (fields === undefined || fields.trim().split(/\s+/).length !== 5) return cronProblem(expected);
  try {
    const parsedCron = new Cron(fields, { mode: '5-part', timezone: zone, paused: true, fixedTimeRule: 'no-wildcard' });
    return parsedCron.nextRun(new Date(0))
      ? parsedCron
      : cronProblem(`never runs: ${JSON.stringify(cron)} names a day that does not exist`);
  } catch (thrown) {
    const why = thrown instanceof Error ? thrown.message.replace(/^CronPattern: /, '') : String(thrown);
    return cronProblem(`${expected}: ${why}`);
  }
}
