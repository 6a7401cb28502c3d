// Keeps one user's records from stopping a planner: interrupts a plan that takes too long, finds the records that cause
// that by planning each stack alone, and freezes those (ADR 49).
// Guarantees: a record is frozen for its time only if its own stack is slow. If no stack is, the limit grows, up
// to 20 s. A freeze ends when the record changes or is deleted, and is checked again later.
// Callers must: treat frozen records as invalid, and retry a pass that throws.
import { PhotonError } from '#model/core/errors.ts';
import { unlessThrown } from '#model/core/unless-thrown.ts';
import type { BasePorts } from '#platform/ports.ts';
import { processorMs } from '#platform/time/clock.ts';
import type { runWithin } from '#platform/time/time-limit.ts';
import { isLarge, type Kills } from './kills.ts';

/** One version of a record that a user decides. */
export interface Input {
  /** Names the record and its version. */
  name: string;
  /** Its stack or node. The records of an owner share their time. */
  owner: string;
  record: object;
}

/** Evaluates some inputs as if no others existed. */
export interface Trial<I> {
  /** Must be pure. */
  plan(inputs: readonly I[]): unknown;
  /** Returns how many instances an input has, or asks for. */
  instancesOf(input: I): number;
}

export interface PlanGuardPorts extends Pick<BasePorts, 'clock' | 'log'> {
  kills: Kills;
  /** Absent in the simulation: plans then have no limit. */
  runWithin?: typeof runWithin | undefined;
  /** Called while a long examination advances. */
  watchdog?: (() => void) | undefined;
}

interface CalibratedTrial<I> extends Trial<I> {
  /** What a plan may take without any input. */
  fixedMs: number;
}

interface Step {
  maxMs: number;
  /** Since its last success, and since a cause was found. */
  timeouts: number;
}

const maxStepMs = 3000;
/** For a large cluster. systemd would kill a daemon that is blocked for much longer. */
const ceilingMs = 20_000;
/** The time of a stack: this, and `instanceMs` for each record and instance, up to `maxOwnerMs`. */
const ownerMs = 1000;
/** Three times what the placement of an instance takes, and fifty times what a running one does. */
const instanceMs = 0.5;
const maxOwnerMs = 2 * maxStepMs;
/** What the timeouts of one stack may take between two retries. */
const maxWastedMs = 10_000;
/** Several stacks that take longer together are only examined in smaller groups. */
const groupMs = 250;
/** After a timeout, so that the daemon responds to requests. */
const restMs = 100;
const retryAfterMs = 600_000;

const tooSlow = 'takes too long to plan, and is frozen';
const amongSlow = 'is frozen for up to ten minutes, because many records of its stack take too long to plan';

const sizeOf = ({ record }: Input): number => JSON.stringify(record).length;

export class PlanGuard {
  readonly #ports: PlanGuardPorts;
  readonly #steps = new Map<string, Step>();
  /** The names of the inputs of the last complete pass, and of those that were examined since. */
  #checked = new Set<string>();
  readonly #slow = new Set<string>();
  /** By owner: the time of its trials that have timed out. */
  readonly #wastedMs = new Map<string, number>();
  /** When the slow inputs get another try. */
  #retryAtMs = Infinity;
  /** Until then each new input is examined before a plan has it. */
  #waryUntilMs = -Infinity;
  #suspectsAll = false;

  constructor(ports: PlanGuardPorts) {
    this.#ports = ports;
  }

  /** Whether the caller should add the inputs that are too many to track in each pass. */
  get suspectsAll(): boolean {
    return this.#suspectsAll;
  }

  /** Runs a pure step, which may be interrupted and repeated. Throws `too_large` if it takes too long. */
  limit<T>(name: string, work: () => T): T {
    const { runWithin } = this.#ports;
    if (!runWithin) return work();
    const step = this.#steps.get(name) ?? { maxMs: maxStepMs, timeouts: 0 };
    this.#steps.set(name, step);
    const result = runWithin(step.maxMs, work, () => {
      this.#noteTimeout(step);
      throw new PhotonError('too_large', `the step "${name}" took too long; the daemon searches for the cause`);
    });
    step.timeouts = 0;
    return result;
  }

