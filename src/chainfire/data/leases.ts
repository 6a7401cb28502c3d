// Leases: their keys are deleted if no client keeps them alive.
// Guarantees: time in which the server could not receive requests does not count; a restart keeps the remaining time
// that was saved last; a lease and its keys are deleted in one revision.
import { refused } from './errors.ts';
import type { Tree } from './history.ts';
import type { LeaseIndex } from './keyspace.ts';

interface Lease {
  grantedS: number;
  /** By the given clock, in ms. */
  expiresAt: number;
  /**
   * A client keeps it alive: its full TTL is saved, because a keep-alive may come at any moment and a restart must not
   * shorten the lease.
   */
  isKept?: true;
  /** The user that it counts for; empty for controllers and operators. */
  owner: string;
}

/** etcd's own limits, in seconds. */
const minTtlS = 2;
const maxTtlS = 9_000_000_000;
/** The limit for one user: an agent has two. They take memory, and can live for centuries. */
const maxOwned = 1000;
const idLength = 8;
const timesLength = 12;
const nothing = Buffer.alloc(0);

/** The longest time that counts between two calls, which are half a second apart unless the process was blocked. */
const maxGapMs = 1000;

/**
 * Returns a clock that stops while the server cannot receive requests, for example while the disk hangs: a client that
 * sends its keep-alives in time must not lose its lease.
 */
export function responsiveTime(now: () => number): () => number {
  let before = now();
  let receptiveMs = 0;
  return () => {
    const current = now();
    receptiveMs += Math.min(current - before, maxGapMs);
    before = current;
    return receptiveMs;
  };
}

export interface LeaseTrees {
  /** Granted and remaining seconds and the owner, by id. */
  leases: Tree;
  /** The id followed by the key. */
  attached: Tree;
}

export class Leases implements LeaseIndex {
  readonly #trees: LeaseTrees;
  readonly #now: () => number;
  #leases = new Map<bigint, Lease>();

  constructor(trees: LeaseTrees, now: () => number) {
    this.#trees = trees;
    this.#now = now;
    this.reload();
  }

  /** Reads the leases from the database. Those already in memory keep their expiry time. */
  reload(): void {
    const known = this.#leases;
    this.#leases = new Map();
    for (const { key, value } of this.#trees.leases.getRange({})) {
      const id = key.readBigInt64BE();
      const grantedS = value.readUIntBE(0, 6);
      const owner = value.toString('utf8', timesLength);
      this.#leases.set(
        id,
        known.get(id) ?? { grantedS, expiresAt: this.#now() + value.readUIntBE(6, 6) * 1000, owner },
      );
    }
  }

  has(id: bigint): boolean {
    return this.#leases.has(id);
  }

  ids(): bigint[] {
    return [...this.#leases.keys()];
  }

  /** Returns the leases that have expired. */
  expired(): bigint[] {
    const now = this.#now();
    return [...this.#leases].flatMap(([id, { expiresAt }]) => (expiresAt <= now ? [id] : []));
  }

  /** Returns the granted and the remaining time of a lease in seconds; undefined if it does not exist. */
  timeOf(id: bigint): { grantedS: number; leftS: number } | undefined {
    const lease = this.#leases.get(id);
    return lease && { grantedS: lease.grantedS, leftS: this.#leftS(lease) };
  }

  /** Returns the lease's new TTL in seconds, or 0 if it no longer exists. */
  keepAlive(id: bigint): number {
    const lease = this.#leases.get(id);
    if (!lease || lease.expiresAt <= this.#now()) return 0;
    lease.expiresAt = this.#now() + lease.grantedS * 1000;
    lease.isKept = true;
    return lease.grantedS;
  }

  /** Yields the keys in order, starting at `from`. */
  *keysOf(id: bigint, from: Buffer = nothing): Generator<Buffer> {
    const start = Buffer.concat([idBytes(id), from]);
    for (const key of this.#trees.attached.getKeys({ start })) {
      if (key.compare(start, 0, idLength, 0, idLength) !== 0) return;
      yield key.subarray(idLength);
    }
  }

  #leftS({ expiresAt }: Lease): number {
    return Math.max(0, Math.floor((expiresAt - this.#now()) / 1000));
  }

  // ---------------------------------------------------------------- within a write transaction

  /** Creates a lease, and returns its TTL, which is at least `minTtlS`. An empty `owner` has no limit of leases. */
  grant(id: bigint, ttlS: number, owner = ''): number {
    if (ttlS > maxTtlS) throw refused('lease_too_long');
    if (this.#leases.has(id)) throw refused('lease_exists');
    if (owner !== '' && this.#countOf(owner) >= maxOwned) throw refused('too_many_leases');
    const grantedS = Math.max(minTtlS, ttlS);
    const lease = { grantedS, expiresAt: this.#now() + grantedS * 1000, owner };
    this.#leases.set(id, lease);
    this.#save(id, lease);
    return grantedS;
  }

  #countOf(owner: string): number {
    let count = 0;
    for (const lease of this.#leases.values()) if (lease.owner === owner) count++;
    return count;
  }

  /** Lets all leases of a user expire now. */
  expireAllOf(owner: string): void {
    for (const [id, { grantedS, owner: leaseOwner }] of this.#leases) {
      if (leaseOwner !== owner) continue;
      const expired = { grantedS, expiresAt: this.#now(), owner };
      this.#leases.set(id, expired);
      this.#save(id, expired);
    }
  }

  /** Forgets a lease. The caller must delete its keys first. */
  remove(id: bigint): void {
    this.#leases.delete(id);
    void this.#trees.leases.remove(idBytes(id));
  }

  /** Moves a key from one lease to another in the index. The id 0 means no lease. */
  moveKey(key: Buffer, from: bigint, to: bigint): void {
    if (from !== 0n) void this.#trees.attached.remove(Buffer.concat([idBytes(from), key]));
    if (to !== 0n) void this.#trees.attached.put(Buffer.concat([idBytes(to), key]), nothing);
  }

  /** Saves the remaining time of each lease for a restart. */
  noteAll(): void {
    for (const [id, lease] of this.#leases) this.#save(id, lease);
  }

  /**
   * Writes a lease: 6 bytes each of granted and remaining seconds, then the owner. If kept alive, the full TTL remains.
   */
  #save(id: bigint, lease: Lease): void {
    const times = Buffer.allocUnsafe(timesLength);
    times.writeUIntBE(lease.grantedS, 0, 6);
    times.writeUIntBE(lease.isKept ? lease.grantedS : this.#leftS(lease), 6, 6);
    void this.#trees.leases.put(idBytes(id), Buffer.concat([times, Buffer.from(lease.owner)]));
  }
}

function idBytes(id: bigint): Buffer {
  const bytes = Buffer.allocUnsafe(idLength);
  bytes.writeBigInt64BE(id);
  return bytes;
}
