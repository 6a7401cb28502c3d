// The store: connects its parts and runs the background work: it expires leases, compacts, and watches the disk space.
// Guarantees: an answered write is on disk; after a disk failure the request fails, and the state in memory matches the
// disk.
import { randomBytes } from 'node:crypto';
import { statSync } from 'node:fs';
import { PhotonError } from '#model/core/errors.ts';
import { reportsPrefix } from '#model/core/keys.ts';
import { isNodeUser } from '#plan/access/access-roles.ts';
import { embeddedLimit, type Share, type ShareUsage, versionBytes } from '#plan/store/share-limits.ts';
import { type Data, followFormat, openDatabase } from './data/database.ts';
import { History } from './data/history.ts';
import { type Keep, RetentionPolicy } from './data/retention.ts';
import { Keyspace } from './data/keyspace.ts';
import { responsiveTime, Leases } from './data/leases.ts';
import { Meta } from './data/meta.ts';
import { below, everything, type KeyRange } from './data/range.ts';
import { Readers } from './data/readers.ts';
import { shareOfKey } from './data/shares.ts';
import { type Reserve, isDiskFull } from './data/disk-reserve.ts';
import { type Actor, Users } from './auth/users.ts';
import { Writes } from './data/writes.ts';
import { codes, refused, StatusError } from '#chainfire/data/errors.ts';
import type { Caller } from './grpc.ts';
import type { Steps } from '#chainfire/data/sliced-work.ts';
import { WatchHub } from './watches.ts';
import { KeyValue, type PutRequest } from './wire/etcd.ts';

export interface StoreOptions {
  dir: string;
  /** Size of the file above which writes that add data are refused, except those of nodes within their shares. */
  quotaBytes: number;
  /** Keep the history of this time or of this many revisions; absent: until a client compacts. */
  keep?: Keep;
  onFault(what: string, thrown: unknown): void;
  /** Information for the operator; nothing failed. */
  onNotice(message: string): void;
  /**
   * The state in memory may be wrong, for example because another process has taken over the data: the program must
   * end.
   */
  onLost(reason: unknown): void;
  /** Called each minute, after a write has passed the queue of all writes. */
  watchdog?: () => void;
}

const leaseLookMs = 500;
const noteLeasesMs = 60_000;
const compactLookMs = 60_000;
const reserveLookBytes = 1_048_576;
/** Reserved in addition to what the deletion of all keys needs. */
const minReserveBytes = 4_194_304;
/** The part of the quota that is reserved for controllers and operators. Controllers keep deployers out of it. */
const reservedPart = 0.25;
/** Entries in one transaction: other requests are answered in between. */
const compactAtOnce = 500;

export class Store {
  readonly #options: StoreOptions;
  readonly #data: Data;
  readonly #meta: Meta;
  readonly keyspace: Keyspace;
  readonly leases: Leases;
  readonly users: Users;
  readonly writes: Writes;
  readonly watches: WatchHub;
  /** Reads that take many steps. */
  readonly readers = new Readers();
  readonly ids: { cluster: bigint; member: bigint };
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #retention: RetentionPolicy | undefined;
  #authRevision: number;
  /** The number of nodes, at a revision of the users. */
  #nodes: { revision: number; count: number } | undefined;
  #hasSpaceAlarm = false;
  readonly #reserve: Reserve;
  /** The disk has no room for the reserve. */
  #hasNoRoomForReserve = false;
  /** Size of the file above which the reserve may be too small: measuring the keys is slow. */
  #growAt = 0;
  #compacting: Promise<void> | undefined;
  #isClosing = false;

  static async open(options: StoreOptions): Promise<Store> {
    const data = await openDatabase(options.dir);
    const meta = new Meta(data);
    return new Store(options, data, meta, await meta.ids());
  }

