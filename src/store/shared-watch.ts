// Lets many watches of one prefix share one watch of the store, so that each change is received and decoded once.
// Guarantees: each watch gets every event from its revision on, in order, or ends as `compacted`.
import type { Store, WatchEvent, WatchHandlers } from '#platform/ports.ts';
import { overriding } from './overriding.ts';

/** Of the keys and values that are kept for watches that start in the past. */
const keptBytes = 4 * 1024 * 1024;

interface Watcher {
  handlers: WatchHandlers;
  fromRevision: number;
}

/** Returns a store whose watches of the prefix share one, which is open only while any of them is. */
export function withSharedWatch(store: Store, prefix: string): Store {
  let shared: SharedWatch | undefined;
  return overriding(store, {
    watch: (asked, fromRevision, handlers) => {
      if (asked !== prefix) return store.watch(asked, fromRevision, handlers);
      if (!shared?.isOpen) shared = new SharedWatch(store, prefix, fromRevision);
      // Rare: a client that resumes after a long time.
      if (fromRevision < shared.firstRevision) return store.watch(prefix, fromRevision, handlers);
      return shared.add({ handlers, fromRevision });
    },
  });
}

class SharedWatch {
  isOpen = true;
  /** All events from this revision on are kept. */
  firstRevision: number;
  readonly #watchers = new Set<Watcher>();
  readonly #kept: { events: WatchEvent[]; revision: number; bytes: number }[] = [];
  readonly #watch: { cancel(): void };
  #bytes = 0;

  constructor(store: Store, prefix: string, fromRevision: number) {
    this.firstRevision = fromRevision;
    this.#watch = store.watch(prefix, fromRevision, {
      onEvents: (events, revision) => {
        if (events.length > 0) this.#keep(events, revision);
        for (const watcher of this.#watchers) deliver(watcher, events, revision);
      },
      onEnd: (end) => {
        this.isOpen = false;
        for (const { handlers } of this.#watchers) handlers.onEnd(end);
      },
    });
  }

  add(watcher: Watcher): { cancel(): void } {
    this.#watchers.add(watcher);
    for (const { events, revision } of this.#kept) deliver(watcher, events, revision);
    return {
      cancel: () => {
        if (!this.#watchers.delete(watcher) || this.#watchers.size > 0) return;
        this.isOpen = false;
        this.#watch.cancel();
      },
    };
  }

  #keep(events: WatchEvent[], revision: number): void {
    const bytes = events.reduce((sum, { kv }) => sum + kv.key.length + kv.value.length, 0);
    this.#kept.push({ events, revision, bytes });
    this.#bytes += bytes;
    while (this.#bytes > keptBytes) {
      const oldest = this.#kept.shift();
      if (!oldest) return;
      this.#bytes -= oldest.bytes;
      this.firstRevision = oldest.revision + 1;
    }
  }
}

function deliver({ fromRevision, handlers }: Watcher, events: WatchEvent[], revision: number): void {
  if (revision < fromRevision) return;
  handlers.onEvents(
    events.filter(({ kv }) => kv.modRevision >= fromRevision),
    revision,
  );
}
