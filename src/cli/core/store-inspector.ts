// Asks etcd's own API for what the Store port does not offer.
import type { StoreInspector } from '#ops/core/context.ts';
import type { StoreAccess } from '#store/etcd/access.ts';
import type { StoreOptions } from '#store/options.ts';

/** Creates an inspector. Each of its calls opens a connection of its own, and closes it. */
export function storeInspector(clusterId: string, connection: StoreOptions): StoreInspector {
  const withAccess = async <T>(read: (access: StoreAccess) => Promise<T>): Promise<T> => {
    // Loaded on demand, because the etcd client is most of ctl's code.
    const { StoreAccess } = await import('#store/etcd/access.ts');
    const access = new StoreAccess(clusterId, connection);
    try {
      return await read(access);
    } finally {
      access.close();
    }
  };
  return {
    state: () => withAccess((access) => access.state()),
    operators: (user) => withAccess((access) => access.operators(user)),
    voters: () => withAccess((access) => access.voters()),
  };
}
