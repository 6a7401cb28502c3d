// The task `pause`: freezes a stack's containers on this node while the parts of its backup save their data (ADR 68).
// Guarantees: a process outside the agent is ready to thaw the containers before they freeze. A pause counts only if
// they were all frozen, and the same, from its start to its end. Once it has ended, no part waits for it.
import { EventEmitter, once } from 'node:events';
import type { Deadlines } from '#agent/processes/deadlines.ts';
import type { OrderHandler, OrderRun, OrderTools, Progress } from '#agent/volumes/orders/handler.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import type { VolumeOrder } from '#model/core/generated.ts';
import { pauseOwnerOf } from '#model/backups/backups.ts';
import type { Clock, Freezer, Timer, UnitGroup } from '#platform/ports.ts';

export interface PauseParts {
  clock: Clock;
  deadlines: Pick<Deadlines, 'arm' | 'disarm' | 'list'>;
  freezer: Freezer | undefined;
}

type Terms = NonNullable<VolumeOrder['pause']>;

/** What each part does, in this order: a first pass, its hook `before`, and the last pass or the start of the dump. */
const stages = ['copy', 'prepare', 'capture'] as const;
type Stage = (typeof stages)[number];

/** The agent ends a pause at its limit, and the deadline this much later. */
const deadlineMarginMs = 5000;

const restarted = 'the agent has restarted';

const nameOf = ({ service, slot }: { service: string; slot: number }): string => `${service}/${slot}`;

interface Outcome {
  /** Why the pause does not count. */
  problem?: string | undefined;
  pausedMs?: number | undefined;
}

/** One pause on this node. It is only in memory, so that of a previous agent never counts. */
class Pause {
  readonly #parts: PauseParts;
  readonly #id: string;
  readonly #changes = new EventEmitter().setMaxListeners(0);
  /** By part: the stages that it has completed. */
  readonly #completed = new Map<string, Set<Stage>>();
  /** The index of the last stage that the parts may begin. */
  #allowed = 0;
  #frozen: { group: UnitGroup; sinceMs: number; timer: Timer } | undefined;
  #freezing: Promise<void> | undefined;
  #outcome: Promise<Outcome> | undefined;
  readonly #ended = new AbortController();

  constructor(parts: PauseParts, id: string) {
    this.#parts = parts;
    this.#id = id;
  }

  /** Fires before the containers thaw. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  get group(): UnitGroup | undefined {
    return this.#frozen?.group;
  }

  hasCompleted(part: string, stage: Stage): boolean {
    return this.#completed.get(part)?.has(stage) === true;
  }

  complete(part: string, stage: Stage): void {
    this.#completed.set(part, (this.#completed.get(part) ?? new Set<Stage>()).add(stage));
    this.#changes.emit('change');
  }

  /** Waits until the parts may begin a stage. Returns false if the pause has ended instead. */
  async untilAllowed(stage: Stage, signal: AbortSignal): Promise<boolean> {
    await this.#until(() => this.#allowed >= stages.indexOf(stage), signal);
    return !this.ended.aborted;
  }

  /** Waits for the end of the pause, and returns whether it counts. */
  async untilEnded(signal: AbortSignal): Promise<boolean> {
    await this.#until(() => false, signal);
    return (await this.end()).problem === undefined;
  }

