// Splits the result of an operation that returns a list into pages.
// Guarantees: all pages of a list show the store at one revision, from any controller.
import { PhotonError } from '#model/core/errors.ts';
import { keyOf } from '#model/core/keys.ts';
import type { OpContext } from '#ops/core/context.ts';
import type { Store } from '#platform/ports.ts';
import { overriding } from '#store/overriding.ts';

/** From the query string. */
export interface PageQuery {
  limit?: unknown;
  cursor?: unknown;
}

/**
 * Reads one page. Throws `invalid_argument` for a malformed query or a result that is no list, and `conflict` if the
 * revision is gone.
 */
export async function readPage<C extends OpContext>(
  context: C,
  query: PageQuery,
  list: (context: C) => Promise<unknown>,
): Promise<{ items: unknown[]; nextCursor: string | undefined }> {
  const [limit = 0] = numbersIn(query.limit, /^([1-9]\d{0,5})$/, 'limit', 'a whole number from 1');
  const { revision: newest } = await context.store.get(keyOf(context.clusterId, 'cluster'));
  const [revision = newest, offset = 0] =
    query.cursor === undefined
      ? []
      : numbersIn(query.cursor, /^([1-9]\d{0,14})-(\d{1,9})$/, 'cursor', 'the cursor of the previous page');
  const expired = new PhotonError('conflict', 'the cursor has expired', {
    where: 'cursor',
    next: 'Start again at the first page',
  });
  if (revision > newest) throw expired;
  const all = await list({ ...context, store: atRevision(context.store, revision) }).catch((thrown: unknown) => {
    throw thrown instanceof PhotonError && thrown.code === 'store_compacted' ? expired : thrown;
  });
  if (!Array.isArray(all))
    throw new PhotonError('invalid_argument', 'this operation returns no list', { where: 'limit' });
  const end = offset + limit;
  return { items: all.slice(offset, end), nextCursor: end < all.length ? `${revision}-${end}` : undefined };
}

function numbersIn(value: unknown, pattern: RegExp, where: string, expected: string): number[] {
  const found = typeof value === 'string' ? pattern.exec(value) : null;
  if (!found) throw new PhotonError('invalid_argument', 'is not valid', { where, expected });
  return found.slice(1).map(Number);
}

function atRevision(store: Store, revision: number): Store {
  return overriding(store, {
    list: (prefix, options) => store.list(prefix, { revision, ...options }),
    get: async (key) => ({ kv: (await store.list(key, { revision })).kvs.find((kv) => kv.key === key), revision }),
  });
}