  private constructor(options: StoreOptions, data: Data, meta: Meta, ids: Store['ids']) {
    this.#options = options;
    this.#data = data;
    this.#meta = meta;
    this.ids = ids;
    this.#retention = options.keep && new RetentionPolicy(options.keep);
    this.#reserve = data.reserve;
    const now = (): number => performance.now();
    this.leases = new Leases(data, responsiveTime(now));
    this.keyspace = new Keyspace(new History(data, meta.revision), this.leases, meta.compacted, (key, value) =>
      followFormat(data, key, value),
    );
    this.users = new Users(data, now);
    this.#authRevision = this.users.revision;
    this.writes = new Writes({
      data,
      onCommit: () => (meta.revision = this.revision),
      onDurable: () => this.#onDurable(),
      onFailure: (thrown) => this.#onFailure(thrown),
      onBroken: (thrown) => options.onLost(thrown),
      undoSome: () => this.keyspace.undoSome(),
    });
    this.watches = new WatchHub({
      keyspace: this.keyspace,
      readPermissionOf: (caller) => this.#readPermissionOf(caller),
    });
    // If the process was killed during a long change, a part of it remains.
    while (this.#reserve.use(() => data.root.transactionSync(() => this.keyspace.undoSome())));
    this.#keepReserve();
    this.#every(leaseLookMs, () => this.#endLeases());
    this.#every(noteLeasesMs, () => this.writes.run(() => this.leases.noteAll()).finally(options.watchdog));
    this.#every(compactLookMs, () => this.#compactAutomatically());
    if (this.keyspace.compacted > 0) void this.#clean();
  }

  get revision(): number {
    return this.keyspace.history.revision;
  }

  get isFull(): boolean {
    return this.#isDiskFull || this.fileBytes > this.quotaBytes;
  }

  get #isDiskFull(): boolean {
    return this.#hasSpaceAlarm || (this.#hasNoRoomForReserve && this.#isReserveMissing());
  }

