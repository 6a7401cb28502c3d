// Keeps one prefix of a mirror up to date: watches it, resumes the watch, lists again if the history is compacted, and
// compares regularly.
// Guarantees: events at or below the listed revision are not applied again; a comparison never reverts newer events. A
// store restored from a backup can reach the same revisions with another history. So a resumed watch begins with the
// last recent event: if the store does not repeat that event, the prefix is listed again. A follower without a recent
// event is notified by those of other prefixes, and all of them by the follower of the key that identifies the history.
import type { BasePorts, KeyValue, Store, WatchEvent } from '#platform/ports.ts';
import { jittered } from '#platform/random.ts';
import { keepRunning } from '#platform/time/periodic.ts';
import { asPhotonError } from '#model/core/errors.ts';
import type { KeyMap } from './key-map.ts';

/** `before` is absent for a created key, `after` for a deleted one. */
export interface Change {
  key: string;
  before?: KeyValue;
  after?: KeyValue;
}

/** Changes of one prefix that were applied together. */
export interface ChangeSet {
  /** Revision of the prefix after the change. Lower than before if the store was emptied or restored. */
  revision: number;
  /** Found by a new list, not by events. */
  relisted: boolean;
  changes: Change[];
}

/** A watch that is not confirmed in time counts as lost: a server may accept it and never answer. */
const openTimeoutMs = 15_000;
/** Short, as sidecars without a watch call instances that no longer exist; all watches share one connection. */
const retryMs = { first: 100, most: 2_000 };
const deniedRetryMs = 30_000;
/** etcd can lose deletions at exactly a compacted revision, so the map is compared with a full list regularly. */
const compareEveryMs = 3_600_000;
/** An older event may be compacted (the store keeps 15 minutes), and asking for it would cost a list. */
const recentMs = 600_000;

/** The callbacks through which a follower reports to its mirror. */
export interface FollowOptions extends BasePorts {
  /** This key identifies the store's history: it is read again before a resumed watch counts as live. */
  isProof: boolean;
  onChange(change: ChangeSet, rewound: boolean): void;
  onState(): void;
  /** The store was emptied or restored, or is another one. */
  onRestored(): void;
}

/** Watches one prefix of a mirror from `revision`, whose list the map already contains. */
export class Follower {
  readonly #store: Store;
  readonly #prefix: string;
  readonly #map: KeyMap;
  readonly #options: FollowOptions;
  readonly #closed = new AbortController();
  /** The map contains everything up to this revision. */
  #revision: number;
  #live = false;
  #contactAt: number;
  /** The last applied event, and when it was applied. */
  #last: { event: WatchEvent; at: number } | undefined;
  /** The store was rolled back, and has sent no event since. */
  #rewound = false;
  #historyChanged = false;
  /** The watch was resumed, and the map may belong to another history. */
  #unproven = false;
  /** Ends the open watch. */
  #interrupt: (() => void) | undefined;
  /** Keys that events changed during a list; undefined if no list runs. */
  #touched: Set<string> | undefined;

