// A copy in memory of all keys below some prefixes, kept up to date by watches.
// Guarantees: the first list of all prefixes has one revision. Then each prefix advances by whole revisions, in order,
// so that a read never shows part of a transaction within a prefix; transactions over several prefixes need a mirror of
// their common prefix. A lost watch resumes at the next revision. A prefix is listed again only if its history is gone
// (compacted, emptied, restored), and for rare comparisons; handlers get all differences.
// Callers must: call `close`. A handler that throws is logged, and the others run.
import type { BasePorts, KeyValue, Store } from '#platform/ports.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { jittered } from '#platform/random.ts';
import { KeyMap } from './key-map.ts';
import { covers } from '#model/core/keys.ts';
import { type Change, type ChangeSet, Follower } from './follow.ts';

/** listing: the first list is not complete. live: every watch is open. stale: the data may be old. */
export type MirrorState = 'listing' | 'live' | 'stale';

/** What a mirror needs beside its store and its prefixes. */
export interface MirrorPorts extends BasePorts {
  /**
   * One of the prefixes: a key that is never deleted. After each lost watch it is read again: if it is older than
   * before, all prefixes are.
   */
  proof?: string;
}

/**
 * Opens a mirror. Each prefix ends with a slash, is one whole key, or is empty (everything); none may include another.
 */
export function openMirror(store: Store, prefixes: readonly string[], ports: MirrorPorts): Mirror {
  for (const prefix of prefixes) {
    const wider = prefixes.find((other) => other !== prefix && covers(other, prefix));
    if (wider !== undefined || prefixes.indexOf(prefix) !== prefixes.lastIndexOf(prefix)) {
      throw new PhotonError('invalid_argument', `the mirror's prefixes overlap (${wider ?? prefix})`, {
        where: prefix,
      });
    }
  }
  return new Mirror(store, prefixes, ports);
}

const listRetryMs = { first: 200, most: 5_000 };

/**
 * Reads are synchronous and never fail. While the store is unreachable they return the last known data: check `state`.
 */
export class Mirror {
  /**
   * Resolves after the first list; waits while the store is unreachable, and rejects with `aborted` if it is closed
   * before.
   */
  readonly ready: Promise<void>;
  readonly #ports: MirrorPorts;
  readonly #map = new KeyMap();
  readonly #handlers = new Set<(change: ChangeSet) => void>();
  readonly #closed = new AbortController();
  #followers: readonly Follower[] = [];
  #revision = 0;
  #listed = false;

  constructor(store: Store, prefixes: readonly string[], ports: MirrorPorts) {
    this.#ports = ports;
    this.ready = this.#start(store, prefixes);
    // Prevents an unhandled rejection if a caller does not wait for it.
    this.ready.catch(() => {});
  }

  /** Highest revision of any prefix; decreases only if the store was emptied or restored. */
  get revision(): number {
    return this.#revision;
  }

  state(): MirrorState {
    if (!this.#listed) return 'listing';
    return this.#followers.every((follower) => follower.live) ? 'live' : 'stale';
  }

  /** Returns the oldest of the watches' last responses, as monotonic time; -Infinity before the first list. */
  lastContactAt(): number {
    if (!this.#listed) return Number.NEGATIVE_INFINITY;
    return Math.min(...this.#followers.map((follower) => follower.contactAt));
  }

  get(key: string): KeyValue | undefined {
    return this.#map.get(key);
  }

  /** Iterates over a prefix in the order of the keys. Do not keep the iterator over an await. */
  entries(prefix: string): Iterable<KeyValue> {
    return this.#map.below(prefix);
  }

  /**
   * Calls `handler` after each change of the map, including the first list (`relisted`), and with no changes at a new
   * state.
   */
  onChange(handler: (change: ChangeSet) => void): { cancel(): void } {
    // A separate function, so that a handler registered twice runs twice.
    const own = (change: ChangeSet): void => handler(change);
    this.#handlers.add(own);
    return { cancel: () => this.#handlers.delete(own) };
  }

  close(): void {
    this.#closed.abort();
    for (const follower of this.#followers) follower.close();
    this.#handlers.clear();
  }

  /** Lists the prefixes once, starts a follower for each, and reports the whole content as the first change. */
  async #start(store: Store, prefixes: readonly string[]): Promise<void> {
    const { revision, kvs } = await this.#firstList(store, prefixes);
    const changes = kvs.map((kv): Change => {
      this.#map.set(kv);
      return { key: kv.key, after: kv };
    });
    this.#revision = revision;
    this.#listed = true;
    this.#followers = prefixes.map(
      (prefix, ownIndex) =>
        new Follower(store, prefix, revision, this.#map, {
          ...this.#ports,
          isProof: prefix === this.#ports.proof,
          onChange: (change, rewound) => {
            this.#revision = rewound ? change.revision : Math.max(this.#revision, change.revision);
            if (change.changes.length > 0) this.#notify(change);
          },
          onState: () => this.#notify({ revision: this.#revision, relisted: false, changes: [] }),
          onRestored: () => {
            for (const [at, follower] of this.#followers.entries()) if (at !== ownIndex) follower.onHistoryChange();
          },
        }),
    );
    this.#notify({ revision, relisted: true, changes });
  }

  /** Lists all prefixes at one revision; retries until it succeeds. */
  async #firstList(store: Store, prefixes: readonly string[]): Promise<{ revision: number; kvs: KeyValue[] }> {
    const { clock, random, log } = this.#ports;
    for (let pauseMs = listRetryMs.first; ; pauseMs = Math.min(listRetryMs.most, pauseMs * 2)) {
      if (this.#closed.signal.aborted) throw new PhotonError('aborted', 'the mirror was closed before it was ready');
      try {
        const kvs: KeyValue[] = [];
        let revision: number | undefined;
        for (const prefix of prefixes) {
          const list = await store.list(prefix, revision === undefined ? {} : { revision });
          revision = list.revision;
          for (const kv of list.kvs) kvs.push(kv);
        }
        if (this.#closed.signal.aborted) continue;
        return { revision: revision ?? 0, kvs };
      } catch (thrown) {
        const error = asPhotonError(thrown);
        log.warn({ code: error.code, prefixes }, `could not list the store yet: ${error.explain()}`);
        await clock.sleep(jittered(random, pauseMs, 0.3), this.#closed.signal);
      }
    }
  }

  /** Passes a change to every handler. One that throws is logged, and does not stop the others. */
  #notify(change: ChangeSet): void {
    for (const handler of this.#handlers) {
      try {
        handler(change);
      } catch (thrown) {
        this.#ports.log.error({ err: thrown }, 'a handler of the mirror failed');
      }
    }
  }
}
