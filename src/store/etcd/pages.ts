// Reads a range of keys in pages.
// Guarantees: all pages have one revision. The page size follows the size of the values, which limits memory on both
// sides and splits responses that would be too large.
import type { IKeyValue } from 'etcd3';
import { asPhotonError } from '#model/core/errors.ts';
import type { CallOptions, EtcdConnection } from './connection.ts';
import { revisionNumber } from './convert.ts';

/** How to read a range. `what` and `where` name the read in errors. */
export interface PageOptions extends Pick<CallOptions, 'what' | 'where'> {
  /** Keys on the first page; more if small values are expected. */
  firstKeys: number;
  keysOnly?: boolean;
  /** The newest by default. */
  revision?: number;
}

/** Some keys of a range, in order, and the revision at which all pages are read. */
export interface Page {
  kvs: IKeyValue[];
  revision: number;
}

/** A page takes longer than other responses. */
const pageMs = { attemptMs: 15_000, totalMs: 30_000 };
const maxKeys = 2_000;
/** Target size of a page. */
const pageBytes = 16_000_000;
const growth = 4;

/**
 * Reads a range of keys page by page at one revision, with smaller pages if a response is too large. Yields at least
 * one page, which may be empty.
 */
export async function* readPages(
  connection: EtcdConnection,
  range: { key: Buffer; range_end?: Buffer },
  { what, where, firstKeys, keysOnly = false, revision }: PageOptions,
): AsyncGenerator<Page> {
  await connection.findServingMember(range.key, { what, where });

  let { key } = range;
  let pageRevision = revision;
  let pageSize = firstKeys;
  for (;;) {
    const request = {
      ...range,
      key,
      limit: pageSize,
      keys_only: keysOnly,
      ...(pageRevision !== undefined && { revision: pageRevision }),
    };
    try {
      const { header, kvs, more } = await connection.call({ what, where, ...pageMs }, (client, limit) =>
        client.kv.range(request, limit),
      );
      pageRevision ??= revisionNumber(header.revision);
      yield { kvs, revision: pageRevision };
      const last = kvs.at(-1);
      if (!more || !last) return;
      key = Buffer.concat([last.key, Buffer.from([0])]);
      pageSize = nextKeys(pageSize, kvs);
    } catch (thrown) {
      const error = asPhotonError(thrown);
      if (error.code !== 'too_large' || pageSize === 1) throw error;
      pageSize = Math.ceil(pageSize / 8);
    }
  }
}

/** Returns the number of keys for the next page, assuming that its values are as large as these. */
function nextKeys(keys: number, kvs: readonly IKeyValue[]): number {
  const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  return Math.max(1, Math.min(maxKeys, keys * growth, Math.floor((kvs.length * pageBytes) / bytes)));
}
