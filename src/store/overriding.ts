// Replaces some methods of a store.
import type { Store } from '#platform/ports.ts';

/** Returns the store with these methods replaced. */
export function overriding(store: Store, methods: Partial<Store>): Store {
  return {
    transact: (guards, operations) => store.transact(guards, operations),
    get: (key) => store.get(key),
    list: (prefix, options) => store.list(prefix, options),
    watch: (prefix, fromRevision, handlers) => store.watch(prefix, fromRevision, handlers),
    leaseGrant: (ttlS) => store.leaseGrant(ttlS),
    leaseKeepAlive: (lease) => store.leaseKeepAlive(lease),
    leaseTimeToLive: (lease) => store.leaseTimeToLive(lease),
    leaseRevoke: (lease) => store.leaseRevoke(lease),
    compact: (revision) => store.compact(revision),
    close: () => store.close(),
    ...methods,
  };
}

/** Returns the same store with another `transact`. */
export function withTransact(store: Store, transact: Store['transact']): Store {
  return overriding(store, { transact });
}