  /** Checks whether the space that is kept for a full disk is too small. Free pages of the file count as such space. */
  #isReserveMissing(): boolean {
    return this.#reserve.bytes + this.fileBytes - this.usedBytes < this.#reserveBytes;
  }

  get #reserveBytes(): number {
    return minReserveBytes + this.#data.deletionBytes();
  }

  /** Grows the file that reserves disk space for deletions, and notes whether the disk had room for it. */
  #keepReserve(): void {
    this.#growAt = this.fileBytes + reserveLookBytes;
    // While writes are held for a defragmentation, its copy of the data may need this space.
    if (!this.#hasSpaceAlarm && !this.writes.isHeld)
      this.#hasNoRoomForReserve = !this.#reserve.grow(this.#reserveBytes);
  }

  get quotaBytes(): number {
    return this.#options.quotaBytes;
  }

  get fileBytes(): number {
    return statSync(this.#data.file).size;
  }

  /** The size without the free pages. */
  get usedBytes(): number {
    return this.#data.usedBytes();
  }

  raiseAlarm(): void {
    this.#hasSpaceAlarm = true;
  }

  /** Clears the alarm of a full store, which then accepts writes again if the data is below the quota. */
  clearAlarm(): void {
    this.#hasSpaceAlarm = false;
    this.#keepReserve();
  }

  actor({ token, certificateNames }: Caller): Actor {
    return this.users.actor(token, certificateNames);
  }

  /** Only controllers and operators may add data, and nodes within their shares. */
  get isReserveReached(): boolean {
    return this.fileBytes > this.quotaBytes * (1 - reservedPart);
  }

  /**
   * Throws if there is no room for these puts. Controllers and operators (`isManager`) may use the whole quota. For
   * others, a node's keys count only against that node's share, so that no other writer can block its liveness or
   * reports; any other key must leave the reserved part free. Call it within the write transaction, with all its puts.
   */
  checkSpace({ isManager }: Actor, puts: readonly PutRequest[]): void {
    if (isManager) return this.#checkQuota();
    const bytesByShare = new Map<string, number>();
    for (const put of puts) {
      const share = shareOfKey(put.key);
      if (!share) {
        this.#checkQuota();
        if (this.isReserveReached) throw refused('rest_reserved');
        continue;
      }
      // Liveness is small enough for the room that is kept for deletions.
      if (share.part !== 'liveness' && this.#isDiskFull) throw refused('no_space');
      const id = Object.values(share).join('/');
      const bytes =
        (bytesByShare.get(id) ?? this.keyspace.history.shares.bytesOf(share)) +
        versionBytes(put.key.length, this.#valueBytes(put));
      if (bytes > this.#limitOf(share)) throw refused('share_used_up');
      bytesByShare.set(id, bytes);
    }
  }

  #checkQuota(): void {
    if (this.isFull) throw refused('no_space');
  }

  /** Returns the size of the value that a put writes. A put that keeps the value writes a copy of it. */
  #valueBytes({ key, value, ignore_value: keepsValue }: PutRequest): number {
    const { history } = this.keyspace;
    const head = keepsValue ? history.head(key) : undefined;
    return head ? KeyValue.decode(history.kv(head)).value.length : value.length;
  }

  /** Returns the byte limit of one node's share, which depends on the quota and the (cached) number of nodes. */
  #limitOf({ part }: Share): number {
    const { revision } = this.users;
    if (this.#nodes?.revision !== revision)
      this.#nodes = { revision, count: this.users.users().filter(isNodeUser).length };
    return embeddedLimit(part, this.quotaBytes, this.#nodes.count);
  }

  /** Returns the shares that are more than half used, of the nodes whose reports the caller may read. */
  crowdedShares(caller: Caller): ShareUsage[] {
    if (!this.users.enabled) return [];
    const mayRead = this.#readPermissionOf(caller);
    return [...this.keyspace.history.shares.all()]
      .map((share) => ({ ...share, limit: this.#limitOf(share) }))
      .filter(
        ({ bytes, limit, clusterId, nodeId }) => bytes > limit / 2 && mayRead(below(reportsPrefix(clusterId, nodeId))),
      );
  }

  /**
   * Deletes a user, and expires its leases: they would count for the next user with this name. Call it within a write
   * transaction.
   */
  deleteUser(name: string): void {
    this.users.deleteUser(name);
    this.leases.expireAllOf(name);
  }

  // ---------------------------------------------------------------- leases

  /**
   * Grants a lease with the requested id, or with a free one for 0. Call this and `revokeLease` within a write
   * transaction.
   */
  grantLease({ name, isManager }: Actor, asked: bigint, ttlS: number): { id: bigint; ttlS: number } {
    // Other users have a limited number of leases, and a node needs one however full the store is.
    if (isManager) this.#checkQuota();
    const id = asked === 0n ? this.#unusedLeaseId() : asked;
    return { id, ttlS: this.leases.grant(id, ttlS, isManager ? '' : name) };
  }

  #unusedLeaseId(): bigint {
    for (;;) {
      const id = BigInt.asUintN(63, randomBytes(8).readBigUInt64BE());
      if (id !== 0n && !this.leases.has(id)) return id;
    }
  }

  *revokeLease(id: bigint): Steps<void> {
    if (!this.leases.has(id)) throw refused('lease_not_found');
    yield* this.keyspace.deleteKeysOf(id);
    this.leases.remove(id);
  }

  async #endLeases(): Promise<void> {
    await Promise.all(this.leases.expired().map((id) => this.writes.doSteps(() => this.#endLease(id))));
  }

  *#endLease(id: bigint): Steps<void> {
    // A client may have kept it alive in the meantime.
    if (this.leases.timeOf(id)?.leftS === 0) yield* this.revokeLease(id);
  }

  // ---------------------------------------------------------------- compaction

  /** Makes the revisions before this one unreadable, and starts to delete them in the background. */
  async compact(revision: number): Promise<void> {
    await this.writes.run(() => {
      if (revision > this.revision) throw refused('future_revision');
      if (revision <= this.keyspace.compacted) throw refused('compacted');
      this.keyspace.compacted = revision;
      this.#meta.compacted = revision;
    });
    void this.#clean();
  }

  /** Resolves when nothing is left to remove. */
  cleaned(): Promise<void> {
    return this.#compacting ?? Promise.resolve();
  }

  /** Deletes the compacted history in steps, after its readers have finished. */
  #clean(): Promise<void> {
    this.#compacting = (this.#compacting ?? Promise.resolve()).then(async () => {
      try {
        const { compacted, history } = this.keyspace;
        await this.readers.finished(compacted);
        if (this.#isClosing) return;
        history.cleaned = compacted;
        while ((await this.writes.run(() => this.#cleanSome(compacted))) && !this.#isClosing);
      } catch (thrown) {
        this.#options.onFault('compaction', thrown);
      }
    });
    return this.#compacting;
  }

  /** Deletes a batch of compacted history, and saves how far it got. Returns whether more may remain. */
  #cleanSome(compacted: number): boolean {
    const last = this.keyspace.history.compactSome(compacted, this.#meta.cleaned, compactAtOnce);
    // The next compaction reads this revision again. etcd also accepts a compaction at revision 0.
    this.#meta.cleaned = last ?? { revision: Math.max(0, compacted - 1), sub: 2 ** 32 - 2 };
    return last !== undefined;
  }

  async #compactAutomatically(): Promise<void> {
    const target = this.#retention?.note(performance.now(), this.revision) ?? 0;
    if (target > Math.max(0, this.keyspace.compacted)) await this.compact(target);
  }

  /**
   * Returns free space to the disk, after a running compaction. No write runs in the meantime. If the disk has no room
   * for the copy that this needs, the file keeps its size, and its free pages are used again.
   */
  async defragment(): Promise<void> {
    await this.cleaned();
    await this.writes.alone(async () => {
      this.#reserve.release();
      try {
        await this.#data.shrink();
      } catch (thrown) {
        if (!isDiskFull(thrown)) throw thrown;
        this.#options.onNotice(
          `the data file keeps its size: the disk has no room for a copy of ${this.usedBytes} bytes`,
        );
      }
    });
    this.#keepReserve();
  }

  /** Returns a hash of the history up to a revision; 0 means the newest. */
  hash(revision: number): Steps<number> {
    if (revision > this.revision) throw refused('future_revision');
    if (revision > 0 && revision < this.keyspace.compacted) throw refused('compacted');
    return this.keyspace.history.hash(revision > 0 ? revision : this.revision);
  }

  // ---------------------------------------------------------------- failures, permissions and the end

  /** Runs after each commit: maintains the disk reserve, rechecks watches if permissions changed, and sends events. */
  #onDurable(): void {
    if (this.#hasNoRoomForReserve || this.fileBytes >= this.#growAt) this.#keepReserve();
    if (this.users.revision !== this.#authRevision) {
      this.#authRevision = this.users.revision;
      this.watches.checkPermissions();
    }
    this.watches.publish();
  }

  /**
   * Reloads the state in memory after a rollback, and returns the error for the failed requests. If the disk is full,
   * raises the alarm and releases the reserve; if there was one, returns undefined, so that they are retried.
   */
  #onFailure(thrown: unknown): StatusError | undefined {
    this.keyspace.history.revision = this.#meta.revision;
    this.keyspace.compacted = this.#meta.compacted;
    this.leases.reload();
    this.users.reload();
    if (thrown instanceof PhotonError) {
      this.#options.onLost(thrown);
      return new StatusError(codes.unavailable, 'another process has taken over the data');
    }
    this.#options.onFault('a write', thrown);
    if (!this.#reserve.isCausedByFullDisk(thrown))
      return new StatusError(codes.internal, 'the write failed inside the server; its log has the cause');
    this.#hasSpaceAlarm = true;
    return this.#reserve.release() ? undefined : refused('no_space');
  }

  /**
   * Returns a function that gives the user of an open stream. It identifies the user only once, because a token lives
   * only minutes.
   */
  actorOnStream(caller: Caller): () => Actor {
    let name = '';
    return () => {
      const actor = name === '' ? this.actor(caller) : this.users.actorNamed(name);
      name = actor.name;
      return actor;
    };
  }

  /** Checks what the client of a stream may read. */
  #readPermissionOf(caller: Caller): (range: KeyRange) => boolean {
    const actor = this.actorOnStream(caller);
    const mayRead = (range: KeyRange): boolean => {
      try {
        return actor().may('read', range);
      } catch (thrown) {
        if (thrown instanceof StatusError) return false;
        throw thrown;
      }
    };
    // Identifies the user now, while its token is still valid.
    mayRead(everything);
    return mayRead;
  }

  #every(ms: number, run: () => Promise<void>): void {
    const timer = setInterval(() => {
      run().catch((thrown: unknown) => {
        if (!(thrown instanceof StatusError)) this.#options.onFault('background work', thrown);
      });
    }, ms);
    this.#timers.push(timer);
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    for (const timer of this.#timers) clearInterval(timer);
    await this.writes.run(() => this.leases.noteAll());
    await this.#data.close();
  }
}
