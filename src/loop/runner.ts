// Runs the reconciliation pass: events mark keys dirty, and a pass evaluates the whole known state.
// Guarantees: passes never overlap; marks that arrive during a pass start another; marks in quick succession share one
// pass; a full pass runs at least every `fullEveryMs`; a failed pass is logged and retried with a growing backoff.
// Callers must: decide from their own state in `pass`; a mark is only a hint.
import { actionBackoff, pauseMs } from '#plan/core/backoff.ts';
import { contain, retryOnce } from '#platform/exceptions.ts';
import type { BasePorts, Timer } from '#platform/ports.ts';

/** Why a pass runs. */
export interface Pass {
  /** Keys marked since the last pass: a hint. */
  dirty: ReadonlySet<string>;
  /** The pass must evaluate everything, as a mark may be missing. */
  full: boolean;
}

/** Times are in ms. By default `fullEveryMs` is 30 s and `gatherMs` is 5 ms. */
export interface RunnerOptions extends BasePorts {
  /** May return when to run the next pass, in ms. */
  pass: (pass: Pass) => Promise<{ againInMs?: number } | undefined | void>;
  fullEveryMs?: number;
  /** Marks within this time of the first one share one pass. */
  gatherMs?: number;
  /** Called after each pass, for metrics. */
  onPass?: (done: PassDone) => void;
}

interface PassDone {
  durationMs: number;
  failed: boolean;
  full: boolean;
}

/** Schedules the passes of one loop; the first, a full one, at once. The caller must call `stop`. */
export class Runner {
  readonly #options: RunnerOptions;
  readonly #fullEveryMs: number;
  #dirty = new Set<string>();
  #full = true;
  #running: Promise<void> | undefined;
  #wake: { timer: Timer; at: number } | undefined;
  #fullTimer: Timer | undefined;
  #failures = 0;
  #stopped = false;
  #lastPassAt: number | undefined;
  #waiters: (() => void)[] = [];

  constructor(options: RunnerOptions) {
    this.#options = options;
    this.#fullEveryMs = options.fullEveryMs ?? 30_000;
    this.#scheduleFullPass();
    this.#wakeIn(0);
  }

  /** Marks one key, or everything if no key is given. */
  mark(key?: string): void {
    if (this.#stopped) return;
    if (key === undefined) this.#full = true;
    else this.#dirty.add(key);
    if (!this.#running && this.#failures === 0) this.#wakeIn(this.#options.gatherMs ?? 5);
  }

  /** Resolves when no pass runs and no key is marked. */
  idle(): Promise<void> {
    if (!this.#running && !this.#marked()) return Promise.resolve();
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  /** Returns the monotonic ms of the end of the last successful pass; undefined before the first. */
  lastPassAt(): number | undefined {
    return this.#lastPassAt;
  }

  /** Starts no further pass; resolves when the running one has ended. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#wake?.timer.cancel();
    this.#fullTimer?.cancel();
    await this.#running;
    this.#resolveIdleWaiters();
  }

  #marked(): boolean {
    return this.#full || this.#dirty.size > 0;
  }

  #scheduleFullPass(): void {
    // Jitter only shortens the interval, as `fullEveryMs` is a maximum.
    const delayMs = this.#fullEveryMs * (1 - 0.2 * this.#options.random.next());
    const due = (): void => {
      this.#scheduleFullPass();
      this.mark();
    };
    this.#fullTimer = this.#options.clock.after(delayMs, () => retryOnce('pass', due));
  }

  /** Schedules a pass in `delayMs`, unless one is scheduled for then or earlier. */
  #wakeIn(delayMs: number): void {
    const at = this.#options.clock.monotonic() + delayMs;
    if (this.#wake && this.#wake.at <= at) return;
    this.#wake?.timer.cancel();
    const wake = (): void => {
      this.#wake = undefined;
      this.#start();
    };
    const timer = this.#options.clock.after(delayMs, () => retryOnce('pass', wake));
    this.#wake = { timer, at };
  }

  /** Starts a pass over what was marked since the last one, unless one is running. After it, it schedules the next. */
  #start(): void {
    if (this.#stopped || this.#running) return;
    this.#wake?.timer.cancel();
    this.#wake = undefined;
    const pass: Pass = { dirty: this.#dirty, full: this.#full };
    this.#dirty = new Set();
    this.#full = false;
    const startedAt = this.#options.clock.monotonic();
    const reportPass = contain('pass', undefined, (done: PassDone) => this.#options.onPass?.(done));
    this.#running = this.#run(pass)
      .catch((thrown: unknown) => this.#failed(thrown))
      .then((againInMs) => {
        this.#running = undefined;
        retryOnce('pass', () => this.#scheduleNextPass(againInMs));
        const durationMs = this.#options.clock.monotonic() - startedAt;
        this.#options.log.debug(
          { duration_ms: Math.round(durationMs), dirty: pass.dirty.size, full: pass.full },
          'pass',
        );
        reportPass({ durationMs, failed: this.#failures > 0, full: pass.full });
      });
  }

  #scheduleNextPass(againInMs: number | undefined): void {
    if (this.#stopped) return;
    if (this.#failures > 0) this.#wakeIn(pauseMs(actionBackoff, this.#failures, this.#options.random.next()));
    else if (this.#marked()) this.#wakeIn(0);
    else this.#resolveIdleWaiters();
    if (againInMs !== undefined && this.#failures === 0) this.#wakeIn(Math.max(0, againInMs));
  }

  async #run(pass: Pass): Promise<number | undefined> {
    const answer = await this.#options.pass(pass);
    this.#failures = 0;
    this.#lastPassAt = this.#options.clock.monotonic();
    return answer?.againInMs;
  }

  #failed(thrown: unknown): undefined {
    this.#failures += 1;
    this.#full = true;
    this.#options.log.error({ err: thrown, failures: this.#failures }, 'a pass failed and will be retried');
  }

  #resolveIdleWaiters(): void {
    for (const waiter of this.#waiters.splice(0)) waiter();
  }
}
