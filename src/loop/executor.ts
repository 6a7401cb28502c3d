// Runs planned actions through one typed handler per action kind.
// Guarantees: actions of one key run one at a time, in the plan's order; keys run in parallel up to a limit; a failure
// ends only its own key's actions and starts a backoff, which a success within the key resets.
// Callers must: write idempotent handlers that respect their signal, and pass `busy` and `backoffs` to the next plan,
// so that it leaves keys in progress alone.
import PQueue from 'p-queue';
import { asPhotonError, type PhotonError } from '#model/core/errors.ts';
import { actionBackoff, afterFailure, type Backoff, type BackoffRule } from '#plan/core/backoff.ts';
import type { Action } from '#plan/core/plan.ts';
import { noteException } from '#platform/exceptions.ts';
import type { BasePorts } from '#platform/ports.ts';

export type Handlers<A extends Action> = {
  [K in A['kind']]: (action: Extract<A, { kind: K }>, signal: AbortSignal) => Promise<void>;
};

export type ActionOutcome<A extends Action> = { action: A; durationMs: number } & (
  | { ok: true }
  | { ok: false; error: PhotonError }
);

/** The failures of a key since its last success, with the last error. */
export interface KeyBackoff {
  failures: number;
  /** Milliseconds until the next try; 0 if the key may be tried now. */
  remainingMs: number;
  error: PhotonError;
  /** Kind of the action that failed. */
  kind: string;
}

/** The handler for each kind of action, and the rules for parallel work and backoff. */
export interface ExecutorOptions<A extends Action> extends BasePorts {
  handlers: Handlers<A>;
  /** How many keys run in parallel. */
  concurrency: number;
  /** The backoff after a failure; `actionBackoff` by default. */
  ruleFor?: (action: A, error: PhotonError) => BackoffRule;
  /** A failure delays all actions of the same wait name. By default that is the key. */
  waitName?: (action: A) => string;
  /** Called after each action, before the next one of its key starts. */
  onOutcome?: (outcome: ActionOutcome<A>) => void;
  /** Called when a key has no more actions running. */
  onFree?: (key: string) => void;
}

interface Failure {
  key: string;
  backoff: Backoff;
  error: PhotonError;
  kind: string;
  rule: BackoffRule;
}

/**
 * Runs actions in the background. A failure reaches the caller through `onOutcome` and `backoffs`, never as an
 * exception. The caller must call `stop`.
 */
export class Executor<A extends Action> {
  readonly #options: ExecutorOptions<A>;
  readonly #queue: PQueue;
  readonly #busy = new Set<string>();
  readonly #failures = new Map<string, Failure>();
  readonly #abort = new AbortController();
  #stopped = false;

  constructor(options: ExecutorOptions<A>) {
    this.#options = options;
    this.#queue = new PQueue({ concurrency: options.concurrency });
  }

  /**
   * Starts the actions of every key (the thing that an action works on) that is neither busy nor in backoff. The others
   * are dropped, as the next plan has them again. Returns how many actions it accepted.
   */
  submit(actions: readonly A[]): number {
    if (this.#stopped) return 0;
    const now = this.#options.clock.monotonic();
    let started = 0;
    for (const [key, group] of Map.groupBy(actions, (action) => action.key)) {
      if (this.#busy.has(key) || group.some((action) => (this.#failureOf(action)?.backoff.retryAt ?? 0) > now))
        continue;
      this.#busy.add(key);
      started += group.length;
      void this.#queue.add(() => this.#runKey(key, group).catch((thrown: unknown) => noteException('action', thrown)));
    }
    return started;
  }

  /** Returns the keys whose actions run or are queued. */
  busy(): ReadonlySet<string> {
    return this.#busy;
  }

  /**
   * Returns the backoff of each failed action by its `waitName`. Forgets a failure once its backoff and its rule's
   * `forgetAfterMs` have both passed.
   */
  backoffs(): ReadonlyMap<string, KeyBackoff> {
    const now = this.#options.clock.monotonic();
    const result = new Map<string, KeyBackoff>();
    for (const [name, { backoff, error, kind, rule }] of this.#failures) {
      if (now - backoff.failedAt >= Math.max(rule.forgetAfterMs, backoff.retryAt - backoff.failedAt))
        this.#failures.delete(name);
      else
        result.set(name, { failures: backoff.failures, remainingMs: Math.max(0, backoff.retryAt - now), error, kind });
    }
    return result;
  }

  /** Ends the key's backoff. For callers that know that the cause of the failure has changed. */
  forget(key: string): void {
    for (const [name, failure] of this.#failures) if (failure.key === key) this.#failures.delete(name);
  }

  /** Returns the milliseconds until the first backoff ends, or undefined. */
  nextRetryInMs(): number | undefined {
    const waits = [...this.backoffs().values()]
      .map((backoff) => backoff.remainingMs)
      .filter((remainingMs) => remainingMs > 0);
    return waits.length === 0 ? undefined : Math.min(...waits);
  }

  idle(): Promise<void> {
    return this.#queue.onIdle();
  }

  /** Accepts no more actions, waits up to `graceMs` for the running ones, then aborts them and waits for their end. */
  async stop(graceMs: number): Promise<void> {
    this.#stopped = true;
    this.#queue.clear();
    const timer = this.#options.clock.after(graceMs, () => this.#abort.abort(new Error('stopping')));
    await this.#queue.onIdle();
    timer.cancel();
  }

  async #runKey(key: string, actions: readonly A[]): Promise<void> {
    try {
      for (const action of actions) {
        if (this.#stopped || !(await this.#runOne(action))) break;
      }
    } finally {
      this.#busy.delete(key);
      this.#options.onFree?.(key);
    }
  }

  /** Runs the handler of one action, and reports its outcome. Returns whether it succeeded. */
  async #runOne(action: A): Promise<boolean> {
    const { clock, log, onOutcome } = this.#options;
    const startedAt = clock.monotonic();
    try {
      // TypeScript cannot express for a union that an action fits the handler of its own kind.
      const handler = this.#options.handlers[action.kind as A['kind']] as (
        action: A,
        signal: AbortSignal,
      ) => Promise<void>;
      await handler(action, this.#abort.signal);
      this.forget(action.key);
      const durationMs = clock.monotonic() - startedAt;
      onOutcome?.({ action, durationMs, ok: true });
      log.debug(
        { kind: action.kind, key: action.key, reason: action.reason, duration_ms: Math.round(durationMs) },
        'done',
      );
      return true;
    } catch (thrown) {
      const error = asPhotonError(thrown);
      this.#failed(action, error);
      onOutcome?.({ action, durationMs: clock.monotonic() - startedAt, ok: false, error });
      return false;
    }
  }

  #waitName(action: A): string {
    return this.#options.waitName?.(action) ?? action.key;
  }

  #failureOf(action: A): Failure | undefined {
    return this.#failures.get(this.#waitName(action));
  }

  /** Notes and logs the failure of an action, and delays its next attempt. */
  #failed(action: A, error: PhotonError): void {
    const { clock, log, random } = this.#options;
    if (this.#stopped) return;
    const rule = this.#options.ruleFor?.(action, error) ?? actionBackoff;
    const backoff = afterFailure(rule, this.#failureOf(action)?.backoff, clock.monotonic(), random.next());
    this.#failures.set(this.#waitName(action), { key: action.key, backoff, error, kind: action.kind, rule });
    const fields = {
      kind: action.kind,
      key: action.key,
      err: error,
      failures: backoff.failures,
      retry_in_ms: backoff.retryAt - backoff.failedAt,
    };
    log.warn(fields, 'an action failed; its key is retried later');
  }
}
