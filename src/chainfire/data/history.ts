// Every version of every key since the last compaction, in two indexes: the history by revision, and the newest
// versions by key.
// Guarantees: a written version never changes; reads at a revision return the same until it is compacted, even if they
// take several steps; compaction keeps the version of each key that is current at that revision, resumes after an
// interruption, and runs in short steps.
// Callers must: write only within a write transaction of the database; increase `revision` only after a change is
// written completely.
import { crc32 } from 'node:zlib';
import type { Database } from 'lmdb';
import { refused } from './errors.ts';
import { Pace, type Steps } from './sliced-work.ts';
import type { Draft } from '#chainfire/wire/protobuf.ts';
import { KeyValue } from '#chainfire/wire/etcd.ts';
import {
  deletionBytes,
  type Entry,
  entryBytes,
  type Head,
  headBytes,
  isBefore,
  type Links,
  maxKeyBytes,
  isHead,
  type Newest,
  type Place,
  placeKey,
  placeOfHead,
  readEntry,
  readHead,
  readLinks,
  readNewest,
  readPlace,
} from './records.ts';
import { type KeyRange, restAfter } from './range.ts';
import { Shares, type ShareTrees } from './shares.ts';

export type Tree = Database<Buffer, Buffer>;

export interface Trees extends ShareTrees {
  /** Entries by place. */
  history: Tree;
  /** The newest version of each key that exists. */
  live: Tree;
  /** The deletion of each key that no longer exists, until it is compacted. */
  gone: Tree;
}

/** The version of a key at the requested revision. */
export interface Version extends Head {
  key: Buffer;
}

/** A key with its encoded head from the index. Most responses need only the place in it. */
export interface Found {
  key: Buffer;
  value: Buffer;
}

/** A part of a range: the keys found in it, and the remaining range. */
export interface Page {
  found: Found[];
  /** How many index entries were read. */
  entriesRead: number;
  rest: KeyRange | undefined;
}

export type Count = Omit<Page, 'found' | 'entriesRead'> & { count: number };

const noPlace: Newest = { revision: 0, sub: 0, depth: 0 };
const pageKeys = 1000;
/** Counting is faster than reading. */
const countedKeys = 50_000;

export class History {
  readonly #trees: Trees;
  readonly shares: Shares;
  /** The newest revision that is written completely. */
  revision: number;
  /** The newest revision that has entries: one more than `revision` while a change is written in steps. */
  #newest: number;
  /** The oldest revision that can still be read. */
  cleaned = 0;
  #mayHaveMany = false;
  #refreshAt = 0;

  constructor(trees: Trees, revision: number) {
    this.#trees = trees;
    this.shares = new Shares(trees);
    this.revision = revision;
    this.#newest = revision;
  }

  // ---------------------------------------------------------------- reading

