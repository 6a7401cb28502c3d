// Bounds the records that the open requests of one user keep in memory: each request has its own copy of what it has
// read, until its client has taken the response.
// Guarantees: a single request may read any amount, so the size of the cluster never refuses one.
import { getHeapStatistics } from 'node:v8';
import { PhotonError } from '#model/core/errors.ts';
import { KeyedMutex } from '#platform/keyed-mutex.ts';
import type { KeyValue, Store, WatchHandlers } from '#platform/ports.ts';
import { overriding } from '#store/overriding.ts';

/** Of a user's other open requests. With its parsed form and the response, a record takes about three times its size. */
const maxHeldBytes = getHeapStatistics().heap_size_limit / 16;

/** The store of one request. */
export interface MeteredStore {
  /** Its reads throw `too_many_requests` while the user's other requests hold too much. */
  store: Store;
  /** Call it when the request has ended. */
  release: () => void;
}

export class ReadBudget {
  /** By account. */
  readonly #heldBytes = new Map<string, number>();
  /** A list counts only once it is complete, so a user's lists run one after another. */
  readonly #lists = new KeyedMutex();

  /** Wraps a store so that a request's reads count for its account, and fail while its other requests hold too much. */
  meter(account: string, store: Store): MeteredStore {
    /** By key, so that a request that polls does not grow. */
    const sizes = new Map<string, number>();
    let ownBytes = 0;
    let isReleased = false;

    const hasRoom = (): boolean => (this.#heldBytes.get(account) ?? 0) - ownBytes <= maxHeldBytes;
    const checkRoom = (): void => {
      if (!hasRoom()) throw tooMuchHeld();
    };
    const note = (key: string, kv: KeyValue | undefined): void => {
      if (isReleased) return;
      const bytes = kv ? key.length + kv.value.length : 0;
      const growth = bytes - (sizes.get(key) ?? 0);
      if (kv) sizes.set(key, bytes);
      else sizes.delete(key);
      ownBytes += growth;
      this.#add(account, growth);
    };

    const get: Store['get'] = async (key) => {
      const found = await store.get(key);
      checkRoom();
      note(key, found.kv);
      return found;
    };
    const list: Store['list'] = (prefix, options) =>
      this.#lists.take(account, async () => {
        checkRoom();
        const found = await store.list(prefix, options);
        for (const kv of found.kvs) note(kv.key, kv);
        return found;
      });
    const watch: Store['watch'] = (prefix, fromRevision, handlers) => {
      const onEvents: WatchHandlers['onEvents'] = (events, revision) => {
        if (!hasRoom()) {
          opened.cancel();
          return handlers.onEnd({ reason: 'denied', message: tooMuchHeld().message });
        }
        for (const { key, kv, type } of events) note(key, type === 'put' ? kv : undefined);
        handlers.onEvents(events, revision);
      };
      const opened = store.watch(prefix, fromRevision, { onEvents, onEnd: (why) => handlers.onEnd(why) });
      return opened;
    };
    const release = (): void => {
      isReleased = true;
      this.#add(account, -ownBytes);
      ownBytes = 0;
    };
    return { store: overriding(store, { get, list, watch }), release };
  }

  #add(account: string, bytes: number): void {
    const sum = (this.#heldBytes.get(account) ?? 0) + bytes;
    if (sum > 0) this.#heldBytes.set(account, sum);
    else this.#heldBytes.delete(account);
  }
}

function tooMuchHeld(): PhotonError {
  return new PhotonError('too_many_requests', 'your other open requests have read too many records', {
    next: 'Wait until one of them has ended, or end your watches',
  });
}
