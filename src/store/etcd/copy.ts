// Copies all keys of a store, as bytes, into another one.
// Guarantees: reads one revision, in pages, so that a store may be larger than memory; skips keys with a lease, which
// are only valid with their owner; a copy can be read back and compared. Programs do not trust a cluster that was
// copied only in part.
// Callers must: prevent other writes to the target.
import { createHash, type Hash } from 'node:crypto';
import { PhotonError } from '#model/core/errors.ts';
import { compareLateRecords, isWrittenLast, kindOfKey, type LateRecord } from '#plan/store/copy-order.ts';
import { EtcdConnection, shortCallMs } from './connection.ts';
import { revisionNumber } from './convert.ts';
import type { StoreOptions } from '#store/options.ts';
import type { IRangeRequest, IRangeResponse } from 'etcd3';
import { readPages } from './pages.ts';

/** A key with its value, as bytes: a copy must not change invalid UTF-8. */
export interface Item {
  key: Buffer;
  value: Buffer;
  /** Creation revision, for kinds whose age matters. */
  created?: number;
}

/** Identifies a set of keys and values. */
export interface Sum {
  count: number;
  /** SHA-256 of all keys and values in order, in hex. */
  digest: string;
}

/** Few, as the size of the values is unknown. */
const firstKeys = 20;
/** etcd accepts 128 operations and 1.5 MiB per transaction. */
const maxPuts = 100;
const maxBytes = 1_000_000;
const zero = Buffer.from([0]);
const writeMs = { attemptMs: 15_000, totalMs: 60_000 };

/** Computes a `Sum`. The order of the items matters; their creation revisions do not. */
export class Summing {
  readonly #hash: Hash = createHash('sha256');
  #count = 0;

  add({ key, value }: Item): void {
    const lengths = Buffer.alloc(8);
    lengths.writeUInt32BE(key.length);
    lengths.writeUInt32BE(value.length, 4);
    this.#hash.update(lengths).update(key).update(value);
    this.#count++;
  }

  sum(): Sum {
    return { count: this.#count, digest: this.#hash.copy().digest('hex') };
  }
}

/** Reads or writes all keys of one store, over a connection of its own. The caller must call `close`. */
export class Transfer {
  readonly #connection: EtcdConnection;
  readonly #where: string;

  constructor(options: StoreOptions) {
    this.#connection = new EtcdConnection(options);
    this.#where = options.endpoints.join(', ');
  }

  close(): void {
    this.#connection.close();
  }

  /** Yields all keys at `revision` (0: the newest), in order, page by page. */
  async *read(revision = 0): AsyncGenerator<{ items: Item[]; leased: number; revision: number }> {
    const options = { what: 'read all keys', where: this.#where, firstKeys, ...(revision > 0 && { revision }) };
    for await (const page of readPages(this.#connection, { key: zero, range_end: zero }, options)) {
      const items = page.kvs
        .filter(({ lease }) => lease === '0')
        .map(({ key, value, create_revision }) =>
          isWrittenLast(kindOfKey(key.toString()))
            ? { key, value, created: revisionNumber(create_revision) }
            : { key, value },
        );
      yield { items, leased: page.kvs.length - items.length, revision: page.revision };
    }
  }

  async revision(): Promise<number> {
    const answer = await this.#range('read the revision', { key: zero, count_only: true });
    return revisionNumber(answer.header.revision);
  }

  async isEmpty(): Promise<boolean> {
    const found = await this.#range('check for existing keys', {
      key: zero,
      range_end: zero,
      limit: 1,
      keys_only: true,
    });
    return found.kvs.length === 0;
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    const { kvs } = await this.#range('read a key', { key });
    return kvs[0]?.value;
  }

  #range(what: string, request: IRangeRequest): Promise<IRangeResponse> {
    return this.#connection.call({ what, where: this.#where, ...shortCallMs }, (client, limit) =>
      client.kv.range(request, limit),
    );
  }

  /** Writes all items; returns their checksum and the revision after the last write. */
  async write(items: AsyncIterable<Item>): Promise<{ sum: Sum; revision: number }> {
    const summing = new Summing();
    const writtenLast: (Item & LateRecord)[] = [];
    let batch: Item[] = [];
    let bytes = 0;
    for await (const item of items) {
      summing.add(item);
      const kind = kindOfKey(item.key.toString());
      if (isWrittenLast(kind)) {
        writtenLast.push({ ...item, kind });
        continue;
      }
      const size = item.key.length + item.value.length;
      if (batch.length >= maxPuts || bytes + size > maxBytes) {
        await this.#put(batch);
        batch = [];
        bytes = 0;
      }
      batch.push(item);
      bytes += size;
    }
    let revision = await this.#put(batch);
    // Keys written in one transaction have the same age. Clusters come last, so that no program writes to an incomplete
    // one.
    const clusters = writtenLast.filter(({ kind }) => kind === 'cluster');
    for (const item of writtenLast.sort(compareLateRecords))
      if (item.kind !== 'cluster') revision = await this.#put([item]);
    for (let at = 0; at < clusters.length; at += maxPuts) revision = await this.#put(clusters.slice(at, at + maxPuts));
    return { sum: summing.sum(), revision };
  }

  async #put(items: readonly Item[]): Promise<number> {
    const success = items.map(({ key, value }) => ({ request_put: { key, value } }));
    const { header } = await this.#connection.call(
      { what: 'write keys', where: this.#where, ...writeMs },
      (client, limit) => client.kv.txn({ success }, limit),
    );
    return revisionNumber(header.revision);
  }

  /** Returns the checksum of all keys at a revision. */
  async sum(revision: number): Promise<Sum> {
    const summing = new Summing();
    for await (const { items } of this.read(revision)) for (const item of items) summing.add(item);
    return summing.sum();
  }
}

/** Throws if the target does not contain what was written. */
export function compareSums(expected: Sum, found: Sum, where: string): void {
  if (expected.count === found.count && expected.digest === found.digest) return;
  throw new PhotonError(
    'store_foreign',
    `the store contains ${found.count} keys with digest ${found.digest.slice(0, 12)}`,
    {
      where,
      expected: `${expected.count} keys with digest ${expected.digest.slice(0, 12)}`,
      next: 'Another program writes to this store, or it was not empty. Stop that program, and use an empty store',
    },
  );
}
