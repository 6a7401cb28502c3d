// Ranks the apps for the OOM killer of the kernel, and notices when the machine runs out of memory.
// Guarantees: works between the passes, also without the store and the engine. Only its guard kills.
import type { Part, PassResult } from '#agent/core/part.ts';
import { driverOf } from '#model/core/drivers.ts';
import type { Assignment, DriverName } from '#model/core/generated.ts';
import { explainReason } from '#model/explain/reasons.ts';
import { isOutOfMemory, runKey } from '#plan/apps/health/readiness-and-crashes.ts';
import {
  type AppMemory,
  censusAtKill,
  fullerCensus,
  isCensusDue,
  isShort,
  lacksCulprit,
  lastingShortage,
  type MachineMemory,
  type MemoryCensus,
  memoryPollMs,
  oomScoresOf,
  type Shortage,
  shortageAfterKill,
} from '#plan/apps/instances/memory.ts';
import type { ConditionView } from '#plan/core/conditions.ts';
import type { Unit } from '#plan/core/unit.ts';
import type { Clock, Timer } from '#platform/ports.ts';
import type { KernelMemory } from './kernel.ts';
import type { ThrashGuard } from './thrash-guard.ts';

export interface MemoryWatchOptions {
  clock: Clock;
  kernel: KernelMemory;
  guard?: ThrashGuard | undefined;
  /** Called if the conditions have changed. */
  onChange: () => void;
}

interface App {
  assignment: Assignment;
  driver: DriverName;
  unit: Unit;
}

export class MemoryWatch implements Part {
  readonly #options: MemoryWatchOptions;
  /** By the name of the instance. */
  #apps: ReadonlyMap<string, App> = new Map();
  #assigned: readonly Assignment[] = [];
  /** Apps without a limit that the kernel has ended since the last poll. */
  readonly #killed: Assignment[] = [];
  #hasNewRun = false;
  #guardKills = 0;
  #census: MemoryCensus | undefined;
  #atLastKill: MemoryCensus | undefined;
  #shortage: Shortage | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: MemoryWatchOptions) {
    this.#options = options;
  }

  start(): void {
    void this.#poll();
  }

  /**
   * Takes over the apps of a pass, and notes which have newly started, or were killed for lack of memory without a
   * limit.
   */
  follow({ work }: Pick<PassResult, 'work'>): void {
    const apps = new Map<string, App>();
    for (const { assignment, name, unit: observed } of work) {
      const before = this.#apps.get(name)?.unit;
      // If the engine does not respond, its containers still run.
      const unit = observed.known ? observed.value : before;
      const driver = driverOf(assignment);
      if (!driver || !unit) continue;

      apps.set(name, { assignment, driver, unit });
      if (before?.state === unit.state && runKey(before) === runKey(unit)) continue;
      if (unit.state === 'running') this.#hasNewRun = true;
      if (before && isOutOfMemory(unit) && !hasLimit(assignment)) this.#killed.push(assignment);
    }
    this.#apps = apps;
    this.#assigned = work.map(({ assignment }) => assignment);
  }

  conditions(): ConditionView[] {
    return this.#shortage ? [{ type: 'memory_exhausted', ...explainReason(this.#shortage.reason) }] : [];
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#options.guard?.stop();
  }

  /** Reads the machine's memory, acts on a shortage, and schedules the next reading. */
  async #poll(): Promise<void> {
    const { clock, kernel, onChange } = this.#options;
    // Taken first, so that the machine's count includes them.
    const killed = this.#killed.splice(0);
    const machine = await kernel.machine();
    const reported = this.#shortage?.reason;
    if (machine) await this.#update(machine, killed);
    if (this.#isClosed) return;

    if (this.#shortage?.reason !== reported) onChange();
    this.#timer = clock.after(memoryPollMs(machine), () => void this.#poll());
  }

  /**
   * Measures and ranks the apps again if that is due, and updates the shortage of memory that the node reports. A
   * census is one measurement of the machine and all apps; a shortage is explained by the census at the time of a kill.
   * `killed`: the apps without a limit that the kernel has killed since the last poll.
   */
  async #update(machine: MachineMemory, killed: readonly Assignment[]): Promise<void> {
    const nowMs = this.#options.clock.monotonic();
    const before = this.#census;
    const hasNewRun = this.#hasNewRun;
    const guardKills = this.#options.guard?.kills() ?? 0;
    const hasThrashed = guardKills !== this.#guardKills;
    this.#guardKills = guardKills;
    const isDue = !before || hasNewRun || hasThrashed || isCensusDue(before, machine, nowMs);
    const census = isDue ? await this.#rank(machine) : before;
    this.#census = census;

    const atKill = hasThrashed ? fullerCensus(before ?? census, census) : before && censusAtKill(before, census);
    this.#atLastKill = atKill ?? this.#atLastKill;
    let shortage = this.#shortage;
    if (atKill && (hasThrashed || isShort(atKill.machine))) shortage = shortageAfterKill(shortage, atKill, nowMs);
    if (hasNewRun && lacksCulprit(shortage, nowMs)) shortage = shortageAfterKill(shortage, census, nowMs);
    for (const app of killed) shortage = shortageAfterKill(shortage, this.#atLastKill ?? census, nowMs, app);
    this.#shortage = shortage && lastingShortage(shortage, machine, this.#assigned, nowMs);
  }

  /** Measures the running apps, sets the OOM score of their processes, and returns the measurements. */
  async #rank(earlierReading: MachineMemory): Promise<MemoryCensus> {
    const { clock, kernel } = this.#options;
    this.#hasNewRun = false;
    const running = [...this.#apps.values()].filter(({ unit }) => unit.state === 'running');
    const measured = await kernel.units(running);
    const apps = running.flatMap(({ assignment, unit }, at): (AppMemory & { pids: number[] })[] => {
      const memory = measured[at];
      const { revision, service } = assignment;
      const ageMs = Math.abs(clock.now() - (unit.startedAt ?? 0));
      return memory ? [{ ...memory, service, revision, hasLimit: hasLimit(assignment), ageMs }] : [];
    });
    // Read again: the memory of an app that was killed meanwhile must not count as that of other programs.
    const census = { atMs: clock.monotonic(), machine: (await kernel.machine()) ?? earlierReading, apps };

    const scores = oomScoresOf(census);
    await Promise.all(scores.map((score, at) => kernel.setScore(apps[at]?.pids ?? [], score)));
    return census;
  }
}

function hasLimit({ resources }: Assignment): boolean {
  return resources?.memory_bytes !== undefined;
}
