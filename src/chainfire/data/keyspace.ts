// Runs requests on keys: ranges, puts, deletions and transactions, with etcd's semantics.
// Guarantees: a request is checked completely before it writes, so it is done or refused as a whole; all changes of a
// request have one revision; comparisons, in nested transactions too, see the state before the request; no client reads
// an incomplete change.
// Callers must: use write transactions of the database, except for `range` and transactions that only read. A change
// may take several transactions, with no other change in between: if it does not finish, call `undoSome` to remove what
// it wrote.
import { refused } from './errors.ts';
import { Pace, type Steps } from './sliced-work.ts';
import { type Draft, noBytes } from '#chainfire/wire/protobuf.ts';
import {
  type Compare,
  compareResults,
  compareTargets,
  type DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  type PutRequest,
  type PutResponse,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type ResponseOp,
  type TxnRequest,
  type TxnResponse,
} from '#chainfire/wire/etcd.ts';
import type { History, Page, Version } from './history.ts';
import { Kvs } from './kvs.ts';
import { keyRange } from './range.ts';
import { readRange } from './ranges.ts';
import { type Place, placeOfHead, readHead } from './records.ts';

/** Only the change itself reads what it has written so far. */
const newest: Place = { revision: Number.POSITIVE_INFINITY, sub: 0 };
const pageKeys = 500;
/** The limit for the keys that all comparisons of a transaction read: meanwhile, no other change runs. */
const maxComparedKeys = 10_000;
/** A deletion costs as much as reading this many keys. */
const deletionReads = 2;

/** What the keyspace needs from the leases. */
export interface LeaseIndex {
  has(lease: bigint): boolean;
  keysOf(lease: bigint, from?: Buffer): Iterable<Buffer>;
  moveKey(key: Buffer, from: bigint, to: bigint): void;
}

/** A response that may still lack the contents of large ranges. */
export interface PartialAnswer<T> {
  answer: T;
  /** Fill in these contents; empty if nothing is missing. */
  rest: readonly Steps<void>[];
  /** The oldest revision that they read. */
  revision: number;
}

/** The revision that a request creates if it changes something. */
class Change {
  readonly #history: History;
  readonly #before: number;
  #subs = 0;
  readonly pace = new Pace();
  readonly rest: Steps<void>[] = [];
  oldest: number;
  comparedKeys = 0;

  constructor(history: History) {
    this.#history = history;
    this.#before = history.revision;
    this.oldest = this.#before;
  }

