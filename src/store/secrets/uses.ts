// Finds the records that need secrets, in the store itself.
import { prefixOf } from '#model/core/keys.ts';
import { type SecretUser, userKinds, usersIn } from '#plan/secrets/consumers.ts';
import type { Store } from '#platform/ports.ts';

/** Returns the users of these secrets of one scope. */
export async function findUsers(
  { clusterId, store }: { store: Store; clusterId: string },
  scope: string,
  names: readonly string[],
): Promise<SecretUser[]> {
  if (names.length === 0) return [];
  const lists = await Promise.all(userKinds.map(async (kind) => (await store.list(prefixOf(clusterId, kind))).kvs));
  return usersIn(clusterId, lists.flat(), { scope, names });
}
