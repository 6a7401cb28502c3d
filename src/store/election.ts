// Leader election with one key that is bound to the leader's lease.
// Guarantees: at most one process holds the key, and transactions with `fence` succeed only while it does. A leader
// that gets no response from the store for the duration of its lease deposes itself. After a crash another leader
// follows within a lease, after `close` at once.
// Callers must: add `fence` to every write, stop acting at onDeposed, and call `close`.
import type { Guard, KeyValue, Store, Timer } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { keepRunning } from '#platform/time/periodic.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { LeaseHolder, type LeasePorts } from './lease.ts';

/** One period in which this process leads. */
export interface Leadership {
  /** Guard for every transaction of the leader. */
  fence: Guard;
  /** create_revision of the leader key: grows with each new holder. */
  term: number;
}

/** `ttlS`: the duration of the leader's lease, and so the longest time without a leader after a crash. */
export interface ElectionOptions extends LeasePorts {
  /** leaderKey(clusterId). */
  key: string;
  /** Value of the key while this process leads: its name, for users. */
  value: string;
  ttlS: number;
  onElected: (leadership: Leadership) => void;
  onDeposed: (reason: string) => void;
}

const retryMs = 500;

/** Makes this process a candidate of an election until `close`, even after it was deposed. */
export class Election {
  readonly #store: Store;
  readonly #options: ElectionOptions;
  readonly #closed = new AbortController();
  readonly #lease: LeaseHolder;
  #leadership: Leadership | undefined;
  #leader: string | undefined;
  #watchdog: Timer | undefined;
  /** Ends the current wait. */
  #wake: () => void = () => {};

  constructor(store: Store, options: ElectionOptions) {
    this.#store = store;
    this.#options = options;
    const { ttlS, clock, random, log, leaseThread } = options;
    this.#lease = new LeaseHolder(store, {
      ttlS,
      clock,
      random,
      log,
      leaseThread,
      onHeld: () => this.#wake(),
      onLost: () => {
        this.#depose('the lease was lost');
        this.#wake();
      },
    });
    keepRunning(clock, this.#closed.signal, 'election', () => this.#run());
  }

  /** Returns the leadership; undefined unless this process certainly leads. */
  leadership(): Leadership | undefined {
    return this.#isLeaseValid() ? this.#leadership : undefined;
  }

  /** Returns the last known value of the leader key. */
  leader(): string | undefined {
    return this.#leader;
  }

  /** Steps down, so that another process can take over at once. Calls onDeposed if this process led. */
  async close(): Promise<void> {
    this.#closed.abort();
    this.#wake();
    this.#depose('stepped down');
    await this.#lease.close({ revoke: true });
  }

  /** Campaigns until it is closed: tries to take the leader key, and then waits for that key to change. */
  async #run(): Promise<void> {
    const { clock, random, log } = this.#options;
    while (!this.#closed.signal.aborted) {
      const lease = this.#lease.current();
      if (lease === undefined || !this.#isLeaseValid()) {
        await this.#pause(retryMs);
        continue;
      }
      try {
        const { kv, revision } = await this.#acquireKey(lease);
        if (this.#closed.signal.aborted) return;
        if (kv.lease === lease) this.#becomeLeader(lease, kv);
        else this.#depose('another process leads');
        if (await this.#waitForKeyChange(kv, revision)) this.#depose('the leader key was deleted');
      } catch (thrown) {
        const error = asPhotonError(thrown);
        if (this.#closed.signal.aborted) return;
        if (error.code === 'lease_lost') this.#lease.check();
        log.warn(
          { code: error.code, key: this.#options.key },
          `could not take part in the election: ${error.explain()}`,
        );
        await clock.sleep(jittered(random, retryMs, 0.5), this.#closed.signal);
      }
    }
  }

  /**
   * Takes the key if it is free; resolves to the key's current value. After a lost response, the next read shows the
   * result.
   */
  async #acquireKey(lease: string): Promise<{ kv: KeyValue; revision: number }> {
    const { key, value } = this.#options;
    for (;;) {
      this.#closed.signal.throwIfAborted();
      const { kv, revision } = await this.#store.get(key);
      this.#leader = kv?.value;
      if (kv && kv.lease !== '0') return { kv, revision };
      // A key without a lease came from a backup or from a user, and would never expire: delete it.
      const guard: Guard = kv ? { key, modRevision: kv.modRevision } : { key, createRevision: 0 };
      await this.#store.transact([guard], [kv ? { type: 'delete', key } : { type: 'put', key, value, lease }]);
    }
  }

  #becomeLeader(lease: string, kv: KeyValue): void {
    const { key, log } = this.#options;
    if (this.#leadership?.term === kv.createRevision || this.#lease.current() !== lease || !this.#isLeaseValid())
      return;
    this.#depose('the leader key was created again');
    const leadership: Leadership = { fence: { key, createRevision: kv.createRevision }, term: kv.createRevision };
    this.#leadership = leadership;
    this.#watchLease(leadership);
    log.info({ term: leadership.term }, 'elected');
    this.#call(() => this.#options.onElected(leadership));
  }

  /** Deposes this leader when its lease expires: if it cannot reach the store, it must notice that by itself. */
  #watchLease(leadership: Leadership): void {
    if (this.#leadership !== leadership) return;
    const leftMs = this.#lease.aliveUntil() - this.#options.clock.monotonic();
    if (leftMs <= 0) return this.#depose('the store did not respond for the duration of the lease');
    // Round up: a remainder below a millisecond would not advance the clock, and loop forever.
    this.#watchdog = this.#options.clock.after(Math.ceil(leftMs), () => this.#watchLease(leadership));
  }

  /**
   * Waits for a change of the leader key. Resolves to true if it has another holder, and to false if the caller should
   * check it: after a while, or if the watch ended.
   */
  #waitForKeyChange(kv: KeyValue, revision: number): Promise<boolean> {
    const { clock, random, key, ttlS } = this.#options;
    return new Promise((resolve) => {
      const finish = (changed: boolean): void => {
        this.#wake = () => {};
        timer.cancel();
        watch.cancel();
        resolve(changed);
      };
      let timer = clock.after(jittered(random, ttlS * 1000, 0.1), () => finish(false));
      this.#wake = () => finish(false);
      const watch = this.#store.watch(key, revision + 1, {
        onEvents: (events) => {
          if (events.some((event) => event.type === 'delete' || event.kv.createRevision !== kv.createRevision))
            finish(true);
        },
        onEnd: () => {
          timer.cancel();
          timer = clock.after(jittered(random, retryMs, 0.5), () => finish(false));
        },
      });
    });
  }

  #isLeaseValid(): boolean {
    return this.#options.clock.monotonic() < this.#lease.aliveUntil();
  }

  #depose(reason: string): void {
    if (!this.#leadership) return;
    this.#leadership = undefined;
    this.#watchdog?.cancel();
    this.#options.log.warn({ reason }, 'deposed');
    this.#call(() => this.#options.onDeposed(reason));
  }

  #call(callback: () => void): void {
    try {
      callback();
    } catch (thrown) {
      this.#options.log.error({ err: thrown }, 'a handler of the election failed');
    }
  }

  async #pause(ms: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = this.#options.clock.after(ms, resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
    this.#wake = () => {};
  }
}
