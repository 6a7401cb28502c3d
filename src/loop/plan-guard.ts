// Keeps one user's records from stopping a planner: interrupts a plan that takes too long, finds the records that cause
// that by planning them alone, and freezes those (ADR 49).
// Guarantees: nothing is frozen for its time unless a whole plan has timed out, and then only if it is slow on its own, or
// with the others of its stack. Otherwise the limit grows. A freeze ends when the record changes or is deleted, and is
// checked again later.
// Callers must: treat frozen records as invalid, and retry a pass that throws.
import { PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import type { BasePorts } from '#platform/ports.ts';
import { processorMs } from '#platform/time/clock.ts';
import type { runWithin } from '#platform/time/time-limit.ts';
import { isLarge, type Kills } from './kills.ts';

/** One version of a record that a user decides. */
export interface Input {
  key: string;
  version: string;
  /** Its stack. The slow records of a stack share their time. */
  owner: string;
  /** The instances that it has, or asks for. */
  instances: number;
  record: object;
}

export interface PlanGuardPorts extends Pick<BasePorts, 'clock' | 'log'> {
  kills: Kills;
  /** Absent in the simulation: plans then have no limit. */
  runWithin?: typeof runWithin | undefined;
  /** Called while a long examination advances. */
  watchdog?: (() => void) | undefined;
}

/** Plans as if only these inputs existed, and discards the plan. Must be pure. */
type PlanAlone<I> = (inputs: readonly I[]) => unknown;

interface Planner<I> {
  planAlone: PlanAlone<I>;
  /** What a plan may take without any input. */
  fixedMs: number;
}

interface Step {
  maxMs: number;
  /** Since its last success, and since a cause was found. */
  timeouts: number;
}

/** A fifth of a lease. */
const maxStepMs = 3000;
/** What the records of one owner may take beyond the usual. */
const maxOwnerMs = 1000;
/** However many instances they have. */
const maxAloneMs = 2 * maxStepMs;
/** A search by halves wastes at most this in each step. */
const maxGroupMs = 250;
/** What the placement of an instance takes. */
const usualMs = 0.2;
/** For a collection of garbage, and for code that is not compiled yet. */
const slackMs = 10;
const checkAgainMs = 600_000;

/** The name under which kills count that may have any new record as their cause. */
const anyInput = 'plan';
const nameOf = ({ key, version }: Input): string => `plan ${key} ${version}`;
const usualMsOf = (inputs: readonly Input[]): number =>
  inputs.reduce((sum, { instances }) => sum + (1 + instances) * usualMs, 0);
const tooSlow = 'takes too long to plan, and is frozen';

export class PlanGuard {
  readonly #ports: PlanGuardPorts;
  readonly #steps = new Map<string, Step>();
  /** The names of the inputs of the last complete pass, and of those that were examined since. */
  #checked = new Set<string>();
  readonly #slow = new Set<string>();
  /** By owner: the time that its records took beyond the usual. */
  readonly #spentMs = new Map<string, number>();
  /** When the slow inputs get another try. */
  #checkAgainAtMs = Infinity;
  /** Until then each new input is examined before a plan has it. */
  #waryUntilMs = -Infinity;

  constructor(ports: PlanGuardPorts) {
    this.#ports = ports;
  }

  /** Runs a pure step, which may be interrupted and repeated. Throws `too_large` if it takes too long. */
  limit<T>(name: string, work: () => T): T {
    const { runWithin } = this.#ports;
    if (!runWithin) return work();
    const step = this.#steps.get(name) ?? { maxMs: maxStepMs, timeouts: 0 };
    this.#steps.set(name, step);
    const result = runWithin(step.maxMs, work, () => {
      this.#noteTimeout(step);
      throw new PhotonError(
        'too_large',
        `the step "${name}" took too long; the records that cause this will be frozen`,
      );
    });
    step.timeouts = 0;
    return result;
  }

  /** The first timeout suspects the new inputs, and the second one all. After that, the cluster is just large. */
  #noteTimeout(step: Step): void {
    this.#beWary();
    step.timeouts++;
    if (step.timeouts === 2) this.#checked.clear();
    if (step.timeouts > 2) step.maxMs *= 2;
  }

  #isWary(): boolean {
    return this.#ports.clock.monotonic() < this.#waryUntilMs || this.#ports.kills.wasInterrupted(anyInput);
  }

  #beWary(): void {
    const nowMs = this.#ports.clock.monotonic();
    this.#waryUntilMs = nowMs + 2 * checkAgainMs;
    this.#checkAgainAtMs = Math.min(this.#checkAgainAtMs, nowMs + checkAgainMs);
  }

  /** Runs a pass. `work` gets the frozen inputs, each with the reason. */
  async pass<T>(inputs: readonly Input[], work: (frozen: ReadonlyMap<Input, string>) => Promise<T>): Promise<T> {
    const { kills } = this.#ports;
    const frozen = new Map<Input, string>();
    for (const input of inputs) {
      const why = this.#whyFrozen(input);
      if (why !== undefined) frozen.set(input, why);
    }

    const planned = inputs.filter((input) => !frozen.has(input));
    const added = planned.filter((input) => !this.#checked.has(nameOf(input)));
    const large = planned.filter((input) => this.#isSuspect(input) && isLarge(input.record)).map(nameOf);
    const result = await kills.during(added.length + large.length > 0 ? [anyInput, ...large] : [], () => work(frozen));

    const names = new Set(planned.map(nameOf));
    // A step outside this pass may have asked for an examination meanwhile.
    this.#checked = this.#isWary() ? names.intersection(this.#checked) : names;
    kills.forget([anyInput, ...names]);
    return result;
  }

  #isSuspect(input: Input): boolean {
    return !this.#checked.has(nameOf(input)) || this.#ports.kills.wasInterrupted(nameOf(input));
  }

  #whyFrozen(input: Input): string | undefined {
    return this.#slow.has(nameOf(input)) ? tooSlow : this.#ports.kills.whyFrozen(nameOf(input));
  }

  /**
   * After a recent timeout or kill, finds the slow ones among the new inputs. Other work runs between its steps.
   * Returns whether it has frozen any.
   */
  async examine<I extends Input>(inputsNow: () => readonly I[], newPlanner: () => PlanAlone<I>): Promise<boolean> {
    if (this.#ports.clock.monotonic() >= this.#checkAgainAtMs) this.#thaw();
    if (!this.#isWary()) return false;

    const slowBefore = this.#slow.size;
    const isNew = (input: I): boolean => !this.#checked.has(nameOf(input)) && this.#whyFrozen(input) === undefined;
    for (let added = inputsNow().filter(isNew); added.length > 0; added = inputsNow().filter(isNew)) {
      const planAlone = newPlanner();
      // Shows the speed of this machine, and the cost of the nodes.
      const emptyMs = await this.#measure([anyInput], maxStepMs, () => planAlone([]));
      const planner = { planAlone, fixedMs: slackMs + 3 * Math.min(emptyMs, maxStepMs) };
      const byOwner = Map.groupBy(inputsNow(), ({ owner }) => owner);
      await this.#examineGroup(added, planner);
      for (const [owner, ofOwner] of Map.groupBy(added, (input) => input.owner))
        await this.#examineOwner(byOwner.get(owner) ?? [], ofOwner, planner);
    }
    return this.#slow.size > slowBefore;
  }

  #thaw(): void {
    this.#checkAgainAtMs = Infinity;
    if (this.#slow.size > 0) this.#beWary();
    this.#slow.clear();
    this.#spentMs.clear();
  }

  /** Searches a group by halves for inputs that are slow alone. */
  async #examineGroup<I extends Input>(group: readonly I[], planner: Planner<I>): Promise<void> {
    const [first, second] = group;
    if (first && !second) return this.#examineOne(first, planner);

    // A kill within a group would not show its cause.
    if (!this.#ports.kills.wasInterrupted(anyInput)) {
      const maxMs = planner.fixedMs + Math.min(usualMsOf(group), maxGroupMs);
      const tookMs = await this.#measure([anyInput], maxMs, () => planner.planAlone(group));
      if (tookMs < Infinity) return group.forEach((input) => this.#checked.add(nameOf(input)));
    }
    const half = Math.ceil(group.length / 2);
    await this.#examineGroup(group.slice(0, half), planner);
    await this.#examineGroup(group.slice(half), planner);
  }

  async #examineOne<I extends Input>(input: I, { fixedMs, planAlone }: Planner<I>): Promise<void> {
    const spentMs = this.#spentMs.get(input.owner) ?? 0;
    // Otherwise each further slow record could buy time with replicas.
    const expectedMs = fixedMs + (spentMs < maxOwnerMs ? usualMsOf([input]) : 0);
    const tookMs = await this.#measure([nameOf(input)], expectedMs + maxOwnerMs - spentMs, () => planAlone([input]));
    this.#spentMs.set(input.owner, Math.min(maxOwnerMs, spentMs + Math.max(0, tookMs - expectedMs)));
    if (tookMs < Infinity) this.#checked.add(nameOf(input));
    else this.#freeze([input]);
  }

  /**
   * Finds inputs that are only slow together, such as a long chain of dependencies. Freezes half of the added ones
   * until the rest fits, so that a stack that is merely large starts in parts.
   */
  async #examineOwner<I extends Input>(all: readonly I[], added: readonly I[], planner: Planner<I>): Promise<void> {
    const isPlanned = (input: I): boolean => this.#whyFrozen(input) === undefined;
    const planned = all.filter(isPlanned);
    const suspects = added.filter(isPlanned);
    if (planned.length < 2 || suspects.length === 0) return;

    const maxMs = planner.fixedMs + usualMsOf(planned) + maxOwnerMs;
    if ((await this.#measure([anyInput], maxMs, () => planner.planAlone(planned))) < Infinity) return;
    this.#freeze(suspects.slice(Math.floor(suspects.length / 2)));
    await this.#examineOwner(planned, suspects, planner);
  }

  #freeze(inputs: readonly Input[]): void {
    for (const input of inputs) {
      this.#slow.add(nameOf(input));
      this.#checked.delete(nameOf(input));
    }
    for (const step of this.#steps.values()) step.timeouts = 0;
    this.#beWary();
    const keys = inputs.slice(0, 20).map(({ key }) => key);
    this.#ports.log.warn({ keys, count: inputs.length }, 'records take too long to plan, and are frozen');
  }

  /** Returns the processor time of a plan; Infinity after a timeout. A kill meanwhile counts for these names. */
  async #measure(names: readonly string[], maxMs: number, plan: () => unknown): Promise<number> {
    const { clock, kills, runWithin, watchdog } = this.#ports;
    const timed = (): number => {
      const beginMs = processorMs();
      // A planner that throws is not slow, and the pass reports that.
      unlessThrown(plan);
      return processorMs() - beginMs;
    };
    await clock.sleep(0);
    watchdog?.();
    return kills.during(names, async () => runWithin?.(Math.min(maxMs, maxAloneMs), timed, () => Infinity) ?? 0);
  }
}
