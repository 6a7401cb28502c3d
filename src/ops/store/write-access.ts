// Checks the permission to write before a command that needs several transactions, or asks the user first.
import type { Operation, Store } from '#platform/ports.ts';

/**
 * Fails like a write of these keys if the store denies it, but writes nothing: the guard never holds, and rights are
 * checked first.
 */
export async function testWrite(store: Store, keys: readonly string[]): Promise<void> {
  const operations = keys.map((key): Operation => ({ type: 'put', key, value: '' }));
  await store.transact([{ key: keys[0] ?? '', modRevision: Number.MAX_SAFE_INTEGER }], operations);
}
