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
  const prefixes = userKinds.map((kind) => prefixOf(clusterId, kind, ...(kind === 'deployment' ? [scope] : [])));
  const lists = await Promise.all(prefixes.map(async (prefix) => (await store.list(prefix)).kvs));
  return usersIn(clusterId, lists.flat(), { scope, names });
}
