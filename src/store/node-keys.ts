// Deletes everything that a node has written.
// Guarantees: also deletes keys that are no records, or not even text; one transaction deletes one page, so that other
// writes wait briefly.
import { keyOf, reportsPrefix } from '#model/core/keys.ts';
import type { Guard, Operation, Store } from '#platform/ports.ts';
import { rangeOf } from './limits.ts';

const pageKeys = 1000;

/**
 * Checks whether a request can name a key. Bytes that are no UTF-8 arrive as U+FFFD, and two very long keys do not fit
 * into one.
 */
const canBeNamed = (key: string): boolean => !key.includes('\uFFFD') && key.length < 2000;

/**
 * Deletes the liveness and all reports of a node. Returns false, and stops, if a guard does not hold. Throws the
 * `store_*` errors.
 */
export async function deleteNodeKeys(
  store: Store,
  clusterId: string,
  nodeId: string,
  guards: readonly Guard[],
): Promise<boolean> {
  const prefix = reportsPrefix(clusterId, nodeId);
  const { kvs } = await store.list(prefix, { keysOnly: true });
  // Each page is one range deletion, from its first key up to that of the next page.
  const starts = [
    prefix,
    ...kvs.filter(({ key }, at) => at > 0 && at % pageKeys === 0 && canBeNamed(key)).map(({ key }) => key),
  ];
  const pages = starts.map(
    (key, at): Operation => ({ type: 'delete', key, end: starts[at + 1] ?? rangeOf(prefix).end ?? key }),
  );
  for (const operation of [{ type: 'delete', key: keyOf(clusterId, 'liveness', nodeId) } as const, ...pages])
    if (!(await store.transact(guards, [operation])).succeeded) return false;
  return true;
}
