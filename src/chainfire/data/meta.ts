// The store's own records: its revisions and its ids.
import { randomBytes } from 'node:crypto';
import { type Place, placeKey, readPlace } from './records.ts';
import type { Data } from './database.ts';

const keys = {
  revision: Buffer.from('revision'),
  compacted: Buffer.from('compacted'),
  cleaned: Buffer.from('cleaned'),
  ids: Buffer.from('ids'),
} as const;

export class Meta {
  readonly #data: Pick<Data, 'meta'>;

  constructor(data: Pick<Data, 'meta'>) {
    this.#data = data;
  }

  /** The newest revision. etcd starts with 1. */
  get revision(): number {
    return this.#number(keys.revision) ?? 1;
  }

  set revision(revision: number) {
    this.#set(keys.revision, revision);
  }

  /** The oldest revision that can still be read; -1 if nothing was compacted, as in etcd. */
  get compacted(): number {
    return this.#number(keys.compacted) ?? -1;
  }

  set compacted(revision: number) {
    this.#set(keys.compacted, revision);
  }

  /** The last place that the compaction has processed. */
  get cleaned(): Place {
    const found = this.#data.meta.get(keys.cleaned);
    return found ? readPlace(found) : { revision: 0, sub: 0 };
  }

  set cleaned(place: Place) {
    void this.#data.meta.put(keys.cleaned, placeKey(place));
  }

  /** Returns the ids of the cluster and the member, which it chooses at random at the first start. */
  async ids(): Promise<{ cluster: bigint; member: bigint }> {
    let found = this.#data.meta.get(keys.ids);
    if (!found) {
      found = randomBytes(16);
      await this.#data.meta.put(keys.ids, found);
    }
    return { cluster: found.readBigUInt64BE(), member: found.readBigUInt64BE(8) };
  }

  #number(key: Buffer): number | undefined {
    return this.#data.meta.get(key)?.readUIntBE(0, 6);
  }

  #set(key: Buffer, value: number): void {
    const bytes = Buffer.allocUnsafe(6);
    bytes.writeUIntBE(value, 0, 6);
    void this.#data.meta.put(key, bytes);
  }
}
