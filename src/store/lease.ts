// Holds a lease: resumes the saved one, keeps it alive, and replaces it if it is lost.
// Guarantees: calls onHeld first for each lease, and onLost once for each lost one; saves the id before onHeld. An
// unreachable store does not lose a lease: only the store's answer does.
// Callers must: write their keys again under the lease of the next onHeld, and call `close`.
import type { BasePorts, Files, Store } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { keepRunning } from '#platform/time/periodic.ts';
import { asPhotonError } from '#model/core/errors.ts';

/** `sentAt`: the monotonic time of the request that has renewed the lease. */
export type OnRenewed = (sentAt: number, ttlS: number) => void;

export interface LeasePorts extends BasePorts {
  /** Renews the lease while long work blocks this thread. Absent in programs without such work. */
  leaseThread?: { keep(lease: string, onRenewed: OnRenewed): () => void } | undefined;
}

/** `ttlS`: how long the lease and its keys outlive the last renewal. */
export interface LeaseOptions extends LeasePorts {
  ttlS: number;
  /** File that keeps the id over restarts; without it, each run takes a new lease. */
  kept?: { files: Files; path: string };
  /** Called with each new or resumed lease: bind keys to it. */
  onHeld?: (lease: string, resumed: boolean) => void;
  /** The lease and all its keys are gone; a new lease follows. */
  onLost?: (lease: string) => void;
}

const keepAliveShare = 1 / 3;
const retryMs = { first: 200, most: 2_000 };

/**
 * Keeps one lease alive at a time. It begins without one: `onHeld` reports the first. Lease ids are decimal text. The
 * caller must call `close`.
 */
export class LeaseHolder {
  readonly #store: Store;
  readonly #options: LeaseOptions;
  readonly #closed = new AbortController();
  #current: string | undefined;
  #aliveUntil = Number.NEGATIVE_INFINITY;
  /** As the store states it. A resumed lease keeps its own, even if `ttlS` has changed. */
  #durationMs = 0;
  /** Ends the pause before the next renewal. */
  #pause = new AbortController();

  constructor(store: Store, options: LeaseOptions) {
    this.#store = store;
    this.#options = options;
    keepRunning(options.clock, this.#closed.signal, 'lease', () => this.#run());
  }

  /** Returns the lease, or undefined while there is none. */
  current(): string | undefined {
    return this.#current;
  }

  /** Returns the monotonic time until which the lease lives without another renewal; -Infinity without a lease. */
  aliveUntil(): number {
    return this.#aliveUntil;
  }

  /** Renews the lease now. Call it if the store has refused the lease: the next renewal may be minutes away. */
  check(): void {
    this.#pause.abort();
  }

  /** Stops the renewal; revokes the lease only if asked. */
  async close({ revoke }: { revoke: boolean }): Promise<void> {
    // Does not wait for a running call, as the store may be unreachable; its result is ignored.
    this.#closed.abort();
    this.#pause.abort();
    const lease = this.#current;
    this.#current = undefined;
    this.#aliveUntil = Number.NEGATIVE_INFINITY;
    if (!revoke || lease === undefined) return;
    await this.#attempt('revoke the lease', () => this.#store.leaseRevoke(lease));
    await this.#attempt('delete the saved lease', async () =>
      this.#options.kept?.files.remove(this.#options.kept.path),
    );
  }

  /** Holds a lease for ever: resumes or grants one, keeps it alive, and gets a new one when it is lost. */
  async #run(): Promise<never> {
    // After an exception the owner must bind its keys to a new lease.
    if (this.#current !== undefined) this.#lose(this.#current);
    let lease = await this.#resume();
    let resumed = lease !== undefined;
    for (;;) {
      if (lease === undefined) {
        lease = await this.#grant();
        resumed = false;
      }
      const held = lease;
      this.#current = held;
      this.#call(() => this.#options.onHeld?.(held, resumed));
      const release = this.#options.leaseThread?.keep(held, (sentAt, ttlS) => this.#noteRenewal(sentAt, ttlS));
      await this.#keepAlive(held).finally(release);
      this.#lose(held);
      lease = undefined;
    }
  }