  /** Returns the newest version of a key. */
  head(key: Buffer): Head | undefined {
    const found = find(this.#trees.live, key);
    return found && readHead(found);
  }

  /**
   * Reads the first keys of a range as they were before the history position `end`, and returns them with the unread
   * rest of the range. Reads up to `limit` existing keys and, for a position in the past, up to `limit` deleted ones.
   */
  page(range: KeyRange, end: Place, limit: number): Page {
    const { live, gone } = this.#trees;
    if (end.revision <= this.cleaned) throw refused('compacted');
    if (range.isSingleKey) {
      const value = find(live, range.from) ?? find(gone, range.from);
      return { found: value ? this.#asOf([{ key: range.from, value }], end) : [], entriesRead: 1, rest: undefined };
    }
    const newest: Found[] = [...live.getRange({ ...boundsOf(range), limit })];
    const rest = restOf(range, newest, limit);
    if (end.revision > this.#newest) return { found: newest, entriesRead: newest.length, rest };
    // Some keys that are deleted now existed at that time.
    const deleted: Found[] = [...gone.getRange({ ...boundsOf(rest ? { ...range, to: rest.from } : range), limit })];
    const nextRest = restOf(range, deleted, limit) ?? rest;
    const all = [...newest, ...deleted].sort((left, right) => left.key.compare(right.key));
    const within = nextRest ? all.filter(({ key }) => key.compare(nextRest.from) < 0) : all;
    return { found: this.#asOf(within, end), entriesRead: all.length, rest: nextRest };
  }

  /** Goes back from the newest entry of each key to the version before `end`. */
  #asOf(newest: readonly Found[], end: Place): Found[] {
    return newest.flatMap(({ key, value }) => {
      const place = readNewest(value);
      if (isBefore(place, end)) return isHead(value) ? [{ key, value }] : [];
      const head = this.#headBefore(place, end);
      return head ? [{ key, value: headBytes(head) }] : [];
    });
  }

  /** Returns the version that a key had before `end`, by following its history back; undefined if it had none. */
  #headBefore(newest: Place, end: Place): Head | undefined {
    let place = newest;
    while (!isBefore(place, end)) {
      const links = this.#links(place);
      if (!links) return undefined;
      place = links.jump && !isBefore(links.jump, end) ? links.jump : links.before;
    }
    const bytes = place.revision > 0 ? this.#trees.history.get(placeKey(place)) : undefined;
    const entry = bytes && readEntry(bytes);
    if (!entry || entry.isDelete) return undefined;
    return headOf({ ...place, depth: 0 }, entry);
  }

  #links(place: Place): Links | undefined {
    // The buffer belongs to the database: the next read overwrites it.
    const bytes = this.#trees.history.getBinaryFast(placeKey(place));
    return bytes && readLinks(bytes);
  }

  /** Counts a first part of the keys that a range had before `end`, and returns the uncounted rest of the range. */
  count(range: KeyRange, end: Place): Count {
    if (range.isSingleKey || end.revision <= this.#newest) {
      const { found, rest } = this.page(range, end, pageKeys);
      return { count: found.length, rest };
    }
    const { live } = this.#trees;
    const [next] = this.#hasMany() ? live.getKeys({ ...boundsOf(range), offset: countedKeys, limit: 1 }) : [];
    if (next) return { count: countedKeys, rest: { ...range, from: next } };
    return { count: live.getKeysCount(boundsOf(range)), rest: undefined };
  }

  /**
   * Checks whether there may be more keys than are counted at once. The answer is cached, because it is slow to get
   * from the database.
   */
  #hasMany(): boolean {
    if (this.revision < this.#refreshAt) return this.#mayHaveMany;
    this.#refreshAt = this.revision + 100;
    const { entryCount } = this.#trees.live.getStats() as { entryCount: number };
    return (this.#mayHaveMany = entryCount > countedKeys / 2);
  }

  /**
   * Returns the bytes of an entry, for `records.ts`. The buffer belongs to the database: the next read overwrites it.
   */
  entry(place: Buffer): Buffer | undefined {
    return this.#trees.history.getBinaryFast(place);
  }

  /** Returns the KeyValue of a version, encoded as it is sent to clients. */
  kv(place: Place): Buffer {
    const bytes = this.#trees.history.get(placeKey(place));
    if (!bytes) throw new Error(`the history has no entry ${place.revision}.${place.sub}`);
    return readEntry(bytes).kv;
  }

  /** Returns the previous entry of the same key, or undefined if it was compacted or never existed. */
  before({ before }: Entry): Entry | undefined {
    const bytes = before.revision > 0 ? this.#trees.history.get(placeKey(before)) : undefined;
    return bytes && readEntry(bytes);
  }

  /** Yields the entries in order, starting at a revision or at one of its changes. */
  *entries(from: number, upTo = this.revision, sub = 0): Generator<Place & Entry> {
    const bounds = { start: placeKey({ revision: from, sub }), end: placeKey({ revision: upTo + 1, sub: 0 }) };
    for (const { key, value } of this.#trees.history.getRange(bounds)) yield { ...readPlace(key), ...readEntry(value) };
  }

  /** Computes a CRC-32 of all entries up to a revision. Yields between steps, so that other requests can run. */
  *hash(upTo: number): Steps<number> {
    const pace = new Pace();
    let sum = 0;
    for (let next: Place | undefined = noPlace; next;) {
      const from: Place = next;
      next = undefined;
      for (const { revision, sub, kv } of this.entries(from.revision, upTo, from.sub)) {
        sum = crc32(kv, sum);
        if (!pace.spend(1, kv.length)) continue;
        next = { revision, sub: sub + 1 };
        break;
      }
      if (next) yield;
    }
    return sum;
  }

  // ---------------------------------------------------------------- writing

  /**
   * Writes a new version of a key at this history position. Returns the version that it replaces, if the key exists.
   */
  put(place: Place, key: Buffer, value: Buffer, lease: bigint): Version | undefined {
    const { live, gone } = this.#trees;
    const found = live.get(key);
    const previous = found && readHead(found);
    const tombstone = previous ? undefined : gone.get(key);
    const previousEntry = previous ?? (tombstone ? readNewest(tombstone) : noPlace);
    const head = {
      ...place,
      depth: previousEntry.depth + 1,
      created: previous?.created ?? place.revision,
      version: (previous?.version ?? 0) + 1,
      lease,
    };
    const kv = {
      key,
      value,
      create_revision: head.created,
      mod_revision: place.revision,
      version: head.version,
      lease,
    };
    this.#add(place, false, previousEntry, kv);
    void live.put(key, headBytes(head));
    if (tombstone) void gone.remove(key);
    return previous && { key, ...previous };
  }

  delete(place: Place, { key, ...before }: Version): void {
    const { live, gone } = this.#trees;
    this.#add(place, true, before, { key, mod_revision: place.revision });
    void live.remove(key);
    void gone.put(key, deletionBytes({ ...place, depth: before.depth + 1 }));
  }

  /**
   * Appends an entry to the history, linked to the key's previous entry `before`, and counts it for its node's share.
   */
  #add(place: Place, isDelete: boolean, before: Newest, kv: Draft<KeyValue> & { key: Buffer }): void {
    const bytes = entryBytes(isDelete, { before, jump: this.#jumpFrom(before) }, kv);
    this.#newest = place.revision;
    void this.#trees.history.put(placeKey(place), bytes);
    this.shares.count(1, kv.key, kv.value?.length ?? 0);
  }

  /** Removes an entry, unless an earlier compaction has. */
  #remove(place: Buffer): void {
    const bytes = this.#trees.history.get(place);
    if (!bytes) return;
    const { key, value } = KeyValue.decode(readEntry(bytes).kv);
    this.shares.count(-1, key, value.length);
    void this.#trees.history.remove(place);
  }

  /**
   * Returns the skip link for the entry that follows `before`, as in a Fenwick tree: an entry is the key's n-th (its
   * depth), and links to the one whose depth is n with the last 1 bit cleared. Undefined if it needs no link. A search
   * among n entries reads about (log n)² of them, and a write reads one on average.
   */
  #jumpFrom(before: Newest): Place | undefined {
    const depth = before.depth + 1;
    // There is nothing to jump over.
    if (depth === 2) return undefined;
    let place: Place | undefined;
    for (let unit = 2; depth % unit === 0; unit *= 2) {
      const links = this.#links(place ?? before);
      if (!links) return undefined;
      place = links.jump ?? links.before;
    }
    return place;
  }

  /**
   * Removes the last entries, at most `limit`, of an interrupted change (revision + 1), and restores each key's
   * previous state in the indexes `live` (existing keys) and `gone` (deleted keys). Calls `moveKey` with each key's
   * current and previous lease. Returns whether there may be more.
   */
  undoSome(limit: number, moveKey: (key: Buffer, from: bigint, to: bigint) => void): boolean {
    const { history, live, gone } = this.#trees;
    const start = placeKey({ revision: this.revision + 2, sub: 0 });
    const end = placeKey({ revision: this.revision, sub: 2 ** 32 - 1 });
    const found = [...history.getRange({ start, end, reverse: true, limit })];
    for (const { key: place, value } of found) {
      const entry = readEntry(value);
      const { key } = KeyValue.decode(entry.kv);
      const currentHead = live.get(key);
      const { depth } = readNewest((currentHead ?? gone.get(key)) as Buffer);
      const restoredPosition = { ...entry.before, depth: Math.max(0, depth - 1) };
      const previousEntry = this.before(entry);
      const previousHead =
        previousEntry && !previousEntry.isDelete ? headOf(restoredPosition, previousEntry) : undefined;
      void (previousHead ? live.put(key, headBytes(previousHead)) : live.remove(key));
      void (previousEntry?.isDelete ? gone.put(key, deletionBytes(restoredPosition)) : gone.remove(key));
      this.#remove(place);
      moveKey(key, currentHead ? readHead(currentHead).lease : 0n, previousHead?.lease ?? 0n);
    }
    return found.length === limit;
  }

  // ---------------------------------------------------------------- compaction

  /**
   * Removes versions that are no longer current at `revision`: reads at most `limit` entries after `done` and returns
   * the place of the last one, or undefined at the end. Deletions of that revision itself stay until the next
   * compaction, because a watch may start there.
   */
  compactSome(revision: number, done: Place, limit: number): Place | undefined {
    const { history, gone } = this.#trees;
    let last: Place | undefined;
    let remaining = limit;
    const bounds = {
      start: placeKey({ ...done, sub: done.sub + 1 }),
      end: placeKey({ revision: revision + 1, sub: 0 }),
    };
    for (const { key, value } of history.getRange({ ...bounds, limit })) {
      const { isDelete, before, kv } = readEntry(value);
      last = readPlace(key);
      remaining--;
      if (before.revision > 0) this.#remove(placeKey(before));
      if (!isDelete || last.revision === revision) continue;
      this.#remove(key);
      const { key: deleted } = KeyValue.decode(kv);
      const newest = gone.get(deleted);
      if (newest && placeOfHead(newest).equals(key)) void gone.remove(deleted);
    }
    return remaining === 0 ? last : undefined;
  }
}

function headOf(newest: Newest, { kv }: Entry): Head {
  const { create_revision: created, version, lease } = KeyValue.decode(kv);
  return { ...newest, created, version, lease };
}

/**
 * Returns the value of a key, or undefined. It checks the length first, as the database throws for a key that is too
 * long.
 */
const find = (tree: Tree, key: Buffer): Buffer | undefined => (key.length > maxKeyBytes ? undefined : tree.get(key));

/** Returns a new object for each use: the database modifies it. */
function boundsOf({ from, to }: KeyRange): { start?: Buffer; end?: Buffer } {
  return { ...(from.length > 0 && { start: bound(from) }), ...(to && { end: bound(to) }) };
}

/**
 * Returns a key that is short enough to bound a range. The beginning of a long key plus a zero byte sorts between the
 * same keys.
 */
const bound = (key: Buffer): Buffer =>
  key.length > maxKeyBytes ? Buffer.concat([key.subarray(0, maxKeyBytes), Buffer.from([0])]) : key;

/** Returns the range after the last key, if the limit was reached. */
function restOf(range: KeyRange, found: readonly Found[], limit: number): KeyRange | undefined {
  const last = found.at(-1);
  return last && found.length >= limit ? restAfter(range, last.key) : undefined;
}
