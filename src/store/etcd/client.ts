// The Store port over a real etcd (3.4 or newer).
// Guarantees: besides those of the port, a list is one consistent revision for any number of keys, and no call exceeds
// its deadline.
// Callers must: call `close`, which also cancels open watches.
import type { Guard, KeyValue, Operation, Store, TransactionResult, WatchHandlers } from '#platform/ports.ts';
import { asPhotonError, PhotonError } from '#model/core/errors.ts';
import { type CallOptions, EtcdConnection, shortCallMs } from './connection.ts';
import type { StoreOptions } from '#store/options.ts';
import { compareOf, keyValue, rangeRequest, requestOf, revisionNumber } from './convert.ts';
import { EtcdWatch } from './watch.ts';
import { checkTransaction } from '#store/limits.ts';
import { readPages } from './pages.ts';

export type { StoreOptions } from '#store/options.ts';

/** Records are small, and over a slow network each page costs a round trip. */
const firstKeys = 2_000;
/** How often a list starts again because its revision was compacted. */
const listAttempts = 5;
/** A transaction waits for the disks of a majority. */
const transactionMs = 10_000;

/** Connects with the first call. Throws invalid_config if a file is unreadable or an endpoint invalid. */
export function openEtcd(options: StoreOptions): Store {
  return new EtcdStore(new EtcdConnection(options));
}

class EtcdStore implements Store {
  readonly #connection: EtcdConnection;
  readonly #watches = new Set<EtcdWatch>();

  constructor(connection: EtcdConnection) {
    this.#connection = connection;
  }

  async get(key: string): Promise<{ kv: KeyValue | undefined; revision: number }> {
    const answer = await this.#connection.call(this.#retriedCall('get', key), (client, limit) =>
      client.kv.range({ key: Buffer.from(key) }, limit),
    );
    const [kv] = answer.kvs;
    return { kv: kv && keyValue(kv), revision: revisionNumber(answer.header.revision) };
  }

  /** Lists the keys below a prefix. If a compaction interrupts it, it starts again, unless a revision was asked for. */
  async list(
    prefix: string,
    options: { keysOnly?: boolean; revision?: number } = {},
  ): Promise<{ kvs: KeyValue[]; revision: number }> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#listOnce(prefix, options);
      } catch (thrown) {
        const error = asPhotonError(thrown);
        if (error.code !== 'store_compacted' || options.revision !== undefined || attempt === listAttempts) throw error;
      }
    }
  }

  /** Runs the operations if all guards hold. Otherwise it returns the current values of the guarded keys. */
  async transact(guards: readonly Guard[], operations: readonly Operation[]): Promise<TransactionResult> {
    checkTransaction(guards, operations);
    const keys = [...new Set(guards.map((guard) => guard.key))];
    const request = {
      compare: guards.map(compareOf),
      success: operations.map(requestOf),
      failure: keys.map((key) => ({ request_range: { key: Buffer.from(key) } })),
    };
    const where = operations[0]?.key ?? keys[0] ?? '';
    const answer = await this.#connection.call(
      { what: 'transaction', where, attemptMs: transactionMs },
      (client, limit) => client.kv.txn(request, limit),
    );
    const current = new Map<string, KeyValue | undefined>();
    if (!answer.succeeded) {
      for (const [at, key] of keys.entries()) {
        const kv = answer.responses[at]?.response_range.kvs[0];
        current.set(key, kv && keyValue(kv));
      }
    }
    return { succeeded: answer.succeeded, revision: revisionNumber(answer.header.revision), current };
  }

  watch(prefix: string, fromRevision: number, handlers: WatchHandlers): { cancel(): void } {
    const watch = new EtcdWatch(this.#connection, prefix, fromRevision, handlers, () => this.#watches.delete(watch));
    this.#watches.add(watch);
    return watch;
  }

  async leaseGrant(ttlS: number): Promise<string> {
    const answer = await this.#connection.call(
      { ...this.#retriedCall('grant a lease', ''), open: true },
      (client, limit) => client.leaseClient.leaseGrant({ TTL: ttlS, ID: 0 }, limit),
    );
    return answer.ID;
  }

  /** Renews a lease once, and returns its time to live in seconds: 0 if it has expired. */
  leaseKeepAlive(lease: string): Promise<number> {
    return this.#connection.call(
      { ...this.#retriedCall('keep a lease alive', `lease ${lease}`), open: true },
      async (client, limit) => {
        const keep = async (): Promise<number> => {
          const stream = await client.leaseClient.leaseKeepAlive({ deadline: limit.deadline });
          return new Promise<number>((resolve, reject) => {
            stream.on('error', reject);
            stream.on('end', () => reject(new Error('the stream ended without a response')));
            stream.on('data', (answer) => {
              resolve(Math.max(0, Number(answer.TTL)));
              stream.end();
            });
            stream.write({ ID: lease });
          });
        };
        return keep().catch(async (thrown: unknown) => {
          if (!/invalid auth token/.test(String(thrown))) throw thrown;
          // The client logs in again only for unary calls: make any one.
          await client.kv.range({ key: Buffer.from([0]), count_only: true }, limit).catch(() => undefined);
          return keep();
        });
      },
    );
  }

  async leaseTimeToLive(lease: string): Promise<{ ttlS: number; keys: string[] } | undefined> {
    const answer = await this.#connection.call(this.#retriedCall('read a lease', `lease ${lease}`), (client, limit) =>
      client.leaseClient.leaseTimeToLive({ ID: lease, keys: true }, limit),
    );
    const ttlS = Number(answer.TTL);
    return ttlS < 0 ? undefined : { ttlS, keys: answer.keys.map((key) => key.toString('utf8')) };
  }

  leaseRevoke(lease: string): Promise<void> {
    return this.#connection
      .call(this.#retriedCall('revoke a lease', `lease ${lease}`), (client, limit) =>
        client.leaseClient.leaseRevoke({ ID: lease }, limit),
      )
      .then(() => {}, succeedOn('lease_lost'));
  }

  compact(revision: number): Promise<void> {
    return this.#connection
      .call(this.#retriedCall('compact', `revision ${revision}`), (client, limit) =>
        client.kv.compact({ revision }, limit),
      )
      .then(() => {}, succeedOn('store_compacted'));
  }
  async close(): Promise<void> {
    for (const watch of this.#watches) watch.cancel();
    this.#connection.close();
  }

  /** Lists the keys below a prefix page by page, at one revision. */
  async #listOnce(
    prefix: string,
    options: { keysOnly?: boolean; revision?: number },
  ): Promise<{ kvs: KeyValue[]; revision: number }> {
    const kvs: KeyValue[] = [];
    let revision = 0;
    for await (const page of readPages(this.#connection, rangeRequest(prefix), {
      what: 'list',
      where: prefix,
      firstKeys,
      ...options,
    })) {
      revision = page.revision;
      for (const kv of page.kvs) kvs.push(keyValue(kv));
    }
    return { kvs, revision };
  }

  #retriedCall(what: string, where: string): CallOptions {
    return { what, where, ...shortCallMs };
  }
}

function succeedOn(code: PhotonError['code']): (thrown: unknown) => void {
  return (thrown) => {
    if (!(thrown instanceof PhotonError) || thrown.code !== code) throw thrown;
  };
}
