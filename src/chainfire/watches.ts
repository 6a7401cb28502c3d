// Watches: they send every change of a range of keys to the clients that asked for it.
// Guarantees: no event is lost, duplicated or out of order, and the events of a revision come together; a change is
// encoded once for all watches; a slow client gets only as much as it reads: it continues from the history on disk, or
// learns that this was compacted. Watches that read from the history take turns, and other requests are answered in
// between.
import type { Keyspace } from './data/keyspace.ts';
import { holds, type KeyRange, keyRange } from './data/range.ts';
import { type Entry, isBefore, maxKeyBytes, type Place } from './data/records.ts';
import type { Client } from './clients.ts';
import { refused } from '#chainfire/data/errors.ts';
import type { Answers, Caller, Listener } from './grpc.ts';
import { Elements } from './wire/encoded-list.ts';
import { type Draft, encoded, noBytes } from './wire/protobuf.ts';
import {
  Event,
  eventTypes,
  filterTypes,
  KeyValue,
  type WatchCreateRequest,
  type WatchRequest,
  WatchResponse,
} from './wire/etcd.ts';

/** A change as watches need it. It is encoded when the first watch needs it. */
interface Change extends Place {
  key: Buffer;
  isDelete: boolean;
  bytes(withPrevious: boolean): Buffer;
}

/** A part of the history. Large revisions are split. */
interface Piece {
  from: Place;
  upTo: number;
  maxChanges: number;
  changes: Change[];
  /** Where the next piece starts. */
  next: Place;
}

interface Watch {
  id: number;
  range: KeyRange;
  /** The first change that was not sent yet. */
  next: Place;
  /** Events of the next response, in fragments. */
  gathered: Elements[];
  /** The revision of the last collected event. */
  gatheredUpTo: number;
  noPuts: boolean;
  noDeletes: boolean;
  wantsPrevious: boolean;
  wantsProgress: boolean;
  maySplit: boolean;
}

/** A client with more unread bytes is slow. */
const slowBytes = 1_048_576;
/**
 * Limits of one read from the history. It is shorter if many watches are behind, because each of them checks every
 * event.
 */
const catchUpEvents = 1000;
const catchUpChecks = 100_000;
const catchUpBytes = 4_194_304;
/** If there are more new changes, watches read them from the history, step by step. */
const maxPublishedChanges = 5000;
/** The size of a fragment, if the client accepts fragments. */
const fragmentBytes = 1_048_576;
const progressEveryMs = 600_000;
const noWatch = -1;

export interface WatchHubOptions {
  keyspace: Keyspace;
  /** Returns a check of what a client may read. It is used as long as the client is connected. */
  readPermissionOf: (caller: Caller) => (range: KeyRange) => boolean;
}

export class WatchHub {
  readonly #options: WatchHubOptions;
  readonly #sessions = new Set<WatchSession>();
  readonly #behind = new Set<WatchSession>();
  #isCatchingUp = false;
  /** Cached, because watches that are behind often need the same piece. */
  #piece: Piece | undefined;
  /** The last revision that was published. */
  #publishedRevision: number;

  constructor(options: WatchHubOptions) {
    this.#options = options;
    this.#publishedRevision = options.keyspace.history.revision;
  }