  next(): Place {
    return { revision: this.#before + 1, sub: this.#subs++ };
  }

  /** The newest revision, including the changes of this request so far. */
  get revision(): number {
    return this.#subs > 0 ? this.#before + 1 : this.#before;
  }

  /** Makes the changes of this request visible to readers. */
  finish(): void {
    if (this.#subs > 0) this.#history.revision = this.revision;
  }

  /** Returns the end of what a range reads: everything that the request has done so far, or an older revision. */
  end(asked: number): Place {
    if (asked <= 0) return { revision: this.#before + 1, sub: this.#subs };
    this.oldest = Math.min(this.oldest, asked);
    return { revision: asked + 1, sub: 0 };
  }
}

export class Keyspace {
  readonly history: History;
  readonly #leases: LeaseIndex;
  /** The oldest revision that can still be read. */
  compacted: number;
  readonly #onPut: ((key: Buffer, value: Buffer) => void) | undefined;

  constructor(history: History, leases: LeaseIndex, compacted: number, onPut?: (key: Buffer, value: Buffer) => void) {
    this.#onPut = onPut;
    this.history = history;
    this.#leases = leases;
    this.compacted = compacted;
  }

  // ---------------------------------------------------------------- requests

  range(request: RangeRequest): PartialAnswer<Draft<RangeResponse>> {
    this.#checkRevision(request);
    const change = new Change(this.history);
    return finishChange(this.#range(request, change), change);
  }

  put(request: PutRequest): Draft<PutResponse> {
    this.#checkLease(request);
    this.#checkKeyExistsIfKept(request);
    const change = new Change(this.history);
    const answer = this.#put(request, change);
    change.finish();
    return answer;
  }

  *deleteRange(request: DeleteRangeRequest): Steps<PartialAnswer<Draft<DeleteRangeResponse>>> {
    const change = new Change(this.history);
    return finishChange(yield* this.#deleteRange(request, change), change);
  }

  *transact(request: TxnRequest): Steps<PartialAnswer<Draft<TxnResponse>>> {
    const change = new Change(this.history);
    // For each transaction, nested ones too: whether it takes its success branch.
    const path = new Map<TxnRequest, boolean>();
    yield* this.#chooseBranches(request, path, change);
    this.#checkOps(request, path);
    return finishChange(yield* this.#run(request, path, change), change);
  }

  /** Deletes the keys of a lease in one revision, page by page, and yields if a step has taken long enough. */
  *deleteKeysOf(lease: bigint): Steps<void> {
    const change = new Change(this.history);
    for (let from: Buffer | undefined = noBytes; from;) {
      const keys: Buffer[] = firstOf(this.#leases.keysOf(lease, from), pageKeys);
      for (const key of keys) {
        const head = this.history.head(key);
        if (head) this.#delete({ key, ...head }, change);
      }
      const last: Buffer | undefined = keys.length === pageKeys ? keys.at(-1) : undefined;
      // The next page starts at the smallest key after the last one.
      from = last && Buffer.concat([last, Buffer.from([0])]);
      if (from && change.pace.spend(deletionReads * keys.length)) yield;
    }
    change.finish();
  }

  /** Removes a part of what an interrupted change has written. Returns whether there may be more. */
  undoSome(): boolean {
    return this.history.undoSome(pageKeys, (key, from, to) => this.#leases.moveKey(key, from, to));
  }

  // ---------------------------------------------------------------- ranges

  /**
   * Starts to read a range, and returns its response. If that takes more than one step, or an earlier range of the
   * request did, the reading is queued in `change.rest` and fills the response later, outside the transaction.
   */
  #range(request: RangeRequest, change: Change): Draft<RangeResponse> {
    const answer: Draft<RangeResponse> = { header: { revision: change.revision } };
    const steps = readRange(this.history, request, change.end(request.revision), change.pace);
    const first = change.rest.length === 0 ? steps.next() : undefined;
    if (first?.done) return { ...answer, ...first.value };
    change.rest.push(fill(answer, steps));
    return answer;
  }

  #checkRevision({ revision }: RangeRequest): void {
    if (revision > this.history.revision) throw refused('future_revision');
    if (revision > 0 && revision < this.compacted) throw refused('compacted');
  }

  // ---------------------------------------------------------------- changes

  #checkKeyExistsIfKept({ key, ignore_value: keepsValue, ignore_lease: keepsLease }: PutRequest): void {
    if ((keepsValue || keepsLease) && !this.history.head(key)) throw refused('key_not_found');
  }

  #checkLease({ lease }: PutRequest): void {
    if (lease !== 0n && !this.#leases.has(lease)) throw refused('lease_not_found');
  }

  /** Writes a key, moves it to its new lease, and returns the response. */
  #put(request: PutRequest, change: Change): Draft<PutResponse> {
    const { history } = this;
    const { key } = request;
    const currentHead = request.ignore_value || request.ignore_lease || request.prev_kv ? history.head(key) : undefined;
    const previousKv = currentHead && history.kv(currentHead);
    const value = request.ignore_value && previousKv ? KeyValue.decode(previousKv).value : request.value;
    const lease = request.ignore_lease && currentHead ? currentHead.lease : request.lease;
    const previous = history.put(change.next(), key, value, lease);
    this.#onPut?.(key, value);
    const previousLease = previous?.lease ?? 0n;
    if (previousLease !== lease) this.#leases.moveKey(key, previousLease, lease);
    return { header: { revision: change.revision }, ...(request.prev_kv && previousKv && { prev_kv: previousKv }) };
  }

  /** Deletes the keys of a range in steps, and returns the response. */
  *#deleteRange(request: DeleteRangeRequest, change: Change): Steps<Draft<DeleteRangeResponse>> {
    const { history } = this;
    const { pace } = change;
    const previousKvs = request.prev_kv ? new Kvs(history, DeleteRangeResponse.fields.prev_kvs, pace) : undefined;
    let deleted = 0;
    let hasYielded = false;
    for (let rest = keyRange(request.key, request.range_end); rest;) {
      const page: Page = history.page(rest, newest, pageKeys);
      for (const { key, value } of page.found) {
        const isStepOver = previousKvs?.add(placeOfHead(value));
        this.#delete({ key, ...readHead(value) }, change);
        deleted++;
        if (!isStepOver && !pace.spend(deletionReads)) continue;
        hasYielded = true;
        yield;
      }
      rest = page.rest;
    }
    // An empty step makes this a long response, whose KeyValues are read from the history while it is sent.
    if (previousKvs && hasYielded) change.rest.push(nothing());
    return { header: { revision: change.revision }, deleted, prev_kvs: previousKvs ?? [] };
  }

  #delete(version: Version, change: Change): void {
    this.history.delete(change.next(), version);
    if (version.lease !== 0n) this.#leases.moveKey(version.key, version.lease, 0n);
  }

  // ---------------------------------------------------------------- transactions

  /** Records which branch each transaction takes, nested ones included. */
  *#chooseBranches(request: TxnRequest, path: Map<TxnRequest, boolean>, change: Change): Steps<void> {
    let succeeded = true;
    for (const compare of request.compare) succeeded &&= yield* this.#isTrue(compare, change);
    path.set(request, succeeded);
    for (const { request_txn: inner } of chosenOps(request, path))
      if (inner) yield* this.#chooseBranches(inner, path, change);
  }

  /** Checks in steps whether a comparison holds for all keys of its range. */
  *#isTrue(compare: Compare, change: Change): Steps<boolean> {
    let found = 0;
    for (let rest = keyRange(compare.key, compare.range_end); rest;) {
      const page: Page = this.history.page(rest, change.end(0), pageKeys);
      change.comparedKeys += page.entriesRead;
      if (change.comparedKeys > maxComparedKeys) throw refused('too_many_compared');
      if (!page.found.every(({ key, value }) => this.#matches(compare, { key, ...readHead(value) }))) return false;
      found += page.found.length;
      rest = page.rest;
      if (rest && change.pace.spend(2 * page.entriesRead)) yield;
    }
    // For a missing key all numbers are 0, but no value equals its value.
    return found > 0 || (compare.target !== compareTargets.value && this.#matches(compare, undefined));
  }

  #matches(compare: Compare, version: Version | undefined): boolean {
    const order = this.#order(compare, version);
    if (compare.result === compareResults.equal) return order === 0;
    if (compare.result === compareResults.not_equal) return order !== 0;
    return compare.result === compareResults.greater ? order > 0 : order < 0;
  }

  /** Compares a key's version with the value in a comparison. The result is negative if the stored value is less. */
  #order(compare: Compare, version: Version | undefined): number {
    switch (compare.target) {
      case compareTargets.value:
        return version ? KeyValue.decode(this.history.kv(version)).value.compare(compare.value ?? noBytes) : -1;
      case compareTargets.create:
        return (version?.created ?? 0) - (compare.create_revision ?? 0);
      case compareTargets.mod:
        return (version?.revision ?? 0) - (compare.mod_revision ?? 0);
      case compareTargets.lease: {
        const difference = (version?.lease ?? 0n) - (compare.lease ?? 0n);
        return difference < 0n ? -1 : Number(difference > 0n);
      }
      default:
        return (version?.version ?? 0) - (compare.version ?? 0);
    }
  }

  #checkOps(request: TxnRequest, path: Map<TxnRequest, boolean>): void {
    for (const { request_range: range, request_put: put, request_txn: inner } of chosenOps(request, path)) {
      if (range) this.#checkRevision(range);
      if (put) {
        this.#checkKeyExistsIfKept(put);
        this.#checkLease(put);
      }
      if (inner) this.#checkOps(inner, path);
    }
  }

