// Decides from systemd's view of the units whether a daemon crash-loops, and why. Pure.
// Guarantees: a result contains no text of its input, so a stranger may read it.
import { exitCodes } from '#model/core/errors.ts';
import type { UnitProgram } from '#model/install/installation.ts';

export const rescuedPrograms = ['photoncloud-controller', 'photoncloud-agent'] as const satisfies UnitProgram[];

/** What `trackCrashes` needs of `systemctl show`. */
export const unitProperties = [
  'Id',
  'ActiveState',
  'ActiveEnterTimestampMonotonic',
  'NRestarts',
  'Result',
  'ExecMainStatus',
] as const;

type UnitState = Partial<Record<(typeof unitProperties)[number], string>>;

export type CrashCause = 'settings' | 'conflict' | 'memory' | 'hang' | 'signal' | 'error';

/** A daemon that is not stopped, and has not yet run for long. */
export interface Suspect {
  program: (typeof rescuedPrograms)[number];
  /** systemd's count of restarts when the daemon became a suspect. */
  restartsBefore: number;
  restarts: number;
  /** Of the last crash that was seen: systemd forgets it at the next start. */
  cause: CrashCause;
  isRunning: boolean;
}

/** With the crash that began the observation, that makes three crashes. */
const restartsOfLoop = 2;
/** Longer than the daemons' watchdogs, so that a daemon which hangs after each start does not count as working. */
const steadyUs = 60_000_000;

/**
 * Returns the suspects after one more observation. `states`: the properties of each unit as `NAME=VALUE`, with a
 * semicolon between units. `nowUs`: the machine's monotonic clock.
 */
export function trackCrashes(suspects: readonly Suspect[], states: string, nowUs: number): Suspect[] {
  const units = states.split(';').map(parseUnit);

  return rescuedPrograms.flatMap((program) => {
    const unit = units.find(({ Id }) => Id === `${program}.service`);
    // systemd restarts these units after every crash, so only an operator leaves one in these states.
    if (!unit || unit.ActiveState === 'inactive' || unit.ActiveState === 'failed') return [];

    const isRunning = unit.ActiveState === 'active';
    if (isRunning && nowUs - Number(unit.ActiveEnterTimestampMonotonic) >= steadyUs) return [];

    const previous = suspects.find((suspect) => suspect.program === program);
    const count = Number(unit.NRestarts);
    // A restart by hand resets the count.
    const restartsBefore = Math.min(previous?.restartsBefore ?? count, count);
    const cause = causeOf(unit) ?? previous?.cause ?? 'error';
    return [{ program, restartsBefore, restarts: count - restartsBefore, cause, isRunning }];
  });
}

/** Returns the suspects that have crashed often enough for the rescue page. */
export function crashLoopsIn(suspects: readonly Suspect[]): Suspect[] {
  return suspects.filter(({ restarts }) => restarts >= restartsOfLoop);
}

function parseUnit(text: string): UnitState {
  return Object.fromEntries(text.split(' ').map((property) => property.split('='))) as UnitState;
}

/** Returns why a unit has crashed; undefined once it has started again. */
function causeOf({ ExecMainStatus: status, Result: result }: UnitState): CrashCause | undefined {
  if (result === 'success') return undefined;
  if (result === 'oom-kill') return 'memory';
  if (result === 'watchdog' || result === 'timeout') return 'hang';
  if (result === 'signal' || result === 'core-dump') return 'signal';
  if (Number(status) === exitCodes.invalid) return 'settings';
  return Number(status) === exitCodes.conflict ? 'conflict' : 'error';
}
