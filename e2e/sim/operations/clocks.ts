// Wrong clocks that are corrected later, and what must hold afterwards.
import { dayMs, isAhead, parseTimestamp } from '#model/core/time.ts';
import { cronSchedules } from '#platform/time/cron.ts';
import type { Skew } from '#e2e/sim/world/mortal.ts';
import type { World } from '#e2e/sim/world/world.ts';
import type { Operation, Scene } from './scene.ts';

const dayS = dayMs / 1000;
const errorsS = [-365 * dayS, -3600, -90, -10, 10, 90, 1200, 3600, 70 * dayS];

/** Sets the clocks of these programs to the right time plus `ms`. */
export function setClocks({ clock }: World, programs: readonly { skew: Skew }[], ms: number): void {
  for (const { skew } of programs) {
    if (skew.ms !== ms) Object.assign(skew, { ms, setAtMs: clock.monotonic() });
  }
}

export const wrongClock: Operation = {
  name: 'clock',
  weight: 3,
  run: ({ world }, draw) => {
    const errorS = draw.of(errorsS) ?? 0;
    const all = [...world.controllers, ...world.nodes];
    const program = draw.of(all) as (typeof all)[number];
    const forS = draw.between(10, 200);
    const isEverywhere = draw.chance(0.3);
    const sharing = 'machine' in program ? world.nodes.filter(({ machine }) => machine === program.machine) : [program];
    const affected = isEverywhere ? all : sharing;

    setClocks(world, affected, errorS * 1000);
    world.clock.after(forS * 1000, () => setClocks(world, affected, 0));
    const machine = 'machine' in program ? program.machine : program.name;
    return `the clock of ${isEverywhere ? 'each machine' : machine} is off by ${errorS} s for ${Math.round(forS)} s`;
  },
};

/** Returns what a wrong clock has left: a backup that is due later than by its schedule, or is wrongly the newest. */
export function missingOfClocks({ history, operator, world }: Scene): string[] {
  const nowMs = world.clock.now();
  return [...history.records('backup')].flatMap(({ key, record: { due_at: dueAt, service, snapshots } }) => {
    const cron = operator.services.get(service)?.backup?.schedule;
    if (cron === undefined || dueAt === undefined) return [];
    const dueMs = parseTimestamp(dueAt) ?? 0;
    if (dueMs > (cronSchedules.nextRun({ cron, time_zone: 'UTC' }, nowMs + 100_000) ?? 0))
      return `${key}: its next backup is due only at ${dueAt}`;

    // A backup that is due may wait for its data.
    const isMisdated = dueMs > nowMs && isAhead(parseTimestamp(snapshots[0]?.at ?? '') ?? 0, nowMs);
    return isMisdated ? `${key}: its newest backup is of ${snapshots[0]?.at}` : [];
  });
}