  *#run(request: TxnRequest, path: Map<TxnRequest, boolean>, change: Change): Steps<Draft<TxnResponse>> {
    const responses: Draft<ResponseOp>[] = [];
    for (const op of chosenOps(request, path)) responses.push(yield* this.#runOp(op, path, change));
    return { header: { revision: change.revision }, succeeded: path.get(request) ?? false, responses };
  }

  *#runOp(op: RequestOp, path: Map<TxnRequest, boolean>, change: Change): Steps<Draft<ResponseOp>> {
    if (op.request_range) return { response_range: this.#range(op.request_range, change) };
    if (op.request_put) return { response_put: this.#put(op.request_put, change) };
    if (op.request_delete_range)
      return { response_delete_range: yield* this.#deleteRange(op.request_delete_range, change) };
    // etcd returns no revision for a nested transaction.
    return op.request_txn ? { response_txn: { ...(yield* this.#run(op.request_txn, path, change)), header: {} } } : {};
  }
}

const chosenOps = (request: TxnRequest, path: Map<TxnRequest, boolean>): RequestOp[] =>
  path.get(request) ? request.success : request.failure;

function finishChange<T>(answer: T, change: Change): PartialAnswer<T> {
  change.finish();
  return { answer, rest: change.rest, revision: change.oldest };
}

function firstOf<T>(all: Iterable<T>, limit: number): T[] {
  const found: T[] = [];
  for (const item of all) if (found.push(item) === limit) break;
  return found;
}

/** Yields no steps. A response with any entry in `rest` is sent as a long one. */
function* nothing(): Steps<void> {}

function* fill(answer: object, steps: Steps<object>): Steps<void> {
  Object.assign(answer, yield* steps);
}
