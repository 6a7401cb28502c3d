// Checks as each client whether etcd allows exactly the access that this client needs.
// Guarantees: changes nothing.
import type { Store } from '#platform/ports.ts';
import { testWrite } from '#ops/store/write-access.ts';
import { asPhotonError } from '#model/core/errors.ts';
import { idFields, keyOf } from '#model/core/keys.ts';
import { type Kind, kinds } from '#model/core/kinds.ts';
import { isAllowed, type StoreClient, storeRoles, storeUser } from '#plan/access/access-roles.ts';

const concurrency = 16;
const attempts = 5;
const foreignId = 'photoncloud-check';

interface Access {
  key: string;
  write: boolean;
  expected: boolean;
}

/**
 * Returns the keys to test: one of each kind, both of the node itself and of another node, and one of another cluster.
 */
function accessesOf(clusterId: string, client: StoreClient): Access[] {
  const own = client.kind === 'node' ? [client.name] : [];
  const keys = (Object.keys(kinds) as Kind[]).flatMap((kind) =>
    [foreignId, ...own].map((nodeId) =>
      keyOf(clusterId, kind, ...idFields(kind).map((field) => (field === 'node_id' ? nodeId : foreignId))),
    ),
  );
  const roles = storeRoles(clusterId, client);
  return [...new Set([...keys, keyOf(`${clusterId}-other`, 'cluster')])].flatMap((key) =>
    [false, true].map((write) => ({ key, write, expected: isAllowed(roles, key, write) })),
  );
}

export interface Checked {
  count: number;
  /** Descriptions of the wrong permissions. */
  wrong: string[];
}

/**
 * Tests the read and write permissions of a client, and describes those that differ from what it needs. `store` must be
 * connected with the client's certificate.
 */
export async function checkRights(clusterId: string, client: StoreClient, store: Store): Promise<Checked> {
  const accesses = accessesOf(clusterId, client);
  const wrong: string[] = [];
  // The workers share this iterator, so each access is tested once.
  const queue = accesses.values();
  await Promise.all(
    Array.from({ length: concurrency }, async () => {
      for (const { key, write, expected } of queue) {
        if ((await isAccepted(store, key, write)) === expected) continue;
        const verb = write ? 'write' : 'read';
        wrong.push(
          `${storeUser(clusterId, client)} ${expected ? `can't ${verb} ${key}, but needs to` : `can ${verb} ${key}, but must not`}`,
        );
      }
    }),
  );
  return { count: accesses.length, wrong: wrong.sort() };
}

/** Checks whether the store lets this client read a key, or write it. It changes nothing. */
async function isAccepted(store: Store, key: string, write: boolean): Promise<boolean> {
  for (let attempt = 1; ; attempt++) {
    try {
      if (write) await testWrite(store, [key]);
      else await store.get(key);
      return true;
    } catch (thrown) {
      const error = asPhotonError(thrown);
      if (error.code === 'store_denied') return false;
      // A change of permissions, for example by a controller, aborts requests in progress: retries them.
      if (error.class !== 'retryable' || attempt === attempts) throw error;
    }
  }
}