  constructor(store: Store, prefix: string, revision: number, map: KeyMap, options: FollowOptions) {
    this.#store = store;
    this.#prefix = prefix;
    this.#revision = revision;
    this.#map = map;
    this.#options = options;
    this.#contactAt = options.clock.monotonic();
    const { clock } = options;
    const { signal } = this.#closed;
    keepRunning(clock, signal, 'store_watch', () => this.#follow());
    keepRunning(clock, signal, 'store_watch', () => this.#compareForever());
  }

  /** The watch is open and confirmed. */
  get live(): boolean {
    return this.#live;
  }

  /** Monotonic time of the last response. */
  get contactAt(): number {
    return this.#contactAt;
  }

  /** Lists again, as another prefix has shown a different history. */
  onHistoryChange(): void {
    this.#historyChanged = true;
    this.#interrupt?.();
  }

  close(): void {
    this.#closed.abort();
    this.#live = false;
  }

  /**
   * Watches the prefix again whenever the watch ends, with growing pauses. If changes may be lost, it first lists all
   * keys again.
   */
  async #follow(): Promise<never> {
    const { clock, random, log } = this.#options;
    let pauseMs = retryMs.first;
    for (;;) {
      const { reason, message, confirmed } = await this.#watchOnce();
      this.#setLive(false);
      this.#unproven = this.#options.isProof;
      if (!this.#closed.signal.aborted)
        log.info({ prefix: this.#prefix, reason, revision: this.#revision }, `watch ended: ${message}`);
      if (confirmed) pauseMs = retryMs.first;
      await clock.sleep(jittered(random, reason === 'denied' ? deniedRetryMs : pauseMs, 0.5), this.#closed.signal);
      pauseMs = Math.min(retryMs.most, pauseMs * 2);
      if (reason === 'restored') this.#options.onRestored();
      if (reason !== 'restored' && reason !== 'compacted' && !this.#rewound && !this.#historyChanged) continue;
      this.#last = undefined;
      for (
        this.#historyChanged = false;
        !(await this.#relist()) || this.#historyChanged;
        this.#historyChanged = false
      ) {
        await clock.sleep(jittered(random, pauseMs, 0.5), this.#closed.signal);
        pauseMs = Math.min(retryMs.most, pauseMs * 2);
      }
    }
  }

  /**
   * Watches the prefix until the watch ends, and returns why. `confirmed` says whether the store ever confirmed it. The
   * watch begins with the last recent event: if the store does not repeat it, the reason is `restored`.
   */
  #watchOnce(): Promise<{ reason: string; message: string; confirmed: boolean }> {
    const { clock } = this.#options;
    // Until the store repeats this event, its history may be another one.
    let eventToRepeat = this.#last && clock.monotonic() - this.#last.at < recentMs ? this.#last.event : undefined;
    return new Promise((resolve) => {
      let confirmed = false;
      const finish = (reason: string, message: string): void => {
        ended = true;
        timer.cancel();
        this.#closed.signal.removeEventListener('abort', aborted);
        watch?.cancel();
        resolve({ reason, message, confirmed });
      };
      const historyDiffers = (): void => finish('restored', "the store's history differs from the known one");
      const aborted = (): void => finish('closed', 'closed');
      const timer = clock.after(openTimeoutMs, () =>
        confirmed ? historyDiffers() : finish('lost', `not opened within ${openTimeoutMs} ms`),
      );
      let watch: { cancel(): void } | undefined;
      let verifyingList: Promise<void> | undefined;
      let ended = false;
      const onVerified = (isRead: boolean): void => {
        if (ended) return;
        if (!isRead) return finish('lost', 'could not list the prefix');
        this.#unproven = false;
        this.#setLive(true);
      };
      this.#interrupt = () =>
        finish('doubted', "the store's history differs from the known one, as another watch has shown");
      this.#closed.signal.addEventListener('abort', aborted, { once: true });
      if (this.#closed.signal.aborted) return aborted();
      try {
        watch = this.#store.watch(this.#prefix, eventToRepeat ? eventToRepeat.kv.modRevision : this.#revision + 1, {
          onEvents: (events, revision) => {
            if (!confirmed) this.#unproven ||= clock.monotonic() - this.#contactAt >= recentMs;
            confirmed = true;
            this.#contactAt = clock.monotonic();
            if (eventToRepeat && (events.length > 0 || revision >= eventToRepeat.kv.modRevision)) {
              if (!includesEvent(events, eventToRepeat)) return historyDiffers();
              eventToRepeat = undefined;
            }
            if (eventToRepeat) return;
            timer.cancel();
            this.#apply(events, revision);
            if (!this.#unproven) this.#setLive(true);
            else verifyingList ??= this.#relist().then(onVerified);
          },
          onEnd: ({ reason, message, compactRevision }) =>
            finish(reason === 'compacted' && compactRevision === undefined ? 'restored' : reason, message),
        });
      } catch (thrown) {
        finish('lost', asPhotonError(thrown).message);
      }
    });
  }

  /** Applies the events of the watch that are newer than the copy, and reports the changes. */
  #apply(events: readonly WatchEvent[], revision: number): void {
    const changes: Change[] = [];
    for (const { type, key, kv } of events) {
      if (kv.modRevision <= this.#revision) continue;
      this.#touched?.add(key);
      const before = this.#map.get(key);
      if (type === 'put') this.#map.set(kv);
      else this.#map.delete(key);
      if (type === 'put' || before)
        changes.push({ key, ...(before && { before }), ...(type === 'put' && { after: kv }) });
    }
    if (revision <= this.#revision) return;
    this.#revision = revision;
    const event = events.at(-1);
    if (event) {
      this.#last = { event, at: this.#options.clock.monotonic() };
      this.#rewound = false;
    }
    this.#options.onChange({ revision, relisted: false, changes }, false);
  }

  async #compareForever(): Promise<never> {
    const { clock, random } = this.#options;
    for (;;) {
      await clock.sleep(jittered(random, compareEveryMs, 0.2), this.#closed.signal);
      // Without a watch, the follower lists by itself if needed.
      if (this.#live) await this.#relist();
    }
  }

  /** Lists the prefix and applies the differences. False if the store did not respond. */
  async #relist(): Promise<boolean> {
    const touched = new Set<string>();
    const from = this.#revision;
    this.#touched = touched;
    try {
      const list = await this.#store.list(this.#prefix);
      // A newer list has started since.
      if (this.#closed.signal.aborted || this.#touched !== touched) return true;
      this.#applyList(list, list.revision < from, touched);
      return true;
    } catch (thrown) {
      const error = asPhotonError(thrown);
      this.#options.log.warn(
        { code: error.code, prefix: this.#prefix },
        `could not list the store: ${error.explain()}`,
      );
      return false;
    } finally {
      if (this.#touched === touched) this.#touched = undefined;
    }
  }

  /**
   * Replaces the copy with a new list, except the `touched` keys, which the watch has changed meanwhile. Reports the
   * changes.
   */
  #applyList(
    list: { kvs: readonly KeyValue[]; revision: number },
    rewound: boolean,
    touched: ReadonlySet<string>,
  ): void {
    const changes: Change[] = [];
    const listed = new Set<string>();
    for (const after of list.kvs) {
      listed.add(after.key);
      const before = this.#map.get(after.key);
      if (touched.has(after.key) || (before && sameVersion(before, after))) continue;
      this.#map.set(after);
      changes.push({ key: after.key, ...(before && { before }), after });
    }
    for (const before of this.#map.below(this.#prefix)) {
      if (listed.has(before.key) || touched.has(before.key)) continue;
      this.#map.delete(before.key);
      changes.push({ key: before.key, before });
    }
    if (rewound) this.#last = undefined;
    this.#rewound ||= rewound;
    // Touched keys are newer than the list, and the list contains all events up to its revision.
    this.#revision = rewound ? list.revision : Math.max(this.#revision, list.revision);
    this.#contactAt = this.#options.clock.monotonic();
    this.#options.onChange({ revision: this.#revision, relisted: true, changes }, rewound);
    if (this.#options.isProof && changes.some(({ before, after }) => before && !isLater(before, after)))
      this.#options.onRestored();
  }

  #setLive(live: boolean): void {
    if (this.#live === live) return;
    this.#live = live;
    if (!this.#closed.signal.aborted) this.#options.onState();
  }
}

function includesEvent(events: readonly WatchEvent[], known: WatchEvent): boolean {
  return events.some(
    ({ type, key, kv }) =>
      type === known.type &&
      key === known.key &&
      kv.modRevision === known.kv.modRevision &&
      kv.value === known.kv.value,
  );
}

/**
 * Checks whether `after` is a later version. Within one history, the revision of a key that is never deleted only
 * grows.
 */
function isLater(before: KeyValue, after: KeyValue | undefined): boolean {
  return after !== undefined && after.modRevision > before.modRevision;
}

function sameVersion(left: KeyValue, right: KeyValue): boolean {
  return (
    left.modRevision === right.modRevision &&
    left.createRevision === right.createRevision &&
    left.value === right.value &&
    left.lease === right.lease
  );
}