  /**
   * Reacts to a plan that took too long. The first timeout suspects the new inputs, and the second one all. After that,
   * the cluster is just large. If the longest time is too short as well, the search begins again.
   */
  #noteTimeout(step: Step): void {
    this.#examineNewInputsForAWhile();
    step.timeouts++;
    if (step.timeouts === 1) return;
    if (step.timeouts === 2) this.#suspectAll();
    else if (step.maxMs < ceilingMs) step.maxMs = Math.min(2 * step.maxMs, ceilingMs);
    else {
      step.timeouts = 0;
      this.#ports.log.error(
        { limit_ms: step.maxMs },
        'could not plan in time, and no single stack is slow. Use a faster machine',
      );
    }
  }

  #suspectAll(): void {
    this.#checked.clear();
    // So far, an input may have been blamed for a record that was no input.
    if (!this.#suspectsAll) this.#unfreezeAll();
    this.#suspectsAll = true;
    this.#examineNewInputsForAWhile();
  }

  #examinesNewInputs(): boolean {
    return this.#ports.clock.monotonic() < this.#waryUntilMs;
  }

  #examineNewInputsForAWhile(): void {
    const nowMs = this.#ports.clock.monotonic();
    this.#waryUntilMs = nowMs + 2 * retryAfterMs;
    this.#retryAtMs = Math.min(this.#retryAtMs, nowMs + retryAfterMs);
  }

  /**
   * Returns why an input is frozen, that is, left out of plans; undefined if it may be planned. The text continues a
   * sentence whose subject is its record.
   */
  whyFrozen({ name, owner }: Input): string | undefined {
    if (this.#checked.has(name)) return undefined;
    if (this.#slow.has(name)) return tooSlow;
    if ((this.#wastedMs.get(owner) ?? 0) >= maxWastedMs) return amongSlow;
    return this.#ports.kills.whyFrozen(name);
  }

  /**
   * Runs a planning pass, and then counts the inputs that are not frozen as checked: they are no longer suspected of
   * timeouts or crashes. After a recent timeout, only `examine` can add checked inputs.
   */
  async pass<T>(inputs: readonly Input[], work: () => Promise<T>): Promise<T> {
    const { kills } = this.#ports;
    // The examination has found nothing slow.
    if (this.#wastedMs.size === 0) this.#suspectsAll = false;
    const planned = inputs.filter((input) => this.whyFrozen(input) === undefined);
    const result = await this.#countingKills(planned, work);

    const names = new Set(planned.map(({ name }) => name));
    // A step outside this pass may have asked for an examination meanwhile.
    this.#checked = this.#examinesNewInputs() ? names.intersection(this.#checked) : names;
    kills.forget(names);
    return result;
  }

  /**
   * Runs work on several inputs. If the process dies meanwhile, that counts against the unchecked ones; against those
   * that were in progress at an earlier crash, only if they are large.
   */
  #countingKills<T>(inputs: readonly Input[], work: () => Promise<T>): Promise<T> {
    const { kills } = this.#ports;
    // A small input hardly causes a kill, so its second one counts only while it is tried alone.
    const suspects = inputs.filter(({ name, record }) =>
      kills.wasInterrupted(name) ? isLarge(record) : !this.#checked.has(name),
    );
    const names = suspects.map(({ name }) => name);
    return kills.during(names, work);
  }

  /**
   * Plans suspect inputs on trial, and freezes those that are too slow. Suspects are unchecked inputs that were in
   * progress at a crash, or all unchecked ones after a recent timeout. Other work runs between the trials. Returns
   * whether it has frozen any.
   */
  async examine<I extends Input>(inputs: readonly I[], newTrial: () => Trial<I>): Promise<boolean> {
    const { clock, kills } = this.#ports;
    if (clock.monotonic() >= this.#retryAtMs) this.#unfreezeAll();
    const hadRecentTimeout = this.#examinesNewInputs();
    const suspects = inputs.filter(
      (input) => this.#isNew(input) && (hadRecentTimeout || kills.wasInterrupted(input.name)),
    );
    if (suspects.length === 0) return false;

    const trial = await this.#calibrate(newTrial());
    // The cause is none of the inputs.
    if (!trial) return false;

    for (const input of suspects.filter(({ name }) => kills.wasInterrupted(name))) await this.#tryAlone(input, trial);
    if (hadRecentTimeout) {
      const owners = new Set(suspects.map(({ owner }) => owner));
      const planned = inputs.filter((input) => owners.has(input.owner) && this.whyFrozen(input) === undefined);
      const byOwner = [...Map.groupBy(planned, ({ owner }) => owner).values()];
      await this.#countingKills(planned, () => this.#examineOwners(byOwner, trial));
    }
    return suspects.some((input) => this.whyFrozen(input) !== undefined);
  }

  #isNew(input: Input): boolean {
    return !this.#checked.has(input.name) && this.whyFrozen(input) === undefined;
  }

  #unfreezeAll(): void {
    this.#retryAtMs = Infinity;
    if (this.#wastedMs.size > 0) this.#examineNewInputsForAWhile();
    this.#slow.clear();
    this.#wastedMs.clear();
  }

  /** Measures a plan without inputs, which shows the speed of this machine and the cost of the nodes. */
  async #calibrate<I>(trial: Trial<I>): Promise<CalibratedTrial<I> | undefined> {
    let tookMs = 0;
    const timed = (): void => {
      const beginMs = processorMs();
      trial.plan([]);
      tookMs = processorMs() - beginMs;
    };
    if (!(await this.#endsWithin(maxStepMs, timed))) return undefined;
    return { ...trial, fixedMs: Math.min(maxStepMs, 3 * tookMs) };
  }

  async #tryAlone<I extends Input>(input: I, trial: CalibratedTrial<I>): Promise<void> {
    if (!this.#isNew(input)) return;
    const isFast = await this.#ports.kills.during([input.name], () =>
      this.#endsWithinOwnersTime(input.owner, [input], trial),
    );
    if (!isFast) this.#freeze(input);
  }

  /**
   * Bisects the stacks to find slow ones: accepts a group that plans quickly, and otherwise examines each half. Each
   * list has the inputs of one stack that are not frozen.
   */
  async #examineOwners<I extends Input>(owners: readonly (readonly I[])[], trial: CalibratedTrial<I>): Promise<void> {
    const [first = [], second] = owners;
    if (!second) return this.#examineOwner(first, trial);

    const all = owners.flat();
    if (await this.#endsWithin(trial.fixedMs + groupMs, () => trial.plan(all))) return this.#accept(all);
    const half = Math.ceil(owners.length / 2);
    await this.#examineOwners(owners.slice(0, half), trial);
    await this.#examineOwners(owners.slice(half), trial);
  }

  /**
   * Accepts as many new inputs of a stack as fit its time together with the accepted ones, and freezes the others. So it
   * also finds inputs that are only slow together, such as a long chain of dependencies.
   */
  async #examineOwner<I extends Input>(all: readonly I[], trial: CalibratedTrial<I>): Promise<void> {
    const tryToAccept = async (added: readonly I[], owner: string): Promise<boolean> => {
      const accepted = all.filter(({ name }) => this.#checked.has(name));
      const isFast = await this.#endsWithinOwnersTime(owner, [...accepted, ...added], trial);
      if (isFast) this.#accept(added);
      return isFast;
    };

    // A slow input is most likely a large one, and costs the fewest timeouts if it comes last.
    const sizes = new Map(all.map((input) => [input, this.#isNew(input) ? sizeOf(input) : 0]));
    const sorted = all.toSorted((a, b) => (sizes.get(a) ?? 0) - (sizes.get(b) ?? 0));
    /** Inputs of which at least one does not fit. */
    let suspects: I[] = [];
    for (;;) {
      const unexamined = sorted.filter((input) => this.#isNew(input));
      const [next] = unexamined;
      if (!next) return;

      if (suspects.length === 1) {
        this.#freeze(next);
        suspects = [];
        continue;
      }
      const added = suspects.length === 0 ? unexamined : suspects.slice(0, Math.ceil(suspects.length / 2));
      suspects = (await tryToAccept(added, next.owner)) ? suspects.slice(added.length) : added;
    }
  }

  #accept(inputs: readonly Input[]): void {
    for (const { name } of inputs) this.#checked.add(name);
  }

  #freeze({ name }: Input): void {
    this.#slow.add(name);
    this.#ports.log.warn({ record: name }, 'a record takes too long to plan, and is frozen');
  }

  /** Checks whether a plan of these inputs ends within the time of their stack. */
  async #endsWithinOwnersTime<I>(owner: string, inputs: readonly I[], trial: CalibratedTrial<I>): Promise<boolean> {
    const instances = inputs.reduce((sum, input) => sum + 1 + trial.instancesOf(input), 0);
    const maxMs = trial.fixedMs + Math.min(maxOwnerMs, ownerMs + instances * instanceMs);
    if (await this.#endsWithin(maxMs, () => trial.plan(inputs))) return true;

    this.#wastedMs.set(owner, (this.#wastedMs.get(owner) ?? 0) + maxMs);
    for (const step of this.#steps.values()) step.timeouts = 0;
    this.#examineNewInputsForAWhile();
    return false;
  }

  /** Checks whether `plan` ends within `maxMs`. If not, it rests afterwards. */
  async #endsWithin(maxMs: number, plan: () => unknown): Promise<boolean> {
    const { clock, runWithin, watchdog } = this.#ports;
    const endsInTime = (): boolean => {
      // A planner that throws is not slow, and the pass reports that.
      unlessThrown(plan);
      return true;
    };
    const isFast = runWithin ? runWithin(maxMs, endsInTime, () => false) : endsInTime();
    watchdog?.();
    await clock.sleep(isFast ? 0 : restMs);
    return isFast;
  }
}