  #lose(lease: string): void {
    this.#current = undefined;
    this.#aliveUntil = Number.NEGATIVE_INFINITY;
    this.#options.log.warn({ lease }, 'the lease was lost');
    this.#call(() => this.#options.onLost?.(lease));
  }

  /** Returns the saved lease, if it still lives. */
  async #resume(): Promise<string | undefined> {
    const { kept } = this.#options;
    if (!kept) return undefined;
    const text = (await this.#attempt('read the saved lease', () => kept.files.read(kept.path)))?.trim();
    if (text === undefined || !/^[1-9]\d{0,19}$/.test(text)) return undefined;
    return (await this.#renew(text)) ? text : undefined;
  }

  /** Gets a new lease, with retries until the store responds, and saves its id for a restart. */
  async #grant(): Promise<string> {
    const { clock, ttlS, kept } = this.#options;
    const { value: lease, sentAt } = await this.#retryUntilAnswered('grant a lease', async () => ({
      sentAt: clock.monotonic(),
      value: await this.#store.leaseGrant(ttlS),
    }));
    // An unused lease would have no keys; it expires by itself.
    this.#closed.signal.throwIfAborted();
    this.#durationMs = ttlS * 1000;
    this.#aliveUntil = sentAt + this.#durationMs;
    if (kept) await this.#attempt('save the lease', () => kept.files.write(kept.path, `${lease}\n`, 0o600));
    return lease;
  }

  /** Renews a lease regularly, until the store reports that it is gone. */
  async #keepAlive(lease: string): Promise<void> {
    const { clock, random } = this.#options;
    do {
      this.#closed.signal.throwIfAborted();
      this.#pause = new AbortController();
      // Counted from the last request, not from its answer: otherwise a slow store would get the next one too late.
      const dueAt = this.#aliveUntil - this.#durationMs + jittered(random, this.#durationMs * keepAliveShare, 0.1);
      await clock.sleep(dueAt - clock.monotonic(), this.#pause.signal).catch(() => undefined);
    } while (await this.#renew(lease));
  }

  async #renew(lease: string): Promise<boolean> {
    const { clock } = this.#options;
    const { leftS, sentAt } = await this.#retryUntilAnswered('keep the lease alive', async () => ({
      sentAt: clock.monotonic(),
      leftS: await this.#store.leaseKeepAlive(lease),
    }));
    this.#closed.signal.throwIfAborted();
    if (leftS <= 0) return false;
    this.#noteRenewal(sentAt, leftS);
    return true;
  }

  #noteRenewal(sentAt: number, ttlS: number): void {
    if (this.#closed.signal.aborted) return;
    this.#durationMs = ttlS * 1000;
    // The responses to the two threads arrive in any order.
    this.#aliveUntil = Math.max(this.#aliveUntil, sentAt + this.#durationMs);
  }

  /** Retries until the store answers. */
  async #retryUntilAnswered<T>(what: string, call: () => Promise<T>): Promise<T> {
    const { clock, random, log } = this.#options;
    for (let pauseMs = retryMs.first; ; pauseMs = Math.min(retryMs.most, pauseMs * 2)) {
      this.#closed.signal.throwIfAborted();
      try {
        return await call();
      } catch (thrown) {
        const error = asPhotonError(thrown);
        log.warn({ code: error.code }, `could not ${what}: ${error.explain()}`);
        await clock.sleep(jittered(random, pauseMs, 0.3), this.#closed.signal);
      }
    }
  }

  /** Runs a step whose failure is harmless. */
  async #attempt<T>(what: string, call: () => Promise<T>): Promise<T | undefined> {
    try {
      return await call();
    } catch (thrown) {
      const error = asPhotonError(thrown);
      this.#options.log.warn({ code: error.code }, `could not ${what}: ${error.explain()}`);
      return undefined;
    }
  }

  #call(callback: () => void): void {
    try {
      callback();
    } catch (thrown) {
      this.#options.log.error({ err: thrown }, 'a handler of the lease failed');
    }
  }
}