  /** Lets the parts begin a stage, and waits until all have completed it, or the pause has ended. */
  async runStage(stage: Stage, { parts }: Terms, signal: AbortSignal): Promise<void> {
    if (stage === 'capture' && !this.#frozen) await this.end(restarted);
    this.#allowed = stages.indexOf(stage);
    this.#changes.emit('change');
    await this.#until(() => parts.every((part) => this.hasCompleted(nameOf(part), stage)), signal);
  }

  /** Freezes the containers, for at most the limit. A failure ends the pause. */
  async freeze(terms: Terms): Promise<void> {
    if (!terms.parts.every((part) => this.hasCompleted(nameOf(part), 'prepare'))) await this.end(restarted);
    if (this.ended.aborted) return;
    this.#freezing ??= this.#freeze(terms);
    await this.#freezing.catch((thrown: unknown) => this.end(asPhotonError(thrown).message));
  }

  /** Thaws the containers, and releases the parts. Only the first call decides the outcome. Never rejects. */
  end(problem?: string): Promise<Outcome> {
    this.#outcome ??= this.#end(problem).catch((thrown: unknown) => ({ problem: asPhotonError(thrown).message }));
    return this.#outcome;
  }

  async #freeze({ instances = [], limit_s: limitS }: Terms): Promise<void> {
    const { clock, deadlines, freezer } = this.#parts;
    if (!freezer) throw new PhotonError('unsupported', 'no engine can pause containers');
    const group = await freezer.groupOf(instances);
    if (group.countFrozen() > 0) throw new PhotonError('conflict', 'a container was paused already');

    if (group.size > 0) await deadlines.arm(this.#id, 1000 * limitS + deadlineMarginMs, group.thawCommand);
    const timer = clock.after(1000 * limitS, () => void this.end(`the pause has reached its limit of ${limitS} s`));
    this.#frozen = { group, sinceMs: clock.monotonic(), timer };
    await group.freeze();
  }

  async #end(problem: string | undefined): Promise<Outcome> {
    const { clock, deadlines } = this.#parts;
    this.#ended.abort();
    this.#changes.emit('change');
    await this.#freezing?.catch(() => undefined);
    if (!this.#frozen) return { problem: problem ?? restarted };

    const { group, sinceMs, timer } = this.#frozen;
    timer.cancel();
    const wasFrozen = group.countFrozen() === group.size;
    group.thaw();
    const pausedMs = Math.round(clock.monotonic() - sinceMs);
    await deadlines.disarm(this.#id);

    if (problem !== undefined) return { problem, pausedMs };
    if (!wasFrozen) return { problem: 'a container has resumed or exited during the pause', pausedMs };
    if (await group.hasChanged()) return { problem: 'a container has started during the pause', pausedMs };
    return { pausedMs };
  }

  async #until(isMet: () => boolean, signal: AbortSignal): Promise<void> {
    while (!isMet() && !this.ended.aborted) await once(this.#changes, 'change', { signal });
  }
}

/** The share of one backup order in a pause. If it is disposed before its capture, the pause fails. */
export class PausedPart implements Disposable {
  /** What it saves during the pause. */
  readonly saves: Terms['parts'][number]['saves'];
  /** The stack's databases, if it is a server of another stack. */
  readonly databases: readonly string[] | undefined;
  readonly #pause: Pause;
  readonly #name: string;
  readonly #signal: AbortSignal;

  constructor(pause: Pause, part: Terms['parts'][number], signal: AbortSignal) {
    this.saves = part.saves;
    this.databases = part.databases;
    this.#pause = pause;
    this.#name = nameOf(part);
    this.#signal = signal;
  }

  /** Waits until the first passes of all parts have ended. Returns false if no pause follows. */
  afterFirstPass(): Promise<boolean> {
    this.#pause.complete(this.#name, 'copy');
    return this.#pause.untilAllowed('prepare', this.#signal);
  }

  /**
   * Runs `work` once the stack is frozen on all nodes, and waits for the end of the pause. `work` gets a signal of that
   * end. Returns undefined if no pause takes place; `isWithin` says whether it has lasted until `work` was done.
   */
  async capture<T>(
    work: (frozen: Pick<UnitGroup, 'mapsFilesOn'>, ended: AbortSignal) => Promise<T>,
  ): Promise<{ result: T; isWithin: boolean } | undefined> {
    const pause = this.#pause;
    pause.complete(this.#name, 'prepare');
    if (!(await pause.untilAllowed('capture', this.#signal)) || !pause.group) return undefined;

    const result = await work(pause.group, pause.ended).catch(async (thrown: unknown) => {
      await pause.end(`the backup of ${this.#name} has failed during the pause`);
      throw thrown;
    });
    const wasInTime = !pause.ended.aborted;
    pause.complete(this.#name, 'capture');
    return { result, isWithin: (await pause.untilEnded(this.#signal)) && wasInTime };
  }

  [Symbol.dispose](): void {
    if (!this.#pause.hasCompleted(this.#name, 'capture'))
      void this.#pause.end(`${this.#name} has saved no ${this.saves} during the pause`);
  }
}

/** The pauses of this node: the handler of their orders, and the place where backup orders meet them. */
export class Pauses implements OrderHandler {
  readonly #parts: PauseParts;
  readonly #tools: Pick<OrderTools, 'orderOf' | 'ordersOf'>;
  readonly #pauses = new Map<string, Pause>();

  constructor(parts: PauseParts, tools: Pick<OrderTools, 'orderOf' | 'ordersOf'>) {
    this.#parts = parts;
    this.#tools = tools;
  }

  /** Returns the share of a backup order in the pause of its stack; undefined if there is none, or it is too late. */
  join({ order: { app, run, step }, signal }: OrderRun): PausedPart | undefined {
    const [order] = run === undefined || step !== undefined ? [] : this.#tools.ordersOf(pauseOwnerOf(run));
    const part = order?.pause?.parts.find(({ service, slot }) => service === app?.service && slot === app.slot);
    if (!order || !part || (order.step !== 'copy' && order.step !== 'prepare')) return undefined;
    return new PausedPart(this.#pauseOf(order), part, signal);
  }

  async run({ order, report, signal }: OrderRun): Promise<Progress | undefined> {
    const { pause: terms, step } = order;
    if (!terms) throw new PhotonError('invalid_record', 'an order of the task pause needs the field pause');
    const pause = this.#pauseOf(order);

    if (step === 'copy' || step === 'prepare') await pause.runStage(step, terms, signal);
    if (step === 'pause' || step === 'final') await pause.freeze(terms);
    if (step === 'capture' || step === 'final') await pause.runStage('capture', terms, signal);
    if (step !== 'final' && step !== 'resume' && !pause.ended.aborted) return undefined;

    const { pausedMs, problem } = await pause.end();
    if (pausedMs === undefined) await this.#thawLeftovers(order);
    const progress = pausedMs === undefined ? {} : { paused_ms: pausedMs };
    if (problem === undefined) return progress;
    report(progress);
    throw new PhotonError('process_failed', problem);
  }

  async sweep(orderIds: ReadonlySet<string>): Promise<void> {
    for (const [id, pause] of this.#pauses) {
      if (orderIds.has(id) || this.#tools.orderOf(id)) continue;
      this.#pauses.delete(id);
      await pause.end('the order was deleted');
    }
  }

  #pauseOf({ order_id: id }: VolumeOrder): Pause {
    return this.#pauses.getOrInsertComputed(id, () => new Pause(this.#parts, id));
  }

  /** Thaws what a previous agent has frozen for this order, before the deadline does. */
  async #thawLeftovers({ order_id: id, pause }: VolumeOrder): Promise<void> {
    const { deadlines, freezer } = this.#parts;
    if (!freezer || !deadlines.list().includes(id)) return;
    (await freezer.groupOf(pause?.instances ?? [])).thaw();
    await deadlines.disarm(id);
  }
}