  get watches(): number {
    let sum = 0;
    for (const session of this.#sessions) sum += session.size;
    return sum;
  }

  /** Adds a client. */
  open(answers: Answers<WatchResponse>, caller: Caller): Listener<WatchRequest> {
    const { keyspace, readPermissionOf } = this.#options;
    const session = new WatchSession({
      keyspace,
      mayRead: readPermissionOf(caller),
      answers,
      client: caller.client,
      pieceFrom: (from, upTo, maxChanges) => this.#pieceFrom(from, upTo, maxChanges),
      onBehind: () => {
        this.#behind.add(session);
        this.#catchUp();
      },
      onGone: () => {
        this.#sessions.delete(session);
        this.#behind.delete(session);
      },
    });
    this.#sessions.add(session);
    return session;
  }

  /** Reads a piece of the history, or returns the previous piece if it has the same bounds. */
  #pieceFrom(from: Place, upTo: number, maxChanges: number): Piece {
    const last = this.#piece;
    const isSame =
      last?.upTo === upTo && last.maxChanges === maxChanges && !isBefore(last.from, from) && !isBefore(from, last.from);
    return isSame ? last : (this.#piece = readPiece(this.#options.keyspace.history, { from, upTo, maxChanges }));
  }

  /** Lets the sessions that are behind read from the history, one piece of one session per turn of the event loop. */
  #catchUp(): void {
    if (this.#behind.size === 0) this.#piece = undefined;
    if (this.#isCatchingUp || this.#behind.size === 0) return;
    this.#isCatchingUp = true;
    setImmediate(() => {
      this.#isCatchingUp = false;
      const [first] = this.#behind;
      if (first) this.#catchUpOne(first);
      this.#catchUp();
    });
  }

  #catchUpOne(session: WatchSession): void {
    this.#behind.delete(session);
    try {
      if (session.catchUpSome()) this.#behind.add(session);
    } catch (thrown) {
      session.fail(thrown);
    }
  }

  /** Sends the changes since the last call to all sessions. If there are too many, they read them from the history. */
  publish(): void {
    const { history } = this.#options.keyspace;
    const { revision } = history;
    if (revision === this.#publishedRevision) return;
    const from = { revision: this.#publishedRevision + 1, sub: 0 };
    const { changes, next } =
      this.#sessions.size === 0
        ? { changes: [], next: undefined }
        : readPiece(history, { from, upTo: revision, maxChanges: maxPublishedChanges });
    this.#publishedRevision = revision;
    for (const session of this.#sessions) {
      try {
        if (next && next.revision <= revision) session.fallBehind(revision);
        else session.publish(changes, revision);
      } catch (thrown) {
        session.fail(thrown);
      }
    }
  }

  /** Cancels the watches that are no longer allowed after a change of permissions. */
  checkPermissions(): void {
    for (const session of this.#sessions) session.checkPermissions();
  }
}

interface SessionOptions {
  keyspace: Keyspace;
  mayRead(range: KeyRange): boolean;
  answers: Answers<WatchResponse>;
  client: Client;
  pieceFrom(from: Place, upTo: number, maxChanges: number): Piece;
  /** Some watches must continue from the history. */
  onBehind(): void;
  onGone(): void;
}

/**
 * All watches of one client's stream. Watches that are not behind have received everything that the hub has published.
 */
class WatchSession implements Listener<WatchRequest> {
  readonly #options: SessionOptions;
  readonly #watches = new Map<number, Watch>();
  /** Watches of a single key, by that key; every change is checked against all others. */
  readonly #ofKeys = new Map<string, Set<Watch>>();
  readonly #ofRanges = new Set<Watch>();
  readonly #behind = new Set<Watch>();
  #isProgressAsked = false;
  #publishedRevision: number;
  #nextId = 0;
  readonly #timer: NodeJS.Timeout;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#publishedRevision = options.keyspace.history.revision;
    this.#timer = setInterval(() => this.#sendProgress(), progressEveryMs).unref();
  }

  get size(): number {
    return this.#watches.size;
  }

  onMessage({ create_request: create, cancel_request: cancel, progress_request: progress }: WatchRequest): void {
    if (create) this.#create(create);
    else if (cancel) this.#cancel(cancel.watch_id);
    else if (progress) {
      this.#isProgressAsked = true;
      this.#answerProgress();
    }
  }

  onGone(): void {
    clearInterval(this.#timer);
    this.#options.client.watches -= this.#watches.size;
    this.#watches.clear();
    this.#ofKeys.clear();
    this.#ofRanges.clear();
    this.#behind.clear();
    this.#options.onGone();
  }

  /** Fails the stream, as an event may be missing. The client then starts its watches again. */
  fail(thrown: unknown): void {
    this.#options.answers.fail(thrown);
  }

  onDrain(): void {
    if (this.#behind.size > 0) this.#options.onBehind();
  }

  // ---------------------------------------------------------------- creating and canceling

  /** Creates a watch, or responds with why it is refused. One that starts in the past first reads from the history. */
  #create(request: WatchCreateRequest): void {
    const key = request.key.length > 0 ? request.key : Buffer.from([0]);
    const range = keyRange(key, request.range_end);
    const refuse = (reason: string, id = noWatch): void =>
      this.#send({ watch_id: id, created: true, canceled: true, cancel_reason: reason });
    // No key is that long, and the range would stay in memory.
    if (Math.max(request.key.length, request.range_end.length) > maxKeyBytes)
      return refuse(refused('key_too_long').message, request.watch_id);
    if (range && !this.#options.mayRead(range)) {
      return refuse(
        `rpc error: code = PermissionDenied desc = ${refused('permission_denied').message}`,
        request.watch_id,
      );
    }
    if (!range) return refuse('mvcc: watcher range is empty');
    if (this.#watches.has(request.watch_id) && request.watch_id !== 0)
      return refuse('mvcc: duplicate watch ID provided on the WatchStream');
    const { client } = this.#options;
    if (client.watches >= client.limits.count)
      return refuse(
        `rpc error: code = ResourceExhausted desc = ${refused('too_many_watches').message}`,
        request.watch_id,
      );
    const watch: Watch = {
      id: request.watch_id === 0 ? this.#freeId() : request.watch_id,
      // Copied, so that the request's buffer can be freed.
      range: { ...range, from: Buffer.from(range.from), to: range.to && Buffer.from(range.to) },
      next: { revision: request.start_revision > 0 ? request.start_revision : this.#publishedRevision + 1, sub: 0 },
      gathered: [],
      gatheredUpTo: 0,
      noPuts: request.filters.includes(filterTypes.noput),
      noDeletes: request.filters.includes(filterTypes.nodelete),
      wantsPrevious: request.prev_kv,
      wantsProgress: request.progress_notify,
      maySplit: request.fragment,
    };
    this.#watches.set(watch.id, watch);
    client.watches++;
    this.#send({ watch_id: watch.id, created: true });
    if (watch.next.revision === this.#publishedRevision + 1) return this.#join(watch);
    this.#behind.add(watch);
    this.#options.onBehind();
  }

  #freeId(): number {
    while (this.#watches.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #cancel(id: number, reason?: Draft<WatchResponse>): void {
    const watch = this.#watches.get(id);
    if (!watch) return;
    this.#watches.delete(id);
    this.#options.client.watches--;
    this.#leave(watch);
    this.#behind.delete(watch);
    this.#send({ watch_id: id, canceled: true, ...reason });
  }

  /** Lets a watch that has caught up get new changes as they are published. */
  #join(watch: Watch): void {
    this.#behind.delete(watch);
    if (!watch.range.isSingleKey) return void this.#ofRanges.add(watch);
    const key = watch.range.from.toString('latin1');
    const others = this.#ofKeys.get(key) ?? new Set();
    this.#ofKeys.set(key, others.add(watch));
  }

  #leave(watch: Watch): void {
    this.#ofRanges.delete(watch);
    if (!watch.range.isSingleKey) return;
    const key = watch.range.from.toString('latin1');
    const others = this.#ofKeys.get(key);
    others?.delete(watch);
    if (others?.size === 0) this.#ofKeys.delete(key);
  }

  checkPermissions(): void {
    for (const { id, range } of this.#watches.values()) {
      if (!this.#options.mayRead(range)) this.#cancel(id, { cancel_reason: refused('permission_denied').message });
    }
  }

  // ---------------------------------------------------------------- events

  /**
   * Sends `changes`, which are all since the last published revision up to `revision`, to the watches of their keys. If
   * the client reads too slowly, those watches fall behind instead, and read from the history later.
   */
  publish(changes: readonly Change[], revision: number): void {
    const byWatch = new Map<Watch, Change[]>();
    const addChange = (watch: Watch, change: Change): void => {
      const before = byWatch.get(watch);
      if (before) before.push(change);
      else byWatch.set(watch, [change]);
    };
    for (const change of changes) {
      if (this.#ofKeys.size > 0)
        for (const watch of this.#ofKeys.get(change.key.toString('latin1')) ?? []) addChange(watch, change);
      for (const watch of this.#ofRanges) if (holds(watch.range, change.key)) addChange(watch, change);
    }
    this.#publishedRevision = revision;
    for (const [watch, changesOfWatch] of byWatch) {
      if (!this.#isSlow) {
        this.#sendEvents(watch, changesOfWatch);
        continue;
      }
      this.#readFromHistory(watch, changesOfWatch[0]?.revision ?? revision);
    }
    if (this.#behind.size > 0) this.#options.onBehind();
  }

  /** Lets all watches read from the history, as there are too many changes up to `revision` to send them at once. */
  fallBehind(revision: number): void {
    for (const watch of this.#watches.values())
      if (!this.#behind.has(watch)) this.#readFromHistory(watch, this.#publishedRevision + 1);
    this.#publishedRevision = revision;
    if (this.#behind.size > 0) this.#options.onBehind();
  }

  /** Lets a watch read from the history, starting at a revision. */
  #readFromHistory(watch: Watch, revision: number): void {
    watch.next = { revision, sub: 0 };
    this.#leave(watch);
    this.#behind.add(watch);
  }

  /**
   * Sends the next piece of the history to the watches that are behind, unless the client reads too slowly. Cancels
   * those whose position is compacted, and lets those that have caught up get live events again. Returns whether to
   * call it again.
   */
  catchUpSome(): boolean {
    const { compacted } = this.#options.keyspace;
    let from: Place = { revision: this.#publishedRevision + 1, sub: 0 };
    for (const { id, next } of this.#behind) {
      if (next.revision < compacted) this.#cancel(id, { compact_revision: compacted });
      else if (isBefore(next, from)) from = next;
    }
    if (from.revision <= this.#publishedRevision && !this.#isSlow) {
      const maxChanges = Math.max(1, Math.min(catchUpEvents, Math.floor(catchUpChecks / this.#behind.size)));
      this.#sendPiece(this.#options.pieceFrom(from, this.#publishedRevision, maxChanges));
    }
    for (const watch of this.#behind) if (watch.next.revision === this.#publishedRevision + 1) this.#join(watch);
    this.#answerProgress();
    return this.#hasPendingEvents() && !this.#isSlow;
  }

  get #isSlow(): boolean {
    return this.#options.answers.waitingBytes > slowBytes;
  }

  /**
   * Checks whether the history has events for a watch that is behind. A watch that starts at a future revision has none
   * yet.
   */
  #hasPendingEvents(): boolean {
    for (const { next } of this.#behind) if (next.revision <= this.#publishedRevision) return true;
    return false;
  }

  /**
   * Gives each watch that is behind its changes of this piece, and sends them unless the piece ends within a revision.
   */
  #sendPiece({ changes, next }: Piece): void {
    for (const watch of this.#behind) {
      if (!isBefore(watch.next, next)) continue;
      if (this.#isSlow) return;
      const changesOfWatch = changes.filter(
        (change) => !isBefore(change, watch.next) && holds(watch.range, change.key),
      );
      watch.next = next;
      this.#gather(watch, changesOfWatch);
      if (next.sub === 0) this.#sendGathered(watch);
    }
  }

  #sendEvents(watch: Watch, changes: readonly Change[]): void {
    this.#gather(watch, changes);
    this.#sendGathered(watch);
  }

  /**
   * Adds the changes that pass a watch's filters to its next response. Once that exceeds `fragmentBytes`, it is sent
   * before the next revision; within a revision, a new fragment begins if the watch allows fragments.
   */
  #gather(watch: Watch, changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.isDelete ? watch.noDeletes : watch.noPuts) continue;
      const isSameRevision = change.revision === watch.gatheredUpTo;
      let fragment = watch.gathered.at(-1);
      if (fragment && fragment.bytes > fragmentBytes && (!isSameRevision || watch.maySplit)) {
        if (!isSameRevision) this.#sendGathered(watch);
        fragment = undefined;
      }
      if (!fragment) watch.gathered.push((fragment = new Elements(WatchResponse.fields.events)));
      fragment.add(change.bytes(watch.wantsPrevious), 0);
      watch.gatheredUpTo = change.revision;
    }
  }

  /** Sends the collected events of a revision, in fragments if there are many. */
  #sendGathered(watch: Watch): void {
    const fragments = watch.gathered.splice(0);
    for (const [at, events] of fragments.entries())
      this.#send({ watch_id: watch.id, events, fragment: at < fragments.length - 1 });
  }

  #sendProgress(): void {
    // A watch that is behind would skip the events that it has not received.
    for (const watch of this.#watches.values())
      if (watch.wantsProgress && !this.#behind.has(watch)) this.#send({ watch_id: watch.id });
  }

  /** Answers when every watch has reached the published revision. */
  #answerProgress(): void {
    if (!this.#isProgressAsked || this.#hasPendingEvents()) return;
    this.#isProgressAsked = false;
    this.#send({ watch_id: noWatch });
  }

  #send(response: Draft<WatchResponse>): void {
    this.#options.answers.send({ header: { revision: this.#publishedRevision }, ...response });
  }
}

/**
 * Reads the next changes from the history, up to a limit. All changes of one revision stay together, unless there are
 * very many.
 */
function readPiece(
  history: Keyspace['history'],
  { from, upTo, maxChanges }: Pick<Piece, 'from' | 'upTo' | 'maxChanges'>,
): Piece {
  const changes: Change[] = [];
  let bytes = 0;
  for (const entry of history.entries(from.revision, upTo, from.sub)) {
    const startsRevision = entry.revision !== changes.at(-1)?.revision;
    const fullness = Math.max(changes.length / maxChanges, bytes / catchUpBytes);
    // A piece ends between revisions once it is full, and within a revision only at twice the limit.
    if (fullness >= (startsRevision ? 1 : 2)) {
      return {
        from,
        upTo,
        maxChanges,
        changes,
        next: { revision: entry.revision, sub: startsRevision ? 0 : entry.sub },
      };
    }
    changes.push(changeOf(entry, history));
    bytes += entry.kv.length;
  }
  return { from, upTo, maxChanges, changes, next: { revision: upTo + 1, sub: 0 } };
}

/** Converts an entry of the history into a change for watches. Its event is encoded only once, when it is needed. */
function changeOf(entry: Place & Entry, history: Keyspace['history']): Change {
  const { key } = KeyValue.decode(entry.kv);
  const type = entry.isDelete ? eventTypes.delete : eventTypes.put;
  let plain: Buffer | undefined;
  let full: Buffer | undefined;
  return {
    revision: entry.revision,
    sub: entry.sub,
    key,
    isDelete: entry.isDelete,
    bytes: (withPrevious) => {
      if (!withPrevious) return (plain ??= encoded(Event, { type, kv: entry.kv }));
      if (full) return full;
      const previous = history.before(entry);
      return (full = encoded(Event, {
        type,
        kv: entry.kv,
        prev_kv: previous && !previous.isDelete ? previous.kv : noBytes,
      }));
    },
  };
}
