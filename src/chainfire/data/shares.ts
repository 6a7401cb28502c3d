// Counts the bytes of each node's keys, with all their versions in the history.
// Guarantees: the counts are written in the transaction of the versions, so they hold after a rollback and after a
// restart. They depend only on the keys, not on the writer.
import type { Database } from 'lmdb';
import { type Share, type SharePart, shareOf, versionBytes } from '#plan/store/share-limits.ts';

const countLength = 6;
/** Keeps every byte of a key. */
const encoding = 'latin1';

/** Returns the share that a key counts for, if any. */
export const shareOfKey = (key: Buffer): Share | undefined => shareOf(key.toString(encoding));

const idOf = ({ clusterId, nodeId, part }: Share): Buffer => Buffer.from(`${clusterId}/${nodeId}/${part}`, encoding);

export interface ShareTrees {
  /** The bytes that the entries of each node take. */
  shares: Database<Buffer, Buffer>;
}

export class Shares {
  readonly #trees: ShareTrees;

  constructor(trees: ShareTrees) {
    this.#trees = trees;
  }

  bytesOf(share: Share): number {
    return this.#trees.shares.get(idOf(share))?.readUIntBE(0, countLength) ?? 0;
  }

  /** Yields all shares that have a version. */
  *all(): Generator<Share & { bytes: number }> {
    for (const { key, value } of this.#trees.shares.getRange({})) {
      const [clusterId = '', nodeId = '', part] = key.toString(encoding).split('/');
      yield { clusterId, nodeId, part: part as SharePart, bytes: value.readUIntBE(0, countLength) };
    }
  }

  /**
   * Adds (1) or subtracts (-1) the size of a version in the share of its node. Call it within the write transaction. A
   * deletion is a version without a value.
   */
  count(sign: 1 | -1, key: Buffer, valueBytes: number): void {
    const share = shareOfKey(key);
    if (!share) return;
    const bytes = this.bytesOf(share) + sign * versionBytes(key.length, valueBytes);
    if (bytes <= 0) return void this.#trees.shares.remove(idOf(share));
    const value = Buffer.allocUnsafe(countLength);
    value.writeUIntBE(bytes, 0, countLength);
    void this.#trees.shares.put(idOf(share), value);
  }
}
